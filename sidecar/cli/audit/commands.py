"""`epochgate audit`: verify, read and export audit logs.

Only `verify` checks signatures and hashes. It also lists what it could not check.
"""

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

import click

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.read import journal_set, lookup, prover, tail, verifier
from sidecar.audit.read.prover import NotYetError, PrunedError
from sidecar.audit.read.verifier import VerificationReport
from sidecar.cli.audit.lineage import lineage
from sidecar.cli.audit.prune import prune
from sidecar.cli.audit.query import query, stats
from sidecar.cli.audit.stored_logs import list_logs, pack
from sidecar.cli.options import witness_options
from sidecar.cli.options.common_options import EXISTING_FOLDER, text_output_option
from sidecar.cli.options.journal_options import (
    KEY_FILE,
    KEYS,
    MB,
    find_log_key,
    format_record,
    progress_reporter,
    read_log_keys,
    read_stored_key,
)
from sidecar.cli.output import console
from sidecar.cli.output.console import (
    BAD_DATA,
    UNAVAILABLE,
    UNVERIFIABLE,
    VERIFICATION_FAILED,
    CliError,
    print_json,
)
from sidecar.cli.proof import get
from sidecar.core.log import record
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError

FOLLOW_S = 0.25


EXAMPLES = """\b
Examples:
  epochgate audit verify AUDIT_FOLDER
  epochgate audit query AUDIT_FOLDER --since 15m --decision deny
"""


@click.group(epilog=EXAMPLES)
def audit() -> None:
    """Verify, search and export audit logs."""


audit.add_command(query)
audit.add_command(stats)
audit.add_command(lineage)
audit.add_command(prune)
audit.add_command(list_logs)
audit.add_command(pack)
audit.add_command(witness_options.tlog_policy_command)
audit.add_command(get, "prove")  # the same as `epochgate proof get`


@audit.command(epilog="\b\nExample:\n  epochgate audit verify AUDIT_FOLDER --key-file LOG_KEY_FILE")
@click.argument("folder", type=EXISTING_FOLDER)
@KEYS
@KEY_FILE
@text_output_option
@click.pass_context
def verify(
    context: click.Context, folder: Path, keys: tuple[str, ...], key_file: Path | None, output: str
) -> None:
    """Verify the audit logs in FOLDER.

    The command checks each record with the hash chain and the signed checkpoint. A sidecar with
    several workers has one log per process, each in a subfolder of FOLDER. The command verifies all
    these logs, each with its own key.

    To detect missing logs, give the keys of all logs. If you give the key of a log that is not in
    FOLDER, the verification fails.

    Exit status 80: a log was changed or is damaged. 81: no error was found, but there is no signed
    checkpoint to verify the log with.
    """
    log_keys = read_log_keys(keys, key_file)
    folders = journal_set.find(folder)
    progress = progress_reporter()
    if log_keys and (len(folders) > 1 or len(log_keys) > 1):
        reports = journal_set.verify(folders, log_keys, progress)
    else:
        key = log_keys[0] if log_keys else None
        reports = {path: _verify_journal(path, key, progress) for path in folders}
        journal_set.report_duplicates(reports)
    console.show_progress("")
    _print_reports(folder, reports, output)
    if not all(report.verified for report in reports.values()):
        failed = any(report.fault is not None for report in reports.values())
        context.exit(VERIFICATION_FAILED if failed else UNVERIFIABLE)


def _verify_journal(
    folder: Path, given_key: NoteKey | None, progress: Callable[[int, int], None] | None
) -> VerificationReport:
    """Verify one journal, with the given key or the one that is stored in its folder."""
    key = read_stored_key(folder) if given_key is None else given_key
    report = verifier.verify(folder, key, progress)
    if given_key is None and key is not None:
        report.unchecked.append(
            f"the key: {checkpoints.VKEY} is stored in the same folder, so an attacker could have "
            "replaced both; use --key"
        )
    return report


def _print_reports(folder: Path, reports: Mapping[Path, VerificationReport], output: str) -> None:
    if len(reports) == 1:
        for report in reports.values():
            print_json(_report_json(report)) if output == "json" else _print_report(report)
        return
    named = {str(path.relative_to(folder)): report for path, report in reports.items()}
    if output == "json":
        results = {_result_word(report) for report in reports.values()}
        worst = next(word for word in ("failed", "unverifiable", "verified") if word in results)
        logs = {name: _report_json(report) for name, report in named.items()}
        print_json({"result": worst, "logs": logs})
        return
    for name, report in named.items():
        console.print_text(f"{name}:")
        _print_report(report)
    console.print_text(f"{len(reports)} logs; a missing log would not be noticed without its key")


@audit.command("tail", epilog="\b\nExample:\n  epochgate audit tail AUDIT_FOLDER -n 50")
@click.argument("folder", type=EXISTING_FOLDER)
@click.option("-n", "count", type=click.IntRange(0, 1_000_000), default=20, show_default=True,
              help="Number of records to print.")  # fmt: skip
@click.option(
    "-f", "follow", is_flag=True, help="Keep running, and print new records as they are written."
)
@text_output_option
def tail_command(folder: Path, count: int, follow: bool, output: str) -> None:  # noqa: FBT001
    """Print the last records of the audit log in FOLDER.

    The command prints one record per line, and does not verify the records. With `-o json`, each
    line is the record as it is stored.
    """
    logs = journal_set.find_distinct([folder])
    if len(logs) > 1 and folder not in logs:
        names = ", ".join(str(path.relative_to(folder)) for path in logs)
        raise click.UsageError(f"{folder} has several logs; use the folder of one ({names})")
    lines, position = tail.last_lines(logs[0], count)
    for line in lines:
        _print_line(line, output)
    while follow:
        for line in tail.new_lines(logs[0], position):
            _print_line(line, output)
        time.sleep(FOLLOW_S)


@audit.command(epilog="\b\nExample:\n  epochgate audit export AUDIT_FOLDER exported-log")
@click.argument("folder", type=EXISTING_FOLDER)
@click.argument("to", type=click.Path(file_okay=False, path_type=Path))
@KEYS
@KEY_FILE
def export(folder: Path, to: Path, keys: tuple[str, ...], key_file: Path | None) -> None:
    """Export the audit log in FOLDER to the folder TO.

    The output consists of static files in the format C2SP tlog-tiles. Any web server can serve
    these files, and standard tools can verify them. The export also contains the public key of the
    log, and all `audit` and `proof` commands read it like the log itself.

    Run the command again to add new records. If FOLDER contains several logs, such as those of the
    workers of a sidecar, the command creates a subfolder of TO for each.

    The command exports a record only after a signed checkpoint includes the record. Export the log
    before its oldest records are pruned. After that, the log cannot be exported. Keep the exported
    files.
    """
    log_keys = read_log_keys(keys, key_file)
    # TO may lie inside FOLDER, and then contains the result of the previous run.
    logs = [log for log in journal_set.find_all([folder]) if not _is_below(log, to, folder)]
    if not logs:
        raise journal_set.NoLogError(folder)
    for journal in logs:
        key = find_log_key(journal, log_keys)
        name = journal.name if journal == folder else journal.relative_to(folder)
        place = to if len(logs) == 1 else to / name
        try:
            _refuse_to_overwrite(journal, place, key)
            exported = prover.export(journal, place, key, progress_reporter())
        except NotYetError as error:
            raise CliError(f"not exported: {journal}: {error}", UNAVAILABLE) from None
        except PrunedError as error:
            hint = "keep an earlier export, and the remaining segments"
            raise CliError(f"not exported: {journal}: {error}; {hint}", UNVERIFIABLE) from None
        except ProtocolError as error:
            raise CliError(f"not exported: {journal}: {error}", VERIFICATION_FAILED) from None
        console.show_progress("")
        console.print_text(f"{exported.size} records of {exported.origin}: {place}")


def _is_below(log: Path, to: Path, folder: Path) -> bool:
    target = to.resolve()
    return log.resolve().is_relative_to(target) and not folder.resolve().is_relative_to(target)


def _contradicts(earlier: Path, log: Path) -> bool:
    """Return whether the last record of an earlier export is missing or different in a log."""
    with suppress(ProtocolError):  # a new export repairs a damaged one
        for line in tail.last_lines(earlier, 1)[0]:
            index = record.parse(line).seq
            is_pruned = index < log_start.read(log).pruned
            return not is_pruned and line not in lookup.lines_between(log, index, index + 1)
    return False


def _refuse_to_overwrite(log: Path, place: Path, key: NoteKey) -> None:
    """Raise CliError if an export to this place would destroy records that are already there."""
    name = journal_set.claimed_name(place) if place.is_dir() else ""
    if not name:
        return
    if name != key.name:
        problem = f"contains another log, {name}"
    elif segments.data_files(place) and not segments.is_export(place):
        problem = "contains a journal"
    elif not _contradicts(place, log):
        return
    else:
        problem = "contains records that this copy of the log does not have"
    raise CliError(f"not exported: {place} {problem}; give another folder", BAD_DATA)


def _report_json(report: VerificationReport) -> dict[str, object]:
    signed, fault = report.checkpoint, report.fault
    return {
        "result": _result_word(report),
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


def _result_word(report: VerificationReport) -> str:
    if report.fault is not None:
        return "failed"
    return "verified" if report.verified else "unverifiable"


def _print_report(report: VerificationReport) -> None:
    size = f"{report.segments} segments, {report.bytes_read / MB:.1f} MB"
    console.print_text(f"{_result_word(report)}: {report.records} records in {size}")
    fault = report.fault
    if fault is not None:
        index = "" if fault.index is None else f"record {fault.index}, "
        console.print_text(f"  wrong        {index}{fault.where}: {fault.why}")
    else:
        outcomes = ", ".join(f"{count} {kind}" for kind, count in report.ended.items())
        console.print_text(f"  requests     {outcomes}")
    for line in report.checked:
        console.print_text(f"  checked      {line}")
    for line in report.unchecked:
        console.print_text(f"  not checked  {line}")


def _print_line(line: bytes, output: str) -> None:
    try:
        entry = record.parse(line)
    except ProtocolError as error:
        console.print_text(f"not a record: {error.detail}", err=True)
        return
    if output == "json":
        console.print_record(line)
    else:
        console.print_text(format_record(entry))
