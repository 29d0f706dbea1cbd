"""Runs one sidecar: in one process, or with workers (see `workers/sidecar_with_workers.py`)."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from sidecar.core.decision.snapshot import Snapshot
from sidecar.gate import parent_keys
from sidecar.gate.account_wait import read_when_ready
from sidecar.gate.control_plane import GateParts, run_control_plane
from sidecar.gate.fence_key import fence_signer, make_key, write_key
from sidecar.gate.recording import audit_log
from sidecar.gate.servers import Servers, log_addresses
from sidecar.gate.shutdown import drain
from sidecar.gate.status.gate_report import WorkerFaults
from sidecar.runtime.host import signer
from sidecar.runtime.process.signals import Shutdown


async def run_sidecar(path: Path) -> None:
    """Run one sidecar until SIGTERM.

    Raises:
        ConfigError, StartError, KeyFileError: the sidecar cannot start; it accepted no requests.
    """
    loaded = await read_when_ready(path)
    for name in (audit_log.INSTANCE_KEY, audit_log.DIGEST_KEY):
        signer.restrict_access(loaded.config.state_dir / name)
    if loaded.config.workers == 1:
        await run_control_plane(loaded, LocalDataPlane, log_fields={"workers": 1})
        return
    from sidecar.gate.workers import sidecar_with_workers  # noqa: PLC0415 (to save memory without any)

    workers = sidecar_with_workers.choose_worker_count(loaded.config)
    if workers.number > 1:
        await sidecar_with_workers.run_with_workers(loaded, workers)
    else:
        await run_control_plane(loaded, LocalDataPlane, log_fields=workers.log_fields)


class LocalDataPlane:
    """The data plane of a sidecar with one process: its servers beside the control plane."""

    def __init__(self, parts: GateParts) -> None:
        config = parts.config
        self.is_up = True
        self.log_folders: Mapping[str, Path] = {}
        self._parts = parts
        self._fence_key = make_key(config.fence_key_file)
        keys = parent_keys.load_parent_keys(config.parent_key_file)
        self._server = Servers(
            config,
            parts.gate,
            parts.audit_log.recorder,
            parts.observer,
            parts.log,
            fence=fence_signer(self._fence_key),
            tokens=parent_keys.make_tokens(keys, config),
            socks={},
        )

    def on_snapshot(self, snapshot: Snapshot) -> None:
        """Check the running exchanges against a new snapshot."""
        self._server.gate_changed(snapshot)

    def worker_faults(self) -> WorkerFaults:
        """Return no faults: there are no workers."""
        return WorkerFaults()

    def state(self) -> Mapping[str, object]:
        """Return no additional fields."""
        return {}

    def audit_states(self) -> Sequence[Mapping[str, int]]:
        """Return nothing: no other process writes an audit log."""
        return ()

    def update_metrics(self) -> None:
        """Set the metrics for exchanges and connections."""
        self._parts.metrics.inflight.set(self._server.in_flight)
        self._parts.metrics.connections.set(self._server.connections)

    async def serve(self, shutdown: Shutdown) -> None:
        """Accept requests until the process is asked to end, then drain.

        Raises:
            StartError: a port or the fence key cannot be used.
        """
        config, log = self._parts.config, self._parts.log
        await self._server.start()
        write_key(config.fence_key_file, self._fence_key)
        log_addresses(log, self._server.addresses)
        await shutdown.requested.wait()
        await drain(self._server, self._parts.gate, config.drain, log, shutdown)
