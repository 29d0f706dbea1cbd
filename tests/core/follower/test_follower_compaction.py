"""A sidecar meets compactions, transient drills, and authorities that have lost orders."""

import pytest

from sidecar.core.decision.snapshot import State
from sidecar.core.objects.halt import NO_HALTS, Scope
from sidecar.core.objects.trust import Revoked, Role
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from tests.core.follower.rig import CLEAR, FIRST, HALT, TRUST, Rig, last_round
from tests.support import builders, rotation
from tests.support.builders import NOW, now
from tests.support.orders import clear_of, compacted, drill

COMPACTION = compacted(NO_HALTS.union([HALT, CLEAR]))


def run_round(rig, number, named, served=None):
    """Run a round whose beat names some orders, and return the reasons of the holds."""
    orders = NO_HALTS.union(named)
    beat = builders.beat_bytes(
        rig.trust, FIRST, seq=number, issued_at=now(500 * number).wall, orders=orders,
        state="halt" if orders.stops_everything else "run",
    )  # fmt: skip
    rig.run_round(500 * number, beat, orders=named if served is None else served)
    return [hold.reason for hold in rig.gate.holds]


def test_a_sidecar_that_missed_the_clear_learns_the_end_of_a_halt_from_the_compaction():
    rig = Rig()
    assert run_round(rig, 1, [HALT]) == [Reason.HALT_GLOBAL]
    rig = rig.restarted()
    assert run_round(rig, 2, [COMPACTION]) == []
    assert rig.gate.state(now(1000)) is State.RUNNING
    assert high_water_marks.decode(rig.disk, "test").halts == (COMPACTION.raw.decode(),)


def test_a_peer_cannot_bring_back_a_replaced_halt_or_hide_a_later_one():
    rig, later = Rig(), builders.make_order(TRUST, number=7, scope=Scope(kind="route", value="a"))
    assert run_round(rig, 1, [COMPACTION], served=[COMPACTION, HALT]) == []
    assert run_round(rig, 2, [COMPACTION, later], served=[COMPACTION]) == [Reason.HALT_WITHHELD]


def test_replaced_orders_of_revoked_keys_are_no_fault_of_a_peer():
    stolen = (Revoked(keyid=builders.signer(Role.HALT).key_id, reason="stolen", at=NOW),)
    rig = Rig(trust=rotation.make_successor(TRUST, revoked=stolen))
    assert run_round(rig, 1, [COMPACTION], served=[COMPACTION, HALT]) == []
    assert not last_round(rig.commands).faults


def test_a_transient_drill_is_known_but_not_stored_so_that_older_versions_read_the_state():
    rig = Rig()
    assert run_round(rig, 1, [], served=[drill(1)]) == []
    assert rig.gate.orders.drills == (drill(1),)
    assert high_water_marks.decode(rig.disk, "test").halts == ()


def after_lost_orders():
    """Return a sidecar that has known two orders more than its authority for ten seconds."""
    rig = Rig()
    run_round(rig, 1, [HALT, CLEAR])
    for number in range(2, 22):
        assert run_round(rig, number, []) == []
    return rig


@pytest.mark.parametrize(
    ("scope", "is_restarted", "reason"),
    [
        (Scope(kind="global", value=""), False, Reason.HALT_GLOBAL),
        (Scope(kind="global", value=""), True, Reason.HALT_GLOBAL),
        (Scope(kind="model", value="big"), False, Reason.HALT_WITHHELD),
    ],
)
def test_peers_cannot_hide_a_halt_after_the_authority_has_lost_orders(scope, is_restarted, reason):
    rig = after_lost_orders().restarted() if is_restarted else after_lost_orders()
    hidden = builders.make_order(TRUST, number=7, scope=scope)
    assert run_round(rig, 22, [hidden], served=[]) == [reason]


def test_after_lost_orders_a_sidecar_follows_new_ones_and_returned_ones():
    rig = after_lost_orders()
    other = builders.make_order(TRUST, number=7, scope=Scope(kind="route", value="a"))
    assert run_round(rig, 22, [other]) == []
    assert run_round(rig, 23, [other], served=[other, clear_of(other)]) == []
    assert run_round(rig, 24, [other, clear_of(other)]) == []
    assert run_round(rig, 25, [other, clear_of(other), CLEAR]) == []


def test_after_many_clears_at_once_the_gate_opens_with_the_first_beat_that_names_them():
    rig, halts = Rig(), [builders.make_order(TRUST, number=number) for number in range(1, 13)]
    everything = [*halts, *map(clear_of, halts)]
    assert run_round(rig, 1, halts, served=everything) == [Reason.HALT_GLOBAL]
    assert run_round(rig, 2, everything) == []
