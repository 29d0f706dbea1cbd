"""Metrics of several processes, added up."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.runtime.telemetry import aggregation
from sidecar.runtime.telemetry.aggregation import Figures
from sidecar.runtime.telemetry.series import Counter, Gauge, Histogram

REQUESTS = "epochgate_requests_total"
RECORDS = "epochgate_audit_records_total"
SEALED = "epochgate_audit_last_checkpoint_timestamp_seconds"


def counter(name: str = REQUESTS, **values: int) -> Counter:
    made = Counter(name, "about", "result")
    for value, count in values.items():
        made.add(value, count=count)
    return made


def gauge(name: str, value: float) -> Gauge:
    made = Gauge(name, "about")
    made.set(value)
    return made


def histogram(*observed: int) -> Histogram:
    made = Histogram("epochgate_x_seconds", "about", [10, 100])
    for duration in observed:
        made.observe(duration)
    return made


def test_counters_are_added_by_label() -> None:
    others = [
        aggregation.read_figures([counter(ok=2, cut=1)]),
        aggregation.read_figures([counter(ok=3)]),
    ]
    whole = aggregation.aggregate(counter(ok=1), others)
    assert whole.values == {("ok",): 6, ("cut",): 1}  # type: ignore[union-attr]


def test_histograms_are_added_by_bound() -> None:
    whole = aggregation.aggregate(histogram(5), [aggregation.read_figures([histogram(50, 500)])])
    assert isinstance(whole, Histogram)
    assert (whole.counts, whole.sum_ns) == ([1, 1, 1], 555)


def test_a_histogram_with_other_bounds_is_left_out() -> None:
    other = Figures(histograms={"epochgate_x_seconds": ([1], 7)})
    whole = aggregation.aggregate(histogram(5), [other])
    assert isinstance(whole, Histogram)
    assert whole.sum_ns == 5


def test_gauges_are_added_except_the_checkpoint_time_which_is_the_minimum() -> None:
    flying = "epochgate_inflight_requests"
    others = [
        aggregation.read_figures([gauge(flying, 2), gauge(SEALED, 50)]),
        aggregation.read_figures([gauge(flying, 3)]),
    ]
    assert aggregation.aggregate(Gauge(flying, ""), others).values == {(): 5}  # type: ignore[union-attr]
    assert aggregation.aggregate(gauge(SEALED, 70), others).values == {(): 50}  # type: ignore[union-attr]


@pytest.mark.parametrize("name", ["epochgate_gate_state", "epochgate_rounds_total"])
def test_figures_of_the_follower_are_not_taken_from_workers(name: str) -> None:
    told = aggregation.read_figures([gauge(name, 1), counter(name, ok=1)])
    assert told == Figures()


def test_figures_survive_encoding() -> None:
    told = aggregation.read_figures([counter(ok=2), gauge(SEALED, 1.5), histogram(5, 50)])
    assert msgspec.json.decode(msgspec.json.encode(told), type=Figures) == told


def test_the_size_of_a_log_is_not_summed_over_successive_writers() -> None:
    """The next writer reads the log from its beginning, and reports its whole size."""
    last = aggregation.read_figures([counter(RECORDS, x=100), counter(ok=5), gauge(SEALED, 9)])
    kept, left = (
        aggregation.add_ended_process(Figures(), last),
        aggregation.select_log_figures(last),
    )
    between = aggregation.aggregate(counter(RECORDS), [kept, left])
    after = aggregation.aggregate(
        counter(RECORDS), [kept, aggregation.read_figures([counter(RECORDS, x=103)])]
    )
    assert between.values == {("x",): 100}  # type: ignore[union-attr]
    assert after.values == {("x",): 103}  # type: ignore[union-attr]
    assert aggregation.aggregate(counter(), [kept, left]).values == {("ok",): 5}  # type: ignore[union-attr]


lives = st.lists(st.lists(st.integers(0, 50), min_size=1, max_size=4), min_size=1, max_size=4)


@given(lives)
def test_a_count_never_decreases_when_processes_end_and_start(lives: list[list[int]]) -> None:
    """Each inner list is the life of one worker: the events between its reports."""
    kept, left, shown, total = Figures(), Figures(), 0, 0
    for life in lives:
        mine, flights = counter(ok=0), histogram()
        for count in life:
            mine.add("ok", count=count)
            flights.observe(count)
            total += count
            now = aggregation.read_figures([mine, flights])
            whole = aggregation.aggregate(counter(ok=0), [kept, now])
            assert whole.values["ok",] == total >= shown  # type: ignore[union-attr]
            shown = total
        last = aggregation.read_figures([mine, flights])
        kept, left = aggregation.add_ended_process(kept, last), aggregation.select_log_figures(last)
        whole = aggregation.aggregate(counter(ok=0), [kept, left])
        assert whole.values["ok",] == total  # type: ignore[union-attr]
    both = aggregation.aggregate(histogram(), [kept, left])
    assert isinstance(both, Histogram)
    assert sum(both.counts) == sum(len(life) for life in lives)
