"""The time of an update is the CPU time of the page's main thread between two events."""

import click
import pytest

from benchmarks.main_thread import MARK, TASK, update_times


def mark(at_ms):
    return {"name": MARK, "pid": 1, "tid": 1, "ts": at_ms * 1000}


def task(at_ms, cpu_ms, tid=1):
    times = {"ts": at_ms * 1000, "dur": 2 * cpu_ms * 1000, "tdur": cpu_ms * 1000}
    return {"name": TASK, "pid": 1, "tid": tid, **times}


def test_an_update_includes_the_task_that_received_it_and_the_work_after_it():
    events = [
        task(0, 40), task(999, 10), mark(1000), task(1500, 20), task(1600, 99, tid=2),
        task(1999, 4), mark(2000), task(2999, 5), mark(3000),
    ]  # fmt: skip
    assert update_times(events) == {
        "updates of the dashboard, per s": 1,
        "main thread: median update, ms": 17,
        "main thread: slowest update, ms": 30,
        "main thread: longest task, ms": 40,
    }


@pytest.mark.parametrize("events", [[mark(0), task(1, 1)], [mark(0), mark(1000)]])
def test_a_trace_without_updates_or_tasks_is_an_error_and_no_good_result(events):
    with pytest.raises(click.ClickException):
        update_times(events)
