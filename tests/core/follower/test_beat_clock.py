"""Beats correct the wall clock, and never become younger."""

from dataclasses import replace

import pytest

from sidecar.core.follower.beat_clock import BEATS_MAX, BeatClock
from sidecar.core.instant import Now
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects.beat import Beat
from sidecar.core.peers.high_water_marks import ObjectMark
from tests.support import builders
from tests.support.builders import now

TERMS = LeaseTerms(ttl_ms=4000, skew_ms=500, drift_ppm=2000)
TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)


def dated(seq: int, ms: int = 0) -> Beat:
    return builders.make_beat(TRUST, EPOCH, seq=seq, issued_at=now(ms).wall)


BEAT = dated(1)


def at(boot_ms: int, wall_ms: int) -> Now:
    return Now(now(boot_ms).boot, now(wall_ms).wall)


def test_a_new_beat_is_checked_with_the_current_clocks() -> None:
    clock = BeatClock()
    for ms in (0, 100, 5000):
        assert clock.reading_for(BEAT, now(ms), TERMS) == now(ms)


def test_a_clock_that_was_set_back_does_not_make_a_beat_younger() -> None:
    clock = BeatClock()
    clock.reading_for(BEAT, now(1000), TERMS)
    assert clock.reading_for(BEAT, at(2000, 0), TERMS) == at(2000, 1998), "less the drift"
    assert clock.reading_for(BEAT, at(3000, 500), TERMS) == at(3000, 2996)


def test_a_clock_that_was_set_ahead_makes_a_beat_older_for_good() -> None:
    clock = BeatClock()
    clock.reading_for(BEAT, at(0, 60_000), TERMS)
    assert clock.reading_for(BEAT, now(1000), TERMS) == at(1000, 60_998)
    other = dated(2)
    assert clock.reading_for(other, now(1000), TERMS) == now(1000), "the next one is not meant"


def test_a_reading_from_before_the_latest_one_is_accepted() -> None:
    clock = BeatClock()
    clock.reading_for(BEAT, now(1000), TERMS)
    assert clock.reading_for(BEAT, now(900), TERMS) == now(900)
    assert clock.reading_for(BEAT, at(900, 100), TERMS) == now(900), "it was set back in between"


def test_only_the_latest_beats_are_remembered() -> None:
    clock = BeatClock()
    for seq in range(1, BEATS_MAX + 2):
        clock.reading_for(replace(BEAT, sha256=str(seq)), at(0, 9000), TERMS)
    assert clock.reading_for(replace(BEAT, sha256="1"), now(1), TERMS) == now(1)
    assert clock.reading_for(replace(BEAT, sha256="3"), now(1), TERMS) != now(1)


@pytest.mark.parametrize(
    ("seq", "dated_ms", "earlier"), [(2, -1001, True), (2, -1000, False), (1, -9999, False)]
)
def test_a_newer_beat_with_a_clearly_earlier_date_discards_the_proven_time(
    seq: int, dated_ms: int, *, earlier: bool
) -> None:
    clock = BeatClock()
    clock.observe(BEAT, now(0), TERMS)
    raw = builders.beat_bytes(TRUST, EPOCH, seq=1, issued_at=BEAT.body.issued_at)
    mark = ObjectMark(seq=1, sha256=BEAT.sha256, envelope=raw.decode())
    newer = dated(seq, dated_ms)
    assert clock.discard_wrong_clock(newer, mark, TERMS, None) is earlier
    assert (clock.correct(at(9000, 0), TERMS) == at(9000, 0)) is earlier


@pytest.mark.parametrize("reported", [True, False])
def test_a_beat_that_covers_a_report_was_not_withheld(*, reported: bool) -> None:
    """All clocks were 20 s ahead, and this sidecar was cut off until long after."""
    clock = BeatClock()
    ahead = dated(1, 20_000)
    clock.observe(ahead, at(0, 20_000), TERMS)
    raw = builders.beat_bytes(TRUST, EPOCH, seq=1, issued_at=ahead.body.issued_at)
    mark = ObjectMark(seq=1, sha256=ahead.sha256, envelope=raw.decode())
    made = now(60_000) if reported else None
    assert clock.discard_wrong_clock(dated(2, 60_100), mark, TERMS, made) is reported
