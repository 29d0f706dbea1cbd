"""Measure with Chromium's tracing how long the main thread of a page works for each update.

An update begins when the page receives the server-sent event `health`, and ends with the next one.
All CPU time of the thread in between counts: parsing, verifying, drawing, layout, garbage
collection and timers. It is therefore an upper limit for the work that the event has caused.
"""

import bisect
import json
import statistics
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import click

from benchmarks.figures import Round

MARK = "update"
CATEGORIES = ["toplevel", "blink.user_timing"]
TASK = "ThreadControllerImpl::RunTask"
_MARK_UPDATES = f"""async () => (await import("./static/lib/api.js"))
  .subscribe("health", () => performance.mark("{MARK}"))"""


@contextmanager
def traced(browser, page) -> Iterator[list[dict]]:
    """Trace a page during the block. The list contains the trace events after the block."""
    events: list[dict] = []
    page.evaluate(_MARK_UPDATES)
    browser.start_tracing(page=page, categories=CATEGORIES)
    try:
        yield events
    finally:
        events += json.loads(browser.stop_tracing())["traceEvents"]


def update_times(events: Sequence[dict]) -> Round:
    """Return the figures of the complete updates in a trace."""
    marks = sorted((event for event in events if event["name"] == MARK), key=lambda e: e["ts"])
    if len(marks) < 2:  # noqa: PLR2004
        raise click.ClickException("the page got fewer than two updates; watch it for longer")
    thread = marks[0]["pid"], marks[0]["tid"]
    tasks = [
        event
        for event in events
        if event["name"] == TASK and (event["pid"], event["tid"]) == thread and "dur" in event
    ]
    starts = [mark["ts"] for mark in marks]
    cpu_ms = [0.0] * (len(marks) + 1)
    for task in tasks:
        # The end decides, because the task that receives an event begins before the mark.
        cpu_ms[bisect.bisect(starts, task["ts"] + task["dur"])] += task.get("tdur", 0) / 1000
    complete = cpu_ms[1:-1]
    if not all(complete):
        raise click.ClickException("the trace of this Chromium contains no CPU times of tasks")
    return {
        "updates of the dashboard, per s": len(complete) / (starts[-1] - starts[0]) * 1e6,
        "main thread: median update, ms": statistics.median(complete),
        "main thread: slowest update, ms": max(complete),
        "main thread: longest task, ms": max(task.get("tdur", 0) for task in tasks) / 1000,
    }
