"""Decide what a peer lacks, from what it and the other peers hold."""

from sidecar.authority.signing.missing_links import (
    Holdings,
    Links,
    MissingLinks,
    find_missing_links,
)
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Mark
from tests.support import builders, rotation

TRUST = builders.make_trust()
SECOND = rotation.make_successor(TRUST)
THIRD = rotation.make_successor(SECOND)
CHAIN = [builders.make_epoch(TRUST)]
for _ in range(3):
    CHAIN.append(builders.make_epoch(TRUST, CHAIN[-1]))
RIVAL = builders.make_epoch(TRUST, CHAIN[0], reason="signed in the other region")
LINKS = Links(TRUST, [TRUST], CHAIN)


def mark(epoch):
    return Mark(seq=epoch.seq, sha256=epoch.sha256)


def holding(*epochs, **more):
    digests = {epoch.sha256 for epoch in epochs}
    return Holdings({1: TRUST.sha256}, digests, head=epochs[-1], **more)


def test_a_complete_peer_gets_nothing():
    assert find_missing_links(LINKS, holding(*CHAIN)) == MissingLinks([], [], [], None, [])


def test_a_peer_gets_the_epochs_in_between_whatever_its_head_names():
    behind = find_missing_links(LINKS, holding(CHAIN[0]))
    assert (behind.epochs, behind.head) == (CHAIN[1:], CHAIN[3].sha256)
    holed = find_missing_links(LINKS, holding(CHAIN[0], CHAIN[3]))
    assert (holed.epochs, holed.head, holed.obstacle) == (CHAIN[1:3], None, None)


def test_an_epoch_that_no_peer_has_is_an_obstacle_only_for_readers_before_it():
    links = Links(TRUST, [TRUST], CHAIN[2:])
    for stuck in (holding(CHAIN[0]), holding(CHAIN[3], used_epoch=mark(CHAIN[0]))):
        missing = find_missing_links(links, stuck)
        assert (missing.obstacle, missing.head) == ("is at epoch 1, and no peer has epoch 2", None)
    assert find_missing_links(links, holding(CHAIN[0], used_epoch=mark(CHAIN[1]))).obstacle is None


def test_a_peer_with_another_history_gets_no_epoch_until_a_floor_decides():
    forked = find_missing_links(LINKS, holding(CHAIN[0], RIVAL))
    assert (forked.epochs, forked.head) == ([], None)
    assert "has another epoch 2" in forked.obstacle
    decided = rotation.make_successor(TRUST, floors=rotation.floors(mark(CHAIN[1])))
    missing = find_missing_links(Links(decided, [], CHAIN[:2]), holding(CHAIN[0], RIVAL))
    assert (missing.epochs, missing.head, missing.obstacle) == ([CHAIN[1]], CHAIN[1].sha256, None)


def test_a_head_that_may_be_the_next_epoch_is_left_alone():
    links = Links(TRUST, [TRUST], CHAIN[:2])
    assert find_missing_links(links, holding(*CHAIN[:3], is_head_valid=False)).head is None
    assert find_missing_links(links, holding(*CHAIN[:3])).head is None


def test_trust_documents_are_copied_but_never_replaced():
    links = Links(THIRD, [TRUST, SECOND, THIRD], CHAIN)
    assert find_missing_links(links, holding(*CHAIN)).trusts == [SECOND, THIRD]
    other = find_missing_links(links, Holdings({2: "0" * 64}))
    assert (other.trusts, other.epochs, other.head) == ((), (), None)
    assert "has another trust version 2" in other.obstacle
    lost = find_missing_links(Links(THIRD, [THIRD]), Holdings(used_trust=1))
    assert lost.obstacle == "is at trust version 1, and no peer has version 2"


def test_a_halt_that_has_ended_is_written_after_its_clear():
    stays, ended = (builders.make_order(TRUST, number=number) for number in (1, 2))
    clear = builders.make_order(TRUST, clears=ended.body.halt_id)
    orders = NO_HALTS.union([stays, ended, clear])
    missing = find_missing_links(Links(TRUST, orders=orders), Holdings())
    assert (missing.halts, missing.ended) == ([stays], [clear, ended])
