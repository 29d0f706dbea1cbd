"""Turns events of a sidecar into metrics and log lines.

* All metrics and most log lines start here, because every part of the sidecar reports to this
  class.
* There is one log line for each change of the gate's state or of a peer, and none for a request.
  Failures of the upstream get at most one line a second.
* The methods neither wait nor raise, so telemetry can't stop a request or let one pass.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from sidecar.core.decision.explanation import cause_of, explain_closed_gate
from sidecar.core.decision.gate import closed_reason
from sidecar.core.decision.outcome import RESULT_OF
from sidecar.core.decision.problem import Problem
from sidecar.core.decision.snapshot import CLOSED, Snapshot, State
from sidecar.core.follower.delivery.report_writer import DENIED
from sidecar.core.follower.events import (
    Conflict,
    LifecycleTrace,
    Notification,
    RoundEnded,
    TrustAdopted,
)
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.instant import Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers.fault import PeerProblem
from sidecar.core.reason import Reason
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.diagnosis.diagnosis import Diagnosis
from sidecar.runtime.telemetry.logs import Log
from sidecar.runtime.telemetry.metrics import NO_REASON, Metrics

OK: Final = "ok"
EMPTY: Final = "empty"
NO_FINDINGS: Mapping[PeerId, Sequence[str]] = {}
_MS_PER_S: Final = 1000
_NS_PER_MS: Final = 1_000_000
UPSTREAM_LINE_NS: Final = (
    1000 * _NS_PER_MS
)  # shortest time between two lines about failed upstreams
_NOT_FORWARDED: Final = frozenset({"deny", "abort", "mirrored"})
_QUIET: Final = (State.RUNNING, State.STARTING, State.DRAINING)  # states that need no attention


class Observer:
    """Turns events of one sidecar into metrics and log lines.

    Args:
        metrics: The metrics to update.
        log: The log to write to.
        clock: Tells when a peer last succeeded.

    Attributes:
        diagnosis: Tells whether an authority or a clock is at fault.
    """

    __slots__ = (
        "_causes",
        "_clock",
        "_failing_peers",
        "_log",
        "_metrics",
        "_next_tls_line",
        "_next_upstream_line",
        "_peers",
        "_problems",
        "_seen",
        "_served",
        "_snapshot",
        "_unlogged_failures",
        "_unlogged_tls_failures",
        "_warned_policy",
        "_ways",
        "diagnosis",
    )

    def __init__(self, metrics: Metrics, log: Log, clock: Clock) -> None:
        self._metrics, self._log, self._clock = metrics, log, clock
        self._snapshot = CLOSED
        self._seen: tuple[State, Reason | None] = (State.STARTING, Reason.STARTING)
        self._causes: set[Reason] = set()  # those that were logged since `_seen` changed
        self._served = False
        self._next_upstream_line = 0  # boot time
        self._unlogged_failures = 0
        self._next_tls_line = self._unlogged_tls_failures = 0
        self._warned_policy = ""
        self._peers: dict[str, dict[str, object]] = {}
        self._problems: dict[str, PeerProblem] = {}  # by peer: the latest one
        self._ways: Mapping[PeerId, str] = {}
        self._failing_peers: set[str] = set()
        self.diagnosis = Diagnosis(metrics.authorities, log)

    # --- the data plane ---

    def on_request_end(
        self,
        outcome: str,
        reason: Reason | None,
        status: int,
        duration_ns: int,
        overhead_ns: int,
        first_byte_ns: int,
        *,
        observed: Reason | None = None,
    ) -> None:
        """Count a finished request.

        Args:
            outcome: How it ended: a key of `outcome.ENDS`.
            reason: Why it ended, or None if the response was relayed completely.
            status: The status that the client got, or 0.
            duration_ns: Time from the decision to the end.
            overhead_ns: Time from the decision to the write to the upstream, or 0.
            first_byte_ns: Time from the decision to the first byte of the response, or 0.
            observed: Why the request would have been denied if the policy was enforced, or None.
        """
        metrics = self._metrics
        metrics.requests.add(RESULT_OF[outcome])
        metrics.request_duration.observe(duration_ns)
        if overhead_ns:
            metrics.overhead.observe(overhead_ns)
        if first_byte_ns:
            metrics.first_byte.observe(first_byte_ns)
        if outcome == "exempt":
            metrics.decisions.add("exempt", NO_REASON)
        elif outcome in _NOT_FORWARDED:
            if outcome == "mirrored" and reason is not None:
                is_permitted = reason is Reason.MIRROR_ONLY
                metrics.decisions.add("mirror", NO_REASON if is_permitted else reason.code)
            elif reason is not None and (reason.validation or reason is Reason.UPGRADE_UNSUPPORTED):
                metrics.decisions.add("deny", reason.code)  # malformed requests get no decision
        elif observed is not None:
            metrics.decisions.add("observe", observed.code)
        else:
            metrics.decisions.add("permit", NO_REASON)
        if outcome == "late":
            metrics.late_writes.add()
            self._log.error(logs.LATE_WRITE, overhead_ms=overhead_ns // _NS_PER_MS)
        if reason is Reason.INTERNAL_ERROR:
            self._log.error(logs.INTERNAL_ERROR, reason=reason.code, status=status)

    def on_grpc_end(self, code: GrpcCode | None, *, is_own: bool) -> None:
        """Count a finished gRPC call. `is_own` says that its status is not that of the service."""
        if code is None:
            self._metrics.grpc_calls.add("none", "none")
        else:
            self._metrics.grpc_calls.add(code.name, "gate" if is_own else "upstream")

    def on_stream_cut(self, reason: Reason) -> None:
        """Count an exchange that was cut because the gate closed."""
        self._metrics.streams_cut.add(reason.code)

    def on_malformed_request(self, reason: Reason) -> None:
        """Count a malformed request, or a client that exceeded a limit."""
        self._metrics.refusals.add(reason.code)

    def on_tls_failure(self, reason: Reason, problem: str, client: str, now: Now) -> None:
        """Count a failure of TLS with a client, and log at most one a second."""
        self._metrics.refusals.add(reason.code)
        if now.boot < self._next_tls_line:
            self._unlogged_tls_failures += 1
            return
        self._log.warning(
            logs.TLS_FAILED,
            reason=reason.code,
            client=client,
            problem=problem,
            not_logged=self._unlogged_tls_failures,
        )
        self._next_tls_line, self._unlogged_tls_failures = now.boot + UPSTREAM_LINE_NS, 0

    def on_upstream_failure(
        self, reason: Reason, problem: Problem, decision_id: str | None, now: Now
    ) -> None:
        """Log how an upstream has failed, unless such a line was written in the last second."""
        if now.boot < self._next_upstream_line:
            self._unlogged_failures += 1
            return
        self._log.warning(
            logs.UPSTREAM_FAILED,
            reason=reason.code,
            title=reason.title,
            address=problem.address,
            problem=problem.detail,
            decision_id=decision_id,
            not_logged=self._unlogged_failures,
        )
        self._next_upstream_line, self._unlogged_failures = now.boot + UPSTREAM_LINE_NS, 0

    # --- the follower ---

    def on_snapshot(self, snapshot: Snapshot, now: Now) -> None:
        """Report what has changed since the last call; with the same snapshot, time may have."""
        before = self._snapshot
        self._snapshot = self._metrics.snapshot = snapshot
        state, reason = snapshot.state(now), closed_reason(snapshot, now)
        self._served = self._served or state is State.RUNNING
        causes = set(snapshot.faults)
        if reason is not None and (cause := cause_of(reason, snapshot, now)) is not reason:
            causes.add(cause)
        if (state, reason) != self._seen:
            self._causes = causes
            self._report_state(state, reason, snapshot, now)
        elif state is State.CONTAINED and not self._causes.issuperset(causes):
            # The gate often closes before a round has found the cause, such as an expired epoch.
            self._causes.update(causes)
            self._report_state(state, reason, snapshot, now)
        if snapshot.orders is not before.orders:
            self._report_orders(before, snapshot)
        epoch = snapshot.epoch
        if epoch is not None and (before.epoch is None or before.epoch.sha256 != epoch.sha256):
            self._log.info(
                logs.EPOCH, seq=epoch.seq, sha256=epoch.sha256, policy=snapshot.policy.name
            )
        policy = snapshot.policy
        if policy.withheld and policy.sha256 != self._warned_policy:
            self._warned_policy = policy.sha256
            self._log.warning(
                logs.VALUES_WITHHELD,
                policy=policy.name,
                withheld=list(policy.withheld),
                advice="these would contain credentials; remove them from the policy",
            )

    def _report_orders(self, before: Snapshot, snapshot: Snapshot) -> None:
        reported = {order.sha256 for order in before.orders.with_drills}
        for order in snapshot.orders.with_drills:
            if order.sha256 not in reported:
                body = order.body
                self._log.warning(
                    logs.ORDER,
                    action=body.action,
                    id=body.halt_id,
                    scope=body.scope.kind,
                    value=body.scope.value,
                    clears=body.clears,
                    why=body.reason,
                )

    def _report_state(
        self, state: State, reason: Reason | None, snapshot: Snapshot, now: Now
    ) -> None:
        old, _ = self._seen
        self._seen = (state, reason)
        if state is not old:
            self._metrics.gate_state_changes.add(old.value, state.value)
        lease, told = snapshot.lease, explain_closed_gate(snapshot, now)
        write = self._log.info if state in _QUIET else self._log.warning
        write(
            logs.GATE_STATE,
            **{"from": old.value, "to": state.value},
            reason=reason.code if reason else None,
            title=reason.title if reason else None,
            cause=told.cause.code if told else None,
            why=told.summary if told else None,
            retryable=told.retryable if told else None,
            causes=[fault.code for fault in snapshot.faults],
            epoch=snapshot.epoch.seq if snapshot.epoch else None,
            lease_ms=(lease.deadline - now.boot) // _NS_PER_MS if lease else None,
            evidence=[hold.evidence for hold in snapshot.holds if hold.evidence],
            **({"problems": problems} if (problems := self.diagnosis.problems) else {}),
        )

    def on_event(self, event: Notification | PeerProblem) -> None:
        """Report an event of the follower or of a peer."""
        match event:
            case PeerProblem():
                self._problems[event.peer] = event
            case RoundEnded():
                if event.beats is not None:
                    self.diagnosis.on_beats(event.beats, self._clock())
                self._ways = event.ways
                self.on_round_end(event.results, event.outcome, event.duration_ms, event.findings)
            case TrustAdopted():
                self._log.info(logs.TRUST, version=event.version, sha256=event.sha256)
            case LifecycleTrace():
                pass  # `gate/status/state_changes.py` writes it to the audit log
            case Conflict():
                self._log.error(
                    logs.CONFLICT,
                    reason=event.reason.code,
                    title=event.reason.title,
                    evidence=event.evidence,
                )

    def on_round_end(
        self,
        peer_results: Mapping[PeerId, str],
        result: str,
        duration_ms: int,
        findings: Mapping[PeerId, Sequence[str]] = NO_FINDINGS,
    ) -> None:
        """Count a verification round.

        Args:
            peer_results: For each peer: `ok`, a reason code, or the kind of failure.
            result: `agreed`, or the code of the reason why there was no agreement.
            duration_ms: Time from the first request to the last reply.
            findings: All findings for a peer, if there are more than its result.
        """
        wall_ms = self._clock().wall
        self._metrics.rounds.add(result)
        self._metrics.round_duration.observe(duration_ms * _NS_PER_MS)
        for peer, peer_result in peer_results.items():
            found = findings.get(peer) or (peer_result,)
            for finding in found:
                self._metrics.peer_reads.add(peer, finding)
            is_up = peer_result == OK or self.diagnosis.is_peer_blameless(peer, found)
            # `empty` stays visible, because it can also mean that this is the wrong database.
            shown = OK if is_up and peer_result != EMPTY else peer_result
            self._report_peer(peer, shown, wall_ms, is_up=is_up)

    def _report_peer(self, peer: str, result: str, wall_ms: int, *, is_up: bool) -> None:
        shown = self._peers.setdefault(peer, {"result": None, "last_success": None})
        self._metrics.peer_up.set(int(is_up), peer)
        (self._failing_peers.discard if is_up else self._failing_peers.add)(peer)
        if is_up:
            shown["last_success"] = wall_ms
            self._metrics.peer_last_success.set(wall_ms / _MS_PER_S, peer)
        latest = self._problems.get(peer)
        problem = latest.detail if latest is not None and latest.fault == result else None
        way = self._ways.get(PeerId(peer))
        if (shown["result"], shown.get("problem"), shown.get("writes")) != (result, problem, way):
            write = self._log.info if is_up and way != DENIED else self._log.warning
            why = {} if problem is None else {"problem": problem}
            why |= {} if way is None else {"writes": way}
            write(logs.PEER, peer=peer, result=result, before=shown["result"], **why)
            shown["result"] = result
            shown.pop("problem", None)
            shown.update(why)

    # --- for the status port ---

    def not_ready_reason(self) -> Reason | None:
        """Return why this sidecar has never served, or None if it has held a lease.

        The sidecar stays ready when the gate closes later. Restarting or moving the pod would not
        open the gate, and clients would no longer get denials with their reasons.
        """
        return None if self._served else self._seen[1] or Reason.STARTING

    def peers(self) -> dict[str, dict[str, object]]:
        """Return for each peer its last result and success (ms), its problem, and its way."""
        return {peer: dict(shown) for peer, shown in self._peers.items()}

    def failing_peers(self) -> tuple[str, ...]:
        """Return the peers that were at fault in the last round."""
        return tuple(sorted(self._failing_peers))
