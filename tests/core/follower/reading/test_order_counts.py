"""Without any hint, a halt on a single peer closes the gate within `poll`."""

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.reason import Reason
from tests.core.follower.reading.timed_rig import TimedRig
from tests.core.follower.rig import HALT, PEERS, TRUST, A
from tests.support import builders

POLL_MS = 275
OTHER = builders.make_order(TRUST, number=3, clears="b" * 32)


def with_orders(*raws: bytes) -> TimedRig:
    """Return a rig just after a steady round, in which peer A has had these orders for long."""
    rig = TimedRig()
    rig.peers[A].orders = list(raws)
    rig.steady().run_until_round_ends()
    return rig


def is_halted(rig: TimedRig) -> bool:
    return rig.follower.snapshot.closed_reason is Reason.HALT_GLOBAL


def test_only_the_number_is_read_while_it_is_the_same() -> None:
    rig = with_orders(OTHER.raw)
    rig.run(2000)
    assert all(read.lengths and not read.hashes for read in rig.reads())


@pytest.mark.parametrize("peer", PEERS)
@pytest.mark.parametrize("after_ms", [0, 270])
def test_a_check_or_a_round_finds_a_halt_on_any_one_peer(peer, after_ms) -> None:
    rig = with_orders()
    rig.run(after_ms)
    rig.peers[peer].orders.append(HALT.raw)
    rig.run(POLL_MS)
    assert is_halted(rig)


def test_a_number_is_not_compared_across_connections() -> None:
    rig = with_orders(OTHER.raw)
    rig.peers[A].orders, rig.peers[A].connection = [HALT.raw], 2
    rig.run(POLL_MS)
    assert is_halted(rig)


@pytest.mark.parametrize("replaced", [b"junk", OTHER.raw])
def test_a_halt_may_replace_a_forgery_or_a_copy(replaced) -> None:
    rig = with_orders(OTHER.raw, replaced)
    rig.peers[A].orders[1] = HALT.raw
    rig.run(POLL_MS)
    assert is_halted(rig)


def test_a_hint_reads_the_orders_although_their_number_is_the_same() -> None:
    rig = with_orders(OTHER.raw)
    rig.peers[A].orders = [HALT.raw]
    rig.feed(ev.PeerHinted(0.5, peer=A))
    rig.run(1)
    assert is_halted(rig)


def test_a_beat_that_names_other_orders_has_them_read_in_the_same_round() -> None:
    rig = with_orders(OTHER.raw)
    rig.peers[A].orders, rig.peers[A].takes_ms = [HALT.raw], 5  # the others bring the new frame
    rig.orders = rig.orders.union((OTHER, HALT))
    rig.run_until_round_ends()
    assert rig.follower.snapshot.orders == rig.orders


def test_a_peer_that_refuses_the_number_is_asked_once_on_each_connection() -> None:
    rig = with_orders()
    rig.log.clear()
    rig.peers[A].counts = False
    rig.run(2000)
    assert (sum(bool(read.lengths) for read in rig.reads(A)), rig.faults()) == (1, set())
    rig.peers[A].orders.append(HALT.raw)
    rig.run(POLL_MS)
    assert is_halted(rig)
