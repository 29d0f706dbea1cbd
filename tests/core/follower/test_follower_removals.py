"""The next epoch must list what it removes."""

from typing import Any

import pytest

from sidecar.core import canonical
from sidecar.core.objects.epoch import Scope
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.rig import TRUST, Rig, beat, last_round
from tests.support import builders

NAMED = Scope(services=("model", "other"), regions=(), tenants=(), instances=())
FEWER = Scope(services=("model",), regions=(), tenants=(), instances=())
FIRST_RAW = builders.epoch_bytes(TRUST, scope=NAMED)
FIRST = builders.open_epoch(FIRST_RAW, TRUST)
RENAMED = builders.ROUTES.replace(b'"name":"api"', b'"name":"chat"')


def rig(*raws: bytes) -> Rig:
    """Return a follower with a lease under FIRST, and peers that hold these epochs."""
    objects = {
        redis_keys.blob_key("test", canonical.digest(blob)): blob
        for blob in (builders.POLICY, builders.ROUTES, RENAMED)
    }
    for raw in (FIRST_RAW, *raws):
        objects[redis_keys.epoch_key("test", builders.open_epoch(raw, TRUST).sha256)] = raw
    made = Rig(objects=objects)
    made.run_round(0, beat(FIRST, 1))
    assert made.lease is not None
    return made


def run_round_with(raw: bytes, *between: bytes) -> Rig:
    """Run a round in which all peers name the epoch `raw`."""
    made = rig(raw, *between)
    made.run_round(600, beat(builders.open_epoch(raw, TRUST), 2, 500))
    return made


@pytest.mark.parametrize(
    "changes",
    [{"scope": FEWER}, {"scope": NAMED, "routes_blob": RENAMED}],
    ids=["service", "route"],
)
def test_an_epoch_without_a_listed_removal_is_invalid(changes: dict[str, Any]) -> None:
    """A service must not lose its gate because a line in a file was deleted by accident."""
    made = run_round_with(builders.epoch_bytes(TRUST, FIRST, **changes))
    assert made.lease is not None
    assert made.lease.epoch_seq == 1
    assert Reason.EPOCH_CHAIN_BREAK in last_round(made.commands).faults


@pytest.mark.parametrize(
    ("name", "changes"),
    [
        ("service:other", {"scope": FEWER}),
        ("route:api", {"scope": NAMED, "routes_blob": RENAMED}),
    ],
)
def test_a_listed_removal_is_accepted(name: str, changes: dict[str, Any]) -> None:
    made = run_round_with(builders.epoch_bytes(TRUST, FIRST, removes=(name,), **changes))
    assert made.lease is not None
    assert made.lease.epoch_seq == 2


def test_a_removal_may_be_listed_in_a_missed_epoch() -> None:
    """The sidecar missed two epochs."""
    between_raw = builders.epoch_bytes(TRUST, FIRST, scope=FEWER, removes=("service:other",))
    between = builders.open_epoch(between_raw, TRUST)
    made = run_round_with(builders.epoch_bytes(TRUST, between, scope=FEWER), between_raw)
    assert made.lease is not None
    assert made.lease.epoch_seq == 3


def test_removals_are_checked_after_a_restart() -> None:
    raw = builders.epoch_bytes(TRUST, FIRST, scope=FEWER)
    made = rig(raw).restarted()
    made.run_round(600, beat(builders.open_epoch(raw, TRUST), 2, 500))
    assert made.lease is None
    assert Reason.EPOCH_CHAIN_BREAK in last_round(made.commands).faults


def test_a_missed_epoch_that_opened_the_scope_explains_a_missing_service() -> None:
    """No single step removes `other`, so a sidecar that saw each epoch accepts the last one."""
    middle = builders.epoch_bytes(TRUST, FIRST)
    last = builders.epoch_bytes(TRUST, builders.open_epoch(middle, TRUST), scope=FEWER)
    assert run_round_with(last, middle).lease.epoch_seq == 3


def test_a_missed_epoch_that_opened_the_scope_explains_no_missing_route() -> None:
    middle = builders.epoch_bytes(TRUST, FIRST)
    last = builders.epoch_bytes(TRUST, builders.open_epoch(middle, TRUST), routes_blob=RENAMED)
    assert run_round_with(last, middle).lease.epoch_seq == 1
