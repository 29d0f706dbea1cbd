"""Which closed gates take a pod out of its Service."""

from dataclasses import replace

import pytest

from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind
from sidecar.core.reason import Reason
from sidecar.runtime.telemetry.readiness import local_readiness
from sidecar.runtime.telemetry.state import describe
from tests.audit.journals import make_snapshot
from tests.support import builders

OPEN = make_snapshot()
HALT = Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, "a" * 32)


def held(*reasons, snapshot=OPEN):
    holds = (Hold(reason, HoldKind.PASSING) for reason in reasons)
    return describe(snapshot.with_holds(*holds), builders.now())


def test_an_open_gate_is_ready_without_a_reason():
    assert local_readiness(held(), None) == (True, None)


@pytest.mark.parametrize(
    ("reason", "is_ready"),
    [
        (Reason.AUDIT_BUDGET_FULL, False), (Reason.AUDIT_UNWRITABLE, False),
        (Reason.AUDIT_BACKPRESSURE, False), (Reason.MODEL_DIGEST_MISMATCH, False),
        (Reason.CLOCK_STEP, False), (Reason.CHECKPOINT_UNACKED, True), (Reason.EQUIVOCATION, True),
        (Reason.HALT_GLOBAL, True),
    ],
)  # fmt: skip
def test_only_a_fault_of_this_pod_makes_it_unready(reason, is_ready):
    assert local_readiness(held(reason), None) == (is_ready, reason)


def test_an_expired_lease_counts_by_its_cause():
    for cause, expected in (
        (Reason.BEAT_STALE, (True, Reason.LEASE_EXPIRED)),
        (Reason.STATE_UNWRITABLE, (False, Reason.STATE_UNWRITABLE)),
    ):
        state = describe(replace(OPEN, faults=(cause,), unmet=(cause,)), builders.now(60_000))
        assert local_readiness(state, None) == expected


@pytest.mark.parametrize(("offsets", "is_ready"), [((9000, None), True), ((9000, 9000), False)])
def test_a_wrong_clock_is_local_only_if_two_authorities_say_so(offsets, is_ready):
    authorities = {str(n): {"clock_offset_ms": offset} for n, offset in enumerate(offsets)}
    clocks = {"authorities": authorities, "clock": {"wrong": True}}
    expired = describe(OPEN, builders.now(60_000))
    assert local_readiness(expired | clocks, None) == (is_ready, Reason.LEASE_EXPIRED)
    assert local_readiness(held() | clocks, None) == (True, None)


def test_a_halt_does_not_hide_a_local_fault():
    state = held(Reason.AUDIT_BUDGET_FULL, snapshot=OPEN.with_holds(HALT))
    assert local_readiness(state, None) == (False, Reason.AUDIT_BUDGET_FULL)


def test_a_required_sink_that_is_behind_may_stop_all_pods():
    state = held(Reason.AUDIT_BACKPRESSURE) | {"sinks": {"logs": {"behind": True}}}
    assert local_readiness(state, None) == (True, Reason.AUDIT_BACKPRESSURE)


def test_a_fault_of_one_worker_counts():
    workers = [{"up": False}, {"up": True, "reason": "EG708", "holds": ["EG708"]}]
    state = held() | {"workers": workers}
    assert local_readiness(state, None) == (False, Reason.AUDIT_BUDGET_FULL)


def test_a_pod_that_has_never_served_is_ready_only_under_a_halt():
    assert local_readiness(held(snapshot=CLOSED), Reason.STARTING) == (False, Reason.STARTING)
    state = held(snapshot=CLOSED.with_holds(HALT))
    assert local_readiness(state, Reason.HALT_GLOBAL) == (True, Reason.HALT_GLOBAL)
