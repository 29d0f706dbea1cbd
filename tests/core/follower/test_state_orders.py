"""Halts and clears in the state of the follower, and what beats demand of it."""

from dataclasses import replace

import msgspec
import pytest

from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind
from sidecar.core.follower.state import FollowerState
from sidecar.core.objects import halt
from sidecar.core.objects.halt import NO_HALTS, OrderSet
from sidecar.core.objects.trust import Role
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from tests.core.follower.states import (
    CLEAR,
    HALT,
    OTHER,
    TRUST,
    make_beat,
    revoking,
)
from tests.support import builders
from tests.support.builders import DAY_MS, NOW

# -- orders


def test_orders_only_accumulate(fresh: FollowerState) -> None:
    assert fresh.add_orders([HALT])
    assert not fresh.add_orders([HALT])
    assert not fresh.add_orders([])
    assert fresh.halts.orders == (HALT,)


@pytest.mark.parametrize("orders", [(HALT, CLEAR), (CLEAR, HALT)])
def test_a_halt_holds_until_its_clear_in_any_order_of_arrival(
    fresh: FollowerState, orders: tuple[builders.Order, ...]
) -> None:
    for order in orders:
        fresh.add_orders([order])
    assert fresh.holds() == ()


def test_a_halt_is_a_sticky_hold_that_names_it(fresh: FollowerState) -> None:
    fresh.add_orders([HALT])
    assert fresh.holds() == (Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, HALT.body.halt_id),)


def scoped(kind: str, value: str, number: int = 5) -> builders.Order:
    scope = msgspec.convert({"kind": kind, "value": value}, halt.Scope)
    return builders.make_order(TRUST, scope=scope, number=number)


@pytest.mark.parametrize("kind", ["service", "instance"])
def test_a_partial_halt_holds_only_the_sidecars_that_it_names(kind: str) -> None:
    order = scoped(kind, "here")
    hold = Hold(Reason.HALT_SCOPED, HoldKind.STICKY, order.body.halt_id)
    for service, instance, held in (
        ("here", "here", (hold,)), ("elsewhere", "elsewhere", ()), ("", "", (hold,)),
    ):  # fmt: skip
        memory = FollowerState(TRUST, None, service, instance)
        memory.add_orders([order])
        assert memory.holds() == held
        again = FollowerState(
            TRUST, high_water_marks.decode(memory.encode(), "test"), service, instance
        )
        assert again.holds() == held


def test_a_halt_of_a_route_leaves_the_gate_open_for_the_rest(fresh: FollowerState) -> None:
    fresh.add_orders([scoped("route", "chat")])
    assert fresh.holds() == ()


def test_applying_holds_changes_nothing_else_in_a_snapshot(
    fresh: FollowerState,
) -> None:
    passing = Hold(Reason.HALT_WITHHELD, HoldKind.PASSING)
    fresh.add_orders([HALT, scoped("route", "chat")])
    found = fresh.apply_holds(replace(CLOSED, trust_version=7), passing)
    assert (found.trust_version, found.orders) == (7, fresh.halts)
    assert found.partial_halts == PartialHalts(routes=frozenset({"chat"}))
    assert found.holds == fresh.holds(passing)


def test_the_harder_halt_is_named_first(fresh: FollowerState) -> None:
    fresh.add_orders([scoped("service", "chat"), HALT])
    assert [hold.reason for hold in fresh.holds()] == [Reason.HALT_GLOBAL, Reason.HALT_SCOPED]


def test_a_stored_halt_outlives_the_key_that_signed_it() -> None:
    """Otherwise a halt would end when its key expires."""
    short = builders.make_trust(not_after={Role.HALT: NOW + 1})
    before = FollowerState(short, None)
    before.add_orders([builders.make_order(short)])
    stored = high_water_marks.decode(before.encode(), "test")
    later = builders.make_trust(not_after={Role.HALT: NOW + 1}, issued_at=NOW, expires=NOW + DAY_MS)
    assert len(FollowerState(later, stored).holds()) == 1


# -- what beats demand


def holds_demanded_by(memory: FollowerState, halts: OrderSet, state: str = "run") -> list[Reason]:
    beat, _ = make_beat(9, orders=halts, state=state)
    return [hold.reason for hold in memory.holds_from_beat(beat)]


def test_a_beat_that_names_the_known_orders_demands_no_hold(fresh: FollowerState) -> None:
    fresh.add_orders([HALT])
    assert holds_demanded_by(fresh, OrderSet((HALT,)), state="halt") == []


def test_a_beat_that_names_more_orders_closes_the_gate(fresh: FollowerState) -> None:
    assert holds_demanded_by(fresh, OrderSet((HALT,))) == [Reason.HALT_WITHHELD]


def test_a_beat_that_names_as_many_other_orders_closes_the_gate(fresh: FollowerState) -> None:
    fresh.add_orders([HALT])
    other = builders.make_order(TRUST, number=7)
    assert holds_demanded_by(fresh, OrderSet((other,))) == [Reason.HALT_WITHHELD]


def test_a_beat_that_names_fewer_orders_is_only_older(fresh: FollowerState) -> None:
    fresh.add_orders([HALT, CLEAR])
    assert holds_demanded_by(fresh, OrderSet((HALT,)), state="halt") == []
    assert holds_demanded_by(fresh, NO_HALTS) == []


def test_a_beat_with_the_state_halt_closes_the_gate_although_a_partial_halt_is_known(
    fresh: FollowerState,
) -> None:
    """The beat refers to a global halt that is missing here."""
    order = scoped("route", "chat")
    fresh.add_orders([order])
    found = holds_demanded_by(fresh, OrderSet((order,)), state="halt")
    assert found == [Reason.HALT_GLOBAL]


def test_a_beat_with_the_state_halt_demands_a_hold_without_any_order(fresh: FollowerState) -> None:
    assert holds_demanded_by(fresh, NO_HALTS, state="halt") == [Reason.HALT_GLOBAL]


def known_to_a_later_trust(restart: bool) -> FollowerState:  # noqa: FBT001
    """Return a state with three orders; the key of the first is revoked, the third clears it."""
    memory = FollowerState(TRUST, None)
    memory.add_orders([HALT, OTHER, CLEAR])
    memory.successor = revoking(Role.HALT, 1)
    if not restart:
        memory.adopt_successor()
        return memory
    return FollowerState(memory.successor, high_water_marks.decode(memory.encode(), "test"))


@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.parametrize(
    ("pinned", "found"),
    [
        ((1, 2, 3), []),  # by an authority that has not walked to the next document yet
        ((2, 3), []),
        ((2,), []),
        ((1, 2), [Reason.HALT_WITHHELD]),
        ((2, 3, 4), [Reason.HALT_WITHHELD]),  # as many as we hold, and one that we do not
        ((3, 4), [Reason.HALT_WITHHELD]),
    ],
)
def test_a_void_order_does_not_hide_another(
    restart: bool,  # noqa: FBT001
    pinned: tuple[int, ...],
    found: list[Reason],
) -> None:
    """Authorities no longer name it, and it must not count as an order that is missing here."""
    memory = known_to_a_later_trust(restart)
    orders = {1: HALT, 2: OTHER, 3: CLEAR, 4: builders.make_order(TRUST, number=9)}
    said = NO_HALTS.union(orders[number] for number in pinned)
    assert holds_demanded_by(memory, said) == found
