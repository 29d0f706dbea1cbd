"""Partial halts, and epochs for some tenants, in a snapshot."""

from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.follower import events as ev
from sidecar.core.objects import halt
from sidecar.core.objects.epoch import Epoch, Scope
from sidecar.core.objects.halt import Order, OrderSet
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    FIRST,
    TRUST,
    A,
    Rig,
    beat,
    last_round,
    make_objects,
    of_type,
)
from tests.support import builders

TABLE = builders.routes_bytes(attributes={"tenant": "x-tenant"})
ACME = Scope(services=(), regions=(), tenants=("acme",), instances=())


def order(kind: str, value: str, number: int = 1) -> Order:
    scope = msgspec.convert({"kind": kind, "value": value}, halt.Scope)
    return builders.make_order(TRUST, number=number, scope=scope)


@pytest.fixture
def serving() -> Rig:
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is not None
    return rig


def scoped(rig: Rig) -> PartialHalts | None:
    return rig.gate.partial_halts


def clear_of(one: Order) -> Order:
    return builders.make_order(TRUST, number=9, clears=one.body.halt_id)


def test_a_halted_route_is_published_before_it_is_stored_and_is_no_hold(
    serving: Rig,
) -> None:
    one = order("route", "api")
    serving.start_round(300)
    commands = serving.reply(A, 310, beat(FIRST, 1), orders=[one])
    assert isinstance(commands[0], ev.Publish)
    assert isinstance(commands[1], ev.Store)
    assert scoped(serving) == PartialHalts(routes=frozenset({"api"}))
    assert serving.gate.holds == ()
    assert serving.lease is not None


def test_a_halted_route_stays_halted_until_its_clear(serving: Rig) -> None:
    one = order("model", "big")
    serving.run_round(300, beat(FIRST, 2, 250), orders=[one])
    found = scoped(serving)
    assert found == PartialHalts(models=frozenset({b"big"}))
    known = OrderSet((one,))
    serving.run_round(600, beat(FIRST, 3, 550, orders=known), orders=[one])
    assert scoped(serving) is found, "running exchanges would be judged again for nothing"
    again = serving.restarted()
    assert scoped(again) == found
    again.run_round(900, beat(FIRST, 4, 850, orders=known), orders=[one])
    assert scoped(again) == found
    both = known.union([clear_of(one)])
    again.run_round(1200, beat(FIRST, 5, 1150, orders=both), orders=both.orders)
    assert scoped(again) is None
    assert again.lease is not None


@pytest.mark.parametrize(
    ("kind", "value", "closed"),
    [
        ("service", "model", Reason.HALT_SCOPED),
        ("service", "other", None),
        ("instance", "model-1", Reason.HALT_SCOPED),
        ("instance", "model-2", None),
        ("route", "", Reason.HALT_SCOPED),
    ],
)
def test_a_halt_that_names_a_sidecar_closes_its_gate(
    serving: Rig, kind: str, value: str, closed: Reason | None
) -> None:
    serving.run_round(300, beat(FIRST, 2, 250), orders=[order(kind, value)])
    assert serving.gate.closed_reason is closed


# -- tenants of the epoch, and an epoch that only observes


def epoch_for(**changes: Any) -> tuple[Rig, Epoch]:
    raw = builders.epoch_bytes(TRUST, **changes)
    objects = make_objects(raw)
    objects[redis_keys.blob_key("test", canonical.digest(TABLE))] = TABLE
    return Rig(objects=objects), builders.open_epoch(raw, TRUST)


def test_the_tenants_of_an_epoch_change_with_the_epoch() -> None:
    rig, made = epoch_for(scope=ACME, routes_blob=TABLE)
    next_raw = builders.epoch_bytes(TRUST, made, routes_blob=TABLE)
    after = builders.open_epoch(next_raw, TRUST)
    rig.objects[redis_keys.epoch_key("test", after.sha256)] = next_raw
    rig.run_round(0, beat(made, 1))
    assert rig.lease is not None
    assert scoped(rig) == PartialHalts(served_tenants=frozenset({b"acme"}))
    rig.run_round(300, beat(after, 2, 250))
    assert rig.lease.epoch_seq == 2
    assert scoped(rig) is None


def test_an_epoch_for_tenants_without_a_tenant_header_gives_no_lease() -> None:
    """Otherwise requests of other tenants would be permitted."""
    rig, made = epoch_for(scope=ACME)
    commands = rig.run_round(0, beat(made, 1))
    assert rig.lease is None
    assert Reason.PROFILE_UNSUPPORTED in last_round(commands).faults
    assert not of_type(commands, ev.Store)


def test_the_snapshot_contains_the_observe_mode_of_the_epoch() -> None:
    rig, made = epoch_for(enforcement="observe")
    rig.run_round(0, beat(made, 1))
    assert rig.lease is not None
    assert rig.gate.epoch is not None
    assert rig.gate.epoch.predicate.enforcement == "observe"
