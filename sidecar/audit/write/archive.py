"""Copies a journal that is in use to an archive, so that its old segments can be pruned.

The archive is a journal too, so all commands that read logs can read it. A later copy adds the new
records. Nothing in an archive is ever shortened or changed.
"""

import os
from collections.abc import Iterator
from pathlib import Path

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.read import tail
from sidecar.core import canonical
from sidecar.runtime.host import atomic_file


class ArchiveError(Exception):
    """The journal does not continue what the archive contains."""


def copy(journal: Path, archive: Path) -> Iterator[Path]:
    """Copy a journal, and yield each full segment as soon as its copy is durable.

    The caller may have each yielded segment pruned at once. The archive gets its checkpoint when
    the iterator ends.

    Raises:
        ArchiveError: the archive contains another log, or records are missing in between.
        ProtocolError: a segment is missing.
        OSError: a file cannot be read or written.
    """
    raw_start = log_start.read_raw(journal)
    paths = segments.find(journal, log_start.parse(raw_start).boundary.segment)
    _begin(journal, archive, raw_start)
    # The last segment with records may still grow, even if an empty one is prepared after it.
    full = [path for path in paths if path.stat().st_size][:-1]
    for path in full:
        _copy_segment(path, archive)
        yield path
    signed = checkpoints.read_raw(journal)  # first, so that the copies contain what it covers
    first = segments.number_of(paths[0]) + len(full) if paths else 0
    for path in segments.find(journal, first):
        _copy_segment(path, archive)
    if signed is not None:
        atomic_file.replace(archive / checkpoints.CHECKPOINT, signed, segments.FILE_MODE)


def _begin(journal: Path, archive: Path, raw_start: bytes | None) -> None:
    """Create the archive, or check that the journal continues it."""
    archive.mkdir(mode=0o750, parents=True, exist_ok=True)
    for folder in archive.absolute().parents[:2]:
        atomic_file.sync_folder(folder)
    key, start = checkpoints.read_vkey(journal), log_start.parse(raw_start).boundary
    if checkpoints.read_vkey(archive) not in (None, key):
        raise ArchiveError(f"{archive} contains another log")
    if key is not None:
        checkpoints.write_vkey(archive, key)
    if not any(archive.glob("*.jsonl")):
        (archive / log_start.BASE).unlink(missing_ok=True)
        if raw_start is not None:
            atomic_file.replace(archive / log_start.BASE, raw_start, segments.FILE_MODE)
    elif not (archive / segments.name(start.segment)).exists():
        last, _ = tail.last_lines(archive, 1)
        if [canonical.digest(line) for line in last] != [start.prev]:
            raise ArchiveError(
                f"{archive} does not end where the log begins, at record {start.size}"
            )


def _copy_segment(source: Path, archive: Path) -> None:
    """Add the complete lines that the copy lacks, after comparing those that it has."""
    target = archive / source.name
    flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    with os.fdopen(os.open(target, flags, segments.FILE_MODE), "r+b") as file:
        has_more = True
        for line in segments.read(source, 0):
            if not line.endswith(b"\n") and len(line) < segments.LINE_MAX:
                break  # this record is being written
            copied = file.read(len(line)) if has_more else b""
            if not line.startswith(copied):
                raise ArchiveError(f"{target} contains other records than {source}")
            if len(copied) < len(line):
                has_more = False
                file.write(line[len(copied) :])
        if has_more and file.read(1):
            raise ArchiveError(f"{target} contains more records than {source}")
        file.flush()
        atomic_file.sync(file.fileno())
    atomic_file.sync_folder(archive)
