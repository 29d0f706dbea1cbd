"""A sidecar as process 1 of a container handles signals and reaps orphans."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from sidecar.runtime.telemetry import logs
from tests.support.valkey import ValkeyServer
from tests.support.waiting import wait_until
from tests.system.integration.harness import LIMIT_S, Hand, Sidecar

APART = ("unshare", "--pid", "--fork", "--mount-proc", "--kill-child")


@pytest.fixture(autouse=True, scope="module")
def _permitted() -> None:
    try:
        done = subprocess.run([*APART, "true"], capture_output=True, text=True, check=False)
    except FileNotFoundError:
        pytest.skip("unshare (util-linux) is not installed")
    if done.returncode:
        pytest.skip(f"no PID namespace can be made here: {done.stderr.strip()}")


class _Nowhere(ValkeyServer):
    """A peer address where nothing listens."""

    def __init__(self, port: int) -> None:
        self.port = port


def children(parent: int) -> dict[int, str]:
    """The state of each child, by its number outside."""
    found = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            state, its_parent = path.read_text().rpartition(")")[2].split()[:2]
        except OSError:
            continue  # gone by now
        if int(its_parent) == parent:
            found[int(path.parent.name)] = state
    return found


class First:
    """`python -m sidecar run` as process 1 of its namespace; `pid` is its number outside."""

    def __init__(self, *arguments: str | Path, output: Path) -> None:
        with output.open("ab") as log:
            self._unshare = subprocess.Popen(
                [*APART, sys.executable, "-m", "sidecar", "run", *map(str, arguments)],
                stdout=log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
            )  # fmt: skip
        wait_until(lambda: children(self._unshare.pid) != {})
        (self.pid,) = children(self._unshare.pid)

    def is_sleeping(self) -> bool:
        return children(self._unshare.pid)[self.pid] == "S"

    def end(self) -> int:
        """Ask it to end; its exit status."""
        os.kill(self.pid, signal.SIGTERM)
        return self._unshare.wait(LIMIT_S)

    def close(self) -> None:
        self._unshare.kill()
        self._unshare.wait()


@pytest.fixture
def sidecar(tmp_path: Path) -> Sidecar:
    """The files of a sidecar in two workers, whose peers are all down."""
    hand = Hand((_Nowhere(1), _Nowhere(2), _Nowhere(3)))
    hand.close()
    return Sidecar(tmp_path / "sidecar", hand, workers=2)


@pytest.mark.campaign
@pytest.mark.parametrize("role", ["authority", "sidecar"])
def test_a_signal_during_the_start_ends_the_process_at_once(role: str, tmp_path: Path) -> None:
    """Process 1 ignores signals without a handler, so the pod would wait for its grace period."""
    config, output = tmp_path / "config.yaml", tmp_path / "log"
    os.mkfifo(config)
    first = First(role, "--config", config, output=output)
    try:
        with config.open("w"):  # both sides are open now: it is reading, and nothing comes
            # Python would handle a signal that comes just before the read only after the read.
            wait_until(first.is_sleeping)
            assert first.end() == 0
    finally:
        first.close()
    assert output.read_text() == "SIGTERM during the start: ended\n"


@pytest.fixture
def first(sidecar: Sidecar) -> Iterator[First]:
    started = First(
        "sidecar", "--config", sidecar.folder / "sidecar.yaml", output=sidecar.folder / "log"
    )
    yield started
    started.close()


@pytest.mark.campaign
def test_orphans_are_reaped_and_exit_codes_of_workers_are_kept(
    sidecar: Sidecar, first: First
) -> None:
    def events(name: str) -> list[dict[str, object]]:
        return [fact for fact in sidecar.facts() if fact["event"] == name]

    wait_until(lambda: len(events(logs.WORKER_STARTED)) == 2)
    workers = children(first.pid)
    assert len(workers) == 2
    # What a probe does: a shell that ends before a command that it has started.
    probe = ("nsenter", "--target", str(first.pid), "--pid", "sh", "-c", "sleep 0.1 & sleep 0.1 &")
    subprocess.run(probe, check=True)
    wait_until(lambda: len(children(first.pid)) == 4)
    wait_until(lambda: children(first.pid).keys() == workers.keys())
    os.kill(min(workers), signal.SIGKILL)
    wait_until(lambda: events(logs.WORKER_ENDED) != [])
    assert events(logs.WORKER_ENDED)[0]["status"] == -signal.SIGKILL
    wait_until(lambda: len(events(logs.WORKER_STARTED)) == 3)
    assert first.end() == 0
