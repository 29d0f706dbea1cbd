"""Measures the disk usage of a journal, and says how short of space it is.

* LOW is an early warning without effect on the gate. It starts when the journal has used
  `LOW_PERCENT` of its budget or of the room on its disk, when the file system has room for fewer
  than two segments, or when there was no room for the next segment.
* FULL means that the budget is used up. `disk_monitor.py` then holds the gate.
* The usage is measured in disk blocks, so a new segment counts with its full size.
"""

import contextlib
import os
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import NamedTuple

from sidecar.audit.format import segments

RESERVE = "reserve"  # space that is set aside for pruning; it does not count as used
LOW_PERCENT = 80
SEGMENTS_LEFT = 2
SECTOR_BYTES = 512  # unit of st_blocks on every file system
NEVER_S = 10 * 365 * 86_400  # the time that is left to a log which will not use up its space


class FullSegment(NamedTuple):
    """When a segment was last written, in seconds since 1970, and the space that it takes."""

    written_s: float
    size_bytes: int


@dataclass(frozen=True, slots=True)
class DiskUsage:
    """Disk space in bytes.

    Attributes:
        used_bytes: Space that the journal uses, including reserved space.
        free_bytes: Free space on its file system.
        full_segments: The segments before the one that is being written, oldest first.
    """

    used_bytes: int
    free_bytes: int
    full_segments: tuple[FullSegment, ...] = field(default=(), compare=False)


class Level(Enum):
    """How much of the disk space is used up."""

    ENOUGH = "enough"
    LOW = "low"
    FULL = "full"


@dataclass(frozen=True, slots=True)
class Space:
    """What the last measurement found, for metrics and /v1/state.

    Attributes:
        used_bytes: Space that the journal uses; 0 before the first measurement.
        is_low: Whether space is running low or is used up.
        is_full: Whether the journal holds the gate for lack of space.
        pruned_records: Number of records that were removed from the log.
        counted_denials: Denials of this process that got no record of their own.
        growth_bytes_per_s: How fast the log grows.
        left_s: Time until the log has used up its space at this rate, unless it is pruned early.
        is_disk_limit: Whether that space is the room on the disk, and not the budget.
        prunes_at_budget: Whether the log makes room by itself, and has kept up so far.
    """

    used_bytes: int = 0
    is_low: bool = False
    is_full: bool = False
    pruned_records: int = 0
    counted_denials: int = 0
    growth_bytes_per_s: int = 0
    left_s: int = NEVER_S
    is_disk_limit: bool = False
    prunes_at_budget: bool = False


def measure(folder: Path) -> DiskUsage:
    """Measure the files of a journal and the free space on their file system.

    Raises:
        OSError: the folder cannot be read.
    """
    used, written = 0, {}
    with os.scandir(folder) as entries:
        for entry in entries:
            if entry.name != RESERVE and entry.is_file(follow_symlinks=False):
                # Temporary files and pruned segments may be gone by now.
                with contextlib.suppress(FileNotFoundError):
                    status = entry.stat(follow_symlinks=False)
                    size_bytes = status.st_blocks * SECTOR_BYTES
                    used += size_bytes
                    if status.st_size and segments.NAME_PATTERN.fullmatch(entry.name):
                        written[entry.name] = FullSegment(status.st_mtime, size_bytes)
    file_system = os.statvfs(folder)
    full_segments = tuple(written[name] for name in sorted(written)[:-1])
    return DiskUsage(used, file_system.f_bavail * file_system.f_frsize, full_segments)


def capacity_bytes(usage: DiskUsage, budget_bytes: int) -> int:
    """Return the size that a log can reach: its budget, or the room on its disk if that is less."""
    room_bytes = usage.used_bytes + usage.free_bytes
    return min(budget_bytes or room_bytes, room_bytes)


def level_of(
    usage: DiskUsage, budget_bytes: int, segment_bytes: int, *, lacks_segment_space: bool
) -> Level:
    """Return the level for a measured usage.

    Args:
        usage: The measured usage.
        budget_bytes: Space that the journal may use; 0 if it is unlimited.
        segment_bytes: Size of a full segment.
        lacks_segment_space: Whether there was no room for the last new segment.
    """
    if budget_bytes and usage.used_bytes >= budget_bytes:
        return Level.FULL
    if usage.used_bytes * 100 >= capacity_bytes(usage, budget_bytes) * LOW_PERCENT:
        return Level.LOW
    if lacks_segment_space or usage.free_bytes < SEGMENTS_LEFT * segment_bytes:
        return Level.LOW
    return Level.ENOUGH
