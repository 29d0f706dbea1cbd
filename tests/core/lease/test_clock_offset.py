"""The offset of the wall clock from the dates of beats."""

from sidecar.core.instant import Now, WallMs
from sidecar.core.lease.clock_offset import ClockOffset
from tests.support.builders import now


def measured(*, delay_ms: int, beats: int = 3) -> ClockOffset:
    offset = ClockOffset()
    for ms in range(0, 500 * beats, 500):
        offset.add(now(ms).wall, now(ms - 40), now(ms + delay_ms))
    return offset


def test_one_beat_is_no_measurement() -> None:
    assert measured(delay_ms=2, beats=1).ahead_ms(now(100)) is None


def test_a_slow_delivery_is_not_taken_for_a_wrong_clock() -> None:
    assert measured(delay_ms=3000).ahead_ms(now(5000)) == 0


def test_a_jump_of_the_wall_clock_shows_before_the_next_beat() -> None:
    jumped = Now(now(1100).boot, WallMs(now(1100).wall + 3000))
    assert measured(delay_ms=2).ahead_ms(jumped) == 3002
