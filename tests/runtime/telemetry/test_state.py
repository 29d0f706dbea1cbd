"""The description of a snapshot for `GET /v1/state`."""

import json
from dataclasses import replace

import msgspec
import pytest

from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot
from sidecar.core.instant import Now, WallMs
from sidecar.core.objects.halt import NO_HALTS, Scope
from sidecar.core.reason import Reason
from sidecar.runtime.telemetry.state import describe
from tests.runtime.telemetry.test_metrics import half_observed, running
from tests.support import builders


def test_a_new_process_is_starting_and_says_why() -> None:
    value = describe(CLOSED, builders.now())
    assert (value["state"], value["reason"]) == ("starting", "EG905")
    assert value["lease"] is None
    assert value["epoch"] is None
    json.dumps(value)


def test_the_state_of_a_running_sidecar_shows_lease_epoch_and_policy() -> None:
    snapshot = running()
    value = describe(snapshot, builders.now(500))
    assert (value["state"], value["reason"]) == ("running", None)
    assert snapshot.lease is not None
    assert value["lease"] == {
        "left_ms": 2999,
        "peers": ["r1", "r2"],
        "beat": {"issuer": snapshot.lease.beat.issuer[:16], "seq": 7},
        "anchor": "clock",
    }
    assert value["policy"] == {
        "name": "chat", "sha256": snapshot.policy.sha256[:16], "mode": "enforce", "rollout": None,
    }  # fmt: skip
    halts = value["halts"]
    assert isinstance(halts, list)
    assert halts[0]["reason"] == "test"
    epoch = value["epoch"]
    assert isinstance(epoch, dict)
    assert (epoch["enforcement"], epoch["tenants"]) == ("enforce", [])
    json.dumps(value)


def test_the_state_shows_mode_and_rollout_variant_of_the_policy() -> None:
    snapshot = replace(running(), policy=half_observed())
    assert describe(snapshot, builders.now())["policy"] == {
        "name": "other", "sha256": snapshot.policy.sha256[:16], "mode": "observe",
        "rollout": "otherwise",
    }  # fmt: skip


SCOPED = (
    ("global", "", Reason.HALT_GLOBAL, "all"),
    ("service", "chat", Reason.HALT_SCOPED, "all"),
    ("service", "other", None, "nothing"),
    ("instance", "other", None, "nothing"),
    ("route", "api", None, "matching"),
    ("model", "m", None, "matching"),
    ("tenant", "t", None, "matching"),
    ("tenant", "", Reason.HALT_SCOPED, "all"),
)


@pytest.mark.parametrize(("kind", "value", "reason", "stops"), SCOPED)
def test_the_state_shows_the_scope_of_a_halt_and_what_it_stops_here(
    kind: str, value: str, reason: Reason | None, stops: str
) -> None:
    scope = msgspec.convert({"kind": kind, "value": value}, Scope)
    order = builders.make_order(builders.make_trust(), scope=scope)
    holds = [] if reason is None else [Hold(reason, HoldKind.STICKY, order.body.halt_id)]
    snapshot = replace(running(), orders=NO_HALTS.union([order])).with_holds(*holds)
    assert describe(snapshot, builders.now())["halts"] == [
        {
            "id": order.body.halt_id, "scope": kind, "value": value, "stops": stops,
            "reason": "test", "issued_at": builders.NOW,
        }
    ]  # fmt: skip


def test_an_expired_lease_has_0_ms_left_and_the_state_is_contained() -> None:
    value = describe(running(), builders.now(60_000))
    lease = value["lease"]
    assert isinstance(lease, dict)
    assert lease["left_ms"] == 0
    assert (value["state"], value["reason"]) == ("contained", "EG102")


def test_the_remaining_time_is_that_of_the_stricter_clock() -> None:
    now = builders.now()
    lease = describe(running(), Now(now.boot, WallMs(now.wall + 2000)))["lease"]
    assert isinstance(lease, dict)
    assert lease["left_ms"] == 1500


def test_the_state_lists_holds_and_causes() -> None:
    snapshot = Snapshot(faults=(Reason.SIG_INVALID,)).with_holds(
        Hold(Reason.EQUIVOCATION, HoldKind.LATCHED, "ab" * 16)
    )
    value = describe(snapshot, builders.now())
    assert value["state"] == "quarantined"
    assert value["holds"] == [{"reason": "EG803", "kind": "latched", "evidence": "ab" * 16}]
    assert value["causes"] == ["EG601"]
