"""The state of a snapshot follows from its lease and holds, and a new one is closed."""

from dataclasses import FrozenInstanceError, replace
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot, State
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.reason import Reason
from sidecar.core.rules.policy import DENY_ALL
from sidecar.core.rules.routes import NO_ROUTES
from tests.support.builders import make_beat, make_epoch, make_trust

TRUST = make_trust()
EPOCH = make_epoch(TRUST)
LEASE = Lease(
    1, EPOCH.sha256, make_beat(TRUST, EPOCH), (PeerId("a"),), BootNs(100), WallMs(100), "clock"
)
LIVE = Snapshot(lease=LEASE, epoch=EPOCH)
IN_TIME = Now(BootNs(99), WallMs(99))

PASSING = Hold(Reason.QUORUM_LOST, HoldKind.PASSING)
DRAINING = Hold(Reason.DRAINING, HoldKind.PASSING)
STICKY = Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, "aa")
LATCHED = Hold(Reason.EQUIVOCATION, HoldKind.LATCHED, "bb")
HOLDS = (PASSING, DRAINING, STICKY, LATCHED)


def test_a_new_process_is_closed() -> None:
    assert (CLOSED.lease, CLOSED.policy, CLOSED.routes) == (None, DENY_ALL, NO_ROUTES)
    assert (CLOSED.closed_reason, CLOSED.state(IN_TIME)) == (Reason.STARTING, State.STARTING)


def test_with_a_live_lease_and_no_holds_the_state_is_running() -> None:
    assert (LIVE.closed_reason, LIVE.state(IN_TIME)) == (None, State.RUNNING)


@pytest.mark.parametrize(("boot", "wall"), [(100, 99), (99, 100), (100, 100), (10**9, 0)])
def test_with_an_expired_lease_the_state_is_contained(boot: int, wall: int) -> None:
    assert LIVE.state(Now(BootNs(boot), WallMs(wall))) is State.CONTAINED


def test_without_a_lease_the_reason_says_why() -> None:
    lost = Snapshot(no_lease_reason=Reason.BEAT_STALE)
    assert (lost.closed_reason, lost.state(IN_TIME)) == (Reason.BEAT_STALE, State.CONTAINED)


@pytest.mark.parametrize(
    ("hold", "state"),
    [
        (PASSING, State.CONTAINED), (DRAINING, State.DRAINING), (STICKY, State.HALTED),
        (LATCHED, State.QUARANTINED),
    ],
)  # fmt: skip
@pytest.mark.parametrize("start", [CLOSED, LIVE])
def test_a_hold_determines_state_and_reason(start: Snapshot, hold: Hold, state: State) -> None:
    held = start.with_holds(hold)
    assert (held.closed_reason, held.state(IN_TIME)) == (hold.reason, state)


@pytest.mark.parametrize("order", [*permutations(HOLDS)])
def test_the_hardest_hold_determines_the_reason_in_any_order(order: tuple[Hold, ...]) -> None:
    held = LIVE
    for hold in order:
        held = held.with_holds(hold)
    assert held.holds == (LATCHED, STICKY, PASSING, DRAINING)
    assert held == LIVE.with_holds(*order)


def test_holds_of_one_kind_are_sorted_by_code_and_evidence() -> None:
    second = replace(LATCHED, evidence="cc")
    first_code = Hold(Reason.SIG_INVALID, HoldKind.LATCHED, "zz")
    assert LIVE.with_holds(second, LATCHED, first_code).holds == (first_code, LATCHED, second)


def test_the_same_hold_twice_is_one_hold() -> None:
    assert LIVE.with_holds(STICKY).with_holds(STICKY).holds == (STICKY,)


def test_a_hold_never_replaces_another() -> None:
    assert set(LIVE.with_holds(STICKY).with_holds(PASSING, LATCHED).holds) == {
        STICKY,
        PASSING,
        LATCHED,
    }


def test_adding_a_hold_does_not_change_the_original() -> None:
    LIVE.with_holds(*HOLDS)
    assert LIVE.holds == ()


def test_a_snapshot_cannot_be_changed() -> None:
    with pytest.raises(FrozenInstanceError):
        LIVE.lease = None  # type: ignore[misc]


@given(
    st.sets(st.sampled_from(HOLDS)),
    st.booleans(),
    st.integers(0, 200),
    st.integers(0, 200),
    st.sampled_from([Reason.STARTING, Reason.QUORUM_LOST]),
)
def test_the_state_is_running_only_with_a_live_lease_and_no_holds(
    holds: set[Hold],
    leased: bool,  # noqa: FBT001
    boot: int,
    wall: int,
    absent: Reason,
) -> None:
    at = Now(BootNs(boot), WallMs(wall))
    snapshot = Snapshot(lease=LEASE if leased else None, no_lease_reason=absent).with_holds(*holds)
    runs = snapshot.state(at) is State.RUNNING
    assert runs == (leased and not holds and boot < 100 and wall < 100)
    assert not runs or snapshot.closed_reason is None
