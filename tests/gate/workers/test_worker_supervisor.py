"""A worker is restarted whenever it ends, and its metrics are kept."""

import asyncio
import contextlib
import io
import json
import os
import resource
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from sidecar.gate.workers import worker_supervisor
from sidecar.gate.workers.worker_config import WorkerConfig
from sidecar.gate.workers.worker_supervisor import WorkerSupervisor
from sidecar.runtime.telemetry import logs

LIMIT_S = 20


def unfit(index: int, reports: int) -> WorkerConfig:
    """Return a configuration that no worker can start with."""
    return WorkerConfig(index, "origin", "", {"SidecarConfig": {}}, None, (), reports, reports, ())


def heard(stream: io.StringIO, event: str) -> list[dict[str, object]]:
    lines = [json.loads(line) for line in stream.getvalue().splitlines()]
    return [line for line in lines if line["event"] == event]


def highest_descriptor() -> int:
    return max(int(path.name) for path in Path("/proc/self/fd").iterdir())


@pytest.mark.campaign
async def test_a_worker_that_cannot_start_is_retried_with_growing_pauses(
    tmp_path: Path, capfd: object
) -> None:
    stream = io.StringIO()
    worker = WorkerSupervisor(0, unfit, logs.setup("info", stream, lambda _: None))
    task = asyncio.get_running_loop().create_task(worker.run())
    async with asyncio.timeout(LIMIT_S):
        while worker.restarts < 2:
            await asyncio.sleep(0.01)
    worker.end()
    async with asyncio.timeout(LIMIT_S):
        await task
    events = heard(stream, logs.WORKER_ENDED)
    assert [line["again_ms"] for line in events[:2]] == [100, 200]
    assert all(line["status"] not in (0, None) for line in events)
    assert not worker.is_up
    state = worker.state()
    assert (state["pid"], state["up"]) == (None, False)


async def test_a_worker_that_was_asked_to_end_is_not_restarted(tmp_path: Path) -> None:
    stream = io.StringIO()
    worker = WorkerSupervisor(1, unfit, logs.setup("info", stream, lambda _: None))
    task = asyncio.get_running_loop().create_task(worker.run())
    async with asyncio.timeout(LIMIT_S):
        while worker.state()["pid"] is None:
            await asyncio.sleep(0.001)
    pid = worker.state()["pid"]
    assert isinstance(pid, int)
    os.kill(pid, signal.SIGSTOP)  # a frozen one does not hear that it shall end
    worker.end()
    worker.kill()
    async with asyncio.timeout(LIMIT_S):
        await task
    assert worker.restarts == 0
    assert heard(stream, logs.WORKER_ENDED) == []


async def test_a_worker_does_not_outlive_a_process_that_fails() -> None:
    worker = WorkerSupervisor(1, unfit, logs.setup("info", io.StringIO(), lambda _: None))
    task = asyncio.get_running_loop().create_task(worker.run())
    async with asyncio.timeout(LIMIT_S):
        while (pid := worker.state()["pid"]) is None:
            await asyncio.sleep(0.001)
    assert isinstance(pid, int)
    os.kill(pid, signal.SIGSTOP)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    with pytest.raises(ProcessLookupError):  # gone and waited for
        async with asyncio.timeout(LIMIT_S):
            while True:
                os.kill(pid, 0)
                await asyncio.sleep(0.01)


async def test_a_failed_start_leaves_no_open_descriptor() -> None:
    """Otherwise, repeated attempts would use up all descriptors."""
    worker = WorkerSupervisor(0, unfit, logs.setup("info", io.StringIO(), lambda _: None))
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    most = highest_descriptor()
    resource.setrlimit(resource.RLIMIT_NOFILE, (most + 3, before[1]))
    taken: list[int] = []
    try:
        with contextlib.suppress(OSError):
            while True:
                taken.append(os.open(os.devnull, os.O_RDONLY))
        os.close(taken.pop())
        for _ in range(2):
            with pytest.raises(OSError, match="Too many open files"):
                await worker._run_once()
        taken.append(os.open(os.devnull, os.O_RDONLY))  # the one is still free
    finally:
        for descriptor in taken:
            os.close(descriptor)
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_a_package_in_the_working_directory_is_not_imported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    planted = tmp_path / "sidecar"
    planted.mkdir()
    (planted / "__init__.py").write_text("raise SystemExit('planted')")
    code = worker_supervisor._CODE.replace(
        "sys.exit(main(int(sys.argv[2])))", "print(main.__module__)"
    )
    done = subprocess.run(
        [*worker_supervisor._interpreter(), code, worker_supervisor._ROOT],
        cwd=tmp_path,
        capture_output=True,
        check=False,
    )
    assert done.stdout == b"sidecar.gate.workers.worker\n", done.stderr


def test_notifying_a_busy_worker_does_not_block() -> None:
    worker = WorkerSupervisor(0, unfit, logs.setup("info", io.StringIO(), lambda _: None))
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.setblocking(False)  # noqa: FBT003
        worker._channel = ours
        for _ in range(2_000):
            worker.notify()
        assert theirs.recv(1) == b"\0"
        theirs.close()
        worker.notify()


def test_a_worker_that_is_gone_can_be_notified_and_ended_without_an_error() -> None:
    worker = WorkerSupervisor(0, unfit, logs.setup("info", io.StringIO(), lambda _: None))
    worker.notify()
    worker.kill()
    worker.end()
    assert worker.read_status() is None
