"""Holds the gate while records wait too long for a checkpoint or for cosignatures.

The limits come from the epoch and from the profile and policy that it names. The strictest one
applies.

* The age of a record is an upper bound: it counts from the last check before the record was seen.
  While no record waits, nothing is checked, and the next record counts from `PERIOD_S` before it.
  Records that an earlier process left uncovered count from when the checkpoint file was written.
* Both holds are passing: they end when everything that was late is covered. The records that a hold
  itself writes when it starts and ends never count as late. Otherwise a log without traffic would
  hold its own gate again and again.
* A checkpoint counts as acknowledged when the log's own key and enough of the current witnesses
  have signed it. The process that writes the log verifies this, whichever process fetched the
  cosignatures.
* The file is read in a thread that the checks do not wait for. If the disk hangs, the records
  simply grow older.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable
from pathlib import Path

from sidecar.audit.format import checkpoints
from sidecar.audit.news import News
from sidecar.audit.write.journal import Journal
from sidecar.core.decision.snapshot import Hold, HoldKind, Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.clock import Clock

PERIOD_S = 0.1
MARKS_MAX = 1024


class RecordAges:
    """Estimates the age of records from the size of the log at different times.

    Args:
        records: Number of records at the beginning.
        oldest: When the first of them was written at the earliest.
    """

    def __init__(self, records: int, oldest: BootNs) -> None:
        self._marks = deque([(oldest, records)])  # (not older than, number of records)
        self._count = records
        self._updated = oldest

    def update(self, records: int, now: BootNs) -> None:
        """Take over the current number of records."""
        if records > self._count:
            self._marks.append((self._updated, records))
            self._count = records
        self._updated = now
        if len(self._marks) > MARKS_MAX:
            # Keep every second mark. Records of a removed mark get the age of the mark before it.
            marks = list(self._marks)
            pairs = zip(marks[::2], [*marks[1::2], marks[-1]], strict=False)
            self._marks = deque((older[0], newer[1]) for older, newer in pairs)

    def unchanged_until(self, time: BootNs) -> None:
        """Take over that no record has been added since the last update, up to a given time."""
        self._updated = max(self._updated, time)

    def exempt(self, records: int) -> None:
        """Take over the number of records, but never count the new ones as late."""
        self._count = max(self._count, records)

    def waiting_since(self, covered: int) -> BootNs | None:
        """Return since when a record after the first `covered` ones exists, or None.

        `covered` must never decrease.
        """
        while self._marks and self._marks[0][1] <= covered:
            self._marks.popleft()
        return self._marks[0][0] if self._marks else None


class CheckpointLag:
    """Checks the age of unsigned and of unacknowledged records in one log.

    Args:
        journal: A recovered journal.
        key: Key of the log.
        checkpoint: Returns the newest durable checkpoint, or None.
        snapshot: Returns the current snapshot of the gate.
        place_hold: Places a hold at the gate.
        lift_hold: Lifts a passing hold.
        clock: Both clocks.
        has_witnesses: Whether to read cosigned checkpoints even if no epoch requires them.
    """

    def __init__(
        self,
        journal: Journal,
        key: NoteKey,
        *,
        checkpoint: Callable[[], Checkpoint | None],
        snapshot: Callable[[], Snapshot],
        place_hold: Callable[[Hold], None],
        lift_hold: Callable[[Reason], None],
        clock: Clock,
        has_witnesses: bool,
    ) -> None:
        self._journal = journal
        self._key = key
        self._checkpoint = checkpoint
        self._snapshot = snapshot
        self._place_hold = place_hold
        self._lift_hold = lift_hold
        self._clock = clock
        self._has_witnesses = has_witnesses
        now = clock()
        recovered = 0 if journal.recovery is None else journal.recovery.chain.tree.size
        self._signed = RecordAges(
            recovered, _written_at(journal.folder / checkpoints.CHECKPOINT, now)
        )
        self._cosigned = RecordAges(
            recovered, _written_at(journal.folder / checkpoints.COSIGNED, now)
        )
        self._signed.update(recovered, now.boot)
        self._cosigned.update(recovered, now.boot)
        self._acked = 0
        self._read_version: tuple[object, ...] = ()
        self._placed: set[Reason] = set()
        self._news = News()  # another epoch, or a record after a rest
        self._is_resting = False
        self._limits_from = self._snapshot()

    @property
    def acked(self) -> int:
        """Return the number of records under the newest checkpoint with enough cosignatures."""
        return self._acked

    def on_snapshot(self, snapshot: Snapshot) -> None:
        """Check at once when another epoch is in force."""
        before, self._limits_from = self._limits_from, snapshot
        # A worker gets another object for the same epoch with each snapshot.
        is_same = snapshot.epoch is before.epoch or snapshot.epoch == before.epoch
        if not (
            is_same and snapshot.profile is before.profile and snapshot.policy is before.policy
        ):
            self._news.announce()

    async def run(self) -> None:
        """Check periodically while records wait, until cancelled."""
        loop = asyncio.get_running_loop()
        reading: asyncio.Future[None] | None = None
        self._journal.also_on_work(self._on_work)
        while True:
            seen = self._news.count
            if reading is None and self._must_read_cosigned():
                now, witnesses = self._clock().wall, self._snapshot().witness_policy
                reading = loop.run_in_executor(None, self._read_cosigned, witnesses, now)
            if reading is not None:
                done, _ = await asyncio.wait([reading], timeout=PERIOD_S)
                reading = None if done else reading
            self.check(self._clock())
            self._is_resting = self._is_all_covered()
            await self._news.wait(seen, None if self._is_resting else PERIOD_S)

    def _is_all_covered(self) -> bool:
        checkpoint = self._checkpoint()
        is_signed = checkpoint is not None and checkpoint.size == self._journal.seq
        # The journal announces a record only if it has handed over all earlier ones.
        is_quiet = is_signed and not self._journal.unsequenced
        return is_quiet and not self._placed and not self._must_read_cosigned()

    def _on_work(self) -> None:
        if self._is_resting:
            self._is_resting = False
            before = BootNs(self._clock().boot - int(PERIOD_S * 1000 * NS_PER_MS))
            self._signed.unchanged_until(before)
            self._cosigned.unchanged_until(before)
            self._news.announce()

    def _must_read_cosigned(self) -> bool:
        is_required = self._snapshot().audit_lag_limits.unacked_ms > 0
        return (is_required or self._has_witnesses) and self._acked < self._journal.seq

    def check(self, now: Now) -> None:
        """Place or lift the holds."""
        records = self._journal.seq
        self._signed.update(records, now.boot)
        self._cosigned.update(records, now.boot)
        checkpoint, limits = self._checkpoint(), self._snapshot().audit_lag_limits
        unsigned_since = self._signed.waiting_since(0 if checkpoint is None else checkpoint.size)
        unacked_since = self._cosigned.waiting_since(self._acked)
        self._update_hold(Reason.CHECKPOINT_STALE, unsigned_since, limits.unsigned_ms, now)
        self._update_hold(Reason.CHECKPOINT_UNACKED, unacked_since, limits.unacked_ms, now)

    def _update_hold(self, reason: Reason, since: BootNs | None, limit_ms: int, now: Now) -> None:
        is_late = bool(limit_ms) and since is not None and now.boot - since > limit_ms * NS_PER_MS
        if is_late == (reason in self._placed):
            return
        if is_late:
            self._placed.add(reason)
            self._place_hold(Hold(reason, HoldKind.PASSING))
        else:
            self._placed.discard(reason)
            self._lift_hold(reason)
        self._signed.exempt(self._journal.seq)
        self._cosigned.exempt(self._journal.seq)

    def _read_cosigned(self, witnesses: WitnessPolicy, now: WallMs) -> None:
        """Read how many records witnesses have acknowledged. Runs in a thread."""
        path = self._journal.folder / checkpoints.COSIGNED
        # An unreadable file acknowledges nothing. The process that writes it reports the problem.
        with contextlib.suppress(OSError, ProtocolError):
            status = path.stat()
            version = (status.st_ino, status.st_mtime_ns, status.st_size, witnesses)
            if version != self._read_version:
                checkpoint = checkpoints.read_cosigned(
                    self._journal.folder, self._key, witnesses, now
                )
                self._read_version = version
                self._acked = max(self._acked, 0 if checkpoint is None else checkpoint.size)


def _written_at(path: Path, now: Now) -> BootNs:
    """Return when a file was written, on the boot clock; 0 if it does not exist."""
    try:
        wall_ms = path.stat().st_mtime_ns // NS_PER_MS
    except OSError:
        return BootNs(0)
    return BootNs(now.boot - max(0, now.wall - wall_ms) * NS_PER_MS)
