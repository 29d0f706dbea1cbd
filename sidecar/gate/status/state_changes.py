"""Records each change in the state of the gate.

A lease expires without an event, so a timer checks the state while no new snapshot arrives. Nothing
is decided here: the gate compares the deadlines with its clocks for each request.
"""

import asyncio
from collections.abc import Callable, Mapping

from sidecar.audit.write.recorder import Recorder
from sidecar.core import canonical, envelope
from sidecar.core.canonical import Json
from sidecar.core.decision.explanation import cause_of
from sidecar.core.decision.gate import Gate, closed_reason
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.envelope import Envelope
from sidecar.core.follower import lifecycle
from sidecar.core.follower.events import (
    Conflict,
    LifecycleStep,
    LifecycleTrace,
    Notification,
    RoundEnded,
    TrustAdopted,
)
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.log import record
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.peers.fault import PeerProblem
from sidecar.core.reason import Reason
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry.observer import Observer

# largest envelope in a record, where each quotation mark in it is escaped
ENVELOPE_MAX_BYTES = 40_000
DETAIL_MAX_BYTES = record.MAX_BYTES - 1024  # leaves room for the other fields of the record
PERIOD_S = 0.1  # how soon an expired lease appears in logs and records if there are no requests
CLOSED_PERIOD_S = 1.0  # without a lease, only the cause can change as time passes


class StateChangeWatcher:
    """Records each change of state or epoch and each order, and informs the observer.

    Args:
        recorder: Writes the records.
        observer: Counts and logs the changes.
        audit_state: Returns figures of the audit log, for the lifecycle steps about it.
    """

    def __init__(
        self,
        recorder: Recorder,
        observer: Observer,
        audit_state: Callable[[], Mapping[str, int]] = dict,
    ) -> None:
        self._recorder = recorder
        self._audit_state = audit_state
        self._last_round: tuple[str, dict[str, str]] | None = None
        self._observer = observer
        self._last_state = ("starting", Reason.STARTING.code)
        self._last_epoch = self._last_beat = ""
        self._known_orders = NO_HALTS
        self._gate: Gate | None = None  # while `watch` runs
        self._timer: asyncio.TimerHandle | None = None
        self._failure: asyncio.Future[None] | None = None

    def check_snapshot(self, snapshot: Snapshot) -> None:
        """Compare a snapshot with the last state, and record the changes.

        The same snapshot can have another meaning later, because leases expire.
        """
        now = clock.now()
        if self._gate is not None:
            self._schedule_check(check_after_s(snapshot, now))
        self._observer.on_snapshot(snapshot, now)
        closed = closed_reason(snapshot, now)
        state = (snapshot.state(now).value, closed.code if closed is not None else "")
        epoch = snapshot.epoch
        if epoch is not None and epoch.sha256 != self._last_epoch:
            self._last_epoch = epoch.sha256
            detail: dict[str, Json] = {"seq": epoch.seq, "sha256": epoch.sha256}
            self._recorder.record_state_change("epoch", detail | _epoch_detail(epoch), now)
        if snapshot.policy.audit_policy.beats and snapshot.lease is not None:
            self._record_beat(snapshot.lease.beat, now)
        if snapshot.orders is not self._known_orders:
            self._record_orders(snapshot.orders, now)
        if state != self._last_state:
            before, self._last_state = self._last_state, state
            causes = [fault.code for fault in snapshot.faults]
            detail = {"from": before[0], "to": state[0], "reason": state[1], "causes": causes}
            if closed is not None and (cause := cause_of(closed, snapshot, now)) is not closed:
                detail["cause"] = cause.code
            self._recorder.record_state_change("transition", detail, now)

    def _record_beat(self, beat: Beat, now: Now) -> None:
        # This record comes before any decision based on the beat, because this method runs when the
        # lease is published.
        if beat.sha256 != self._last_beat and beat.sealed is not None:
            self._last_beat = beat.sha256
            detail: dict[str, Json] = {
                "issuer": beat.issuer,
                "seq": beat.seq,
                "sha256": beat.sha256,
            }
            self._recorder.record_state_change("beat", detail | _envelope_detail(beat.sealed), now)

    def _record_orders(self, orders: OrderSet, now: Now) -> None:
        # A partial halt does not change the state of the gate, but every order must be recorded.
        before, self._known_orders = self._known_orders, orders
        known = {order.sha256 for order in before.with_drills}
        for order in orders.with_drills:
            if order.sha256 not in known:
                self._record_order(order, order.body.clears, now)
        # A sidecar that has missed the clear of a halt learns its end from a compaction.
        for ended in filter(orders.is_replaced, before.active):
            assert orders.compacted_by is not None, "only a compaction replaces a halt"
            self._record_order(orders.compacted_by, ended.body.halt_id, now)

    def _record_order(self, order: Order, clears: str | None, now: Now) -> None:
        body = order.body
        detail: dict[str, Json] = {
            "action": body.action,
            "id": body.halt_id,
            "scope": {"kind": body.scope.kind, "value": body.scope.value},
            "clears": clears,
            "sha256": order.sha256,
            "issued_at": body.issued_at,
            "reason": body.reason,
            "requested_by": body.requested_by,
        }
        self._recorder.record_state_change("halt", detail, now)

    def on_notification(self, event: Notification | PeerProblem) -> None:
        """Record an event of the follower if it must be provable later.

        A round is recorded only if its result differs from the previous one.
        """
        self._observer.on_event(event)
        now = clock.now()
        match event:
            case Conflict():
                digests = [canonical.digest(raw) for raw in event.envelopes]
                detail: dict[str, Json] = {
                    "reason": event.reason.code,
                    "evidence": event.evidence,
                    "envelopes": digests,
                }
                self._recorder.record_state_change("conflict", detail, now)
            case TrustAdopted():
                detail = {"version": event.version, "sha256": event.sha256, "prev": event.before}
                detail |= _raw_detail(event.raw)
                self._recorder.record_state_change("trust", detail, now)
            case RoundEnded():
                self._record_round(event, now)
            case LifecycleTrace():
                self._record_lifecycle(event, now)
            case PeerProblem():
                # logged and shown in metrics; the record of the round contains the kind of failure
                pass

    def _record_round(self, event: RoundEnded, now: Now) -> None:
        results = {str(peer): result for peer, result in sorted(event.results.items())}
        if (event.outcome, results) != self._last_round:
            self._last_round = (event.outcome, results)
            detail: dict[str, Json] = {
                "round": event.round,
                "outcome": event.outcome,
                "peers": results,
                "ms": event.duration_ms,
                "faults": [fault.code for fault in event.faults],
            }
            self._recorder.record_state_change("sync", detail, now)

    def _record_lifecycle(self, event: LifecycleTrace, now: Now) -> None:
        for step in event.steps:
            self._record_step(step, now)
        if event.steps[-1].number == lifecycle.APPROVAL and event.steps[-1].ok:
            # Step 9 is about this record being written, step 10 about the log being continuous.
            audit_state = self._audit_state()
            for number in (lifecycle.PERSISTENCE, lifecycle.CONTINUITY):
                self._record_step(
                    LifecycleStep(number, ok=True, spent_ms=0, evidence=audit_state), now
                )

    def _record_step(self, step: LifecycleStep, now: Now) -> None:
        detail: dict[str, Json] = {
            "step": step.number,
            "ok": step.ok,
            "ms": step.spent_ms,
            "evidence": dict(step.evidence),
        }
        self._recorder.record_state_change("lifecycle", detail, now)

    async def watch(self, gate: Gate) -> None:
        """Record expired leases even without a request, until this task is cancelled."""
        self._gate, self._failure = gate, asyncio.get_running_loop().create_future()
        try:
            self.check_snapshot(gate.snapshot)
            await self._failure
        finally:
            self._gate = None
            if self._timer is not None:
                self._timer.cancel()

    def _schedule_check(self, delay_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._on_timer)

    def _on_timer(self) -> None:
        assert self._gate is not None, "the timer runs only while `watch` does"
        try:
            self.check_snapshot(self._gate.snapshot)
        except Exception as error:  # noqa: BLE001, raised again by `watch`
            if self._failure is not None and not self._failure.done():
                self._failure.set_exception(error)


def check_after_s(snapshot: Snapshot, now: Now) -> float:
    """Return when to check a snapshot again if no other one arrives."""
    lease = snapshot.lease
    if lease is None or not lease.is_live(now):
        return CLOSED_PERIOD_S
    left_ms = min((lease.deadline - now.boot) // NS_PER_MS, lease.wall_deadline - now.wall)
    # Only half of the time, because a timer follows neither a suspension nor the wall clock.
    return max(PERIOD_S, left_ms / 1000 / 2)


def _epoch_detail(epoch: Epoch) -> dict[str, Json]:
    # A proof needs the index and its part to lead from the epoch to the policy of this service.
    detail = _envelope_detail(epoch.sealed)
    if not epoch.entry_proof:
        return detail
    whole = {**detail, "services": [raw.decode() for raw in epoch.entry_proof]}
    return whole if len(canonical.encode(whole)) <= DETAIL_MAX_BYTES else detail


def _envelope_detail(sealed: Envelope | None) -> dict[str, Json]:
    return {} if sealed is None else _raw_detail(envelope.encode(sealed))


def _raw_detail(raw: bytes) -> dict[str, Json]:
    # Proofs need the envelope itself, not only its digest. An envelope that is too long for a
    # record is still available from the peers.
    return {"envelope": raw.decode()} if len(raw) <= ENVELOPE_MAX_BYTES else {}
