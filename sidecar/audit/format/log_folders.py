"""Finds the folders that contain a log: a journal or an export."""

import os
from collections.abc import Collection, Iterator
from pathlib import Path

from sidecar.audit.format import checkpoints, exports, log_start, segments

PUBLISHED = "tiles"  # the export that an authority keeps inside the folder of its journal

_STORE_LOGS, _STORE_SCRATCH = "logs", "scratch"  # a log store prepares copies in the second


def is_log(files: Collection[str], subfolders: Collection[str]) -> bool:
    """Return whether a folder with these entries contains a log, or a part of one."""
    return (
        checkpoints.CHECKPOINT in files
        or checkpoints.VKEY in files
        or exports.TILE in subfolders
        or any(map(segments.NAME_PATTERN.fullmatch, files))
    )


def subfolders_to_search(files: Collection[str], subfolders: Collection[str]) -> list[str]:
    """Return the subfolders of a folder that may contain further logs, in order."""
    skipped = {exports.TILE, "lost+found"}
    if any(map(segments.NAME_PATTERN.fullmatch, files)):
        skipped.add(PUBLISHED)
    if _STORE_LOGS in subfolders:
        skipped.add(_STORE_SCRATCH)
    return sorted(set(subfolders) - skipped)


def find(folder: Path, depth: int | None = None) -> Iterator[Path]:
    """Yield the log folders in a folder and below it, in order. Links to folders are not followed.

    Args:
        folder: Where to search.
        depth: How many levels of subfolders to search; None for all.

    Raises:
        OSError: a folder cannot be read.
    """
    with os.scandir(folder) as listing:
        entries = list(listing)
    files = {entry.name for entry in entries if not entry.is_dir()}
    subfolders = {entry.name for entry in entries if entry.is_dir(follow_symlinks=False)}
    if is_log(files, subfolders) or log_start.BASE in files:
        yield folder
    for name in subfolders_to_search(files, subfolders) if depth != 0 else ():
        try:
            yield from find(folder / name, None if depth is None else depth - 1)
        except FileNotFoundError:
            continue  # deleted meanwhile
