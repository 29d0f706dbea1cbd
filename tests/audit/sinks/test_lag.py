"""The lag is the waiting time of the oldest record, whatever the wall clock does."""

from sidecar.audit.sinks import lag
from sidecar.audit.sinks.lag import SinkLag
from sidecar.core.instant import Now, WallMs
from tests.support import builders


def test_nothing_waits_at_first() -> None:
    assert SinkLag().age_ms(builders.now()) == 0


def test_the_lag_is_the_age_of_the_oldest_unacknowledged_record() -> None:
    found = SinkLag()
    found.add_records(10, builders.now(0))
    found.add_records(20, builders.now(1000))
    assert found.age_ms(builders.now(1500)) == 1500
    found.acknowledged(9)
    assert found.age_ms(builders.now(1500)) == 1500, "the tenth still waits"
    found.acknowledged(10)
    assert found.age_ms(builders.now(1500)) == 500
    found.acknowledged(20)
    assert found.age_ms(builders.now(9999)) == 0


def test_the_wall_clock_does_not_change_the_lag() -> None:
    found = SinkLag()
    found.add_records(1, builders.now(0))
    for wall in (0, 2**45):
        assert found.age_ms(Now(builders.now(700).boot, WallMs(wall))) == 700


def test_records_that_waited_before_the_start_count_with_their_age() -> None:
    found = SinkLag()
    found.add_records(5, builders.now(0), age_ms=60_000)
    assert found.age_ms(builders.now(10)) == 60_010


def test_a_sink_that_is_down_for_days_needs_no_more_memory_and_keeps_its_lag() -> None:
    found = SinkLag()
    for second in range(3 * lag.MARKS_MAX):
        found.add_records(second + 1, builders.now(second * 1000))
    assert len(found._marks) <= lag.MARKS_MAX
    end = builders.now(3 * lag.MARKS_MAX * 1000)
    assert found.age_ms(end) == 3 * lag.MARKS_MAX * 1000
    found.acknowledged(lag.MARKS_MAX)
    left_ms = 2 * lag.MARKS_MAX * 1000
    assert left_ms <= found.age_ms(end) <= left_ms + 4000, "never younger than it is"
    found.acknowledged(3 * lag.MARKS_MAX)
    assert found.age_ms(end) == 0
