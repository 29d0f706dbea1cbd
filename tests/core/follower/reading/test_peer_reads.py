"""Proofs and objects are read from one peer, and from the others if it is bad or slow."""

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.follower.reading.peer_reads import ORDERS_READ
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.reading.timed_rig import HALTS, TIMEOUT_MS, TimedRig
from tests.core.follower.rig import (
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

POLICY = redis_keys.blob_key("test", FIRST.predicate.policy.sha256)


def test_the_first_round_reads_everything() -> None:
    rig = TimedRig()
    rig.run(10)
    read = rig.reads(A)[0]
    issuers = sorted(TRUST.keys[builders.Role.BEAT])
    beats = tuple(redis_keys.beat_key("test", issuer) for issuer in issuers)
    assert read.strings == (*beats, redis_keys.trust_key("test", 2))
    assert (read.hashes, read.lengths, len(read.fields)) == ((HALTS,), (), len(issuers))


def test_leases_by_nonce_read_proofs_from_one_peer_in_turn() -> None:
    rig = TimedRig("nonce").steady()
    rig.run_until_round_ends()
    rig.run(1)
    rig.log.clear()
    rig.run(3 * 525 + 2)
    assert sorted(read.peer for read in rig.reads() if read.fields) == list(PEERS)
    assert (len(rig.of_type(ev.Publish)), rig.faults()) == (3, set())


def test_leases_by_clock_read_proofs_only_now_and_then() -> None:
    rig = TimedRig().steady()
    rig.run(6300)
    assert sum(bool(read.fields) for read in rig.reads()) == 2 * len(PEERS)


@pytest.mark.parametrize("peer", PEERS)
def test_a_silent_peer_with_the_proofs_delays_no_halt_and_costs_no_round(peer) -> None:
    rig = TimedRig("nonce").steady()
    rig.run_until_round_ends()
    rig.run(400)
    rig.peers[peer].takes_ms = TIMEOUT_MS
    rig.run(130)
    rig.peers[B if peer == A else A].orders.append(HALT.raw)
    rig.run(275)
    assert rig.follower.snapshot.closed_reason is Reason.HALT_GLOBAL
    rig.run(5000)
    assert rig.follower.snapshot.lease.is_live(now(rig.ms))
    assert not rig.faults()


def test_a_blob_is_fetched_from_one_peer() -> None:
    rig = TimedRig()
    rig.run(100)
    assert [read.peer for read in rig.reads() if read.strings == (POLICY,)] == [A]


def test_a_wrong_blob_is_fetched_from_the_others_in_the_same_round() -> None:
    rig = TimedRig()
    rig.peers[A].values[POLICY] = b"junk"
    rig.run(30)
    assert rig.follower.snapshot.lease is not None


def test_a_slow_fetch_is_repeated_on_the_others() -> None:
    rig = TimedRig()
    while not any(read.strings == (POLICY,) for read in rig.reads()):
        fetches = sum(not read.hashes for read in rig.reads())
        rig.peers[A].takes_ms = TIMEOUT_MS if fetches else 1
        rig.run(1)
    rig.run(80)
    assert rig.follower.snapshot.lease is not None
    assert {read.peer for read in rig.reads() if read.strings == (POLICY,)} == {A, B, C}


def test_a_peer_is_asked_for_orders_while_it_owes_an_object() -> None:
    """A sidecar that has missed many epochs fetches them one after the other, from all peers."""
    rig = Rig()
    rig.start_round(0)
    for peer in PEERS:
        rig.follower.handle(ev.PeerReplied(peer, 1, make_reply(beat(FIRST, 1))), now(1))
    reads = of_type(rig.follower.handle(ev.CheckDue(), now(250)), ev.ReadPeer)
    assert {read.peer for read in reads if read.round == ORDERS_READ} == set(PEERS)
    rig.handle(ev.PeerReplied(A, ORDERS_READ, make_reply(orders=[HALT])), now(251))
    assert rig.gate.orders.active == (HALT,)
