"""Prints the result of `epochgate audit verify`."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from sidecar import terminal
from sidecar.audit.read.verifier import VerificationReport
from sidecar.audit_report.logs.log_findings import is_broken_link
from sidecar.audit_report.logs.section import Finding, Log, Requests, Section
from sidecar.audit_report.period import Period
from sidecar.audit_report.wording import counted
from sidecar.cli.options.journal_options import MB
from sidecar.core.wording import format_time_ms

Named = Mapping[str, tuple[Path, VerificationReport]]  # by the name that the output shows

# What the verifier cannot tell from the files alone, and a remembered checkpoint can.
_NEWER_CHECKPOINT = "whether a newer checkpoint existed"


def result_word(report: VerificationReport) -> str:
    """Return `verified`, `failed` or `unverifiable`."""
    if report.fault is not None:
        return "failed"
    return "verified" if report.verified else "unverifiable"


def reports_json(named: Named) -> dict[str, object]:
    """Return the result for one folder, or the worst result and those of all folders."""
    logs = {name: _report_json(report) for name, (_, report) in named.items()}
    if len(logs) == 1:
        return next(iter(logs.values()))
    results = {result_word(report) for _, report in named.values()}
    worst = (word for word in ("failed", "unverifiable", "verified") if word in results)
    return {"result": next(worst, "unverifiable"), "logs": logs}


def _report_json(report: VerificationReport) -> dict[str, object]:
    signed, fault = report.checkpoint, report.fault
    return {
        "result": result_word(report),
        "records": report.records,
        "pruned": report.pruned,
        "bytes_read": report.bytes_read,
        "segments": report.segments,
        "checkpoint": signed
        and {"origin": signed.origin, "size": signed.size, "root": signed.root.hex()},
        "tail_records": report.tail_records,
        "torn_bytes": report.torn_bytes,
        "ended": report.ended,
        "counted_denials": report.counted_denials,
        "interrupted": report.interrupted,
        "running": report.running,
        "fault": fault and {"index": fault.index, "where": fault.where, "why": fault.why},
        "checked": report.checked,
        "unchecked": report.unchecked,
    }


def print_all(named: Named, section: Section, period: Period) -> None:
    """Print each folder, and then the period with its verdict."""
    log_of = {folder: log for log in section.logs for folder in log.folders}
    for name, (folder, report) in named.items():
        if len(named) > 1:
            terminal.print_text(f"{name}:")
        files = "an export" if report.is_export else f"{report.segments} segments"
        size = f"{files}, {report.bytes_read / MB:.1f} MB"
        terminal.print_text(f"{result_word(report)}: {report.records} records in {size}")
        for label, text in _folder_lines(str(folder), report, log_of.get(str(folder))):
            terminal.print_text(f"  {label:<11}  {text}")
    terminal.print_text("")
    for label, text in _period_lines(section, period):
        terminal.print_text(f"{label:<13}  {text}")
    print_verdict(section)


def print_verdict(section: Section) -> None:
    """Print the reasons, and last the verdict."""
    for reason in section.reasons:
        terminal.print_text(f"{reason.verdict:<13}  {_finding_text(reason)}")
    if section.reasons_left_out:
        terminal.print_text(f"{'':<13}  and {section.reasons_left_out:,} more")
    terminal.print_text(f"verdict: {section.verdict}. {section.summary}")


def _folder_lines(
    folder: str, report: VerificationReport, log: Log | None
) -> Iterator[tuple[str, str]]:
    if (fault := report.fault) is not None:
        index = "" if fault.index is None else f"record {fault.index}, "
        yield "wrong", f"{index}{fault.where}: {fault.why}"
    if is_broken_link(report):
        yield (
            "",
            f"so record {report.size - 1} was changed, or the field prev of record {report.size}",
        )
    if log is not None and log.folders[0] == folder:
        yield from _log_lines(log)
    elif log is not None:
        yield "log", f"{log.name}; its records are counted under {log.folders[0]}"
    if fault is None:
        ends = ", ".join(f"{count} {kind}" for kind, count in report.ended.items())
        yield "outcomes", f"{ends} (how all requests in this folder ended)"
    yield from (("checked", line) for line in report.checked)
    is_compared = log is not None and any(one.result == "matches" for one in log.compared)
    for line in report.unchecked:
        if not line.startswith(_NEWER_CHECKPOINT):
            yield "not checked", line
        elif is_compared:
            yield "not checked", "whether the log had a checkpoint after those that were compared"
        else:
            yield "not checked", f"{line}; use --governance, --remembered or --config"


def _log_lines(log: Log) -> Iterator[tuple[str, str]]:
    yield "log", log.name
    if log.reported is not None:
        first, last = format_time_ms(log.reported.first_ms), format_time_ms(log.reported.last_ms)
        yield (
            "instance",
            f"service {log.service}, version {log.version}, reported {first} to {last}",
        )
    if log.key_source == "list of instances":
        yield "key", "from the list of instances"
    if log.first is None or log.last is None:
        yield "period", "no records"
    else:
        yield "first", f"record {log.first.index} at {format_time_ms(log.first.time_ms)}"
        yield "last", f"record {log.last.index} at {format_time_ms(log.last.time_ms)}"
        yield "requests", _requests_text(log.requests)
    for one in log.witnesses:
        yield "cosigned", f"{one.size} records, by {one.name} at {format_time_ms(one.time_ms)}"
    for compared in log.compared:
        index = f"record {compared.size - 1}"
        what = index if compared.kind == "receipt" else counted(compared.size, "record")
        yield "compared", f"{compared.kind} of {what} in {compared.source}: {compared.result}"
    if (more := log.compared_count - len(log.compared)) > 0:
        yield "compared", f"and {more:,} more"
    yield from (("remark", one.text) for one in log.findings if one.verdict == "complete")


def _period_lines(section: Section, period: Period) -> Iterator[tuple[str, str]]:
    since = "the first record" if period.since_ms is None else format_time_ms(period.since_ms)
    until = "the last record" if period.until_ms is None else format_time_ms(period.until_ms)
    yield "period", f"from {since} to {until}"
    yield "requests", _requests_text(section.requests)
    yield "times", section.times
    absent = (one for log in section.logs if not log.folders for one in log.findings)
    for remark in (*section.remarks, *(one for one in absent if one.verdict == "complete")):
        yield "remark", _finding_text(remark)


def _requests_text(requests: Requests) -> str:
    return (
        f"{requests.permitted} permitted; {requests.observed} let through, only observed; "
        f"{requests.denied} denied"
    )


def _finding_text(finding: Finding) -> str:
    return finding.text if finding.log is None else f"{finding.log}: {finding.text}"
