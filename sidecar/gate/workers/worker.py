"""Runs one worker: a gate, a data plane and an audit log.

The process that follows the peers starts the workers and sends them snapshots.

* Snapshots come through shared memory (`sidecar/runtime/host/shared_memory.py`). The worker
  compares the deadlines with its own clocks for each request. A failure of the other process can
  therefore only prevent the renewal of a lease, not extend one.
* A snapshot that cannot be read is ignored: the worker keeps the previous one until it expires.
* If the other process ends, the lease stays valid until it expires. Then the worker ends, so that
  it does not occupy the port of a restarted sidecar.
* If the other process is frozen, the worker denies once its lease has expired, and resumes when a
  new lease arrives.

`worker_supervisor.py` starts workers; never start one by hand.
"""

import asyncio
import contextlib
import socket
import sys
from collections.abc import Callable, Sequence

import msgspec
import uvloop

from sidecar import __version__
from sidecar.audit.news import News
from sidecar.core import escape
from sidecar.core.decision import snapshot_codec
from sidecar.core.decision.gate import Gate, closed_reason
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.reason import ProtocolError
from sidecar.gate import parent_keys
from sidecar.gate import shutdown as serving
from sidecar.gate.fence_key import fence_signer
from sidecar.gate.recording import audit_log
from sidecar.gate.recording.audit_log import AuditLog
from sidecar.gate.servers import AUTHZ_HTTP, INBOUND, Servers
from sidecar.gate.status.state_changes import StateChangeWatcher
from sidecar.gate.workers.worker_config import (
    HURRY,
    NEW_CHECKPOINT,
    QUIET_FIGURES_MS,
    QUIET_REPORT_S,
    REPORT_S,
    WorkerConfig,
    WorkerStatus,
    receive,
)
from sidecar.runtime.host import clock, shared_memory
from sidecar.runtime.host.signer import KeyFileError
from sidecar.runtime.process import core_files, signals
from sidecar.runtime.process.signals import Shutdown
from sidecar.runtime.process.start import finish_start
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import aggregation, logs
from sidecar.runtime.telemetry.logs import Log
from sidecar.runtime.telemetry.metrics import Metrics
from sidecar.runtime.telemetry.observer import Observer
from sidecar.runtime.telemetry.series import Counter

EXIT_UNAVAILABLE = 69
_CHUNK_BYTES = 4096


class SnapshotReceiver:
    """Passes snapshots from shared memory to the gate.

    Args:
        channel: Announces new snapshots, and closes when the process at its other end dies.
        reader: Reads the snapshots.
        gate: Gets each snapshot.
        log: Gets errors.

    Attributes:
        is_orphaned: Whether the other process is gone and no further snapshot will come.
        is_hurried: Whether the worker was told not to wait for running exchanges.
        snapshot: The last snapshot.
        news: Announces each message.
    """

    def __init__(
        self, channel: socket.socket, reader: shared_memory.Reader, gate: Gate, log: Log
    ) -> None:
        self._channel = channel
        self._reader = reader
        self._gate = gate
        self._log = log
        self.is_orphaned = self.is_hurried = False
        self.snapshot = CLOSED
        self.news = News()

    @property
    def generation(self) -> int:
        """Return the number of the last snapshot that was read; 0 if there is none."""
        return self._reader.generation

    def start(self) -> None:
        """Read the current snapshot, and each later one when it is announced."""
        asyncio.get_running_loop().add_reader(self._channel.fileno(), self._on_notification)
        self.read()

    def read(self) -> None:
        """Pass on the snapshot if it is new."""
        body = self._reader.read()
        if body is None:
            return
        try:
            self.snapshot = snapshot_codec.decode(body, self.snapshot)
        except ProtocolError as error:
            self._log.complain("shared snapshot", self._reader.generation, error)
            return
        self._gate.publish(self.snapshot)

    def _on_notification(self) -> None:
        try:
            message = self._channel.recv(_CHUNK_BYTES)
        except BlockingIOError:
            return
        except OSError:
            message = b""
        self.read()
        self.news.announce()
        self.is_hurried = self.is_hurried or HURRY in message
        if not message:
            self.is_orphaned = True
            asyncio.get_running_loop().remove_reader(self._channel.fileno())
            self._log.error(logs.ALONE)


class Worker:
    """The parts of one worker, and its reports."""

    def __init__(self, worker_config: WorkerConfig, channel: socket.socket) -> None:
        self.config = config = worker_config.config
        self.metrics = Metrics(clock.now)
        self.log = logs.setup(
            config.log_level, sys.stdout, self.metrics.log_messages.add, worker=worker_config.index
        )
        self.log.info(logs.STARTED, version=__version__, role="worker")
        observers: list[Callable[[Snapshot], None]] = []
        self.gate = Gate(lambda snapshot: _notify(observers, snapshot))
        self.audit_log = self._open_audit_log(worker_config)
        self.metrics.audit = lambda: self.audit_log.sequencer.gauges
        observer = Observer(self.metrics, self.log, clock.now)
        self.state_changes = StateChangeWatcher(self.audit_log.recorder, observer)
        key = None if worker_config.fence_key is None else bytes.fromhex(worker_config.fence_key)
        parent_key_bytes = [bytes.fromhex(key) for key in worker_config.parent_keys]
        socks = {
            INBOUND: [socket.socket(fileno=number) for number in worker_config.socks],
            AUTHZ_HTTP: [socket.socket(fileno=number) for number in worker_config.authz_socks],
        }
        self.server = Servers(
            config,
            self.gate,
            self.audit_log.recorder,
            observer,
            self.log,
            fence=fence_signer(key),
            tokens=parent_keys.make_tokens(parent_key_bytes, config),
            socks=socks,
        )
        observers += [
            self.server.gate_changed,
            self.state_changes.check_snapshot,
            self.audit_log.lag.on_snapshot,
        ]
        self.snapshots = SnapshotReceiver(
            channel, shared_memory.Reader(worker_config.snapshots), self.gate, self.log
        )
        self._reports = shared_memory.Writer(worker_config.reports, exclusive=False)
        self._channel = channel
        self._counters = [one for one in vars(self.metrics).values() if isinstance(one, Counter)]
        self._figures, self._figures_at = aggregation.Figures(), BootNs(0)
        self._activity: object = None  # everything by which the last report could have changed
        observers.append(lambda _: self.snapshots.news.announce())
        self.audit_log.journal.also_on_work(self.snapshots.news.announce)

    def _open_audit_log(self, config: WorkerConfig) -> AuditLog:
        return audit_log.open_audit_log(
            self.config.audit,
            audit_log.load_keys(self.config),
            config.origin,
            self.gate,
            self.log,
            state_dir=self.config.state_dir,
            trust=config.trust,
            worker=config.index,
        )

    async def watch(self, shutdown: Shutdown) -> None:
        """Check the snapshot and report: periodically, but while idle mainly with each snapshot.

        If the worker is orphaned and its lease has expired, this requests its end.
        """
        news = self.snapshots.news
        while True:
            self.snapshots.read()
            is_busy = self.report() or self.server.connections or self.server.in_flight
            if (
                self.snapshots.is_orphaned
                and closed_reason(self.snapshots.snapshot, clock.now()) is not None
            ):
                shutdown.requested.set()
            if self.snapshots.is_hurried and not shutdown.hurried:
                shutdown.hurry()
            if is_busy or self.snapshots.is_orphaned or self.audit_log.journal.unsequenced:
                await asyncio.sleep(REPORT_S)
            else:
                await news.wait(news.count, QUIET_REPORT_S)

    async def announce_checkpoints(self) -> None:
        """Tell the other process of each new checkpoint, because it sends them out."""
        news, seen = self.audit_log.checkpoint_news, 0
        while await news.wait(seen):
            seen = news.count
            with contextlib.suppress(OSError):  # it is gone, or has yet to read earlier messages
                self._channel.send(NEW_CHECKPOINT)
            self.snapshots.news.announce()

    def report(self) -> bool:
        """Write a status report; return whether anything has happened since the last one."""
        snapshot, now = self.gate.snapshot, clock.now()
        reason = closed_reason(snapshot, now)
        in_flight, connections = self.server.in_flight, self.server.connections
        audit = self.audit_log.state()
        counts = [sum(counter.values.values()) for counter in self._counters]
        before, self._activity = self._activity, (counts, in_flight, connections, audit, reason)
        is_active = self._activity != before
        if is_active or now.boot - self._figures_at >= QUIET_FIGURES_MS * NS_PER_MS:
            self.metrics.inflight.set(in_flight)
            self.metrics.connections.set(connections)
            self._figures = aggregation.read_figures(self.metrics.series())
            self._figures_at = now.boot
        status = WorkerStatus(
            boot=now.boot,
            generation=self.snapshots.generation,
            state=snapshot.state(now).value,
            reason=None if reason is None else reason.code,
            holds=tuple(hold.reason.code for hold in snapshot.holds),
            in_flight=in_flight,
            connections=connections,
            audit=audit,
            figures=self._figures,
            local_holds=tuple((hold.reason.code, hold.kind) for hold in self.gate.local_holds),
        )
        self._reports.publish(msgspec.json.encode(status))
        return is_active


async def run_worker(channel: socket.socket) -> None:
    """Run one worker until SIGTERM, or until it is orphaned and its lease has expired.

    Args:
        channel: Connected to the process that started it.

    Raises:
        StartError, KeyFileError: the worker cannot start.
    """
    worker = Worker(receive(channel), channel)
    shutdown = finish_start(worker.log, worker=True)
    channel.setblocking(False)  # noqa: FBT003 (its one argument)
    # read the snapshot first, so that no early request is denied without need
    worker.snapshots.start()
    await worker.server.start()
    try:
        async with asyncio.TaskGroup() as tasks:
            audit_task = tasks.create_task(worker.audit_log.run())
            jobs = (
                worker.state_changes.watch(worker.gate),
                worker.watch(shutdown),
                worker.announce_checkpoints(),
            )
            watching = [tasks.create_task(job) for job in jobs]
            await shutdown.requested.wait()
            if worker.snapshots.is_orphaned:
                await serving.finish_exchanges(
                    worker.server, worker.config.drain.timeout_ms, shutdown
                )
            else:
                await serving.drain(
                    worker.server, worker.gate, worker.config.drain, worker.log, shutdown
                )
            for task in watching:
                task.cancel()
            worker.audit_log.finish()
            await audit_task
    finally:
        worker.report()
        worker.audit_log.journal.close()
    worker.log.info(logs.STOPPED)
    signals.ignore_interrupts()


def _notify(observers: Sequence[Callable[[Snapshot], None]], snapshot: Snapshot) -> None:
    for observer in observers:
        observer(snapshot)


def main(descriptor: int) -> int:
    """Run a worker until it ends.

    Args:
        descriptor: Descriptor of the channel to the process that started it.

    Returns:
        The exit status.
    """
    core_files.disable()  # a new program is dumpable again
    with socket.socket(fileno=descriptor) as channel:
        try:
            uvloop.run(run_worker(channel))
        except (StartError, KeyFileError, EOFError) as error:
            sys.stderr.write(escape.terminal_line(f"error: worker: {error}") + "\n")
            return EXIT_UNAVAILABLE
    return 0
