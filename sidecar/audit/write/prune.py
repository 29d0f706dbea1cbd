"""Removes the oldest segments of a journal. Records are deleted in no other way.

Pruning has three steps. After a crash in any of them, the journal is still complete:

1. A `prune` record is appended. It contains the number of removed records, their root, and the
digest of the last one.
2. When a durable checkpoint covers this record, the file `base` is replaced. From then on, the
journal starts later.
3. The segments before the new start are deleted, oldest first, and the folder is synced.

After a crash before step 2, nothing has changed. After step 2, old segments that still exist are
ignored, and the next start deletes them.

Only whole segments under a durable checkpoint are removed. A segment is removed for its age if it
is older than the retention; the last two segments then always stay. `segment_ages.py` calculates
the age from the signed beats and from the local wall clock, because one wrong clock must not
destroy evidence. Without a lease, nothing is pruned for its age.
`early_prune.py` decides when younger segments are removed; only the current one then always stays.

Before a segment is deleted, its content is compared with the `prune` record. If they differ, or an
error occurs, pruning stops for good and the error is reported.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple, TypeVar

from sidecar.audit.format import log_start, segments
from sidecar.audit.format.log_start import LogStart, SegmentBoundary
from sidecar.audit.subjects import recorded_keys
from sidecar.audit.write.early_prune import Cause, EarlyPruning
from sidecar.audit.write.segment_ages import SegmentAges, Times, newest_record_ms
from sidecar.core import canonical
from sidecar.core.canonical import Json
from sidecar.core.log import record
from sidecar.core.log.record import Record
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import atomic_file

T = TypeVar("T")

KEPT_SEGMENTS = 2  # the current one and the previous one


class _Plan(NamedTuple):
    """Up to where to prune, a time after all removed records, and why."""

    boundary: SegmentBoundary
    before_ms: int
    cause: Cause


def find_boundary(
    folder: Path,
    boundaries: Sequence[SegmentBoundary],
    signed_size: int,
    before_ms: int,
    written_ms: Callable[[int], int] | None = None,
) -> SegmentBoundary | None:
    """Return the segment boundary up to which a journal may be pruned, or None.

    Args:
        folder: Folder of the journal.
        boundaries: The start of each existing segment, in order.
        signed_size: Number of records under a durable checkpoint.
        before_ms: Records from before this time may be removed; ms since 1970.
        written_ms: Returns when the segment with a number was last written. By default, this is
            the latest time in its records.

    Raises:
        ProtocolError: a segment does not contain the expected records.
        OSError: a segment cannot be read.
    """
    newest, written_ms = None, written_ms or partial(newest_record_ms, folder)
    for oldest, boundary in pairwise(boundaries[: len(boundaries) - KEPT_SEGMENTS + 1]):
        if boundary.size > signed_size or written_ms(oldest.segment) >= before_ms:
            break
        _last_record(folder, oldest, boundary)  # a damaged segment must stay
        newest = boundary
    return newest


def prune_to(folder: Path, start: LogStart) -> None:
    """Move the start of a journal, and delete the segments before it.

    Args:
        folder: Folder of the journal.
        start: The new start; a durable checkpoint covers the record that announces it.

    Raises:
        ProtocolError: the segment at the new start contains other records; nothing was changed.
        OSError: the disk failed; the journal is still complete.
    """
    boundary = start.boundary
    first_record = record.parse(
        next(segments.read(folder / segments.name(boundary.segment), 0), b"")[:-1]
    )
    if (first_record.seq, first_record.prev) != (boundary.size, boundary.prev):
        raise _segment_differs(boundary.segment)
    encoded = log_start.encode(start)
    atomic_file.replace(folder / log_start.BASE, encoded, segments.FILE_MODE, spare=True)
    remove_pruned(folder, start)


def remove_pruned(folder: Path, start: LogStart) -> None:
    """Delete the segments before the start of the log, oldest first.

    Raises:
        OSError: some segments still exist; readers ignore them.
    """
    paths = segments.find_pruned(folder, start.boundary.segment)
    for path in paths:
        path.unlink()
    if paths:
        atomic_file.sync_folder(folder)


class Pruner:
    """Prunes a journal step by step while it is written.

    Args:
        folder: Folder of the journal.
        start: Where the journal starts.
        boundaries: The start of each segment, in order. The sequencer appends to it.
        retention_ms: Age at which records are removed; 0 removes none for their age.
        signed_size: Returns the number of records that may be removed: those under a durable
            checkpoint that no witness and no required sink still needs.
        signed_time_ms: Returns a recent time that the authority signed, ms since 1970, or None.
        wall_lead_ms: Returns by how much the local wall clock is ahead of that time.
        write_record: Appends a `prune` record; returns its index, or None on failure.
        on_result: Called with the new start after pruning, or with the error that ended it.
        boot: Boot ID of this process, whose `write_record` adds the ID of its own digest key.
        early: Says which younger records may be removed; None if there are never any.

    Attributes:
        log_start: Where the journal starts now.
        cause: Why the latest prune was announced.
    """

    def __init__(  # noqa: PLR0913, each argument connects the pruner to another part
        self,
        folder: Path,
        start: LogStart,
        boundaries: list[SegmentBoundary],
        retention_ms: int,
        *,
        signed_size: Callable[[], int],
        signed_time_ms: Callable[[], int | None],
        write_record: Callable[[Mapping[str, Json]], int | None],
        on_result: Callable[[LogStart | Exception], None],
        wall_lead_ms: Callable[[], int] = lambda: 0,
        boot: str = "",
        early: EarlyPruning | None = None,
    ) -> None:
        self._folder = folder
        self._boot = boot
        self.log_start = start
        self._boundaries = boundaries
        self._retention_ms = retention_ms
        self._signed_size = signed_size
        self._signed_time_ms = signed_time_ms
        self._wall_lead_ms = wall_lead_ms
        self._ages = SegmentAges(folder, boundaries[-1].segment if boundaries else 0, retention_ms)
        self._write_record = write_record
        self._on_result = on_result
        self._early = early
        self.cause: Cause = "retention"
        # announced by a record that may not be signed yet
        self._announced_start: LogStart | None = None
        self._removed_leftovers = False
        self._has_failed = False

    @property
    def is_pending(self) -> bool:
        """Return whether a prune is announced and not done yet."""
        return self._announced_start is not None and not self._has_failed

    async def run_step(self) -> None:
        """Do the next step, if one is due."""
        if self._has_failed:
            return
        try:
            await self._run_step()
        except (ProtocolError, OSError) as error:
            if isinstance(error, OSError) and error.errno in atomic_file.PASSING:
                return  # the next call tries again
            self._has_failed = True
            self._on_result(error)

    async def _run_step(self) -> None:
        if not self._removed_leftovers:  # a process may have been killed between steps 2 and 3
            await _in_thread(lambda: remove_pruned(self._folder, self.log_start))
            self._removed_leftovers = True
        announced = self._announced_start
        if announced is not None and self._signed_size() > announced.record:
            await self._finish(announced)
        if self._announced_start is None:
            await self._announce()

    async def _finish(self, announced: LogStart) -> None:
        await _in_thread(lambda: prune_to(self._folder, announced))
        self._announced_start = None
        count = announced.boundary.segment - self._boundaries[0].segment
        passed = self._boundaries[1 : count + 1]
        del self._boundaries[:count]
        self.log_start = announced
        self._on_result(announced)
        if (early := self._early) is not None:
            await _in_thread(lambda: early.remove_requests(passed))

    async def _announce(self) -> None:
        boundaries = tuple(self._boundaries)
        now = await self._date_segments(boundaries) if self._retention_ms else None
        plan = await self._plan_early(boundaries) or await self._plan_by_age(boundaries, now)
        if plan is None or plan.boundary.size <= self.log_start.pruned:
            return
        detail = log_start.describe_prune(plan.boundary, boundaries[0].segment, plan.before_ms)
        if earlier := await _in_thread(lambda: self._earlier_keys(boundaries, plan.boundary)):
            detail[recorded_keys.EARLIER_KEYS_FIELD] = earlier
        if (early := self._early) is not None:
            removed = boundaries[: boundaries.index(plan.boundary) + 1]
            detail |= await _in_thread(lambda: early.describe_copies(removed))
        index = self._write_record({**detail, "cause": plan.cause})
        if index is not None:
            self._announced_start, self.cause = LogStart(plan.boundary, index), plan.cause

    def _earlier_keys(
        self, boundaries: Sequence[SegmentBoundary], start: SegmentBoundary
    ) -> dict[str, str]:
        """Return the digest key ID of an earlier process whose newer records stay in the log."""
        boot = _last_record(self._folder, boundaries[boundaries.index(start) - 1], start).boot
        removed = range(boundaries[0].segment, start.segment)
        if boot == self._boot:
            return {}
        return recorded_keys.find_before_pruning(self._folder, removed, boot)

    async def _date_segments(self, boundaries: Sequence[SegmentBoundary]) -> Times | None:
        """Give new full segments their date. Return the present time, or None without a lease."""
        beat_ms = self._signed_time_ms()
        now = None if beat_ms is None else Times(beat_ms, beat_ms + self._wall_lead_ms())
        await _in_thread(
            lambda: self._ages.update([one.segment for one in boundaries[:-1]], beat_ms)
        )
        return now

    async def _plan_by_age(
        self, boundaries: Sequence[SegmentBoundary], now: Times | None
    ) -> _Plan | None:
        if now is None or len(boundaries) <= KEPT_SEGMENTS:
            return None
        before_ms, signed_size = now.wall_ms - self._retention_ms, self._signed_size()

        def written_ms(segment: int) -> int:
            return now.wall_ms - self._ages.age_ms(segment, now)

        boundary = await _in_thread(
            lambda: find_boundary(self._folder, boundaries, signed_size, before_ms, written_ms)
        )
        return None if boundary is None else _Plan(boundary, before_ms, "retention")

    async def _plan_early(self, boundaries: Sequence[SegmentBoundary]) -> _Plan | None:
        early = self._early
        if early is None or len(boundaries) == 1:
            return None
        removable, cause = await _in_thread(lambda: early.removable(boundaries))
        limit = removable and min(removable, self._signed_size())
        pairs = [pair for pair in pairwise(boundaries) if pair[1].size <= limit]
        if not pairs:
            return None
        last_ms = await _in_thread(
            lambda: max(_last_record(self._folder, *pair).ts for pair in pairs)
        )
        return _Plan(pairs[-1][1], last_ms + 1, cause)


def _last_record(folder: Path, boundary: SegmentBoundary, next_boundary: SegmentBoundary) -> Record:
    """Return the last record of a segment. Its digest must match the start of the next segment."""
    path = folder / segments.name(boundary.segment)
    start = max(path.stat().st_size - segments.LINE_MAX, 0)
    line = [b"", *segments.read(path, start)][-1].removesuffix(b"\n")
    if canonical.digest(line) != next_boundary.prev:
        raise _segment_differs(boundary.segment)
    return record.parse(line)


def _segment_differs(segment: int) -> ProtocolError:
    detail = f"{segments.name(segment)} differs from what was written; pruning stops"
    return ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)


async def _in_thread(work: Callable[[], T]) -> T:
    """Run blocking work in a thread.

    If cancelled, wait for the end of the work, so that it no longer changes the folder afterwards.
    """
    job = asyncio.get_running_loop().run_in_executor(None, work)
    try:
        return await asyncio.shield(job)
    finally:
        if not job.done():
            await asyncio.wait([job])
