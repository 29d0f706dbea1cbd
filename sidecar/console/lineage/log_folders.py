"""Finds the audit logs below the configured folders, and the state of their segment files.

Each bundle of an export counts as one segment, with the size that its records have as lines.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from sidecar.audit.format import checkpoints, exports, log_folders, log_start, segments
from sidecar.audit.store.listing import DEPTH
from sidecar.core.log import tiles
from sidecar.core.reason import ProtocolError


class Stamp(NamedTuple):
    """The properties of a file that change when its content or its permissions change."""

    inode: int = 0
    size: int = 0
    changed_ns: int = 0


@dataclass(slots=True)
class LogFolder:
    """One log, or a folder that cannot be read.

    Attributes:
        path: The folder.
        stamps: The segments that are not pruned, by number.
        problem: Why records are missing, or None.
        bundles: The files of an export, by number; empty for a journal.
    """

    path: Path
    stamps: dict[int, Stamp] = field(default_factory=dict)
    problem: str | None = None
    bundles: dict[int, Path] = field(default_factory=dict)

    def file(self, number: int) -> Path:
        """Return the path of a segment or bundle."""
        return self.bundles.get(number) or self.path / segments.name(number)

    def name(self, number: int) -> str:
        """Return the name of a segment or bundle for messages."""
        return str(self.file(number).relative_to(self.path))


def find(folders: Sequence[Path]) -> Iterator[LogFolder]:
    """Yield each log in the folders and below them once. Links to folders are not followed."""
    seen: set[Path] = set()
    for folder in folders:
        for log in _find_below(Path(os.path.realpath(folder)), DEPTH):
            if log.path not in seen:
                seen.add(log.path)
                yield log


def _find_below(folder: Path, depth: int) -> Iterator[LogFolder]:
    try:
        with os.scandir(folder) as listing:
            entries = list(listing)
        files = {entry.name: entry for entry in entries if entry.is_file()}
        below = {entry.name for entry in entries if entry.is_dir(follow_symlinks=False)}
    except OSError as error:
        is_deleted = isinstance(error, FileNotFoundError) and depth < DEPTH
        if not is_deleted and folder.name != "lost+found":
            yield LogFolder(folder, problem=f"The folder cannot be read: {error.strerror}.")
        return
    has_segments = any(map(segments.NAME_PATTERN.fullmatch, files))
    if exports.TILE in below and not has_segments:
        yield _describe_export(folder)
    elif checkpoints.VKEY in files or has_segments:
        yield _describe(folder, files)
    for name in log_folders.subfolders_to_search(files, below) if depth else ():
        yield from _find_below(folder / name, depth - 1)


def _describe_export(folder: Path) -> LogFolder:
    log = LogFolder(folder)
    try:
        count = -(-exports.claimed_size(folder) // tiles.WIDTH)
        for number, (path, width) in exports.bundle_files(folder).items():
            status, log.bundles[number] = path.stat(), path
            size = max(status.st_size - width * (tiles.LENGTH_BYTES - 1), 0)
            log.stamps[number] = Stamp(status.st_ino, size, status.st_ctime_ns)
    except OSError as error:
        log.problem = f"The log cannot be read: {error.strerror}."
        return log
    if (missing := next((n for n in range(count) if n not in log.bundles), None)) is not None:
        log.problem = f"The log is damaged: {tiles.path(tiles.ENTRIES, missing)} is missing."
    return log


def _describe(folder: Path, files: dict[str, os.DirEntry[str]]) -> LogFolder:
    log, first = LogFolder(folder), 0
    try:
        first = log_start.first_segment(folder) if log_start.BASE in files else 0
        segments.find(folder, first)
    except ProtocolError as error:
        log.problem = f"The log is damaged: {error.detail}."
    except OSError as error:
        log.problem = f"The log cannot be read: {error.strerror}."
    # Newest first: if a segment has records, the sizes of the older ones are then final.
    for name in sorted(filter(segments.NAME_PATTERN.fullmatch, files), reverse=True):
        if (number := segments.number_of(Path(name))) < first:
            break
        try:
            status = files[name].stat()
        except FileNotFoundError:
            continue  # pruned meanwhile
        except OSError as error:
            log.problem = f"{name} cannot be read: {error.strerror}."
        else:
            log.stamps[number] = Stamp(status.st_ino, status.st_size, status.st_ctime_ns)
    return log
