"""A short beat gives the signed envelope, or the whole beat is read in the same round."""

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.follower.reading.peer_reads import WHOLE_ROUNDS
from sidecar.core.objects import short_beat
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.reading.timed_rig import SHORT, WHOLE, TimedRig
from tests.core.follower.rig import FIRST, NEXT, PEERS, TRUST, A, B, beat
from tests.support import builders

SECOND = redis_keys.beat_key("test", builders.open_beat(beat(FIRST, 1, number=2), TRUST).issuer)


@pytest.fixture
def rig() -> TimedRig:
    rig = TimedRig().steady()
    rig.run_until_round_ends()
    rig.run(1)
    rig.log.clear()
    return rig


def renews_in_each_round(rig: TimedRig) -> bool:
    rig.run_until_round_ends()
    rig.run(2)
    seqs = {command.snapshot.lease.beat.seq for command in rig.of_type(ev.Publish)}
    return len(seqs) == len(rig.round_times()) and not rig.faults()


def test_steady_rounds_read_a_whole_beat_only_now_and_then(rig: TimedRig) -> None:
    rig.run((WHOLE_ROUNDS - 1) * 525)
    assert renews_in_each_round(rig)
    assert sum(WHOLE in read.strings for read in rig.reads()) == 1


def test_a_short_beat_that_an_older_authority_leaves_behind_costs_one_read(rig: TimedRig) -> None:
    rig.writes_short = False
    rig.run(3000)
    assert renews_in_each_round(rig)
    assert sum(read.round > 0 for read in rig.reads(A)) == len(rig.round_times()) + 1


def test_a_forged_short_beat_counts_as_absent(rig: TimedRig) -> None:
    rig.run(500)
    rig.signs, genuine = False, rig.seq
    forged = short_beat.encode(beat(FIRST, 99, rig.ms))[:-1] + b"?"
    for peer in rig.peers.values():
        peer.values[SHORT] = forged
    assert renews_in_each_round(rig)
    assert rig.follower.snapshot.lease.beat.seq == genuine


def test_a_new_frame_is_read_whole_in_the_same_round(rig: TimedRig) -> None:
    rig.epoch = NEXT
    rig.run_until_round_ends()
    rig.run(2)
    assert (rig.follower.snapshot.lease.epoch_seq, rig.faults()) == (NEXT.seq, set())


def test_the_evidence_from_a_short_beat_is_the_signed_envelope(rig: TimedRig) -> None:
    rig.run(500)
    rig.signs, twin = False, beat(FIRST, rig.seq, rig.ms)
    rig.peers[B].values[SHORT] = short_beat.encode(twin)
    rig.run_until_round_ends()
    (conflict,) = rig.of_type(ev.Conflict)
    assert conflict.reason is Reason.EQUIVOCATION
    assert set(conflict.envelopes) == {twin, rig.peers[A].values[WHOLE]}


def test_the_beat_of_a_stopped_authority_is_read_from_one_peer_until_it_signs(rig) -> None:
    for peer in rig.peers.values():
        peer.values[SECOND] = beat(FIRST, 1, rig.ms, number=2)
    rig.run(7000)
    rig.log.clear()
    rig.run_until_round_ends()
    assert sum(SECOND in read.strings for read in rig.reads()) == len(PEERS)
    rig.run(3000)
    rig.run_until_round_ends()
    rig.log.clear()
    for peer in rig.peers.values():
        peer.values[SECOND] = beat(FIRST, 2, rig.ms, number=2)
    rig.run_until_round_ends()
    assert sum(SECOND in read.strings for read in rig.reads()) == 1
    rig.run_until_round_ends()
    assert sum(SECOND in read.strings for read in rig.reads()) == 1 + len(PEERS)
