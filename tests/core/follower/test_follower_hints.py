"""A hint brings a halt, or has the orders read at once. Then a round begins."""

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.follower.pace import AFTER_ORDERS_MS
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.trust import Role
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    CLEAR,
    FIRST,
    HALT,
    PEERS,
    TRUST,
    A,
    B,
    C,
    Rig,
    beat,
    make_reply,
    of_type,
)
from tests.support import builders
from tests.support.builders import now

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


def test_a_halt_in_a_hint_closes_the_gate_is_stored_and_is_followed_by_a_round() -> None:
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    commands = rig.handle(ev.HaltHinted(HALT.raw), now(100))
    assert rig.gate.closed_reason is Reason.HALT_GLOBAL
    assert len(of_type(commands, ev.Store)) == 1
    assert of_type(commands, ev.ReadPeer) == []
    assert of_type(commands, ev.WakeAfter)[-1] == ev.WakeAfter(AFTER_ORDERS_MS)


def test_a_halt_in_a_hint_waits_for_no_reply_of_its_round(waiting: Rig) -> None:
    waiting.handle(ev.HaltHinted(HALT.raw), now(320))
    assert waiting.gate.closed_reason is Reason.HALT_GLOBAL
    waiting.fail_read(B, 330)
    (wake,) = of_type(waiting.fail_read(C, 330), ev.WakeAfter)
    assert wake.delay_ms == AFTER_ORDERS_MS - 10


@pytest.mark.parametrize(
    "raw",
    [
        b"halt",
        HALT.raw[:-1],
        builders.order_bytes(TRUST, keys=builders.signers(Role.BEAT, 1)),
        builders.order_bytes(TRUST, domain="other"),
    ],
    ids=["text", "cut", "wrong key", "other domain"],
)
def test_a_hint_without_a_valid_halt_changes_nothing(waiting: Rig, raw: bytes) -> None:
    assert waiting.handle(ev.HaltHinted(raw), now(320)) == []


def test_a_clear_in_a_hint_opens_no_gate(waiting: Rig) -> None:
    waiting.handle(ev.HaltHinted(HALT.raw), now(320))
    waiting.handle(ev.HaltHinted(CLEAR.raw), now(330))
    assert waiting.gate.closed_reason is Reason.HALT_GLOBAL


def test_a_cleared_halt_that_a_hint_repeats_closes_no_gate(waiting: Rig) -> None:
    waiting.handle(ev.PeerReplied(B, waiting.round, make_reply(orders=[HALT, CLEAR])), now(315))
    waiting.handle(ev.HaltHinted(HALT.raw), now(320))
    assert (waiting.gate.orders.seq, waiting.gate.orders.active) == (2, ())


def test_a_series_of_halts_does_not_put_off_the_next_round() -> None:
    """Halts of other services leave this gate open, and its lease has to be renewed."""
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    rig.handle(ev.HaltHinted(HALT.raw), now(100))
    commands = rig.handle(ev.HaltHinted(builders.order_bytes(TRUST, number=3)), now(130))
    assert of_type(commands, ev.WakeAfter)[-1] == ev.WakeAfter(AFTER_ORDERS_MS - 30)
