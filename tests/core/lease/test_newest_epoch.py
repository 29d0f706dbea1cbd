"""A newer epoch supersedes leases under older ones."""

from sidecar.core.lease.newest_epoch import NewestEpoch
from sidecar.core.objects.beat import Beat
from tests.support import builders

TRUST = builders.make_trust()
FIRST = builders.make_epoch(TRUST)
SECOND = builders.make_epoch(TRUST, FIRST)
BELOW = builders.make_beat(TRUST, FIRST)
LATER = builders.make_beat(TRUST, FIRST, seq=2, issued_at=builders.NOW + 1)
ABOVE = builders.make_beat(TRUST, SECOND)


def observe_all(*beats: Beat, dead: tuple[Beat, ...] = ()) -> NewestEpoch:
    newest = NewestEpoch()
    for beat in beats:
        newest.observe(beat, lambda one: one not in dead)
    return newest


def test_a_beat_for_a_higher_epoch_outranks_a_later_beat_for_a_lower_one() -> None:
    assert observe_all(ABOVE, LATER).beat is ABOVE
    assert observe_all(BELOW, LATER).beat is LATER


def test_a_higher_epoch_supersedes_only_lower_ones() -> None:
    assert observe_all(ABOVE).supersedes(1)
    assert not observe_all(ABOVE).supersedes(2)
    assert not observe_all(BELOW).supersedes(1)


def test_a_beat_for_a_lower_epoch_is_kept_beside_the_highest() -> None:
    """A beat of a stolen key for an epoch that was never signed may expire first."""
    third = builders.make_beat(TRUST, builders.make_epoch(TRUST, SECOND))
    newest = observe_all(ABOVE, third)
    newest.observe(LATER, lambda one: one is not third)
    assert newest.beat is ABOVE
    assert newest.supersedes(1)


def test_an_expired_beat_supersedes_no_epoch() -> None:
    assert not observe_all(ABOVE, BELOW, dead=(ABOVE,)).supersedes(1)


def test_ended_leases_stay_ended() -> None:
    """Otherwise a peer could renew an ended lease with older beats."""
    newest = observe_all(ABOVE)
    newest.end_leases_below(2)
    newest.observe(BELOW, lambda one: one is not ABOVE)
    assert newest.supersedes(1)


def test_beats_of_an_issuer_without_its_role_supersede_no_epoch() -> None:
    newest = observe_all(ABOVE)
    newest.keep_issuers([ABOVE.issuer])
    assert newest.supersedes(1)
    newest.keep_issuers([])
    assert not newest.supersedes(1)


def test_leases_stay_ended_after_an_issuer_loses_its_role() -> None:
    newest = observe_all(ABOVE)
    newest.end_leases_below(2)
    newest.keep_issuers([])
    assert newest.supersedes(1)
