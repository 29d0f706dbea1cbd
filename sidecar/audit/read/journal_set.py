"""Finds and copies several logs, each of which is a journal or an export.

A sidecar has one log in its folder, or one per process below it. Each log is identified by the name
in its checkpoint.
"""

import contextlib
import os
import shutil
from collections.abc import Iterable, Mapping
from pathlib import Path

from sidecar.audit.format import checkpoints, log_folders, log_start, segments
from sidecar.audit.format.no_log_error import NoLogError
from sidecar.audit.read import lookup, prover, tail
from sidecar.audit.read.prover import NotYetError, Progress, PrunedError
from sidecar.audit.read.verifier import JournalFault, VerificationReport
from sidecar.core.log import record
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import bounded_read

__all__ = [
    "SMALL_FILES",
    "NoLogError",
    "claimed_name",
    "copy",
    "find",
    "find_all",
    "find_distinct",
    "has_boot",
    "report_duplicates",
]

_PROGRESS_BYTES = 16 * 1024 * 1024
STORE_NOTES = ("source", "conflict")  # what a log store has noted about a log
# They are read before the records, so that the records contain everything that they name.
SMALL_FILES = (
    log_start.BASE,
    checkpoints.COSIGNED,
    checkpoints.CHECKPOINT,
    checkpoints.VKEY,
    *STORE_NOTES,
)


def find(folder: Path) -> list[Path]:
    """Return the logs of one sidecar: those in this folder and in its direct subfolders.

    Returns:
        The folder itself if there is no log.

    Raises:
        OSError: the folder cannot be read.
    """
    return list(log_folders.find(folder, depth=1)) or [folder]


def find_all(folders: Iterable[Path]) -> list[Path]:
    """Return the journals and exports in these folders and at any depth below them, each once.

    Raises:
        NoLogError: one of the folders contains no log.
        OSError: a folder cannot be read.
    """
    logs: dict[Path, Path] = {}
    for folder in folders:
        found = list(log_folders.find(folder))
        if not found:
            raise NoLogError(folder)
        for log in found:
            logs.setdefault(log.resolve(), log)
    return list(logs.values())


def find_distinct(folders: Iterable[Path]) -> list[Path]:
    """Return the result of `find_all` without the logs whose records are all in another of them.

    An export that lies beside its journal is therefore not counted twice. Nothing is verified.
    """
    logs = find_all(folders)
    by_name: dict[str, list[Path]] = {}
    for log in logs:
        by_name.setdefault(claimed_name(log), []).append(log)
    for copies in by_name.values():
        for log in reversed(copies.copy()):
            if any(other != log and _contains(other, log) for other in copies):
                copies.remove(log)
    kept = {log for copies in by_name.values() for log in copies}
    return [log for log in logs if log in kept]


def _contains(whole: Path, part: Path) -> bool:
    """Return whether a log has the last record of another one, and does not start later."""
    with contextlib.suppress(ProtocolError):
        for line in tail.last_lines(part, 1)[0]:
            index = record.parse(line).seq
            has_start = log_start.read(whole).pruned <= log_start.read(part).pruned
            return has_start and line in lookup.lines_between(whole, index, index + 1)
    return False


def copy(log: Path, to: Path, progress: Progress | None = None, key: NoteKey | None = None) -> None:
    """Copy a log, so that the copy verifies exactly as the log did at that moment.

    A journal becomes an export if that loses nothing. If it is pruned or damaged, has no key, or
    has records after its checkpoint, its files are copied. So are those of an export.

    Args:
        log: Folder of a journal or an export; it may be in use.
        to: A folder that does not exist yet, or an empty one.
        progress: Called from time to time.
        key: Key of the log. It is stored in the copy; None keeps the one beside the log.

    Raises:
        OSError: a file cannot be read or written, or `to` is not empty.
    """
    to.mkdir(parents=True, exist_ok=True)
    to.rmdir()  # fails unless it is empty; below, its content is deleted for a second attempt
    if _export_all(log, to, progress, key):
        _copy_small_files(log, to, STORE_NOTES)
        return
    while not _copy_files(log, to, progress):
        continue
    if key is not None:
        checkpoints.write_vkey(to, key)


def _export_all(log: Path, to: Path, progress: Progress | None, key: NoteKey | None) -> bool:
    """Export a journal; return False if the export would not have all that the journal has."""
    with contextlib.suppress(ProtocolError, NotYetError, PrunedError):
        key = key or checkpoints.read_vkey(log)
        if key is None or segments.is_export(log):
            return False
        signed = checkpoints.read(log, key)
        if signed is None or not signed.size or not _ends_at(log, signed.size):
            return False
        prover.export(log, to, key, progress)
        return True
    return False


def _ends_at(log: Path, size: int) -> bool:
    """Return whether the segments of a journal have this many lines, and nothing after them."""
    newlines = 0
    for path in segments.find(log):
        with bounded_read.open_regular(path) as file:
            piece = b"\n"
            while more := file.read(segments.READ_BYTES):
                newlines, piece = newlines + more.count(b"\n"), more
        if not piece.endswith(b"\n"):
            return False
    return newlines == size


def _copy_files(log: Path, to: Path, progress: Progress | None) -> bool:
    """Copy the files of a log; return False if it was pruned meanwhile."""
    shutil.rmtree(to, ignore_errors=True)
    to.mkdir(0o750)  # records can contain personal data
    _copy_small_files(log, to, SMALL_FILES)
    try:
        # From the newest to the oldest: a segment is complete as soon as the next one has a record.
        sizes = {path: path.stat().st_size for path in reversed(segments.data_files(log))}
        copied = 0
        for path, size in reversed(sizes.items()):
            target = to / path.relative_to(log)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, target)
            os.truncate(target, min(size, target.stat().st_size))
            copied += size
            if progress is not None and copied % _PROGRESS_BYTES < size:
                progress(0, copied)
    except FileNotFoundError:
        if log_start.read_raw(log) == log_start.read_raw(to):
            raise
    return log_start.read_raw(log) == log_start.read_raw(to)


def _copy_small_files(log: Path, to: Path, names: Iterable[str]) -> None:
    for name in names:
        # Read at once: the writer of a journal reuses the file of the previous checkpoint.
        with contextlib.suppress(FileNotFoundError), bounded_read.open_regular(log / name) as file:
            (to / name).write_bytes(file.read(segments.READ_BYTES))


def report_duplicates(reports: Mapping[Path, VerificationReport]) -> None:
    """Add a fault if two folders contain the log of the same name: one replaced another log.

    Args:
        reports: Reports of logs that were verified without a key per name.
    """
    folder_of: dict[str, Path] = {}
    for folder, report in reports.items():
        if report.checkpoint is None:
            continue  # without a verified checkpoint, the name is unknown
        name = report.checkpoint.origin
        first_folder = folder_of.setdefault(name, folder)
        if first_folder is not folder:
            why = f"contains the log {name}, and so does {first_folder.name}"
            report.fault = report.fault or JournalFault(index=None, where=str(folder), why=why)


def has_boot(folder: Path, boot: str) -> bool:
    """Return whether a process with this boot ID wrote to a log.

    Decision IDs start with the boot ID.
    """
    boot_field = f'"boot":"{boot}"'.encode()
    return any(boot_field in line for line in segments.lines(folder))


def claimed_name(folder: Path) -> str:
    """Return the log name in the unverified checkpoint, or an empty string without a checkpoint."""
    try:
        with bounded_read.open_regular(folder / checkpoints.CHECKPOINT) as file:
            return file.readline(1024).decode("ascii", "replace").rstrip("\n")
    except (FileNotFoundError, IsADirectoryError):
        return ""
