"""After a hint, orders are read at once and a round begins."""

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.follower.pace import AFTER_ORDERS_MS
from sidecar.core.lease.quorum import PeerId
from sidecar.core.reason import Reason
from tests.builders import now
from tests.core.follower.rig import (
    FIRST,
    HALT,
    PEERS,
    A,
    B,
    C,
    Rig,
    beat,
    make_reply,
    of_type,
)

GLANCE = 0


@pytest.fixture
def waiting() -> Rig:
    """Return a follower with a lease, in a round in which only peer A has replied."""
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    rig.start_round(300)
    rig.reply(A, 310, beat(FIRST, 2, 290))
    return rig


def hint(rig: Rig, ms: int, peer: PeerId | None = A) -> list[ev.ReadPeer]:
    return of_type(rig.handle(ev.PeerHinted(0.5, peer=peer), now(ms)), ev.ReadPeer)


def glanced(rig: Rig, ms: int, peer: PeerId = A) -> None:
    rig.handle(ev.PeerReplied(peer, GLANCE, make_reply(orders=[HALT])), now(ms))


def test_a_hint_between_rounds_reads_the_orders_of_that_peer_and_then_begins_one() -> None:
    """So a halt waits for no round."""
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    (read,) = hint(rig, 100)
    assert (read.peer, read.round, read.strings) == (A, GLANCE, ())
    commands = rig.handle(ev.PeerReplied(A, GLANCE, make_reply(orders=[HALT])), now(110))
    assert rig.gate.closed_reason is Reason.HALT_GLOBAL
    assert of_type(commands, ev.WakeAfter) == [ev.WakeAfter(AFTER_ORDERS_MS)]


def test_a_round_begins_although_the_read_of_orders_failed() -> None:
    rig = Rig()
    rig.run_round(0)
    hint(rig, 100)
    assert rig.handle(ev.PeerFailed(A, GLANCE, "timeout"), now(110)) == [ev.WakeAfter(0)]


def test_a_hint_without_a_peer_between_rounds_begins_one() -> None:
    rig = Rig()
    rig.run_round(0)
    assert [read.peer for read in hint(rig, 100, None)] == list(PEERS)


def test_during_a_round_a_hint_of_a_peer_that_replied_reads_its_orders(waiting: Rig) -> None:
    """Otherwise two slow peers could delay a halt."""
    (read,) = hint(waiting, 320)
    assert (read.peer, read.round, read.strings, read.writes) == (A, GLANCE, (), ())
    assert read.hashes == ("eg:{test}:halts",)
    glanced(waiting, 330)
    assert waiting.gate.closed_reason is Reason.HALT_GLOBAL


def test_during_a_round_a_hint_of_a_waiting_peer_reads_nothing_more(waiting: Rig) -> None:
    assert hint(waiting, 320, B) == []


def test_during_a_round_a_hint_without_a_peer_reads_nothing_more(waiting: Rig) -> None:
    assert hint(waiting, 320, None) == []


def test_the_orders_of_a_peer_are_read_once_at_a_time(waiting: Rig) -> None:
    hint(waiting, 320)
    assert hint(waiting, 330) == []
    glanced(waiting, 340)
    assert len(hint(waiting, 350)) == 1


def test_after_a_failed_read_of_orders_a_hint_reads_them_again(waiting: Rig) -> None:
    hint(waiting, 320)
    assert waiting.handle(ev.PeerFailed(A, GLANCE, "timeout"), now(330)) == []
    assert len(hint(waiting, 340)) == 1


def test_unrequested_orders_are_ignored(waiting: Rig) -> None:
    glanced(waiting, 320)
    glanced(waiting, 320, B)
    assert waiting.gate.holds == ()


def test_a_second_reply_with_orders_is_ignored(waiting: Rig) -> None:
    hint(waiting, 320)
    waiting.handle(ev.PeerReplied(A, GLANCE, make_reply()), now(330))
    glanced(waiting, 340)
    assert waiting.gate.holds == ()


def test_a_read_of_orders_is_no_vote(waiting: Rig) -> None:
    """It was not sent with the round, so it gives no lease."""
    before = waiting.lease
    hint(waiting, 320)
    waiting.handle(ev.PeerReplied(A, GLANCE, make_reply(beat(FIRST, 3, 310))), now(330))
    waiting.fail_read(B, 340)
    waiting.fail_read(C, 340)
    assert waiting.lease == before


def test_a_round_follows_at_once(waiting: Rig) -> None:
    hint(waiting, 320)
    waiting.fail_read(B, 330)
    assert of_type(waiting.fail_read(C, 330), ev.WakeAfter) == [ev.WakeAfter(0)]
