"""Watches the space of a journal: drives the pruner, and holds the gate at the budget (EG708).

* Pruning takes a moment, because a checkpoint has to cover the `prune` record. A log that prunes by
  itself may therefore be over its budget, as long as each full segment is gone within `GRACE_S`.
* The segment that is being written cannot be pruned. A log that has no other segment never holds
  the gate for its budget, because nothing could open the gate again.
* Pruning itself needs some space. When the disk gets full, the monitor therefore sets aside the
  file `reserve`, and deletes it when a prune needs the space. If the disk was completely full, the
  gate stays closed until the prune is done, so that new records do not take this space.
* While there is no space, the recorder only counts denials. The monitor has the count written when
  there is space again. Over the budget it also does so every `COUNT_PERIOD_MS`, which limits what a
  crash can lose, unless such records have taken so much space that their period is longer.
* Each measurement sets the share of denials, and the monitor has their count written when due.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from sidecar.audit.format import segments
from sidecar.audit.news import News
from sidecar.audit.write import disk_usage, early_prune, holds, space_forecast
from sidecar.audit.write.disk_usage import DiskUsage, Level, Space
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.prune import Pruner
from sidecar.audit.write.recorder import Recorder
from sidecar.audit.write.sequencer import Sequencer
from sidecar.core.decision.gate import Gate
from sidecar.core.instant import NS_PER_MS
from sidecar.runtime.config import sections
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.clock import Clock

TICK_S = 0.25  # time between two measurements while the gate is closed or about to close
TIGHT_PERIOD_S = 1.0
PERIOD_S = 5.0
GRACE_S = 5.0
REPEAT_S = {Level.LOW: 600.0, Level.FULL: 60.0}  # time between two reports of the same level
COUNT_PERIOD_MS = 600_000
RESERVE_BYTES = 256 * 1024
RESERVE_BELOW_BYTES = 64 * 1024 * 1024  # free space, in addition to two segments
HOLD_OWNER = "disk monitor"  # the sequencer places its own hold for a full disk


class DiskMonitor:
    """Measures the space of one journal and acts on it.

    Args:
        settings: Folder, budget and size of segments.
        journal: The journal.
        recorder: Its recorder.
        sequencer: Its sequencer, which gets the figures for metrics.
        pruner: Does one step before each measurement; None if the log is never pruned.
        gate: Held while the budget is used up.
        clock: Both clocks.
        on_level: Called when the level changes, and repeatedly while space is short.

    Attributes:
        level: The last level. It is FULL while this log holds the gate for lack of space.
    """

    def __init__(
        self,
        settings: sections.Audit,
        journal: Journal,
        recorder: Recorder,
        sequencer: Sequencer,
        pruner: Pruner | None,
        *,
        gate: Gate,
        clock: Clock,
        on_level: Callable[[Level, DiskUsage], None],
    ) -> None:
        self._settings = settings
        self._journal = journal
        self._recorder = recorder
        self._share = recorder.share
        self._sequencer = sequencer
        self._pruner = pruner
        self._gate = gate
        self._clock = clock
        self._on_level = on_level
        self._is_automatic = early_prune.is_automatic(settings)
        self.level = Level.ENOUGH
        self._period_s = self._reported_s = 0.0
        # While the log is over its budget: the segment that it must start with, and by when.
        self._grace: tuple[int, float] | None = None
        self._holds_for_budget = self._holds_for_prune = False
        self._usage: DiskUsage | None = None
        self._meter = space_forecast.GrowthMeter()
        self._measure_growth()
        if budget_bytes := settings.disk_budget_bytes:  # until the first measurement
            recorder.share.limit(DiskUsage(0, budget_bytes), budget_bytes, settings.segment_bytes)

    async def run(self) -> None:
        """Measure until cancelled: periodically, for each new segment, and if the disk is full."""
        journal, work = self._journal, News()
        journal.also_on_work(work.announce)
        while True:
            segment = journal.segment_number
            await self.check()
            due_s = self._now_s() + self._period_s
            while True:
                rest_s = due_s - self._now_s()
                may_rest = rest_s > 0 and self._is_quiet(segment)
                if may_rest and not await work.wait(work.count, rest_s):
                    break
                await asyncio.sleep(TICK_S)
                self._record_counted_denials()
                self._update_forecast()
                if self._now_s() >= due_s or journal.segment_number != segment or journal.is_full:
                    break

    def _is_quiet(self, segment: int) -> bool:
        """Return whether nothing is to be done before the journal announces its next record."""
        journal = self._journal
        has_work = journal.unsequenced or journal.is_full or journal.segment_number != segment
        is_counting = self._recorder.denials.first_ms is not None
        return not (has_work or is_counting or holds.lacks_space(self._gate.snapshot))

    async def check(self) -> None:
        """Do one step of pruning, then measure, and place or lift the hold."""
        if self._pruner is not None:
            await self._pruner.run_step()
            self._share.forget_pruned(self._pruner.log_start.boundary.segment)
        try:
            usage = await asyncio.to_thread(disk_usage.measure, self._settings.dir)
        except OSError:
            self._period_s = PERIOD_S
            return  # the journal reports errors of the disk itself
        settings, journal = self._settings, self._journal
        self._share.limit(usage, settings.disk_budget_bytes, settings.segment_bytes)
        level = disk_usage.level_of(
            usage,
            settings.disk_budget_bytes,
            settings.segment_bytes,
            lacks_segment_space=journal.lacks_segment_space,
        )
        is_pruning = self._pruner is not None and self._pruner.is_pending
        is_near = usage.used_bytes > _reopen_bytes(settings)
        is_over = level is Level.FULL or (self._holds_for_budget and is_near)
        self._update_budget_hold(is_over=is_over)
        await self._update_reserve(usage, is_pruning=is_pruning)
        self._record_counted_denials()
        if is_pruning or is_over:
            self._sequencer.checkpoint_soon()  # sinks and pruner both wait for a checkpoint
        if self._holds_for_budget or self._holds_for_prune or journal.is_full:
            level = Level.FULL
        elif is_over:
            level = Level.LOW
        self._report(level, usage)
        wants_room = self._is_automatic and early_prune.excess_bytes(settings, usage) > 0
        if is_pruning or is_over or level is Level.FULL:
            self._period_s = 0.0
        else:
            self._period_s = TIGHT_PERIOD_S if wants_room or level is Level.LOW else PERIOD_S

    def _now_s(self) -> float:
        return self._clock().boot / NS_PER_MS / 1000

    def _update_budget_hold(self, *, is_over: bool) -> None:
        boundaries, current = self._sequencer.boundaries, self._journal.segment_number
        first = boundaries[0].segment if boundaries else current
        if not is_over or first == current:
            self._grace, self._holds_for_budget = None, False
            self._gate.lift_hold(holds.BUDGET_FULL.reason, HOLD_OWNER)
            return
        if self._grace is None or first >= self._grace[0]:
            self._grace = (current, self._now_s() + GRACE_S)
        if not self._is_automatic or self._now_s() >= self._grace[1]:
            self._holds_for_budget = True
            self._gate.place_hold(holds.BUDGET_FULL, HOLD_OWNER)

    async def _update_reserve(self, usage: DiskUsage, *, is_pruning: bool) -> None:
        is_cramped = usage.free_bytes < 2 * RESERVE_BYTES
        was_full = self._holds_for_prune or self._journal.is_full
        self._holds_for_prune = is_pruning and is_cramped and was_full
        if self._holds_for_prune:
            self._gate.place_hold(holds.DISK_FULL, HOLD_OWNER)
        else:
            self._gate.lift_hold(holds.DISK_FULL.reason, HOLD_OWNER)
        path = self._settings.dir / disk_usage.RESERVE
        segments_left = disk_usage.SEGMENTS_LEFT * self._settings.segment_bytes
        is_short = usage.free_bytes < RESERVE_BELOW_BYTES + segments_left
        with contextlib.suppress(OSError):  # the journal reports errors of the disk itself
            if is_pruning and is_cramped:
                await asyncio.to_thread(path.unlink, missing_ok=True)
            elif self._pruner is not None and is_short and not is_cramped:
                await asyncio.to_thread(_set_aside, path)

    def _record_counted_denials(self) -> None:
        if self._journal.is_full:
            return
        recorder, now = self._recorder, self._clock()
        may_write, first_ms = recorder.share.may_write_count(now), recorder.denials.first_ms
        if may_write:
            recorder.record_count(recorder.share.counter, now)
        is_due = may_write and first_ms is not None and now.wall - first_ms >= COUNT_PERIOD_MS
        if is_due or not holds.lacks_space(self._gate.snapshot):
            recorder.record_count(recorder.denials, now)

    def _measure_growth(self) -> space_forecast.Growth:
        recorder = self._recorder
        return self._meter.update(
            self._now_s(),
            self._journal.written_bytes,
            recorder.share.written_bytes,
            recorder.state_bytes,
        )

    def _update_forecast(self) -> None:
        usage, settings = self._usage, self._settings
        if usage is None:
            return
        growth, denial_room_bytes = self._measure_growth(), self._share.allowance_bytes
        bytes_per_s = growth.others + (growth.denials if denial_room_bytes > 0 else 0)
        capacity_bytes = disk_usage.capacity_bytes(usage, settings.disk_budget_bytes)
        left_s = space_forecast.seconds_left(
            0 if self._sequencer.space.is_full else capacity_bytes - usage.used_bytes,
            growth,
            denial_room_bytes,
            usage.full_segments,
            retention_s=settings.retention_ms / 1000,
            wall_s=self._clock().wall / 1000,
        )
        self._sequencer.space = replace(
            self._sequencer.space,
            growth_bytes_per_s=round(bytes_per_s),
            left_s=left_s,
            is_disk_limit=capacity_bytes != settings.disk_budget_bytes,
        )

    def _report(self, level: Level, usage: DiskUsage) -> None:
        self._sequencer.space = Space(
            used_bytes=usage.used_bytes,
            is_low=level is not Level.ENOUGH,
            is_full=level is Level.FULL,
            counted_denials=self._recorder.counted_denials,
            pruned_records=0 if self._pruner is None else self._pruner.log_start.pruned,
            prunes_at_budget=self._is_automatic and level is Level.ENOUGH,
        )
        self._usage = usage
        self._update_forecast()
        now_s = self._now_s()
        is_due = level in REPEAT_S and now_s - self._reported_s >= REPEAT_S[level]
        if level is not self.level or is_due:
            self.level, self._reported_s = level, now_s
            self._on_level(level, usage)


def _reopen_bytes(settings: sections.Audit) -> int:
    """Return the size at which a log that has used up its budget stops holding the gate.

    The size falls a little without pruning: a new checkpoint replaces its temporary file, and a
    full segment returns the rest of its reserved space. This must not open the gate. Automatic
    pruning frees only a quarter of the budget, so the gate does not wait for more than that.
    """
    room_bytes = max(settings.segment_bytes, 2 * segments.SLACK_BYTES)
    return settings.disk_budget_bytes - min(room_bytes, settings.disk_budget_bytes // 4)


def _set_aside(path: Path) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    descriptor = os.open(path, flags, segments.FILE_MODE)
    try:
        atomic_file.allocate(descriptor, RESERVE_BYTES)  # after an error, the next check repeats it
    finally:
        os.close(descriptor)
