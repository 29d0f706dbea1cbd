"""The eight validations agree with the decisions of the gate."""

from dataclasses import replace

import pytest

from sidecar.core.decision import validations
from sidecar.core.decision.gate import closed_reason
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot
from sidecar.core.instant import BootNs, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.reason import Reason
from sidecar.core.rules import policy, routes
from tests.support import builders
from tests.support.builders import now

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
LEASE = Lease(
    1, EPOCH.sha256, builders.make_beat(TRUST, EPOCH), (PeerId("a"),),
    BootNs(now(1000).boot), WallMs(now(1000).wall), "clock",
)  # fmt: skip
SERVING = Snapshot(
    lease=LEASE,
    epoch=EPOCH,
    policy=policy.parse(builders.POLICY),
    routes=routes.parse(builders.ROUTES),
)
NAMES = (
    "synchronization-continuity", "policy-coordination", "routing-consistency",
    "runtime-integrity", "telemetry-continuity", "cryptographic-validation",
    "audit-synchronization", "distributed-consistency",
)  # fmt: skip


def failed_validations(snapshot: Snapshot, ms: int = 0) -> dict[int, list[str]]:
    """Return number -> reason codes of the validations that fail."""
    return {
        verdict.number: [reason.code for reason in verdict.reasons]
        for verdict in validations.validate(snapshot, now(ms))
        if not verdict.holds
    }


def test_there_are_eight_validations_in_order() -> None:
    found = validations.validate(SERVING, now())
    assert [(verdict.number, verdict.name) for verdict in found] == [*enumerate(NAMES, 1)]


def test_all_validations_hold_while_requests_are_permitted() -> None:
    assert failed_validations(SERVING) == {}


def test_in_a_new_process_three_validations_fail() -> None:
    assert failed_validations(CLOSED) == {1: ["EG101"], 2: ["EG201"], 3: ["EG301"]}


@pytest.mark.parametrize(
    ("absent", "code"), [(Reason.CLOCK_STEP, "EG105"), (Reason.KEY_REVOKED, "EG101")]
)
def test_without_a_lease_the_first_validation_has_a_reason_of_its_own(
    absent: Reason, code: str
) -> None:
    assert failed_validations(replace(SERVING, lease=None, no_lease_reason=absent)) == {1: [code]}


@pytest.mark.parametrize("clock", ["boot", "wall"])
def test_an_expired_lease_fails_the_first_validation(clock: str) -> None:
    early = {
        "boot": replace(LEASE, deadline=now(10).boot),
        "wall": replace(LEASE, wall_deadline=now(10).wall),
    }
    lease = early[clock]
    assert failed_validations(replace(SERVING, lease=lease), 9) == {}
    assert failed_validations(replace(SERVING, lease=lease), 10) == {1: ["EG102"]}


def test_a_policy_or_route_table_of_another_epoch_fails_its_validation() -> None:
    other = replace(
        SERVING, policy=CLOSED.policy, routes=routes.parse(builders.routes_bytes(port=1))
    )
    assert failed_validations(other) == {2: ["EG201"], 3: ["EG301"]}


@pytest.mark.parametrize("reason", [r for r in Reason if 1 <= r.validation <= 8])
def test_holds_and_unmet_conditions_fail_their_own_validation(
    reason: Reason,
) -> None:
    held = SERVING.with_holds(Hold(reason, HoldKind.PASSING))
    assert failed_validations(held) == {reason.validation: [reason.code]}
    assert failed_validations(replace(SERVING, unmet=(reason,))) == {
        reason.validation: [reason.code]
    }


@pytest.mark.parametrize("reason", [Reason.HALT_GLOBAL, Reason.UPSTREAM_TIMEOUT])
def test_control_and_http_reasons_fail_no_validation(reason: Reason) -> None:
    assert failed_validations(SERVING.with_holds(Hold(reason, HoldKind.STICKY))) == {}


def test_a_fault_of_one_peer_fails_no_validation() -> None:
    assert failed_validations(replace(SERVING, faults=(Reason.SIG_INVALID, Reason.ROLLBACK))) == {}


def test_reasons_are_sorted_by_code_without_repeats() -> None:
    found = replace(
        SERVING.with_holds(Hold(Reason.EQUIVOCATION, HoldKind.LATCHED, "ab")),
        unmet=(Reason.QUORUM_LOST, Reason.EQUIVOCATION, Reason.ROLLBACK),
    )
    assert failed_validations(found) == {8: ["EG801", "EG802", "EG803"]}


def test_the_same_snapshot_and_time_give_the_same_results() -> None:
    found = replace(SERVING, unmet=(Reason.ROLLBACK, Reason.QUORUM_LOST, Reason.BEAT_STALE))
    assert len({validations.validate(found, now(5)) for _ in range(20)}) == 1


def test_without_a_live_lease_the_first_validation_always_fails() -> None:
    for ms in (0, 999, 1000, 10**6):
        first = validations.validate(SERVING, now(ms))[0]
        assert first.holds == (closed_reason(SERVING, now(ms)) is None)
