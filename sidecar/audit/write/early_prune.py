"""Decides which segments may be removed before they are as old as the retention.

There are two causes:

* `budget`: the log is near its budget, or its disk is nearly full, and sinks have the records. This
  needs a budget, a retention other than 0, and a sink that copies the log. With `audit.whenFull:
  prune`, it needs only a budget, and no copy. Only as many segments are removed as are needed to
  get below `TARGET_PERCENT` with room for one more segment, so the warning at 80 % means that
  pruning cannot keep up.
* `command`: `epochgate audit prune` has asked for it, with a file in the state folder.
  Its name contains the digest of the last record to remove, so it fits only one place in one log.
  It names the archive, or is empty if the disk is full. Whoever can write to the state folder has
  the instance key too, so the file gives nobody a new way to remove evidence.
"""

import os
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Literal

import msgspec

from sidecar.audit.format import segments
from sidecar.audit.format.log_start import SegmentBoundary
from sidecar.audit.sinks import cursor, refusals
from sidecar.audit.write import disk_usage
from sidecar.audit.write.disk_usage import DiskUsage
from sidecar.core.canonical import Json
from sidecar.runtime.config import sections
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.bounded_read import BESIDE_LOG

TARGET_PERCENT = 75
REQUEST_PREFIX = "prune-"
# Fields of a `prune` record that say where copies of the removed records are.
ARCHIVES_FIELD = "archives"  # folders; an empty list if the command was told to make no copy
CONFIRMED_FIELD = "confirmed_by_sinks"  # for each sink, the index of the first record it lacks
REFUSED_FIELD = "refused_by_sinks"
ARCHIVES_MAX = 4

Cause = Literal["retention", "budget", "command"]


def request_path(state_dir: Path, last_sha256: str) -> Path:
    """Return the file that asks to remove a record with this digest, and all records before it."""
    return state_dir / f"{REQUEST_PREFIX}{last_sha256}"


def write_request(path: Path, archive: Path | None) -> None:
    """Create the file of a request, which says where the records were copied to.

    Raises:
        OSError: the file cannot be created.
    """
    folders = [] if archive is None else [os.fsencode(archive.absolute()).decode(errors="replace")]
    try:
        atomic_file.replace(path, msgspec.json.encode(folders))
    except OSError:
        path.with_suffix(".new").unlink(missing_ok=True)
        path.touch(0o600)  # an empty file needs no space


def is_automatic(settings: sections.Audit) -> bool:
    """Return whether the configuration lets the sidecar prune at its budget."""
    has_copy = any(sink.copies_log for sink in settings.sinks)
    may_delete = settings.when_full == "prune" or (has_copy and settings.retention_ms > 0)
    return may_delete and settings.disk_budget_bytes > 0


def excess_bytes(settings: sections.Audit, usage: DiskUsage) -> int:
    """Return how much pruning should free; 0 or less if the log has enough room."""
    target = settings.disk_budget_bytes * TARGET_PERCENT // 100 - settings.segment_bytes
    wanted_free = (disk_usage.SEGMENTS_LEFT + 1) * settings.segment_bytes
    return max(usage.used_bytes - target, wanted_free - usage.free_bytes)


def advice(settings: sections.Audit, usage: DiskUsage | None = None) -> str:
    """Return why a log that is short of space is not pruned, and what to do about it."""
    if is_automatic(settings):
        witnesses = " and the witnesses" if settings.witnesses else ""
        needed = "" if settings.when_full == "prune" else "a sink and "
        cause = (
            f"The sidecar deletes old records only after {needed}every required sink "
            f"{'have' if needed else 'has'} confirmed them. "
            f"Check the sinks{witnesses} with `epochgate status`."
        )
    else:
        needs = (
            (settings.disk_budget_bytes, "set `audit.diskBudget`"),
            (settings.retention_ms, "set `audit.retention`"),
            (any(sink.copies_log for sink in settings.sinks), "add a sink to `audit.sinks`"),
        )
        missing = " and ".join(step for is_met, step in needs if not is_met)
        cause = (
            f"To let the sidecar make room by itself, {missing}. With a budget and "
            "`audit.whenFull: prune`, it also deletes records of which there is no copy."
        )
    budget = settings.disk_budget_bytes
    is_disk_short = not budget or usage is None or usage.used_bytes + usage.free_bytes < budget
    other_way = "free space on the disk" if is_disk_short else "raise `audit.diskBudget`"
    return f"Run `epochgate audit prune --archive FOLDER`, or {other_way}. {cause}"


class EarlyPruning:
    """Finds how far one log may be pruned before its retention. All methods block.

    Args:
        settings: The settings of this log.
        state_dir: Folder with the cursors of the sinks and the requests of the command.
        origin: Name of the log.
    """

    def __init__(self, settings: sections.Audit, state_dir: Path, origin: str) -> None:
        self._settings = settings
        self._state_dir = state_dir
        self._origin = origin

    def removable(self, boundaries: Sequence[SegmentBoundary]) -> tuple[int, Cause]:
        """Return the number of records that should be removed, from the first one on, and why.

        Raises:
            OSError: the folder of the log cannot be read.
        """
        requests = set(self._state_dir.glob(f"{REQUEST_PREFIX}*"))
        for boundary in reversed(boundaries[1:] if requests else ()):
            if request_path(self._state_dir, boundary.prev) in requests:
                return boundary.size, "command"
        needed = self._needed_records(boundaries) if is_automatic(self._settings) else 0
        if self._settings.when_full == "prune":
            return needed, "budget"  # the pruner still waits for required sinks and witnesses
        return needed and min(needed, self._confirmed_records()), "budget"

    def describe_copies(self, boundaries: Sequence[SegmentBoundary]) -> dict[str, Json]:
        """Return the fields of the `prune` record for the records between these boundaries."""
        first, end = boundaries[0].size, boundaries[-1].size
        confirmed: dict[str, Json] = {
            sink.name: min(self._confirmed_by(sink), end)
            for sink in self._settings.sinks
            if sink.copies_log
        }
        fields: dict[str, Json] = {CONFIRMED_FIELD: confirmed}
        if refused := self.refused_records(first, end - 1):
            fields[REFUSED_FIELD] = refused
        named = [folders for one in boundaries[1:] if (folders := self._archives(one)) is not None]
        if named:
            distinct = sorted({folder for folders in named for folder in folders})
            fields[ARCHIVES_FIELD] = [*distinct[:ARCHIVES_MAX]]
        return fields

    def _archives(self, boundary: SegmentBoundary) -> list[str] | None:
        """Return the archives that the request for a boundary names; None if that is unknown."""
        try:
            raw = BESIDE_LOG.read(request_path(self._state_dir, boundary.prev))
            return msgspec.json.decode(raw, type=list[str])
        except (OSError, msgspec.DecodeError):
            return None

    def refused_records(self, first: int, last: int) -> dict[str, Json]:
        """Return for each sink that rejected some of these records which ones they are."""
        folder = self._state_dir / cursor.FOLDER
        paths = {
            sink.name: cursor.cursor_path(folder, sink.name, self._origin)
            for sink in self._settings.sinks
            if sink.copies_log
        }
        found = {name: refusals.describe(path, first, last) for name, path in paths.items()}
        return {name: refused for name, refused in found.items() if refused is not None}

    def remove_requests(self, boundaries: Sequence[SegmentBoundary]) -> None:
        """Remove the requests for boundaries up to which the log has been pruned."""
        for boundary in boundaries:
            request_path(self._state_dir, boundary.prev).unlink(missing_ok=True)

    def _needed_records(self, boundaries: Sequence[SegmentBoundary]) -> int:
        folder, records = self._settings.dir, 0
        excess = excess_bytes(self._settings, disk_usage.measure(folder))
        for oldest, following in pairwise(boundaries):
            if excess <= 0:
                break
            excess -= (folder / segments.name(oldest.segment)).stat().st_size
            records = following.size
        return records

    def _confirmed_records(self) -> int:
        """Return how many records every required sink, and at least one copy, has confirmed."""
        sinks = self._settings.sinks
        counts = {sink.name: self._confirmed_by(sink) for sink in sinks}
        copied = max(counts[sink.name] for sink in sinks if sink.copies_log)
        return min([copied, *(counts[sink.name] for sink in sinks if sink.required)])

    def _confirmed_by(self, sink: sections.Sink) -> int:
        path = cursor.cursor_path(self._state_dir / cursor.FOLDER, sink.name, self._origin)
        return cursor.confirmed_records(path, self._origin, self._settings.dir)
