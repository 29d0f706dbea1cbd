"""Rounds follow the beats while all is well, and `poll` otherwise."""

from itertools import pairwise

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.objects.epoch import Telemetry
from sidecar.core.reason import Reason
from tests.core.follower.reading.timed_rig import TIMEOUT_MS, TimedRig
from tests.core.follower.rig import FIRST, TRUST, A, C, make_objects
from tests.support import builders
from tests.support.builders import now


def gaps(times: list[int]) -> set[int]:
    return {after - before for before, after in pairwise(times)}


@pytest.mark.parametrize(("jitter", "pause_ms"), [(0.0, 500), (1.0, 550)])
def test_each_round_finds_a_new_beat_and_one_check_lies_between(jitter, pause_ms) -> None:
    rig = TimedRig()
    rig.jitter = jitter
    rig.steady().run(4000)
    assert gaps(rig.round_times()) == {pause_ms}
    assert len(rig.of_type(ev.Publish)) == len(rig.round_times())
    asked = [ms for ms, read in rig.log if isinstance(read, ev.ReadPeer) and read.peer == A]
    assert gaps(asked) == {pause_ms // 2}


@pytest.mark.parametrize("freshness", ["clock", "nonce"])
def test_a_lease_survives_three_lost_beats(freshness) -> None:
    rig = TimedRig(freshness).steady()
    rig.signs = False
    for step in range(30):
        rig.signs = step >= 15
        rig.run(100)
        assert rig.follower.snapshot.lease.is_live(now(rig.ms))
    assert 250 in gaps(rig.round_times())


def test_rounds_keep_to_poll_if_a_lease_would_not_survive_the_longer_pause() -> None:
    rig = TimedRig("nonce", ttl_ms=3700).steady()
    rig.run(2000)
    assert gaps(rig.round_times()) == {250}


def test_rounds_keep_to_poll_if_reports_must_be_acknowledged_soon() -> None:
    raw = builders.epoch_bytes(
        TRUST, FIRST, telemetry=Telemetry(max_unacked_ms=2000, max_diverged=None)
    )
    rig = TimedRig()
    rig.epoch = builders.open_epoch(raw, TRUST)
    for peer in rig.peers.values():
        peer.values |= make_objects(raw)
    rig.steady().run(2000)
    assert (gaps(rig.round_times()), rig.faults()) == ({250}, set())


def test_a_silent_peer_changes_neither_the_pace_nor_the_checks_of_the_others() -> None:
    rig = TimedRig().steady()
    rig.peers[C].takes_ms = TIMEOUT_MS
    rig.run(4000)
    asked = [ms for ms, read in rig.log if isinstance(read, ev.ReadPeer) and read.peer == A]
    assert gaps(asked) <= {262, 263}


def test_a_check_compares_the_clocks() -> None:
    rig = TimedRig().steady()
    rig.follower.handle(ev.CheckDue(), now(rig.ms + 2500))
    assert rig.follower.snapshot.closed_reason is Reason.SUSPEND_GAP
