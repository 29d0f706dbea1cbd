"""Measuring in a thread: reports, order of reading, and errors."""

import asyncio
import hashlib
import os
import queue
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.gate.integrity import file_digests, measurement
from sidecar.gate.integrity.file_digests import SLICE_BYTES, Stamp, Tree
from sidecar.gate.integrity.measurement import CODE, CONFIG, MeasurementPlan, Measurer, Progress
from sidecar.runtime.host import clock

LIMIT_S = 60.0
IN_EFFECT = "c" * 64


def sha256(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


@dataclass
class Rig:
    """Code, a configuration and a model, with a measurer that lists them without pauses."""

    folder: Path
    said: str | None = IN_EFFECT
    told: list[Measurement] = field(default_factory=list)
    period_ms: int = 60_000

    def __post_init__(self) -> None:
        (self.folder / "code").mkdir()
        (self.folder / "code" / "gate.py").write_text("closed = True\n")
        (self.folder / "config.yaml").write_text("spec: {}\n")
        self.weights.write_bytes(b"weights")
        self.measurer = Measurer(self.plan, clock.now)

    @property
    def weights(self) -> Path:
        return self.folder / "weights"

    @property
    def plan(self) -> MeasurementPlan:
        return MeasurementPlan(
            code=Tree(self.folder / "code", (".py",)),
            config_file=self.folder / "config.yaml",
            config=lambda: self.said,
            image_digest="sha256:image",
            files={"weights": Tree(self.weights)},
            period_ms=self.period_ms,
        )

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(self.measurer.run(self.told.append))
            yield
            task.cancel()

    async def until(self, holds: Callable[[Measurement], bool]) -> Measurement:
        """The first measurement after now that is as wanted."""
        seen = len(self.told)
        async with asyncio.timeout(LIMIT_S):
            while True:
                for found in self.told[seen:]:
                    if holds(found):
                        return found
                await asyncio.sleep(0.005)


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(measurement, "POLL_S", 0.02)


@pytest.fixture
def rig(tmp_path: Path) -> Rig:
    return Rig(tmp_path)


def test_a_measurement_contains_all_digests(rig: Rig) -> None:
    found = Measurer(rig.plan, clock.now, full_speed=True).measure_once()
    line = f"{sha256(rig.folder / 'code' / 'gate.py')}  gate.py\n"
    assert found.code_sha256 == hashlib.sha256(line.encode()).hexdigest()
    assert (found.config_sha256, found.image_digest) == (IN_EFFECT, "sha256:image")
    assert found.models == {"weights": sha256(rig.weights)}
    assert found.measured.boot <= clock.now().boot


async def test_nothing_is_reported_before_the_code_was_read(rig: Rig) -> None:
    """Otherwise each start would begin with a false mismatch."""
    async with rig.running():
        first = await rig.until(lambda _: True)
    assert first.code_sha256 is not None


def publish(volume: Path, dated: str) -> None:
    """Replace the content of a volume with the same, as the kubelet does."""
    (volume / dated).mkdir(parents=True)
    (volume / dated / "key").write_bytes(b"same")
    (volume / "..data_tmp").symlink_to(dated)
    (volume / "..data_tmp").rename(volume / "..data")


async def test_a_volume_replaced_by_the_same_content_never_loses_its_digest(
    rig: Rig,
) -> None:
    """Otherwise each replacement would close the gate for a moment."""
    volume = rig.folder / "volume"
    publish(volume, "..2026_01_31_23_59_59.1")
    (volume / "key").symlink_to("..data/key")
    plan = replace(rig.plan, files={"config": Tree(volume)})
    rig.measurer = Measurer(plan, clock.now)
    async with rig.running():
        first = await rig.until(lambda found: found.models["config"] is not None)
        for number in range(5):
            publish(volume, f"..2026_02_01_00_00_0{number}.1")
            stamp = Tree(volume).stamps()["key"]
            async with asyncio.timeout(LIMIT_S):
                while rig.measurer._trees[1].stamps["key"] != stamp:
                    await asyncio.sleep(0.001)
            await rig.until(lambda _: True)
        told = {found.models["config"] for found in rig.told[rig.told.index(first) :]}
    assert told == {first.models["config"]}


def test_a_volume_that_is_replaced_while_another_file_is_read_keeps_its_digest(rig: Rig) -> None:
    volume = rig.folder / "volume"
    publish(volume, "..2026_01_31_23_59_59.1")
    (volume / "key").symlink_to("..data/key")
    measurer = Measurer(replace(rig.plan, files={"config": Tree(volume)}), clock.now)
    before = measurer.measure_once().models["config"]
    publish(volume, "..2026_02_01_00_00_00.1")
    measurer._reading.append((measurer._code, "gate.py"))  # as during a pause of this read
    measurer._list_files()
    assert before is not None
    assert measurer.latest.models["config"] == before


async def test_a_change_is_reported_as_unknown_and_then_as_a_new_digest(rig: Rig) -> None:
    async with rig.running():
        before = await rig.until(lambda found: found.models["weights"] is not None)
        rig.weights.write_bytes(b"Weights")
        await rig.until(lambda found: found.models["weights"] == sha256(rig.weights))
        told = [found.models["weights"] for found in rig.told]
    assert None in told[rig.told.index(before) :]
    rig.weights.write_bytes(b"weights")


async def test_a_change_of_the_code_is_reported(rig: Rig) -> None:
    async with rig.running():
        before = await rig.until(lambda _: True)
        (rig.folder / "code" / "gate.py").write_text("closed = None\n")
        await rig.until(lambda found: found.code_sha256 not in (None, before.code_sha256))


async def test_a_changed_configuration_file_is_reported(rig: Rig) -> None:
    async with rig.running():
        await rig.until(lambda found: found.config_sha256 == IN_EFFECT)
        rig.said = None
        (rig.folder / "config.yaml").write_text("spec: {changed: true}\n")
        await rig.until(lambda found: found.config_sha256 is None)
        assert CONFIG in rig.measurer.problems
        rig.said = IN_EFFECT
        (rig.folder / "config.yaml").unlink()
        await rig.until(lambda found: found.config_sha256 is None)
        (rig.folder / "config.yaml").write_text("spec: {}\n")
        await rig.until(lambda found: found.config_sha256 == IN_EFFECT)
        assert rig.measurer.problems == {}


@pytest.mark.parametrize("what", ["gone", "fifo", "device", "loop"])
async def test_an_unreadable_file_has_no_digest_and_is_tried_again(rig: Rig, what: str) -> None:
    async with rig.running():
        await rig.until(lambda found: found.models["weights"] is not None)
        rig.weights.unlink()
        if what == "fifo":
            os.mkfifo(rig.weights)
        elif what != "gone":
            rig.weights.symlink_to("/dev/zero" if what == "device" else "weights")
        await rig.until(lambda found: found.models["weights"] is None)
        assert set(rig.measurer.problems) == {"weights"}
        rig.weights.unlink(missing_ok=True)
        rig.weights.write_bytes(b"back")
        await rig.until(lambda found: found.models["weights"] == sha256(rig.weights))
        assert rig.measurer.problems == {}


async def test_a_link_to_another_file_is_read_again(rig: Rig) -> None:
    for name in ("one", "two"):
        (rig.folder / name).write_bytes(name.encode())
    rig.weights.unlink()
    rig.weights.symlink_to("one")
    async with rig.running():
        await rig.until(lambda found: found.models["weights"] == sha256(rig.folder / "one"))
        (rig.folder / "new").symlink_to("two")
        (rig.folder / "new").rename(rig.weights)
        await rig.until(lambda found: found.models["weights"] == sha256(rig.folder / "two"))


async def test_a_change_with_an_unchanged_stamp_is_found_after_the_period(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This happens if a disk loses data, or if a process writes to it below the file system."""
    rig, real = Rig(tmp_path, period_ms=50), file_digests.digest_file
    rotten = threading.Event()

    def read(path: Path, before: Stamp, went_on: Callable[[int], None]) -> str:
        return "0" * 64 if rotten.is_set() else real(path, before, went_on)

    monkeypatch.setattr(file_digests, "digest_file", read)
    async with rig.running():
        await rig.until(lambda found: found.models["weights"] == sha256(rig.weights))
        rotten.set()
        await rig.until(lambda found: found.models["weights"] == "0" * 64)


@pytest.mark.campaign
async def test_small_files_are_read_while_a_large_one_is_read(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    with rig.weights.open("wb") as file:
        file.truncate(40 * SLICE_BYTES)  # a hole: nothing is written to the disk
    going_on = threading.Event()
    real = Measurer._pause

    def slowly(self: Measurer, in_between: int | None) -> None:
        if self._reading[-1][0].name == "weights" and len(self._reading) == 1:
            going_on.wait(0.05)
        real(self, in_between)

    monkeypatch.setattr(Measurer, "_pause", slowly)
    async with rig.running():
        before = await rig.until(lambda _: True)
        assert before.models["weights"] is None
        (rig.folder / "code" / "gate.py").write_text("closed = None\n")
        changed = await rig.until(lambda found: found.code_sha256 not in (None, before.code_sha256))
        assert changed.models["weights"] is None
        shown = rig.measurer.progress
        assert isinstance(shown, Progress)
        assert (shown.name, shown.total_bytes) == ("weights", 40 * SLICE_BYTES)
        assert 0 < shown.done_bytes < shown.total_bytes
        going_on.set()
        await rig.until(lambda found: found.models["weights"] == sha256(rig.weights))
        assert rig.measurer.progress is None


async def test_a_large_file_that_keeps_changing_does_not_block_others(rig: Rig) -> None:
    done = threading.Event()

    def meddle() -> None:
        while not done.is_set():
            with rig.weights.open("ab") as file:
                file.write(b"0" * SLICE_BYTES)
            if rig.weights.stat().st_size > 64 * SLICE_BYTES:
                os.truncate(rig.weights, 0)

    thread = threading.Thread(target=meddle)
    thread.start()
    try:
        async with rig.running():
            before = await rig.until(lambda _: True)
            (rig.folder / "code" / "gate.py").write_text("closed = None\n")
            await rig.until(lambda found: found.code_sha256 not in (None, before.code_sha256))
            done.set()
            await rig.until(lambda found: found.models["weights"] is not None)
    finally:
        done.set()
        thread.join()


async def test_measuring_stops_at_once_while_a_large_file_is_read(rig: Rig) -> None:
    with rig.weights.open("wb") as file:
        file.truncate(2**40)  # hours
    async with asyncio.timeout(LIMIT_S):
        async with rig.running():
            await rig.until(lambda _: True)
        while any(thread.name == "measure" for thread in threading.enumerate()):
            await asyncio.sleep(0.01)


async def test_a_measurement_that_ends_after_the_cancellation_is_not_reported(rig, monkeypatch):
    """Its record would follow the record `stop`, and the log would look as if it had been cut."""
    threads, may_go_on = queue.SimpleQueue(), threading.Event()
    list_files = Measurer._list_files

    def list_late(measurer):
        threads.put(threading.current_thread())
        may_go_on.wait(LIMIT_S)
        list_files(measurer)

    monkeypatch.setattr(Measurer, "_list_files", list_late)
    async with rig.running():
        thread = await asyncio.to_thread(threads.get, timeout=LIMIT_S)
    may_go_on.set()
    await asyncio.to_thread(thread.join, LIMIT_S)
    assert rig.measurer.latest is not None
    assert rig.told == []


async def test_a_defect_ends_the_task_with_its_error(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(_: object) -> None:
        raise ZeroDivisionError

    monkeypatch.setattr(Measurer, "_list_files", broken)
    with pytest.raises(ZeroDivisionError):
        await rig.measurer.run(rig.told.append)


@pytest.mark.campaign
async def test_the_event_loop_is_not_blocked_while_files_are_read(rig: Rig) -> None:
    """The test does not measure time.

    It checks that the event loop runs in each pause of the reader.
    """
    with rig.weights.open("wb") as file:
        file.truncate(200 * SLICE_BYTES)
    turns = 0
    async with rig.running():
        with suppress(TimeoutError):
            async with asyncio.timeout(LIMIT_S):
                while not any(found.models["weights"] for found in rig.told):
                    turns += 1
                    await asyncio.sleep(0.001)
    assert turns > 50


def test_only_declared_files_are_measured_and_problems_have_a_name(rig: Rig) -> None:
    rig.weights.unlink()
    measurer = Measurer(rig.plan, clock.now, full_speed=True)
    found = measurer.measure_once()
    assert found.models == {"weights": None}
    assert measurer.problems == {"weights": "No such file or directory"}
    assert CODE not in measurer.problems


@pytest.mark.parametrize(
    ("took_s", "period_s", "rest_s"),
    [(0.0, 60, 0.02), (1, 60, 20), (6, 60, 60), (0.5, 1, 1)],
)
def test_the_pause_is_never_longer_than_a_period(
    tmp_path: Path, took_s: float, period_s: float, rest_s: float
) -> None:
    """Otherwise the last measurement would be too old on a slow machine without a fault."""
    rig = Rig(tmp_path, period_ms=int(period_s * 1000))
    instants = iter([0.0, took_s])

    def turn() -> Now:
        at_s = next(instants, took_s)
        return Now(BootNs(int(at_s * 1e9)), WallMs(int(at_s * 1e3)))

    measurer = Measurer(rig.plan, turn, full_speed=True)
    measurer._list_files()
    assert measurer._pause_s == pytest.approx(rest_s)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a priority for each thread")
@pytest.mark.parametrize("is_large", [False, True])
async def test_the_thread_keeps_its_priority_unless_it_reads_a_large_file(
    tmp_path, monkeypatch, is_large
):
    """With a low priority, a busy machine would close the gate of a sidecar without a model."""
    monkeypatch.setattr(measurement, "LARGE_BYTES", 100)
    rig, earlier = Rig(tmp_path), set(threading.enumerate())
    rig.weights.write_bytes(b"w" * (100 if is_large else 99))
    async with rig.running():
        await rig.until(lambda found: found.models["weights"] is not None)
        (thread,) = (one for one in set(threading.enumerate()) - earlier if one.name == "measure")
        expected = 10 if is_large else os.getpriority(os.PRIO_PROCESS, 0)
        assert os.getpriority(os.PRIO_PROCESS, thread.native_id) == expected
