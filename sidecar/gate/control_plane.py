"""Builds and runs the process of a sidecar that follows the peers.

It has the same parts in every sidecar. Only the data plane differs: a server in this process, or
several workers.

When the process is asked to end, the data plane drains, the audit log gets its last checkpoint, and
peers, witnesses and sinks get what is new. Then the process ends with status 0.
"""

import asyncio
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from sidecar import __version__
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.local_status import Details, LocalStatus
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower.reports import Identity
from sidecar.core.log import checkpoint
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import Reason
from sidecar.gate.integrity.reporter import IntegrityReporter
from sidecar.gate.lease import follower
from sidecar.gate.recording import audit_log
from sidecar.gate.recording.audit_log import AuditLog
from sidecar.gate.recording.sinks import Sinks, open_sinks
from sidecar.gate.status.gate_report import GateReport, WorkerFaults
from sidecar.gate.status.port import open_status_port
from sidecar.gate.status.state_changes import StateChangeWatcher
from sidecar.gate.status.tls_files import TlsFileWatch
from sidecar.runtime.config import check, fingerprint
from sidecar.runtime.config.read import Loaded
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock
from sidecar.runtime.process.network import open_peers
from sidecar.runtime.process.signals import Shutdown
from sidecar.runtime.process.start import begin_start, finish_start
from sidecar.runtime.process.trust_file import TrustFileWatch
from sidecar.runtime.telemetry import exposition, logs, status_port
from sidecar.runtime.telemetry.certificates import tls_servers
from sidecar.runtime.telemetry.expiry_watch import ExpiryWatch, InForce
from sidecar.runtime.telemetry.logs import Log
from sidecar.runtime.telemetry.metrics import Metrics
from sidecar.runtime.telemetry.observer import Observer
from sidecar.runtime.telemetry.state import describe


@dataclass(frozen=True, slots=True)
class GateParts:
    """The gate of the process, and the parts around it that a data plane needs."""

    config: SidecarConfig
    trust: Trust
    identity: Identity
    log: Log
    gate: Gate
    audit_log: AuditLog
    metrics: Metrics
    observer: Observer


class DataPlane(Protocol):
    """Carries the requests, in this process or in others."""

    @property
    def log_folders(self) -> Mapping[str, Path]:
        """Return the folder of each audit log that other processes write, by log name."""

    @property
    def is_up(self) -> bool:
        """Return whether any process can carry requests."""

    def on_snapshot(self, snapshot: Snapshot) -> None:
        """Take over a new snapshot of the gate."""

    def worker_faults(self) -> WorkerFaults:
        """Return what keeps other processes from forwarding requests."""

    def state(self) -> Mapping[str, object]:
        """Return additional fields for /v1/state."""

    def audit_states(self) -> Sequence[Mapping[str, int]]:
        """Return the figures of each audit log that other processes write."""

    def update_metrics(self) -> None:
        """Set the metrics that are only calculated when they are read."""

    async def serve(self, shutdown: Shutdown) -> None:
        """Accept requests until the process is asked to end, then drain.

        Raises:
            StartError: the inbound port or the fence key cannot be used.
        """


@dataclass(frozen=True, slots=True)
class ControlPlane:
    """All parts of the process that follows the peers."""

    parts: GateParts
    state_changes: StateChangeWatcher
    integrity: IntegrityReporter
    data_plane: DataPlane
    log_folders: Mapping[str, Path]  # all audit logs of the sidecar, by log name
    sinks: Sinks
    gate_report: GateReport

    def effective_snapshot(self) -> Snapshot:
        """Return the snapshot of the gate with the holds of all workers, as clients meet them."""
        return self.parts.gate.snapshot.with_holds(*self.data_plane.worker_faults().holds)

    def state(self) -> Mapping[str, object]:
        """Return the response to /v1/state."""
        parts = self.parts
        audit = parts.audit_log.state()
        for figures in self.data_plane.audit_states():
            audit = audit_log.add_states(audit, figures)
        return {
            **describe(self.effective_snapshot(), clock.now()),
            "domain": parts.trust.domain,
            "service": parts.config.service,
            "instance": parts.identity.instance,
            "version": __version__,
            "mirror": parts.config.proxy.mirror,
            "authz": {name: str(where) for name, where in parts.config.proxy.authz.items()},
            "peers": parts.observer.peers(),
            **parts.observer.diagnosis.state(),
            **self.data_plane.state(),
            "runtime": self.integrity.state(),
            "audit": audit,
            "sinks": self.sinks.state(),
            "guarantee": check.guarantee(parts.config, parts.trust),
        }

    def not_ready_reason(self) -> Reason | None:
        """Return why the sidecar has not served yet or cannot serve, or None."""
        return self.parts.observer.not_ready_reason() if self.data_plane.is_up else Reason.STARTING

    def local_status(self) -> LocalStatus:
        """Return what the follower reports about other parts."""
        workers = self.data_plane.worker_faults()
        return self.gate_report.status(workers, self._late_sinks(), self._report_details)

    def _report_details(self) -> Details:
        own_log = self.parts.audit_log
        counters = self.gate_report.counters(self.data_plane.worker_faults(), self._late_sinks())
        mirror = {"mirror": 1} if self.parts.config.proxy.mirror else {}
        head = follower.audit_head(own_log.sequencer.checkpoint)
        return {**counters, **mirror, **own_log.key_counters}, head

    def _late_sinks(self) -> list[str]:
        return [sink.name for sink in self.sinks.sinks if sink.behind]

    def render_metrics(self, accept: str) -> tuple[bytes, str]:
        """Return the response to /metrics and its media type."""
        self.data_plane.update_metrics()
        self.parts.metrics.snapshot = self.effective_snapshot()
        return exposition.render(self.parts.metrics, accept)


async def run_control_plane(
    loaded: Loaded[SidecarConfig],
    make_data_plane: Callable[[GateParts], DataPlane],
    *,
    log_fields: Mapping[str, object],
    log_name: str = "",
) -> None:
    """Run the process that follows the peers until it is asked to end.

    Args:
        loaded: The configuration.
        make_data_plane: Creates the data plane; it must not listen yet.
        log_fields: Additional fields of the first log line.
        log_name: Subfolder of this process's audit log, and suffix of its name, if other processes
            write audit logs too.

    Raises:
        ConfigError, StartError, KeyFileError: the process cannot start; it accepted no requests.
    """
    # Each part is closed even if a later one cannot start.
    async with AsyncExitStack() as opened:
        plane = _build(loaded, make_data_plane, log_fields, log_name, opened)
        await _serve(plane, opened)
    plane.parts.log.info(logs.STOPPED)


async def _open_status(
    plane: ControlPlane,
    opened: AsyncExitStack,
    stopping: asyncio.Event,
    expiries: ExpiryWatch,
    *files: TrustFileWatch | TlsFileWatch,
) -> None:
    parts, config = plane.parts, plane.parts.config

    def state() -> Mapping[str, object]:
        problems = [problem for watch in files for problem in watch.problems]
        problems += [*parts.audit_log.problems, *parts.observer.diagnosis.problems]
        return {**plane.state(), "expiries": expiries.state(), "problems": problems}

    routes = status_port.build(
        not_ready=plane.not_ready_reason,
        state=state,
        metrics=plane.render_metrics,
        draining=stopping.is_set,
    )
    status = await open_status_port(routes, config.status, parts.log, config.proxy.pod_addresses)
    opened.push_async_callback(status.cleanup)


async def _serve(plane: ControlPlane, opened: AsyncExitStack) -> None:
    """Connect to the peers, open the ports, and run all parts."""
    parts, config, news = plane.parts, plane.parts.config, plane.parts.audit_log.checkpoint_news
    tls_files = opened.enter_context(closing(TlsFileWatch(config.proxy)))
    shutdown = finish_start(parts.log)
    peers = open_peers(config.sync.peers, config.sync.timeout_ms)
    for peer in peers.values():
        opened.callback(peer.close)
    trust_file = TrustFileWatch(config.trust_file, parts.trust, parts.log)
    driver = follower.open_driver(
        config,
        parts.trust,
        peers,
        parts.gate,
        parts.log,
        plane.state_changes.on_notification,
        identity=parts.identity,
        local_status=plane.local_status,
        trust_file=trust_file,
    )
    reader = config, parts.trust, peers, parts.identity
    remote_checkpoints = follower.open_remote_checkpoints(
        *reader, plane.log_folders, gate=parts.gate, log=parts.log
    )
    opened.push_async_callback(remote_checkpoints.close)

    def in_force() -> InForce:
        trust, epoch = (parts.trust, None) if driver is None else driver.documents
        lease = parts.gate.snapshot.lease
        return trust, epoch, () if lease is None else lease.issuers

    expiries = ExpiryWatch(in_force, tls_servers(config), parts.log, clock.now, tls_files.expiries)
    parts.metrics.expiries = expiries.entries
    await _open_status(plane, opened, shutdown.requested, expiries, trust_file, tls_files)
    async with asyncio.TaskGroup() as tasks:
        writing = tasks.create_task(parts.audit_log.run())
        jobs = [
            plane.state_changes.watch(parts.gate),
            plane.integrity.run(driver),
            follower.follow(driver, remote_checkpoints, news),
            expiries.run(),
            follower.check_servers(peers, parts.log),
            trust_file.run(lambda: in_force()[0]),
        ]
        if driver is None:
            jobs.append(follower.report_without_follower(*reader, plane.local_status))
        while_serving = [tasks.create_task(job) for job in jobs]
        shipping = tasks.create_task(plane.sinks.run(news))
        await plane.data_plane.serve(shutdown)
        for task in while_serving:
            task.cancel()
        # Their own subtasks end a moment later, and could write a record after the last one.
        await asyncio.wait(while_serving, timeout=1)
        parts.audit_log.finish()
        await writing
        await shutdown.unless_hurried(
            asyncio.gather(remote_checkpoints.finish(), plane.sinks.finish())
        )
        shipping.cancel()


def _build(
    loaded: Loaded[SidecarConfig],
    make_data_plane: Callable[[GateParts], DataPlane],
    log_fields: Mapping[str, object],
    log_name: str,
    opened: AsyncExitStack,
) -> ControlPlane:
    """Create all parts in order. The gate is closed, and nothing listens yet."""
    config = loaded.config
    start = begin_start(loaded)
    trust = start.trust
    metrics = Metrics(clock.now, [peer.id for peer in config.sync.peers])
    log = logs.setup(config.log_level, sys.stdout, metrics.log_messages.add)
    log.info(
        logs.STARTED, version=__version__, role="sidecar", service=config.service, **log_fields
    )
    log.info(logs.GUARANTEE, **check.guarantee(config, trust))
    start.log_warnings(log)

    observers: list[Callable[[Snapshot], None]] = []
    gate = Gate(lambda snapshot: _notify(observers, snapshot))
    keys = audit_log.load_keys(config)
    identity = follower.identity(config, keys.signer)
    name = f"{identity.instance}-{log_name}" if log_name else identity.instance
    own_log = audit_log.open_audit_log(
        replace(config.audit, dir=config.audit.dir / log_name),
        keys,
        checkpoint.origin(trust.domain, name),
        gate,
        log,
        state_dir=config.state_dir,
        trust=trust.sha256,
        **fingerprint.recorded(loaded.origins),
    )
    opened.callback(own_log.journal.close)
    metrics.audit = lambda: own_log.sequencer.gauges
    metrics.quorum_required.set(max(config.sync.quorum, trust.body.quorum.r))
    observer = Observer(metrics, log, clock.now)
    state_changes = StateChangeWatcher(own_log.recorder, observer, own_log.state)
    integrity = IntegrityReporter(loaded, own_log.recorder, log, metrics)
    parts = GateParts(config, trust, identity, log, gate, own_log, metrics, observer)
    data_plane = make_data_plane(parts)
    observers += [data_plane.on_snapshot, state_changes.check_snapshot, own_log.lag.on_snapshot]
    folders = {own_log.origin: own_log.journal.folder, **data_plane.log_folders}
    sinks = open_sinks(config, trust.domain, keys.signer.public, folders, gate, log)
    opened.push_async_callback(sinks.close)
    metrics.sinks = sinks.sinks
    gate_report = GateReport(config.sync, gate, metrics, observer, clock.now)
    return ControlPlane(parts, state_changes, integrity, data_plane, folders, sinks, gate_report)


def _notify(observers: Sequence[Callable[[Snapshot], None]], snapshot: Snapshot) -> None:
    for observer in observers:
        observer(snapshot)
