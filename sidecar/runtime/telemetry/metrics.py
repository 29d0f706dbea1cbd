"""All metrics of a sidecar, with their labels and buckets.

The names follow the naming practices of Prometheus: base units, `_total` for counters, and
timestamps instead of ages.

* Label values come from enums, the configuration or signed objects, never from a client.
* Each reason for a denial has a series from the start, with the value 0, because `rate()` misses
  the first increment of a series that appears later.
"""

import platform
from collections import Counter as Counts
from collections.abc import Callable, Iterator, Sequence

from sidecar import __version__
from sidecar.core.decision.outcome import RESULT_OF
from sidecar.core.decision.snapshot import CLOSED, Snapshot, State
from sidecar.core.decision.validations import validate
from sidecar.core.follower import runtime_integrity
from sidecar.core.instant import NS_PER_MS
from sidecar.core.lease.authority_watch import AuthorityWatch
from sidecar.core.reason import Reason
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.telemetry import aggregation, expiry_metrics, process_metrics
from sidecar.runtime.telemetry.audit_figures import AuditFigures, SinkFigures, space_series
from sidecar.runtime.telemetry.diagnosis import diagnosis_metrics
from sidecar.runtime.telemetry.series import (
    INVALID_REQUESTS,
    NS_PER_S,
    NS_PER_US,
    Buckets,
    Counter,
    Gauge,
    Histogram,
    Metric,
)

NO_REASON = "none"
# Reasons of group 0 for which the upstream is at fault, not the client.
_UPSTREAM = (Reason.UPSTREAM_UNREACHABLE, Reason.UPSTREAM_INVALID, Reason.UPSTREAM_TIMEOUT)
SCOPES = ("global", "service", "instance", "route", "model", "tool", "tenant")  # of halts
LEVELS = ("debug", "info", "warning", "error")
_MS_PER_S = 1000


class Metrics:
    """All metrics of one sidecar.

    Args:
        clock: Reads both clocks, for values that depend on the time of a scrape.
        peers: IDs of the peers, from the configuration.

    Attributes:
        snapshot: The latest snapshot of the gate.
        audit: Returns the figures of the audit log at each scrape; None until the log is open.
        sinks: The figures of the audit sinks, read at each scrape.
        expiries: Returns what expires, at each scrape.
        others: Returns the figures of the sidecar's other processes, to be added at each scrape.
    """

    def __init__(self, clock: Clock, peers: Sequence[str] = ()) -> None:
        self._clock = clock
        self.snapshot: Snapshot = CLOSED
        self.audit: Callable[[], AuditFigures] | None = None
        self.sinks: Sequence[SinkFigures] = ()
        self.others: Callable[[], Sequence[aggregation.Figures]] = tuple
        self.expiries: expiry_metrics.Source = tuple
        self.authorities = AuthorityWatch()
        self._create_process_metrics()
        self._create_request_metrics()
        self._create_ending_metrics()
        self._create_gate_metrics()
        self._create_peer_metrics(peers)
        self._create_integrity_metrics()
        self._create_audit_metrics()
        self._create_sink_metrics()
        self._create_worker_metrics()

    def _create_process_metrics(self) -> None:
        self.build_info = Gauge(
            "epochgate_build_info",
            "Always 1. The labels contain the versions of Epochgate and Python.",
            "version",
            "python",
        )
        self.build_info.set(1, __version__, platform.python_version())
        self.log_messages = Counter("epochgate_log_messages_total", "Log lines written.", "level")
        for level in LEVELS:
            self.log_messages.start(level)
        self.invalid_requests = INVALID_REQUESTS

    def _create_request_metrics(self) -> None:
        self.requests = Counter(
            "epochgate_requests_total",
            "Requests that have ended. The result is `ok`, `exempt` (always forwarded, for example "
            "a health check), `denied`, `cut` (the gate closed during the response), `late` (the "
            "lease had expired), `upstream_error`, `client_gone` or `mirrored` (`listen.mirror`).",
            "result",
        )
        for result in dict.fromkeys(RESULT_OF.values()):
            self.requests.start(result)
        self.decisions = Counter(
            "epochgate_decisions_total",
            "Decisions about requests: `permit`, `deny`, `exempt`, `observe` (forwarded only in "
            "observe mode), or `mirror` (not forwarded; a reason says why it would be denied).",
            "decision",
            "reason",
        )
        self.decisions.start("permit", NO_REASON)
        self.decisions.start("exempt", NO_REASON)
        for reason in (Reason.POLICY_DENY, Reason.POLICY_INVALID):
            self.decisions.start("observe", reason.code)
        self.refusals = Counter(
            "epochgate_http_parse_rejections_total",
            "Requests rejected because they violate HTTP or a limit.",
            "reason",
        )
        for reason in Reason:
            if reason.validation:
                self.decisions.start("deny", reason.code)
            elif reason not in _UPSTREAM:
                self.refusals.start(reason.code)
        self.request_duration = Histogram(
            "epochgate_request_duration_seconds",
            "Time from the decision to the last byte of the response.",
            Buckets.REQUEST_NS,
        )
        self.first_byte = Histogram(
            "epochgate_first_byte_seconds",
            "Time from the decision to the first byte of the response.",
            Buckets.REQUEST_NS,
        )
        self.overhead = Histogram(
            "epochgate_overhead_seconds",
            "Time from the decision until the request is sent, including writing the audit record.",
            [int(bound) for bound in Buckets.OVERHEAD_NS],
        )
        self.inflight = Gauge("epochgate_inflight_requests", "Requests in progress.")
        self.connections = Gauge("epochgate_downstream_connections", "Open client connections.")

    def _create_ending_metrics(self) -> None:
        self.streams_cut = Counter(
            "epochgate_streams_cut_total",
            "Responses that the sidecar ended early because the gate closed, or because a client "
            "certificate is no longer trusted.",
            "reason",
        )
        self.grpc_calls = Counter(
            "epochgate_grpc_calls_total",
            "gRPC calls that have ended, by the status that the client got, such as `OK` or "
            "`UNAVAILABLE`. Its origin is `gate` or `upstream`. Both labels are `none` if the "
            "client got no status. In `epochgate_requests_total`, a call is `ok` whatever the "
            "service answers.",
            "status",
            "origin",
        )
        self.late_writes = Counter(
            "epochgate_late_writes_total",
            "Requests that the sidecar sent after its lease had expired, because the process was "
            "paused. The sidecar aborts such requests.",
        )

    def _create_gate_metrics(self) -> None:
        self.gate_state = Gauge(
            "epochgate_gate_state",
            "1 for the current state of the gate, 0 for all other states. The states are "
            "`starting`, `running`, `contained` (no lease, or a check failed), `halted`, "
            "`quarantined` and `draining`.",
            "state",
        )
        self.gate_state_changes = Counter(
            "epochgate_gate_state_changes_total",
            "How often the gate changed from one state to another.",
            "from",
            "to",
        )
        self.lease_remaining = Gauge(
            "epochgate_lease_remaining_seconds",
            "Time until the lease expires if no further beat arrives.",
        )
        self.epoch_number = Gauge("epochgate_epoch_number", "Number of the current epoch.")
        self.epoch_issued = Gauge(
            "epochgate_epoch_issued_timestamp_seconds",
            "Time at which the current epoch was issued.",
        )
        self.epoch_not_after = Gauge(
            "epochgate_epoch_not_after_timestamp_seconds",
            "Time at which the current epoch expires.",
        )
        self.beat_seq = Gauge(
            "epochgate_beat_seq",
            "Number of the beat that extended the current lease.",
            "issuer",
        )
        self.halts_active = Gauge("epochgate_halts_active", "Number of halts in force.", "scope")
        self.trust_version = Gauge(
            "epochgate_trust_version", "Version of the trust document that the sidecar uses."
        )
        self.validation = Gauge(
            "epochgate_validation",
            "Result of each of the eight checks of the gate: 1 if it passes, otherwise 0.",
            "number",
            "name",
        )
        self.policy_info = Gauge(
            "epochgate_policy_info",
            "Always 1. The labels describe the policy that the sidecar uses.",
            "name",
            "digest",
            "mode",
            "rollout",
        )

    def _create_peer_metrics(self, peers: Sequence[str]) -> None:
        self.peer_up = Gauge(
            "epochgate_peer_up", "1 if the peer worked in the last round, otherwise 0.", "peer"
        )
        self.peer_reads = Counter(
            "epochgate_peer_reads_total",
            "Reads from the peer. The result is `ok`, a reason code, or a failure such as "
            "`timeout`.",
            "peer",
            "result",
        )
        self.peer_last_success = Gauge(
            "epochgate_peer_last_success_timestamp_seconds",
            "Time of the last valid reply of the peer.",
            "peer",
        )
        for peer in peers:
            self.peer_up.set(0, peer)
            for result in ("ok", "timeout", "refused"):
                self.peer_reads.start(peer, result)
        self.rounds = Counter(
            "epochgate_rounds_total",
            "Rounds in which the sidecar read all peers. The result is `agreed` or a reason code.",
            "result",
        )
        self.rounds.start("agreed")
        self.round_duration = Histogram(
            "epochgate_round_duration_seconds",
            "Time to read all peers, from the first request to the last reply.",
            Buckets.ROUND_NS,
        )
        self.quorum_size = Gauge(
            "epochgate_quorum_size", "Number of peers that agreed when the lease was extended."
        )
        self.quorum_required = Gauge(
            "epochgate_quorum_required",
            "Number of peers that must agree before the sidecar gets a lease.",
        )

    def _create_integrity_metrics(self) -> None:
        self.integrity_measured = Gauge(
            "epochgate_integrity_measured_timestamp_seconds",
            "Time at which the sidecar last checked the digests of its code, configuration and "
            "files.",
        )
        self.integrity_mismatch = Gauge(
            "epochgate_integrity_mismatch",
            "1 while the epoch does not approve the code, configuration or files, otherwise 0.",
            "reason",
        )

    def _create_audit_metrics(self) -> None:
        self.audit_records = Counter("epochgate_audit_records_total", "Audit records written.")
        self.audit_size = Gauge("epochgate_audit_chain_size", "Number of records in the audit log.")
        self.audit_checkpoint = Gauge(
            "epochgate_audit_last_checkpoint_timestamp_seconds",
            "Signed checkpoints cover all audit records that were written before this time.",
        )
        self.audit_backlog = Gauge(
            "epochgate_audit_backlog_records",
            "Audit records that are written but not yet in the Merkle tree.",
        )
        self.audit_disk = Gauge("epochgate_audit_disk_bytes", "Disk space used by the audit log.")
        self.audit_disk_budget = Gauge(
            "epochgate_audit_disk_budget_bytes",
            "Maximum disk space of the audit log; 0 means no limit.",
        )
        self.audit_sync_duration = Histogram(
            "epochgate_audit_sync_duration_seconds",
            "Time to flush the audit log to the disk.",
            [us * NS_PER_US for us in Buckets.SYNC_US],
        )

    def _create_sink_metrics(self) -> None:
        self.sink_lag = Gauge(
            "epochgate_sink_lag_seconds",
            "How long the oldest unsent record has been waiting for the sink.",
            "sink",
        )
        self.sink_records = Counter(
            "epochgate_sink_records_total", "Records acknowledged by the sink.", "sink"
        )
        self.sink_failures = Counter(
            "epochgate_sink_failures_total", "Failed attempts to send records to the sink.", "sink"
        )
        self.sink_dropped = Counter(
            "epochgate_sink_dropped_records_total",
            "Records that the sink will never store, because the sink rejected them or the "
            "sidecar deleted them first.",
            "sink",
        )

    def _create_worker_metrics(self) -> None:
        self.worker_up = Gauge(
            "epochgate_worker_up",
            "1 if the worker process has reported recently, otherwise 0.",
            "worker",
        )
        self.worker_running = Gauge(
            "epochgate_worker_running",
            "1 while the worker forwards requests, 0 while it denies them.",
            "worker",
        )
        self.worker_restarts = Counter(
            "epochgate_worker_restarts_total",
            "How often the worker was restarted after its process had ended.",
            "worker",
        )

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics, summed over all processes of this sidecar."""
        others = self.others()
        for series in self.series():
            yield (aggregation.aggregate(series, others) if others else series).family()

    def series(self) -> Iterator[aggregation.Series]:
        """Yield the metrics of this process, with time-dependent values computed now."""
        self._update_gate()
        if (audit := None if self.audit is None else self.audit()) is not None:
            self._update_audit(audit)
        for sink in self.sinks:
            self.sink_lag.set(sink.lag_ms / _MS_PER_S, sink.name)
            self.sink_records.values[sink.name,] = sink.records
            self.sink_failures.values[sink.name,] = sink.failures
            self.sink_dropped.values[sink.name,] = sink.dropped
        for series in vars(self).values():
            if isinstance(series, Counter | Gauge | Histogram):
                yield series
        yield from diagnosis_metrics.series(self.authorities, self.snapshot)
        yield from expiry_metrics.series(self.expiries())
        yield from (*space_series(audit), *process_metrics.series())

    def _update_gate(self) -> None:
        now, snapshot = self._clock(), self.snapshot
        state = snapshot.state(now)
        for item in State:
            self.gate_state.set(int(item is state), item.value)
        lease, epoch = snapshot.lease, snapshot.epoch
        left_ns = 0
        if lease is not None:
            wall_ns = (lease.wall_deadline - now.wall) * NS_PER_MS
            left_ns = max(0, min(lease.deadline - now.boot, wall_ns))
            self.beat_seq.set(lease.beat.seq, lease.beat.issuer[:16])
        self.lease_remaining.set(left_ns / NS_PER_S)
        failing = {*snapshot.unmet, *(hold.reason for hold in snapshot.holds)}
        for reason in runtime_integrity.REASONS:
            self.integrity_mismatch.set(int(reason in failing), reason.code)
        self.quorum_size.set(len(lease.peers) if lease is not None else 0)
        halted = Counts[str](order.body.scope.kind for order in snapshot.orders.active)
        for kind in SCOPES:
            self.halts_active.set(halted[kind], kind)
        self.trust_version.set(snapshot.trust_version)
        for verdict in validate(snapshot, now):
            self.validation.set(int(verdict.holds), str(verdict.number), verdict.name)
        policy = snapshot.policy
        mode = "observe" if policy.observes else "enforce"
        self.policy_info.only(
            1, policy.name, policy.sha256[:12], mode, policy.rollout_variant or ""
        )
        if epoch is not None:
            self.epoch_number.set(epoch.seq)
            self.epoch_issued.set(epoch.predicate.issued_at / _MS_PER_S)
            self.epoch_not_after.set(epoch.predicate.not_after / _MS_PER_S)

    def _update_audit(self, log: AuditFigures) -> None:
        self.audit_records.values[()] = log.records
        self.audit_size.set(log.size)
        self.audit_backlog.set(log.backlog)
        self.audit_disk.set(log.disk_bytes)
        self.audit_disk_budget.set(log.disk_budget_bytes)
        covered_ms = log.checkpoint_wall_ms
        if log.checkpoint_size == log.records:
            covered_ms = self._clock().wall  # the checkpoint covers everything up to now
        if covered_ms:
            self.audit_checkpoint.set(covered_ms / _MS_PER_S)
        self.audit_sync_duration.counts = list(log.sync_counts)
        self.audit_sync_duration.sum_ns = log.sync_sum_us * NS_PER_US
