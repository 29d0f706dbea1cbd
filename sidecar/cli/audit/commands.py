"""`epochgate audit`: verify, read and export audit logs.

`verify` and `compare` check signatures and hashes, and say what they could not check.
"""

import copy
import time
from contextlib import suppress
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import log_start, segments
from sidecar.audit.read import journal_set, lookup, prover, tail
from sidecar.audit.read.prover import NotYetError, PrunedError
from sidecar.cli.audit.compare import compare
from sidecar.cli.audit.digest import digest
from sidecar.cli.audit.lineage import lineage
from sidecar.cli.audit.prune import prune
from sidecar.cli.audit.query import query, stats
from sidecar.cli.audit.report import report
from sidecar.cli.audit.stored_logs import list_logs, pack
from sidecar.cli.audit.verify import verify
from sidecar.cli.options import witness_options
from sidecar.cli.options.common_options import EXISTING_FOLDER, text_output_option
from sidecar.cli.options.journal_options import (
    KEY_FILE,
    KEYS,
    find_log_key,
    format_record,
    progress_reporter,
    read_log_keys,
)
from sidecar.cli.proof import get
from sidecar.core.log import record
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError
from sidecar.terminal import (
    BAD_DATA,
    UNAVAILABLE,
    UNVERIFIABLE,
    VERIFICATION_FAILED,
    CliError,
)

FOLLOW_S = 0.25


EXAMPLES = """\b
Examples:
  epochgate audit verify AUDIT_FOLDER
  epochgate audit query AUDIT_FOLDER --since 15m --decision deny
"""


@click.group(epilog=EXAMPLES)
def audit() -> None:
    """Verify, search and export audit logs."""


audit.add_command(verify)
audit.add_command(compare)
audit.add_command(query)
audit.add_command(stats)
audit.add_command(digest)
audit.add_command(lineage)
audit.add_command(prune)
audit.add_command(report)
audit.add_command(list_logs)
audit.add_command(pack)
audit.add_command(witness_options.tlog_policy_command)
_prove = copy.copy(get)  # another name of `epochgate proof get`
_prove.hidden = True
audit.add_command(_prove, "prove")


@audit.command("tail", epilog="\b\nExample:\n  epochgate audit tail AUDIT_FOLDER -n 50")
@click.argument("folder", type=EXISTING_FOLDER)
@click.option(
    "-n",
    "count",
    type=click.IntRange(0, 1_000_000),
    default=20,
    show_default=True,
    help="Number of records to print.",
)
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
        terminal.show_progress("")
        terminal.print_text(f"{exported.size} records of {exported.origin}: {place}")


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
        problem = "contains the original audit log"
    elif not _contradicts(place, log):
        return
    else:
        problem = "contains records that this copy of the log does not have"
    raise CliError(f"not exported: {place} {problem}; give another folder", BAD_DATA)


def _print_line(line: bytes, output: str) -> None:
    try:
        entry = record.parse(line)
    except ProtocolError as error:
        terminal.print_text(f"not a record: {error.detail}", err=True)
        return
    if output == "json":
        terminal.print_record(line)
    else:
        terminal.print_text(format_record(entry))
