"""Measure the console in Chromium, in front of a large fleet and large audit logs.

Peers, authority, console and two sidecars are real processes. The other instances exist only as
signed reports, which change all the time. The logs are generated, and pass `audit verify`. Each
figure of the browser comes from a new profile with an empty cache.

The authority and the thread that signs the reports stand for other machines. They run at the lowest
priority, so that they do not take the cores from the console and the browser.
"""

import json
import os
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from benchmarks import figures, machine, main_thread, usage
from benchmarks.figures import Round
from sidecar.console import STATIC
from sidecar.console.health import monitor
from sidecar.core.log.record import DecisionRecord
from tests.console import records as generator
from tests.console.browser import chromium, visit, watched_page
from tests.console.fleet import ConsoleFleet, console_fleet
from tests.console.records import Written
from tests.console.reports import Reports

REPORT_PERIOD_S = 1.0
INDEX_LIMIT_S = 1800
LOWEST_PRIORITY = 19
MIB = 1024**2
# Resolves with the time since the start of the navigation, once the first answer is on the screen.
DRAWN = """window.drawn = new Promise((done) => new MutationObserver(() => {
  if (document.querySelector("#page[data-ready]"))
    requestAnimationFrame(() => setTimeout(() => done(performance.now())));
}).observe(document, { subtree: true, attributeFilter: ["data-ready"] }))"""


def run(rounds: int, instances: int, records: int, watch_s: float, folder: Path) -> dict:
    """Index the logs once, then open pages, watch updates and search once per round.

    Args:
        rounds: Number of rounds.
        instances: Number of instances that report.
        records: Number of audit records.
        watch_s: For how long each round watches the updates of a page.
        folder: Folder for the result.

    Returns:
        The result.
    """
    before = machine.load()
    with (
        chromium() as browser,
        tempfile.TemporaryDirectory() as scratch,
        console_fleet(Path(scratch)) as fleet,
    ):
        fleet.console.end()
        click.echo(f"console: writing {records:,} records", err=True)
        written = generator.write_logs(fleet.copies, records)
        click.echo("console: indexing them", err=True)
        once = _index(fleet, written)
        measured = []
        with _reporting(fleet, instances) as reports:
            for number in range(1, rounds + 1):
                click.echo(f"console: round {number} of {rounds}", err=True)
                sample = written.samples[len(written.samples) * number // (rounds + 1)]
                measured.append(
                    _first_views(browser, fleet, sample)
                    | _searches(browser, fleet, sample)
                    | _updates(browser, fleet, reports, watch_s)
                )
        measured[0] |= once
        versions = machine.versions() | {"Chromium": browser.version}
    return figures.save(
        "console", folder, measured,
        versions=versions, load={"before": before, "after": machine.load()},
        options={"rounds": rounds, "instances": instances, "records": records, "watch_s": watch_s},
        unit="as the figure says",
    )  # fmt: skip


def _index(fleet: ConsoleFleet, written: Written) -> Round:
    began, peak_mib = time.monotonic(), 0.0
    fleet.start_console()
    while (index := fleet.api("lineage"))["state"] != "ready" or index["records"] < written.records:
        if index["state"] == "failed" or time.monotonic() - began > INDEX_LIMIT_S:
            raise click.ClickException(f"the console did not index the logs: {json.dumps(index)}")
        peak_mib = max(peak_mib, usage.resident_mib([fleet.console.pid]))
        time.sleep(0.25)
    return {
        "time to index the logs, s": time.monotonic() - began,
        "memory of the console while it indexes, MiB": peak_mib,
        "size of the logs, MiB": _bytes(fleet.copies) / MIB,
        "size of the index, MiB": _bytes(fleet.folder / "console") / MIB,
        "size of all pages, KB": _bytes(STATIC) / 1000,
    }


def _bytes(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


@contextmanager
def _reporting(fleet: ConsoleFleet, instances: int) -> Iterator[Reports]:
    reports = Reports(fleet, instances - len(fleet.sidecars), period_s=REPORT_PERIOD_S)
    before = set(threading.enumerate())
    with reports.publishing():
        signing = [thread.native_id for thread in set(threading.enumerate()) - before]
        for task in (fleet.authority.pid, *signing):
            os.setpriority(os.PRIO_PROCESS, task, LOWEST_PRIORITY)
        fleet.wait_until(lambda: fleet.api("summary")["total"] == instances, "the reports")
        yield reports


def _time_to_draw(browser, url: str, text: str = "") -> float:
    """Return the milliseconds from the start of a navigation until the page shows its answer."""
    with watched_page(browser) as page:
        page.add_init_script(DRAWN)
        visit(page, url)
        drawn_ms = page.evaluate("window.drawn")
        if text not in (shown := page.locator("#page").text_content()):
            raise click.ClickException(f"{url} does not show {text!r}, but: {shown[:300]}")
        return drawn_ms


def _first_views(browser, fleet: ConsoleFleet, sample: DecisionRecord) -> Round:
    total = fleet.api("summary")["total"]
    # While nobody looks, the console stops reading the reports. Its first visitor waits longest.
    time.sleep(monitor.LINGER_MS / 1000 + 3)
    views = {
        "health, first visitor": ("health", f"{total:,}"),
        "health, further visitor": ("health", f"{total:,}"),
        "governance": ("governance", "no-admin"),
        "lineage": ("lineage", "decisions"),
        "a family": (f"lineage?decision={sample.decision_id}", sample.trace_id[:8]),
        "a proof": (f"proof?decision={sample.decision_id}", sample.decision_id),
    }
    times = {
        f"first view: {name}, ms": _time_to_draw(browser, f"{fleet.url}/{address}", text)
        for name, (address, text) in views.items()
    }
    return times | {"first view: slowest page, ms": max(times.values())}


def _searches(browser, fleet: ConsoleFleet, sample: DecisionRecord) -> Round:
    """Return for each kind of search the time until the browser has its answer."""
    queries = {
        "decision ID": f"id:{sample.decision_id}",
        "parent": f"parent:{sample.parent_id}",
        "subject digest": f"subject:{sample.subject_h}",
        "trace ID": f"trace:{sample.trace_id}",
        "route": f"route:{sample.route}",
        "reason": "reason:EG204",
        "time": "since:12h until:6h",
        "route, reason and time": f"route:{sample.route} reason:EG204 since:12h",
    }
    search = """async (q) => {
      const began = performance.now();
      const answer = await (await fetch(`api/lineage/search?${new URLSearchParams({ q })}`)).json();
      return [performance.now() - began, answer];
    }"""
    times = {}
    with watched_page(browser) as page:
        visit(page, f"{fleet.url}/lineage")
        for kind, query in queries.items():
            times[f"search by {kind}, ms"], answer = page.evaluate(search, query)
            if not answer.get("decisions"):
                raise click.ClickException(f"the search {query!r} has found nothing: {answer}")
    return times | {"slowest search, ms": max(times.values())}


def _updates(browser, fleet: ConsoleFleet, reports: Reports, watch_s: float) -> Round:
    """Watch the dashboard while all reports change, and a twentieth of the gates close and open."""
    closing, pids = reports.instances[::20], [fleet.console.pid]
    with watched_page(browser) as page:
        visit(page, f"{fleet.url}/health")
        began, cpu_us = time.monotonic(), usage.cpu_us(pids)
        with main_thread.traced(browser, page) as events:
            for change, text in (("close", f"{len(closing):,} closed"), ("recover", "all serve")):
                for instance in closing:
                    getattr(instance, change)()
                page.wait_for_timeout(watch_s * 500)
                page.locator("#fleet", has_text=text).wait_for()
            cpu_ms_per_s = (usage.cpu_us(pids) - cpu_us) / 1000 / (time.monotonic() - began)
            memory_mib = usage.resident_mib(pids)
    return main_thread.update_times(events) | {
        "CPU time of the console with one visitor, ms per s": cpu_ms_per_s,
        "memory of the console with one visitor, MiB": memory_mib,
    }
