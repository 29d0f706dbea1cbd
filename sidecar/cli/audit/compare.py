"""`epochgate audit compare`: compare the decision IDs that a service has noted with the logs."""

from collections.abc import Sequence
from pathlib import Path

import click
import msgspec

from sidecar import terminal
from sidecar.audit.read import journal_set
from sidecar.audit_report.logs import decision_ids
from sidecar.audit_report.logs.collector import Collector
from sidecar.audit_report.logs.decision_ids import Comparer, Comparison, Difference, ListedIds
from sidecar.audit_report.logs.section import Section
from sidecar.audit_report.period import Period
from sidecar.audit_report.wording import counted
from sidecar.cli.audit.verification_output import print_verdict
from sidecar.cli.options.common_options import EXISTING_FOLDER, text_output_option
from sidecar.cli.options.governance_options import GovernanceOptions, governance_options
from sidecar.cli.options.journal_options import KEY_FILE, KEYS, progress_reporter, read_log_keys
from sidecar.cli.options.log_files import STANDARD_INPUT, open_text
from sidecar.cli.options.period_options import period_options
from sidecar.core.wording import format_time_ms
from sidecar.terminal import BAD_DATA, DIFFERENT, VERIFICATION_FAILED, CliError

SHOWN_MAX = 10  # IDs of one kind, and processes without a log, in the text
EXAMPLES = """\b
Examples:
  epochgate audit compare IDS_FILE AUDIT_FOLDER
  epochgate audit compare IDS_FILE AUDIT_FOLDER --since 1h -o json
"""
_CHANGED = ("damaged", "contradicted", "two histories")


@click.command(epilog=EXAMPLES)
@click.argument(
    "ids_file", type=click.Path(path_type=Path, dir_okay=False, exists=True, allow_dash=True)
)
@click.argument("logs", type=EXISTING_FOLDER, nargs=-1, required=True)
@period_options
@governance_options
@KEYS
@KEY_FILE
@text_output_option
def compare(
    *,
    ids_file: Path,
    logs: tuple[Path, ...],
    period: Period,
    governance: GovernanceOptions,
    keys: tuple[str, ...],
    key_file: Path | None,
    output: str,
) -> None:
    """Compare the decision IDs that a service has noted with the audit logs in the folders LOGS.

    The service gets the ID of each permit in the header x-epochgate-decision-id. IDS_FILE is any
    text with these IDs, such as a list, an access log, CSV or JSON lines. It can be compressed with
    gzip, bzip2 or xz. Use - for standard input.

    The command verifies the logs. It then names the IDs that have no record, the IDs of denials and
    of requests that were never sent, and the permits that were sent but are not in IDS_FILE. Use
    --since and --until for the time that IDS_FILE covers. With --governance, the command also says
    which missing log probably has the records.

    A request that went around the gate has no ID. The command therefore names the lines without
    one, and begins with `cannot tell` if the IDs agree. These lines do not change the exit status.

    Exit status 83: the file and the logs differ. 80: a log was changed or is damaged.
    """
    log_keys, listed = read_log_keys(keys, key_file), _read_ids(ids_file)
    recorded = governance.load(period)
    collector = Collector(journal_set.find_all(logs), period, recorded, keys=log_keys)
    comparer = Comparer(listed, period)
    for log in collector.logs:
        comparer.begin_log(log.name)
        collector.read(log, lambda: comparer.add, progress_reporter(), after_fault=comparer.add)
    terminal.show_progress("")
    section = collector.section()
    result = comparer.comparison(section.logs)
    is_changed = any(reason.kind in _CHANGED for reason in section.reasons)
    word = "failed" if is_changed else "different" if result.differs else "same"
    if output == "json":
        terminal.print_json(
            {
                "result": word,
                "ids": listed.count,
                "repeated": listed.repeated,
                "lines_without_id": listed.lines_without,
                "line_numbers_without_id": listed.numbers_without,
                **msgspec.to_builtins(result),
                "verdict": section.verdict,
                "completeness": msgspec.to_builtins(section),
            }
        )
    else:
        _print_comparison(word, listed, result, section)
    statuses = {"failed": VERIFICATION_FAILED, "different": DIFFERENT}
    click.get_current_context().exit(statuses.get(word, terminal.OK))


def _read_ids(path: Path) -> ListedIds:
    name = "standard input" if path == STANDARD_INPUT else str(path)
    with open_text(path, name, "`epochgate audit compare -`") as text:
        listed = decision_ids.find_ids(
            text, lambda lines: terminal.show_progress(f"{name}: {lines:,} lines")
        )
    if listed.lines_without and not listed.count:
        raise CliError(
            f"{name}: no line contains a decision ID such as 7c5c667cb5e44bc4-222; let the service "
            "log the request header x-epochgate-decision-id",
            BAD_DATA,
        )
    return listed


def _print_comparison(word: str, listed: ListedIds, result: Comparison, section: Section) -> None:
    if word == "same" and listed.lines_without:
        word = "cannot tell whether all requests passed the gate, although the IDs agree"
    terminal.print_text(
        f"{word}: the file has {counted(listed.count, 'ID')}; {result.matched - result.observed:,} "
        f"permitted; {result.observed:,} let through, only observed"
    )
    for group in result.without_record[:SHOWN_MAX]:
        logs = " or ".join(group.logs)
        where = f"; probably in {logs}" if group.is_guess else f" ({logs})"
        _print_ids(f"without a record: {group.why}{where if logs else ''}", group.ids)
    if others := result.without_record[SHOWN_MAX:]:
        count = sum(len(group.ids) for group in others)
        terminal.print_text(
            f"{counted(count, 'ID')} of other processes without a record; use -o json"
        )
    _print_ids("in the file, but denied", result.denied)
    _print_ids("in the file, but never sent to the service", result.not_sent)
    _print_ids("permitted and sent, but not in the file", result.not_listed)
    _print_ids("permitted and not in the file, but without an outcome so far", result.not_ended)
    _print_lines_without_id(listed)
    for remark in _remarks(listed, result):
        terminal.print_text(f"remark: {remark}")
    terminal.print_text("", "Whether the logs are complete:")
    print_verdict(section)


def _print_ids(title: str, differences: Sequence[Difference]) -> None:
    if differences:
        terminal.print_text(f"{counted(len(differences), 'ID')} {title}")
    for one in differences[:SHOWN_MAX]:
        line = None if one.line is None else f"line {one.line}"
        when = None if one.time_ms is None else format_time_ms(one.time_ms)
        terminal.print_text(
            "  " + "  ".join(filter(None, (one.id, line, when, one.reason, one.log)))
        )
    if len(differences) > SHOWN_MAX:
        terminal.print_text(f"  and {len(differences) - SHOWN_MAX:,} more; use -o json to see all")


def _print_lines_without_id(listed: ListedIds) -> None:
    if not listed.lines_without:
        return
    numbers = ", ".join(map(str, listed.numbers_without[:SHOWN_MAX]))
    if (more := listed.lines_without - SHOWN_MAX) > 0:
        numbers += f" and {more:,} more; use -o json to see them"
    terminal.print_text(
        f"{counted(listed.lines_without, 'line')} without an ID: such a line can be a request that "
        "went around the gate, an exempt health check, or no request",
        f"  {'line' if listed.lines_without == 1 else 'lines'} {numbers}",
    )


def _remarks(listed: ListedIds, result: Comparison) -> list[str]:
    remarks = []
    if listed.repeated:
        remarks.append(f"an ID appears again in a later line {counted(listed.repeated, 'time')}")
    if listed.lines_with_several:
        remarks.append(
            f"the file has {counted(listed.lines_with_several, 'line')} with several IDs, and all "
            "were compared; remove the IDs of parent decisions if the service logs them"
        )
    if result.first_ms is not None and result.last_ms is not None:
        covered = Period(result.first_ms, result.last_ms + 1)
        if outside := sum((one.time_ms or 0) not in covered for one in result.not_listed):
            remarks.append(
                f"{outside:,} of the permits that are not in the file lie before or after all of "
                f"its IDs; if the file covers less time, use "
                f"--since {format_time_ms(result.first_ms)} "
                f"--until {format_time_ms(result.last_ms + 1)}"
            )
    return remarks
