"""`epochgate audit prune`: archive the audit logs of a sidecar, and have it delete old segments.

Only the process that writes a log can prune it, because the log has to contain a signed record of
that. The command asks for it as `audit/write/early_prune.py` describes, and waits.
"""

import os
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import log_start, segments
from sidecar.audit.read import journal_set
from sidecar.audit.write import archive, early_prune
from sidecar.audit.write.archive import ArchiveError
from sidecar.cli.options.common_options import DURATION, FILE, text_output_option
from sidecar.cli.options.journal_options import MB
from sidecar.cli.output import questions
from sidecar.core import canonical
from sidecar.core.instant import boot_after, ms_until
from sidecar.core.log import record
from sidecar.runtime.config import read
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA, TIMED_OUT, UNAVAILABLE, CliError

POLL_S = 0.1

EXAMPLES = """\b
Examples:
  epochgate audit prune --config sidecar.yaml --archive audit-archive
  epochgate audit prune --config sidecar.yaml --discard --yes
"""


@dataclass(slots=True)
class _Log:
    """One log of the sidecar, and what was requested for it.

    Attributes:
        folder: Its folder.
        archive: Folder of its copy, or None.
        is_stopped: Whether its last record says that its process has ended.
        pruned_before: Number of records that were pruned before this command.
        first_kept: Number of the segment that the log should start with.
        segment_bytes: Size of the segments before it.
    """

    folder: Path
    archive: Path | None
    is_stopped: bool
    pruned_before: int
    first_kept: int = 0
    segment_bytes: int = 0

    @property
    def is_done(self) -> bool:
        return log_start.first_segment(self.folder) >= self.first_kept


@click.command(epilog=EXAMPLES)
@click.option(
    "--config", "config_file", type=FILE, required=True, help="Configuration file of the sidecar."
)
@click.option(
    "--archive",
    "to",
    type=click.Path(file_okay=False, path_type=Path),
    help="Folder that gets a copy of each log first. Use the same folder again to add "
    "newer records.",
)
@click.option(
    "--discard", is_flag=True, help="Make no copy, because you have one or do not need the records."
)
@click.option(
    "--timeout",
    "timeout_ms",
    type=DURATION,
    default="30s",
    show_default=True,
    help="Maximum time to wait for the sidecar.",
)
@questions.YES
@text_output_option
def prune(
    *, config_file: Path, to: Path | None, discard: bool, timeout_ms: int, yes: bool, output: str
) -> None:
    """Archive the audit log of a sidecar, and delete its old records to make room.

    Run the command on the machine of the sidecar, as its user. The running sidecar deletes all
    files of its log but the newest, and records that it has done so. If the gate was closed for
    lack of space, it opens without a restart. Records that a required sink or the witnesses still
    need are not deleted.

    The archive contains one folder for each log. `audit verify`, `query` and `stats` can read it.

    Exit status 124: the sidecar has not deleted the records in time. It does so when it can.
    """
    if discard == (to is not None):
        raise click.UsageError(
            "use --archive FOLDER to keep a copy of the records, or --discard to keep none"
        )
    config = read.read_sidecar(config_file, os.environ).config
    if to is not None and to.resolve().is_relative_to(config.audit.dir.resolve()):
        raise click.UsageError(f"--archive must be outside the audit folder {config.audit.dir}")
    logs = _find_logs(config, to)
    if discard:
        questions.confirm(f"Delete old records in {config.audit.dir} without a copy?", yes=yes)
    try:
        # One segment of each log in turn, so that all workers have room again soon.
        for _ in zip_longest(*(_request_pruning(log, config.state_dir) for log in logs)):
            pass
    except ArchiveError as error:
        raise CliError(f"not archived: {error}; use a new folder for --archive", BAD_DATA) from None
    deadline = boot_after(clock.now().boot, timeout_ms)
    while (waiting := _waiting(logs)) and ms_until(deadline, clock.now().boot) > 0:
        terminal.show_progress("waiting for the sidecar ...")
        time.sleep(POLL_S)
    terminal.show_progress("")
    _print_logs(logs, output)
    if waiting:
        raise CliError(
            f"the sidecar has not pruned {waiting[0].folder} yet. It does so when it runs, and its "
            "required sinks and witnesses have the records; see: epochgate status",
            TIMED_OUT,
        )


def _find_logs(config: SidecarConfig, to: Path | None) -> list[_Log]:
    folders = journal_set.find(config.audit.dir) if config.audit.dir.exists() else []
    logs = []
    for folder in folders:
        if written := _written_segments(folder):
            name = journal_set.claimed_name(folder).rpartition("/")[2]
            if to is not None and (not name or name.startswith(".") or not name.isprintable()):
                raise CliError(f"{folder}: the log has no valid name; see: audit verify", BAD_DATA)
            is_stopped = _last_line(written[-1]).endswith(b'"type":"stop","v":1}')
            logs.append(_Log(folder, to and to / name, is_stopped, log_start.read(folder).pruned))
    if not logs:
        hint = "run the command on the machine of the sidecar"
        raise CliError(f"{config.audit.dir} contains no audit log; {hint}", UNAVAILABLE)
    return logs


def _written_segments(folder: Path) -> list[Path]:
    return [path for path in segments.find(folder) if path.stat().st_size]


def _last_line(path: Path) -> bytes:
    start = max(path.stat().st_size - record.MAX_BYTES - 2, 0)
    return [b"", *segments.read(path, start)][-1].removesuffix(b"\n")


def _request_pruning(log: _Log, state_dir: Path) -> Iterator[None]:
    """Ask the sidecar to delete each full segment, as soon as the archive has it."""
    if log.archive is None:
        full = iter(_written_segments(log.folder)[:-1])
    else:
        full = archive.copy(log.folder, log.archive)
    for path in full:
        log.first_kept = segments.number_of(path) + 1
        try:
            log.segment_bytes += path.stat().st_size
            request = early_prune.request_path(state_dir, canonical.digest(_last_line(path)))
        except FileNotFoundError:
            continue  # the sidecar has pruned it by itself
        early_prune.write_request(request, log.archive)
        terminal.show_progress(f"{path}")
        yield


def _waiting(logs: list[_Log]) -> list[_Log]:
    return [log for log in logs if not log.is_stopped and not log.is_done]


def _print_logs(logs: list[_Log], output: str) -> None:
    rows = []
    for log in logs:
        count = log_start.read(log.folder).pruned - log.pruned_before
        rows.append(
            {
                "folder": str(log.folder),
                "archive": log.archive and str(log.archive),
                "deleted_records": count,
                "done": log.is_done,
            }
        )
        if output == "json":
            continue
        if not log.first_kept:
            result = "nothing to delete, because the log has only one file"
        elif log.is_done:
            result = f"deleted {count:,} records, {log.segment_bytes / MB:,.1f} MB"
        elif log.is_stopped:
            result = "no process writes this log; the next one deletes its old records"
        else:
            result = f"deleted {count:,} records so far"
        copied = "" if log.archive is None else f"copied to {log.archive}; "
        terminal.print_text(f"{log.folder}: {copied}{result}")
    if output == "json":
        terminal.print_json({"logs": rows})
