"""`epochgate audit query` and `stats`: find or count audit records, without verifying them."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import log_start, segments
from sidecar.audit.format.log_start import LogStart
from sidecar.audit.read.query import Stats
from sidecar.audit.write import disk_usage
from sidecar.audit.write.disk_usage import DiskUsage
from sidecar.cli.audit.search import Search, search_options
from sidecar.cli.options.common_options import text_output_option
from sidecar.cli.options.journal_options import MB, format_record
from sidecar.cli.output.state_changes import quote, reason_name
from sidecar.core.rules.enforcement import LET_THROUGH
from sidecar.core.wording import format_time_ms, list_names
from sidecar.terminal import print_json, table

UNVERIFIED = "not verified; see: epochgate audit verify"
NOT_RECORDED = (
    "requests for exempt health targets, which pass even during a halt",
    "requests that reach the service without passing the gate",
)
SHOWN_MODELS = 20

QUERY_EXAMPLES = """\b
Examples:
  epochgate audit query AUDIT_FOLDER --since 15m --decision deny
  epochgate audit query AUDIT_FOLDER --end abort --reason halt-global   # cut by a halt
  epochgate audit query AUDIT_FOLDER --kind clear                       # who cleared what
  epochgate audit query AUDIT_FOLDER --observed                         # served, though denied
  epochgate audit query AUDIT_FOLDER --model llama3.2                   # also llama3.2:latest
  epochgate audit query AUDIT_FOLDER --tool wipe --decision permit      # calls of an MCP tool
"""


@click.command(epilog=QUERY_EXAMPLES)
@search_options
@click.option(
    "-n",
    "--limit",
    type=click.IntRange(1),
    show_default="no limit",
    help="Maximum number of records to print.",
)
@text_output_option
@click.pass_context
def query(context: click.Context, *, search: Search, limit: int | None, output: str) -> None:
    """Print the records of audit logs, one log after the other, oldest first.

    LOGS are audit logs, exports, or folders that contain them. If you use several filters, such as
    --since and --decision, the command prints only records that match all filters. The records are
    not verified. With `-o json`, each line is the record as it is stored. Denials beyond their
    share of a log, and while it has no space, are only counted, in records of the type gap.

    Exit status 1: no record matches. 65: a log was written with another digest key.
    """
    shown, totals = 0, Stats()
    for line, entry in search.records(totals):
        terminal.show_progress("")
        if output == "json":
            terminal.print_record(line)
        else:
            where = f" at={quote(entry.inst)}" if len(search.logs) > 1 else ""
            terminal.print_text(format_record(entry) + where)
        shown += 1
        if shown == limit:
            break
    search.print_notes(totals, is_empty=not shown)
    context.exit(0 if shown else 1)


@click.command(epilog="\b\nExample:\n  epochgate audit stats AUDIT_FOLDER --since 1h")
@search_options
@text_output_option
def stats(search: Search, output: str) -> None:
    """Count the records of audit logs.

    LOGS are audit logs, exports, or folders that contain them. If you use several filters, such as
    --since and --decision, the command counts only records that match all filters. It also prints
    what is not recorded, the disk usage of each log, and which records were pruned. The records are
    not verified.

    Exit status 65: a log was written with another digest key.
    """
    totals = Stats()
    usages = {journal: _measure_journal(journal) for journal in search.logs}
    for _, entry in search.records(totals):
        totals.add(entry, search.wanted.reason)
    search.print_notes(totals, is_empty=not totals.records)
    if output == "json":
        print_json(
            {**_stats_json(totals), "journals": [_usage_json(*usage) for usage in usages.items()]}
        )
        return
    _print_stats(totals)
    terminal.print_text(f"not recorded: {'; '.join(NOT_RECORDED)}")
    for usage in usages.items():
        _print_usage(*usage)


_Usage = tuple[DiskUsage, int, LogStart]  # disk usage, number of segments, start of the journal


def _measure_journal(journal: Path) -> _Usage:
    if segments.is_export(journal):
        size = sum(path.stat().st_size for path in segments.data_files(journal))
        return DiskUsage(size, disk_usage.measure(journal).free_bytes), 0, log_start.UNPRUNED
    return log_start.retry_if_pruned(
        journal,
        lambda start: (
            disk_usage.measure(journal),
            len(segments.find(journal, start.boundary.segment)),
            start,
        ),
    )


def _usage_json(journal: Path, measured: _Usage) -> Mapping[str, object]:
    use, count, start = measured
    return {
        "folder": str(journal),
        "disk_bytes": use.used_bytes,
        "free_bytes": use.free_bytes,
        "segments": count,
        "first_segment": start.boundary.segment,
        "pruned": start.pruned,
        "pruned_by": start.record if start.pruned else None,
    }


def _print_usage(journal: Path, measured: _Usage) -> None:
    use, count, start = measured
    disk_mb = f"{use.used_bytes / MB:,.1f} MB, {use.free_bytes / MB:,.1f} MB free"
    kind = "export" if segments.is_export(journal) else f"segments: {count}"
    terminal.print_text(f"{journal}: {kind}, {disk_mb}")
    if start.pruned:
        terminal.print_text(
            f"  pruned: records 0 to {start.pruned - 1}, as record {start.record} confirms; "
            f"the first segment is {segments.name(start.boundary.segment)}"
        )


def _print_stats(totals: Stats) -> None:
    total = sum(totals.records.values())
    if not total:
        terminal.print_text("no record matches")
        return
    terminal.print_text(
        f"{total:,} records, {format_time_ms(totals.first)} to {format_time_ms(totals.last)}; "
        + UNVERIFIED
    )
    decisions = sum(totals.decisions.values())
    rows = [
        (
            LET_THROUGH if decision == "permit" and reason else decision,
            reason and reason_name(reason),
            route or None,
            f"{count:,}",
            f"{count / decisions:.1%}",
        )
        for (decision, reason, route), count in totals.decisions.most_common()
    ]
    if rows:
        table(("decision", "reason", "route", "count", "share"), rows)
    ended = ", ".join(f"{count:,} {kind}" for kind, count in totals.ended.items() if count)
    if ended:
        terminal.print_text(f"ended: {ended}")
    for line in (*_describe_counted_denials(totals), *_describe_requests(totals)):
        terminal.print_text(line)
    if totals.buckets:
        terminal.print_text(f"permitted requests took: {_describe_durations(totals)}")
    if (minute := totals.rate.busiest) is not None:
        terminal.print_text(
            f"busiest minute: {minute.per_s:,.2f} permitted requests/s at "
            f"{format_time_ms(minute.start_ms)}, without those of benchmarks"
        )
    others = {kind: n for kind, n in totals.records.items() if kind not in ("decision", "outcome")}
    if others:
        terminal.print_text(
            "also: " + ", ".join(f"{count:,} {kind}" for kind, count in others.items())
        )


def _describe_counted_denials(totals: Stats) -> Iterator[str]:
    for count, cause in (
        (totals.beyond_share, "denials had used their share of the log's space"),
        (totals.counted_denials - totals.beyond_share, "the log had no space"),
    ):
        if count:
            yield f"{count:,} denials were only counted, because {cause}"
    for (code, rule), count in totals.counted_by_rule.most_common():
        yield f"  {count:,} {reason_name(code)}" + (f", rule {quote(rule)}" if rule else "")


def _describe_requests(totals: Stats) -> Iterator[str]:
    recorded = totals.records["decision"]
    if totals.observed:
        yield f"{totals.observed:,} {LET_THROUGH}: an enforced policy would have denied them"
    if totals.models:
        shown = totals.models.most_common(SHOWN_MODELS)
        named = totals.models.total() + totals.other_models
        counts = [(count, quote(name)) for name, count in shown]
        counts += [(named - sum(count for _, count in shown), "for other models")]
        counts += [(recorded - named, "without a recorded model")]
        yield "models asked for: " + ", ".join(f"{n:,} {text}" for n, text in counts if n)
    elif recorded:
        yield "models asked for: none is recorded"
    for title, names in (
        ("served under another name", totals.served_models),
        ("tools asked for", totals.tools),
    ):
        if names:
            listed = [f"{count:,} {quote(name)}" for name, count in names.most_common()]
            yield f"{title}: {list_names(listed, SHOWN_MODELS)}"
    if totals.tests:
        tools = ", ".join(f"{count:,} {quote(tool)}" for tool, count in totals.tests.most_common())
        yield f"say that they are tests, and are in all counts: {tools}"
    if 0 < totals.without_subject < recorded:
        yield f"{totals.without_subject:,} of {recorded:,} decisions have no subject"


def _describe_durations(totals: Stats) -> str:
    return ", ".join(
        f"p{share * 100:g} <= {(totals.percentile_us(share) or 0) / 1000:.2f} ms"
        for share in (0.5, 0.9, 0.99)
    )


def _stats_json(totals: Stats) -> Mapping[str, object]:
    minute = totals.rate.busiest
    return {
        "records": dict(totals.records),
        "first_ms": totals.first,
        "last_ms": totals.last,
        "unreadable": totals.unreadable,
        "decisions": [
            {"decision": decision, "reason": reason or None, "route": route or None, "count": count}
            for (decision, reason, route), count in totals.decisions.most_common()
        ],
        "ended": dict(totals.ended),
        "counted_denials": totals.counted_denials,
        "counted_beyond_share": totals.beyond_share,
        "counted_by_rule": [
            {"reason": code, "rule": rule or None, "count": count}
            for (code, rule), count in totals.counted_by_rule.most_common()
        ],
        "observed": totals.observed,
        "models": dict(totals.models.most_common()),
        "other_models": totals.other_models,
        "tests": dict(totals.tests),
        "served_models": dict(totals.served_models.most_common()),
        "tools": dict(totals.tools.most_common()),
        "without_subject": totals.without_subject,
        "not_recorded": NOT_RECORDED,
        "permitted_us": {
            name: totals.percentile_us(share)
            for name, share in (("p50", 0.5), ("p90", 0.9), ("p99", 0.99))
        },
        "busiest_minute": None
        if minute is None
        else {"start_ms": minute.start_ms, "requests": minute.requests, "per_s": minute.per_s},
        "verified": False,
    }
