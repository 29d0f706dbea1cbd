"""`workers: auto` counts the cores that a container may use, not those of its node."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from sidecar.runtime.process import cpu_count
from sidecar.runtime.process.cpu_count import CpuLimits

CPU = Path("/sys/fs/cgroup/cpu")  # where version 1 is mounted
HERE = len(os.sched_getaffinity(0))


@pytest.mark.parametrize(
    ("allowed", "quota", "whole"),
    [(8, None, 8), (8, 1.0, 1), (8, 0.5, 1), (8, 2.5, 2), (2, 4.0, 2), (64, 64.0, 64)],
)
def test_the_lower_limit_applies_but_at_least_one_core(
    allowed: int, quota: float | None, whole: int
) -> None:
    assert CpuLimits(allowed, quota).whole_cores == whole


class Process:
    """A folder like /proc/self, whose cgroups are mounted under `mounted`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.mounted = folder / "sys"
        self.mounted.mkdir()

    def is_in(self, member: str, root: str = "/", system: str = "cgroup2", options: str = "rw"):
        (self.folder / "cgroup").write_text(f"3:cpuset:/other\n{member}\n")
        (self.folder / "mountinfo").write_text(
            "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/vda1 rw\n"
            f"32 22 0:29 {root} {self.mounted} rw shared:9 master:2 - {system} cgroup {options}\n"
        )

    def group(self, path: str, **files: str) -> None:
        (self.mounted / path).mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (self.mounted / path / name.replace("__", ".")).write_text(text)

    @property
    def quota(self) -> float | None:
        return cpu_count.cpu_limits(self.folder).quota


@pytest.fixture
def process(tmp_path: Path) -> Process:
    return Process(tmp_path)


@pytest.mark.parametrize(
    ("member", "root"),
    [
        ("0::/", "/"),  # a container with a namespace for cgroups
        ("0::/kubepods/pod1/c1", "/kubepods/pod1/c1"),  # without one: the host's paths
        ("0::/../../c1", "/"),  # a process that entered the container from outside
        ("0::/kubepods/pod1/c1", "/other"),
    ],
)
def test_the_quota_of_the_container_is_found(process: Process, member: str, root: str) -> None:
    process.is_in(member, root)
    process.group("", cpu__max="150000 100000\n")
    assert process.quota == 1.5


def test_the_lowest_quota_of_all_parent_cgroups_applies(process: Process) -> None:
    process.is_in("0::/slice/unit/inner")
    process.group("slice", cpu__max="max 100000\n")
    process.group("slice/unit", cpu__max="200000 100000\n")
    process.group("slice/unit/inner", cpu__max="400000 100000\n")
    assert process.quota == 2


def test_version_1_is_understood(process: Process) -> None:
    process.is_in("4:cpu,cpuacct:/docker/c1", "/docker/c1", "cgroup", "rw,cpu,cpuacct")
    process.group("", cpu__cfs_quota_us="100000\n", cpu__cfs_period_us="100000\n")
    assert process.quota == 1
    process.group("", cpu__cfs_quota_us="-1\n")
    assert process.quota is None


@pytest.mark.parametrize("text", ["", "max 100000\n", "100000 0\n", "a b\n"])
def test_without_a_readable_quota_the_number_of_cores_applies(process: Process, text: str) -> None:
    process.is_in("0::/")
    process.group("", cpu__max=text)
    assert cpu_count.cpu_limits(process.folder) == (HERE, None)


def test_without_proc_the_number_of_cores_applies(tmp_path: Path) -> None:
    assert cpu_count.cpu_limits(tmp_path) == (HERE, None)


@pytest.fixture
def limited() -> Iterator[Path]:
    """A real cgroup of version 1, with half a core."""
    group = CPU / f"epochgate-test-{os.getpid()}"
    try:
        group.mkdir()
        (group / "cpu.cfs_quota_us").write_text("50000")
    except OSError as error:
        pytest.skip(f"no cgroup of version 1 can be made here: {error}")
    yield group
    (CPU / "cgroup.procs").write_text(str(os.getpid()))
    group.rmdir()


def test_a_real_quota_is_seen_by_the_process_that_has_it(limited: Path) -> None:
    assert cpu_count.cpu_limits().quota is None
    (limited / "cgroup.procs").write_text(str(os.getpid()))
    assert cpu_count.cpu_limits().quota == 0.5
