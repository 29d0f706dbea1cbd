"""Each change of state is recorded once, also changes that only result from time."""

import asyncio
from dataclasses import replace
from typing import Any

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.follower.events import (
    Conflict,
    LifecycleStep,
    LifecycleTrace,
    RoundEnded,
    TrustAdopted,
)
from sidecar.core.instant import BootNs, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.epoch import MAX_BYTES
from sidecar.core.objects.halt import NO_HALTS, Scope
from sidecar.core.reason import Reason
from sidecar.core.rules import audit_policy, policy
from sidecar.gate.status.state_changes import (
    ENVELOPE_MAX_BYTES,
    StateChangeWatcher,
    check_after_s,
)
from sidecar.runtime.host import clock
from tests.support import builders
from tests.support.orders import TRUST, clear_of, compacted, drill


class Recorder:
    """Keeps the records in memory."""

    def __init__(self) -> None:
        self.written: list[tuple[str, dict[str, Any]]] = []

    def record_state_change(self, kind: str, detail: dict[str, Any], _now: object) -> bool:
        self.written.append((kind, detail))
        return True


class Observer:
    """Counts the events that it gets."""

    def __init__(self) -> None:
        self.snapshots: list[Snapshot] = []
        self.events: list[object] = []

    def on_snapshot(self, snapshot: Snapshot, _now: object) -> None:
        self.snapshots.append(snapshot)

    def on_event(self, event: object) -> None:
        self.events.append(event)


def made() -> tuple[StateChangeWatcher, Recorder, Observer]:
    recorder, observer = Recorder(), Observer()
    return StateChangeWatcher(recorder, observer), recorder, observer  # type: ignore[arg-type]


def running(left_ms: int) -> Snapshot:
    trust = builders.make_trust()
    epoch = builders.make_epoch(trust)
    now = clock.now()
    deadline = BootNs(now.boot + left_ms * 1_000_000)
    wall = WallMs(now.wall + left_ms)
    beat = builders.make_beat(trust, epoch)
    lease = Lease(epoch.seq, epoch.sha256, beat, (), deadline, wall, "clock")
    return replace(CLOSED, lease=lease, epoch=epoch)


def test_a_new_lease_writes_one_epoch_record_and_one_transition() -> None:
    transitions, recorder, observer = made()
    snapshot = running(60_000)
    transitions.check_snapshot(snapshot)
    transitions.check_snapshot(snapshot)
    assert [kind for kind, _ in recorder.written] == ["epoch", "transition"]
    assert recorder.written[1][1] == {
        "from": "starting",
        "to": "running",
        "reason": "",
        "causes": [],
    }
    assert len(observer.snapshots) == 2


def test_an_epoch_is_recorded_with_the_envelope_that_others_can_check() -> None:
    transitions, recorder, _ = made()
    snapshot = running(60_000)
    transitions.check_snapshot(snapshot)
    assert snapshot.epoch is not None
    sealed = envelope.parse(recorder.written[0][1]["envelope"].encode(), MAX_BYTES)
    assert canonical.digest(sealed.unverified_payload) == snapshot.epoch.sha256
    handed = replace(snapshot, epoch=replace(snapshot.epoch, sha256="0" * 64, sealed=None))
    transitions.check_snapshot(handed)
    assert recorder.written[-1] == ("epoch", {"seq": 1, "sha256": "0" * 64})


def test_an_envelope_that_is_too_long_for_a_record_is_left_out() -> None:
    transitions, recorder, _ = made()
    snapshot = running(60_000)
    assert snapshot.epoch is not None
    assert snapshot.epoch.sealed is not None
    long = replace(snapshot.epoch.sealed, unverified_payload=bytes(ENVELOPE_MAX_BYTES))
    transitions.check_snapshot(replace(snapshot, epoch=replace(snapshot.epoch, sealed=long)))
    assert "envelope" not in recorder.written[0][1]


def test_each_beat_is_recorded_once_if_the_policy_requires_it() -> None:
    transitions, recorder, _ = made()
    snapshot = running(60_000)
    transitions.check_snapshot(snapshot)
    body = canonical.load(builders.POLICY, policy.PolicyBody, policy.MAX_BYTES)
    asking = msgspec.structs.replace(body, audit=audit_policy.AuditPolicyBody(beats=True))
    keeping = replace(snapshot, policy=policy.parse(canonical.dump(asking)))
    transitions.check_snapshot(keeping)
    transitions.check_snapshot(keeping)
    [beat] = [detail for kind, detail in recorder.written if kind == "beat"]
    assert snapshot.lease is not None
    assert beat["sha256"] == snapshot.lease.beat.sha256
    sealed = envelope.parse(beat["envelope"].encode(), MAX_BYTES)
    assert canonical.digest(sealed.unverified_payload) == beat["sha256"]


def test_an_expired_lease_is_recorded_without_a_new_snapshot() -> None:
    transitions, recorder, _ = made()
    transitions.check_snapshot(running(60_000))
    transitions.check_snapshot(running(-1))
    assert recorder.written[-1][1]["to"] == "contained"
    assert recorder.written[-1][1]["reason"] == "EG102"


def test_each_order_is_recorded_once_even_if_the_state_stays_the_same() -> None:
    transitions, recorder, _ = made()
    trust = builders.make_trust()
    halt = builders.make_order(trust, scope=Scope(kind="route", value="chat"))
    clear = builders.make_order(trust, clears=halt.body.halt_id)
    quiet = running(60_000)
    transitions.check_snapshot(quiet)
    del recorder.written[:]
    for orders in ((halt,), (halt,), (halt, clear), (halt, clear)):
        transitions.check_snapshot(replace(quiet, orders=NO_HALTS.union(orders)))
    assert [(kind, detail["action"], detail["id"]) for kind, detail in recorder.written] == [
        ("halt", "halt", halt.body.halt_id),
        ("halt", "clear", clear.body.halt_id),
    ]
    first, second = (detail for _, detail in recorder.written)
    assert (first["scope"], first["sha256"]) == ({"kind": "route", "value": "chat"}, halt.sha256)
    assert second["clears"] == halt.body.halt_id
    assert (second["requested_by"], second["reason"]) == (
        clear.body.requested_by,
        clear.body.reason,
    )


def test_a_conflict_is_recorded_with_the_digests_of_its_evidence() -> None:
    transitions, recorder, observer = made()
    conflict = Conflict(Reason.EQUIVOCATION, "ab" * 16, (b"one", b"two"))
    transitions.on_notification(conflict)
    kind, detail = recorder.written[0]
    assert (kind, detail["evidence"], len(detail["envelopes"])) == ("conflict", "ab" * 16, 2)
    assert observer.events == [conflict]


def test_the_initial_state_is_not_recorded() -> None:
    transitions, recorder, _ = made()
    transitions.check_snapshot(CLOSED)
    assert recorder.written == []


def steps(count: int, *, ok: bool) -> LifecycleTrace:
    """Return a lifecycle with this number of steps; `ok` is the result of the last one."""
    return LifecycleTrace(
        tuple(
            LifecycleStep(number, ok=ok or number < count, spent_ms=number, evidence={"of": number})
            for number in range(1, count + 1)
        )
    )


def lifecycle_of(recorder: Recorder) -> list[tuple[int, bool]]:
    return [(d["step"], d["ok"]) for kind, d in recorder.written if kind == "lifecycle"]


def test_an_approved_lifecycle_has_ten_records_including_two_about_the_log() -> None:
    recorder = Recorder()
    transitions = StateChangeWatcher(recorder, Observer(), lambda: {"records": 9})  # type: ignore[arg-type]
    transitions.on_notification(steps(8, ok=True))
    assert lifecycle_of(recorder) == [(number, True) for number in range(1, 11)]
    assert recorder.written[2][1] == {"step": 3, "ok": True, "ms": 3, "evidence": {"of": 3}}
    assert [detail["evidence"] for _, detail in recorder.written[8:]] == [{"records": 9}] * 2


def test_a_failed_lifecycle_ends_with_the_failed_step() -> None:
    for count in (2, 7):
        transitions, recorder, _ = made()
        transitions.on_notification(steps(count, ok=False))
        assert lifecycle_of(recorder)[-1] == (count, False)
        assert len(recorder.written) == count


def ended(number: int, outcome: str = "agreed", **results: str) -> RoundEnded:
    return RoundEnded(
        number, {PeerId(peer): result for peer, result in results.items()}, outcome, 5, ()
    )


def test_a_round_is_recorded_only_if_its_result_differs_from_the_previous_one() -> None:
    transitions, recorder, observer = made()
    rounds = [
        ended(1, a="ok", b="ok"),
        ended(2, b="ok", a="ok"),
        ended(3, a="ok", b="EG802"),
        ended(4, a="ok", b="EG802"),
        ended(5, "EG801", a="ok", b="EG802"),
        ended(6, a="ok", b="ok"),
    ]
    for one in rounds:
        transitions.on_notification(one)
    assert [detail["round"] for kind, detail in recorder.written if kind == "sync"] == [1, 3, 5, 6]
    assert recorder.written[1][1] == {
        "round": 3, "outcome": "agreed", "peers": {"a": "ok", "b": "EG802"}, "ms": 5, "faults": [],
    }  # fmt: skip
    assert observer.events == rounds


def test_a_new_trust_document_is_recorded_with_its_predecessor() -> None:
    transitions, recorder, _ = made()
    transitions.on_notification(TrustAdopted(2, "b" * 64, "a" * 64, b"{}"))
    detail = {"version": 2, "sha256": "b" * 64, "prev": "a" * 64, "envelope": "{}"}
    assert recorder.written == [("trust", detail)]


def test_a_transition_names_the_cause_of_an_expired_lease() -> None:
    transitions, recorder, _ = made()
    transitions.check_snapshot(replace(running(-1), cause=Reason.POLICY_INVALID))
    assert recorder.written[-1][1]["cause"] == "EG203"


async def test_a_lease_that_expires_without_a_request_or_a_snapshot_is_recorded() -> None:
    transitions, recorder, _ = made()
    gate = Gate(transitions.check_snapshot)
    gate.publish(running(60_000))
    watching = asyncio.create_task(transitions.watch(gate))
    await asyncio.sleep(0)
    gate.publish(running(50))
    async with asyncio.timeout(10):
        while recorder.written[-1][1]["to"] != "contained":
            await asyncio.sleep(0.005)
    watching.cancel()


def test_a_lease_is_checked_more_often_as_its_end_comes_closer() -> None:
    delays = [check_after_s(running(left_ms), clock.now()) for left_ms in (60_000, 150, -1)]
    assert 20 < delays[0] <= 30
    assert delays[1:] in ([0.1, 1], [1, 1])


def test_a_drill_is_recorded_and_so_is_the_end_of_a_halt_whose_clear_was_missed() -> None:
    watcher, recorder, _ = made()
    halt, orders = builders.make_order(TRUST), NO_HALTS
    for order in (halt, drill(2), compacted(NO_HALTS.union([halt, clear_of(halt)]))):
        orders = orders.union([order])
        watcher.check_snapshot(replace(CLOSED, orders=orders))
    found = [(one["action"], one["clears"]) for kind, one in recorder.written if kind == "halt"]
    assert found == [("halt", None), ("halt", None), ("clear", None), ("clear", halt.body.halt_id)]
