"""`epochgate audit list` and `pack`: find logs in a log store, and fetch one."""

import io
import re
import tarfile
from pathlib import Path

import click

from sidecar import terminal
from sidecar.audit.format import segments
from sidecar.audit.read import journal_set
from sidecar.audit.store import listing
from sidecar.audit.store.listing import Summary
from sidecar.cli.options.common_options import EXISTING_FOLDER, output_option
from sidecar.cli.options.journal_options import MB
from sidecar.cli.options.period_options import TIME
from sidecar.core.reason import ProtocolError
from sidecar.core.wording import format_time_ms
from sidecar.runtime.host import bounded_read
from sidecar.terminal import BAD_DATA, CliError


@click.command("list", epilog="\b\nExample:\n  epochgate audit list AUDIT_FOLDER --since 2d")
@click.argument("folder", type=EXISTING_FOLDER)
@click.option("--service", help="Only the logs of this service.")
@click.option("--pod", help="Only the logs of pods whose namespace/name contains this text.")
@click.option(
    "--since",
    type=TIME,
    help="Only logs with records since this time, such as 15m (15 minutes ago) or "
    "2026-11-26T05:00:00Z.",
)
@click.option("--until", type=TIME, help="Only logs with records before this time.")
@output_option
def list_logs(
    folder: Path,
    *,
    service: str | None,
    pod: str | None,
    since: int | None,
    until: int | None,
    output: str,
) -> None:
    """List the audit logs below FOLDER, such as the folder of a log store, oldest first.

    For each log, the command prints its service and pod, the period that it covers, and the folder
    that the other commands take. A log has the state `ended` if its sidecar has stopped in the
    normal way, and `open` if the sidecar still runs or was killed. The logs are not verified.
    """
    logs = [
        log
        for log in listing.find(folder)
        if service in (None, log.service)
        and (pod or "") in (log.pod or "")
        and (since is None or log.last_ms is None or log.last_ms >= since)
        and (until is None or log.first_ms is None or log.first_ms < until)
    ]
    logs.sort(key=lambda log: log.first_ms or 0)
    if output == "json":
        terminal.print_json({"logs": [_log_json(log) for log in logs]})
    elif logs:
        headers = ["service", "pod", "from", "to", "records", "size", "state", "folder"]
        terminal.table(headers, [_row(log) for log in logs])
    else:
        terminal.print_text(f"no matching audit log below {folder}", err=True)


def _log_json(log: Summary) -> dict[str, object]:
    return {
        "service": log.service,
        "pod": log.pod,
        "first_ms": log.first_ms,
        "last_ms": log.last_ms,
        "records": log.records,
        "bytes": log.size_bytes,
        "state": log.state,
        "folder": str(log.folder),
    }


def _row(log: Summary) -> list[object]:
    period = [ms and re.sub(r"\.\d+", "", format_time_ms(ms)) for ms in (log.first_ms, log.last_ms)]
    size = f"{log.size_bytes / MB:,.1f} MB"
    return [log.service, log.pod, *period, log.records, size, ",".join(log.state), log.folder]


@click.command(epilog="\b\nExample:\n  epochgate audit pack AUDIT_FOLDER > audit.tar")
@click.argument("folder", type=EXISTING_FOLDER)
def pack(folder: Path) -> None:
    """Write the audit logs in FOLDER to standard output as a tar archive.

    Use it to fetch logs from a container. The unpacked copy can be verified even if the log grew
    while it was read, which is not so for a copy made with tar or `kubectl cp`.
    """
    folder = folder.resolve()
    try:
        logs = [log for log in journal_set.find(folder) if _data_files(log)]
        if not logs:
            raise CliError(f"{folder} contains no audit log; see: epochgate audit list", BAD_DATA)
        with tarfile.open(fileobj=terminal.binary_output("the archive"), mode="w|") as archive:
            for log in logs:
                _add_log(archive, log, log.relative_to(folder.parent))
    except ProtocolError as error:
        raise CliError(
            f"not packed: {folder}: {error.detail}; copy it with tar", BAD_DATA
        ) from None


def _data_files(log: Path) -> list[Path]:
    return segments.data_files(log) if segments.is_export(log) else segments.find(log)


def _add_log(archive: tarfile.TarFile, log: Path, name: Path) -> None:
    for path in (log / file for file in journal_set.SMALL_FILES):
        if path.is_file():
            content = bounded_read.BESIDE_LOG.read(path)
            archive.addfile(_entry(name / path.name, path, len(content)), io.BytesIO(content))
    # From the newest to the oldest: a segment is complete as soon as the next one has a record.
    sizes = {path: path.stat().st_size for path in reversed(_data_files(log))}
    for path in sorted(sizes):
        with bounded_read.open_regular(path) as file:
            archive.addfile(_entry(name / path.relative_to(log), path, sizes[path]), file)


def _entry(name: Path, path: Path, size: int) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(str(name))
    entry.size, entry.mode, entry.mtime = size, segments.FILE_MODE, int(path.stat().st_mtime)
    return entry
