"""The state of one round."""

import pytest

from sidecar.core.follower.round import AGREED, Round
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.lease.quorum import Agreement, NoQuorum, PeerId, Split, Vote
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.reason import Reason
from tests.support import builders

A, B, C = (PeerId(name) for name in "abc")
TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
OTHER = builders.make_epoch(TRUST, reason="another")


def beat(current: Epoch = EPOCH) -> Beat:
    return builders.make_beat(TRUST, current)


@pytest.fixture
def this() -> Round:
    return Round(3, builders.now(100), 0.5, (A, B, C))


def test_a_new_round_waits_for_all_peers(this: Round) -> None:
    assert this.waiting == {A: None, B: None, C: None}
    assert isinstance(this.tally(2), NoQuorum)


def test_agrees_once_enough_peers_voted(this: Round) -> None:
    this.votes[A] = this.votes[B] = Vote((beat(),))
    assert isinstance(this.tally(2), Agreement)
    assert this.finish(2) == AGREED
    assert this.sorted_faults == ()


def test_a_round_without_agreement_ends_with_quorum_lost(this: Round) -> None:
    this.votes[A] = Vote((beat(),))
    assert this.finish(2) == Reason.QUORUM_LOST.code
    assert this.sorted_faults == (Reason.QUORUM_LOST,)


def test_a_round_with_two_digests_for_one_number_ends_with_authority_conflict(this: Round) -> None:
    this.votes = {A: Vote((beat(),)), B: Vote((beat(OTHER),))}
    assert isinstance(this.tally(2), Split)
    assert this.finish(2) == Reason.AUTHORITY_CONFLICT.code
    assert this.sorted_faults == (Reason.AUTHORITY_CONFLICT,)


def test_faults_are_reported_once_and_sorted_by_code(this: Round) -> None:
    for reason in (Reason.ROLLBACK, Reason.BEAT_STALE, Reason.ROLLBACK):
        this.add_fault(reason)
    assert this.sorted_faults == (Reason.BEAT_STALE, Reason.ROLLBACK)


def test_the_duration_counts_from_the_send_on_the_boot_clock(this: Round) -> None:
    later = Now(BootNs(this.sent.boot + 41 * NS_PER_MS + 999_999), WallMs(0))
    assert this.spent_ms(later) == 41


def test_reasons_against_a_lease_are_faults_too(this: Round) -> None:
    this.add_unmet(Reason.TELEMETRY_UNACKED)
    this.add_fault(Reason.BEAT_STALE)
    assert this.sorted_unmet == (Reason.TELEMETRY_UNACKED,)
    assert this.sorted_faults == (Reason.BEAT_STALE, Reason.TELEMETRY_UNACKED)


def test_a_lease_clears_the_reasons_against_it_and_keeps_the_faults(this: Round) -> None:
    """An object that was missing at first no longer prevents the lease."""
    this.add_unmet(Reason.TELEMETRY_UNACKED)
    this.add_fault(Reason.BEAT_STALE)
    this.clear_unmet()
    assert (this.sorted_unmet, this.sorted_faults) == ((), (Reason.BEAT_STALE,))


def test_without_a_quorum_all_faults_are_reasons_against_a_lease(this: Round) -> None:
    this.add_fault(Reason.BEAT_STALE)
    this.finish(2)
    assert this.sorted_unmet == (Reason.BEAT_STALE, Reason.QUORUM_LOST)


def test_too_few_peers_for_either_of_two_epochs_are_a_divergence(this: Round) -> None:
    above = builders.make_epoch(TRUST, EPOCH)
    this.votes = {A: Vote((beat(),)), B: Vote((beat(above),))}
    this.finish(2)
    assert this.sorted_unmet == (Reason.QUORUM_LOST, Reason.PEER_DIVERGENCE)


def test_a_second_epoch_is_no_fault_if_enough_peers_agree_on_one(this: Round) -> None:
    above = builders.make_epoch(TRUST, EPOCH)
    this.votes = {A: Vote((beat(),)), B: Vote((beat(above),)), C: Vote((beat(above),))}
    this.finish(2)
    assert this.sorted_unmet == ()


def test_a_new_round_is_not_void(this: Round) -> None:
    assert not this.is_void
