"""The comparison of the two clocks."""

import pytest

from sidecar.core.instant import Now, WallMs
from sidecar.core.lease.clock_watch import PERIOD_MS, ClockWatch
from sidecar.core.lease.lease import Freshness, LeaseTerms
from sidecar.core.reason import Reason
from tests.support.builders import NOW, now

STEP_MS = 250
TERMS = LeaseTerms(ttl_ms=4000, skew_ms=500, drift_ppm=2000)


def terms(freshness: Freshness) -> LeaseTerms:
    return LeaseTerms(4000, 500, 2000, freshness)


def compare_all(*looks: tuple[int, int], freshness: Freshness = "clock") -> list[Reason | None]:
    """Return the result for each pair of boot and wall milliseconds."""
    watch = ClockWatch(STEP_MS, 0)
    return [
        watch.compare(Now(now(boot_ms).boot, now(wall_ms).wall), terms(freshness))
        for boot_ms, wall_ms in looks
    ]


def test_the_first_comparison_returns_nothing() -> None:
    assert compare_all((5, -(10**9))) == [None]


@pytest.mark.parametrize(
    ("wall_ms", "found"),
    [(100, None), (350, None), (351, Reason.CLOCK_STEP), (-150, None), (-151, Reason.CLOCK_STEP)],
)
def test_a_step_larger_than_the_tolerance_is_returned(wall_ms: int, found: Reason | None) -> None:
    assert compare_all((0, 0), (100, wall_ms)) == [None, found]


def test_a_step_is_returned_once() -> None:
    assert compare_all((0, 0), (100, 9100), (200, 9200)) == [None, Reason.CLOCK_STEP, None]


def test_drift_below_the_tolerance_never_adds_up() -> None:
    looks = [(number * 100, number * 140) for number in range(50)]
    assert set(compare_all(*looks)) == {None}


@pytest.mark.parametrize(
    ("late_ms", "found"),
    [(PERIOD_MS + 2000, None), (PERIOD_MS + 2001, Reason.SUSPEND_GAP), (-1, Reason.SUSPEND_GAP)],
)
def test_a_late_comparison_is_a_suspend_gap(late_ms: int, found: Reason | None) -> None:
    assert compare_all((0, 0), (late_ms, late_ms)) == [None, found]


@pytest.mark.parametrize(("freshness", "told"), [("clock", True), ("both", True), ("nonce", False)])
def test_with_freshness_nonce_steps_of_the_wall_clock_do_not_matter(
    *, freshness: Freshness, told: bool
) -> None:
    assert (compare_all((0, 0), (100, 9_000), freshness=freshness)[1] is not None) == told
    watch = ClockWatch(STEP_MS, NOW)
    assert watch.is_behind_stored_time(WallMs(NOW - 501), terms(freshness)) == told


def test_a_suspend_gap_counts_with_any_freshness() -> None:
    assert compare_all((0, 0), (9_000, 0), freshness="nonce")[1] is Reason.SUSPEND_GAP


def test_a_wall_clock_may_be_behind_the_stored_time_by_the_skew() -> None:
    watch = ClockWatch(STEP_MS, NOW)
    assert not watch.is_behind_stored_time(WallMs(NOW - 500), TERMS)
    assert watch.is_behind_stored_time(WallMs(NOW - 501), TERMS)


def test_without_a_stored_time_no_clock_is_behind() -> None:
    assert not ClockWatch(STEP_MS, 0).is_behind_stored_time(WallMs(0), TERMS)
