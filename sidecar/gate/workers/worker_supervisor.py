"""Starts one worker of a sidecar, restarts it when it dies, and reads its reports.

* A worker that ends is restarted without limit. While it keeps ending early, the pause before a
  restart grows up to `PAUSE_MAX_S`.
* This process never waits for a worker. It sends messages without blocking, and uses the last
  report until a new one arrives.
* Each worker is a new interpreter. It inherits only the descriptors in its configuration, and no
  state of a running event loop.
"""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

import sidecar
from sidecar.core.decision.snapshot import Hold
from sidecar.core.instant import NS_PER_MS
from sidecar.core.reason import BY_CODE, Reason
from sidecar.gate.workers import worker_config
from sidecar.gate.workers.worker_config import REPORT_MAX_BYTES, WorkerConfig, WorkerStatus
from sidecar.runtime.host import clock, shared_memory
from sidecar.runtime.telemetry import aggregation as figures
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.aggregation import Figures
from sidecar.runtime.telemetry.logs import Log

PAUSE_MIN_S = 0.1
PAUSE_MAX_S = 5.0
STABLE_MS = 10_000  # after this lifetime, an exit does not count as a failed start
# without a report for this long, a worker counts as down; one is due every 100 to 750 ms
REPORT_MAX_AGE_MS = 2_000
_CHUNK_BYTES = 4096

# Folder of the package that runs here, so that a worker never imports one from the working
# directory.
_ROOT = str(Path(sidecar.__file__).resolve().parents[1])
# Signals to the process group may arrive while the worker still imports modules.
_CODE = (
    "import sys; sys.path.insert(0, sys.argv[1]); "
    "from sidecar.__main__ import end_on_signals; end_on_signals(); "
    "from sidecar.gate.workers.worker import main; "
    "from sidecar.runtime.process import process_exit\n"
    "with process_exit.without_library_cleanup(): sys.exit(main(int(sys.argv[2])))"
)


class WorkerSupervisor:
    """Keeps one worker running.

    Args:
        index: Number of the worker, from 0.
        make_config: Returns the worker's configuration: `make_config(index, reports descriptor)`.
        log: Gets a line when the worker starts or ends.
        on_checkpoint: Called when the log of the worker may have a new checkpoint.
    """

    def __init__(
        self,
        index: int,
        make_config: Callable[[int, int], WorkerConfig],
        log: Log,
        on_checkpoint: Callable[[], None] = lambda: None,
    ) -> None:
        self.index = index
        self._on_checkpoint = on_checkpoint
        self.restarts = 0
        self._make_config = make_config
        self._log = log
        self._process: asyncio.subprocess.Process | None = None
        self._channel: socket.socket | None = None
        self._reader: shared_memory.Reader | None = None
        self._status: WorkerStatus | None = None
        self._ended_figures = Figures()  # metrics of earlier workers
        self._last_log_figures = Figures()  # metrics of the last worker that describe its log
        self._last_audit: dict[str, int] = {}  # the same figures for /v1/state
        self._ending = asyncio.Event()

    async def run(self) -> None:
        """Keep the worker running until `end` or `kill`."""
        pause_s = PAUSE_MIN_S
        while not self._ending.is_set():
            started = clock.now()
            status: int | str
            try:
                status = await self._run_once()
            except OSError as error:
                status = error.strerror or str(error)
            lived_ms = (clock.now().boot - started.boot) // NS_PER_MS
            if self._ending.is_set():
                return
            pause_s = PAUSE_MIN_S if lived_ms >= STABLE_MS else pause_s
            self._log.error(
                logs.WORKER_ENDED,
                worker=self.index,
                status=status,
                lived_ms=lived_ms,
                again_ms=int(pause_s * 1000),
            )
            self.restarts += 1
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._ending.wait()
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    async def _run_once(self) -> int:
        reports = shared_memory.create(f"epochgate-worker-{self.index}", REPORT_MAX_BYTES)
        try:
            ours, theirs = socket.socketpair()
        except OSError:
            os.close(reports)
            raise
        try:
            self._reader = shared_memory.Reader(reports)
            config = self._make_config(self.index, reports)
            socks = (*config.socks, *config.authz_socks)
            descriptors = (theirs.fileno(), reports, config.snapshots, *socks)
            worker_config.send(ours, config)
            ours.setblocking(False)  # noqa: FBT003 (its one argument)
            self._channel = ours
            asyncio.get_running_loop().add_reader(ours.fileno(), self._on_message, ours)
            self._process = await asyncio.create_subprocess_exec(
                *_interpreter(),
                _CODE,
                _ROOT,
                str(theirs.fileno()),
                stdin=subprocess.DEVNULL,
                pass_fds=descriptors,
            )
            theirs.close()
            self._log.info(logs.WORKER_STARTED, worker=self.index, pid=self._process.pid)
            if self._ending.is_set():
                self._signal(self._process.terminate)
            return await self._process.wait()
        finally:
            if self._process is not None and self._process.returncode is None:
                self._signal(self._process.kill)  # cancelled, because this process is ending
            self._on_exit()
            asyncio.get_running_loop().remove_reader(ours.fileno())
            ours.close()
            theirs.close()
            os.close(reports)

    def _on_message(self, channel: socket.socket) -> None:
        try:
            message = channel.recv(_CHUNK_BYTES)
        except BlockingIOError:
            return
        except OSError:
            message = b""
        if not message:
            asyncio.get_running_loop().remove_reader(channel.fileno())
        self._on_checkpoint()  # also at its end, because it may have died before its message

    def _on_exit(self) -> None:
        status = self.read_status()
        self._process = self._channel = self._status = None
        if self._reader is not None:
            self._reader.close()
            self._reader = None
        if status is not None:
            self._ended_figures = figures.add_ended_process(self._ended_figures, status.figures)
            self._last_log_figures = figures.select_log_figures(status.figures)
            self._last_audit = status.audit

    def notify(self) -> None:
        """Announce a new snapshot. A worker that misses this also checks periodically."""
        self._send(worker_config.NEW_SNAPSHOT)

    def hurry(self) -> None:
        """Tell a draining worker not to wait for running exchanges."""
        self._send(worker_config.HURRY)

    def _send(self, message: bytes) -> None:
        if self._channel is not None:
            with contextlib.suppress(OSError):
                self._channel.send(message)

    def end(self) -> None:
        """Ask the worker to drain and end, and do not restart it."""
        self._ending.set()
        if self._process is not None:
            self._signal(self._process.terminate)

    def kill(self) -> None:
        """End the worker at once, even if it is frozen, and do not restart it."""
        self._ending.set()
        if self._process is not None:
            self._signal(self._process.kill)

    @staticmethod
    def _signal(send: Callable[[], None]) -> None:
        with contextlib.suppress(ProcessLookupError):
            send()

    def read_status(self) -> WorkerStatus | None:
        """Return the last report of the running worker, or None before its first one."""
        body = None if self._reader is None else self._reader.read()
        if body is not None:
            with contextlib.suppress(msgspec.DecodeError):  # keep the previous report
                self._status = msgspec.json.decode(body, type=WorkerStatus)
        return self._status

    @property
    def is_up(self) -> bool:
        """Return whether the worker reported recently."""
        status = self.read_status()
        return status is not None and _age_ms(status) < REPORT_MAX_AGE_MS

    def local_holds(self) -> tuple[Hold, ...] | None:
        """Return the holds that the worker has placed itself, or None if it accepts no requests."""
        status = self.read_status()
        if status is None or not self.is_up:
            return None
        holds = tuple(Hold(BY_CODE[code], kind) for code, kind in status.local_holds)
        return None if any(hold.reason is Reason.DRAINING for hold in holds) else holds

    def figures(self) -> list[Figures]:
        """Return the metrics of this worker and of its predecessors."""
        status = self.read_status()
        return [self._ended_figures, self._last_log_figures if status is None else status.figures]

    def audit_state(self) -> Mapping[str, int]:
        """Return the figures of the worker's audit log, as last reported."""
        status = self.read_status()
        return self._last_audit if status is None else status.audit

    def state(self) -> Mapping[str, object]:
        """Return the state for /v1/state; durations in ms."""
        status = self.read_status()
        shown: dict[str, object] = {
            "worker": self.index,
            "pid": None if self._process is None else self._process.pid,
            "up": self.is_up,
            "restarts": self.restarts,
            "audit": self.audit_state(),
        }
        if status is not None:
            shown |= {
                "reported_ms": _age_ms(status),
                "generation": status.generation,
                "state": status.state,
                "reason": status.reason,
                "holds": status.holds,
                "in_flight": status.in_flight,
                "connections": status.connections,
            }
        return shown


def _interpreter() -> tuple[str, ...]:
    """Return the command of the Python interpreter, at least as isolated as this process."""
    flags = ["-I"] if sys.flags.isolated else ["-P"]
    if sys.flags.ignore_environment and not sys.flags.isolated:
        flags.append("-E")
    return (sys.executable, *flags, "-c")


def _age_ms(status: WorkerStatus) -> int:
    return (clock.now().boot - status.boot) // NS_PER_MS
