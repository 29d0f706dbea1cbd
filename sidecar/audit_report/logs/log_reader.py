"""Verifies the copies of one log, and notes what is needed to judge whether it is complete.

Each copy is read once. The memory does not grow with the number of records.
"""

from bisect import bisect
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import combinations

from sidecar.audit.format import checkpoints, counted_denials
from sidecar.audit.read import verifier
from sidecar.audit.read.verifier import RecordCallback, VerificationReport
from sidecar.audit_report.logs.copies import Copy, LogCopies
from sidecar.audit_report.logs.remembered import Remembered, from_peer
from sidecar.audit_report.logs.section import Comparison, RecordPlace, Requests
from sidecar.audit_report.period import Period
from sidecar.core import canonical
from sidecar.core.log import merkle
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import DecisionRecord, Record, StateChangeRecord

Progress = Callable[[int, int], None]  # number of records and bytes so far

_NEVER = 2**63


@dataclass(frozen=True, slots=True)
class Hole:
    """Pruned records that none of the copies contains.

    Attributes:
        first: Index of the first of them.
        after_ms: Time of the record before them; None at the start of the log.
        following: The record after them.
    """

    first: int
    after_ms: int | None
    following: RecordPlace


class LogReader:
    """Reads one log.

    Args:
        log: Its copies.
        key: The key that must have signed its checkpoints, or None if none is known.
        remembered: What the log is going to be compared with.
        period: The records of this period are counted.
        marks: Times in ascending order, for `last_permits`.

    Attributes:
        reports: The result for each copy, in the order of `log.copies`.
        oldest: The first record, whatever its time. `newest` is the last one.
        first: The first record in the period. `last` is the last one.
        beyond: The record that follows `last` and is later than the period, or None.
        first_unsigned: The first record that the checkpoint of the longest copy does not cover.
        cosigned: The unverified checkpoint with cosignatures beside the longest copy, or None.
        issuers: The keys of the beats that the permits rest on.
        last_permits: Index of a mark -> time of the last permit between the previous mark and it.
        pruned_before: Size of a pruned log -> time after all its pruned records.
    """

    def __init__(
        self,
        log: LogCopies,
        key: NoteKey | None,
        remembered: Sequence[Remembered],
        period: Period,
        marks: Sequence[int] = (),
    ) -> None:
        self.log, self.key, self.remembered = log, key, remembered
        self.reports: list[VerificationReport] = []
        self.holes: list[Hole] = []
        self.pruned_before: dict[int, int] = {}
        self.oldest: Record | None = None
        self.newest: Record | None = None
        self.first: Record | None = None
        self.last: Record | None = None
        self.beyond: Record | None = None
        self.first_unsigned: Record | None = None
        self.cosigned: Remembered | None = None
        self.issuers: set[str] = set()
        self.last_permits: dict[int, int] = {}
        self._marks = marks
        self.records = 0
        self._period = period
        self._since = -1 if period.since_ms is None else period.since_ms
        self._until = _NEVER if period.until_ms is None else period.until_ms
        self._permitted = self._observed = self._denied = self._next = 0
        self._stated_size = log.used[-1].signed
        self._receipts = {one.size - 1 for one in remembered if one.kind == "receipt"}
        self._leaves: dict[int, bytes] = {}

    def read(
        self,
        on_record: RecordCallback | None,
        after_fault: RecordCallback | None,
        progress: Progress | None,
    ) -> None:
        """Verify all copies, and pass each record of the log to `on_record` once, in order.

        The records after a fault are counted too, and passed to `after_fault`.

        Raises:
            OSError: a file cannot be read.
        """
        log = self.log
        sizes = {one.size for one in self.remembered if one.kind != "receipt"}
        cosigned = checkpoints.read_cosigned_raw(log.last_folder) or b""
        self.cosigned = next(iter(from_peer(cosigned, checkpoints.COSIGNED)), None)
        sizes |= set() if self.cosigned is None else {self.cosigned.size}
        sizes |= {size for copy in log.copies for size in (copy.pruned, copy.signed)}
        ends = [0] * len(log.spare)
        ends += [
            min(old.signed, new.pruned) for old, new in zip(log.used, log.used[1:], strict=False)
        ]
        for copy, end in zip(log.copies, [*ends, _NEVER], strict=True):
            report = verifier.verify(
                copy.folder,
                self.key,
                progress,
                partial(self._taker, end, on_record),
                after_fault=partial(self._take_unverified, end, after_fault),
                sizes=sizes,
            )
            if report.fault is not None:
                report.fault.where = report.fault.where.replace(str(copy.folder), copy.shown)
            self.reports.append(report)

    def _take_unverified(self, end: int, on_record: RecordCallback | None, record: Record) -> None:
        if record.seq < end:
            self._count(record)
            if on_record is not None:
                on_record(record)

    def _taker(self, end: int, on_record: RecordCallback | None) -> RecordCallback:
        """Return the callback for the records before the index `end`.

        If the journal is pruned meanwhile, the verifier starts again. The callback then skips the
        records that it has seen.
        """

        def take(record: Record) -> None:
            index = record.seq
            if not self._next <= index < end:
                return
            if index > self._next:
                after_ms = None if self.newest is None else self.newest.ts
                self.holes.append(Hole(self._next, after_ms, place(record)))
            self._next, self.newest = index + 1, record
            if self.oldest is None:
                self.oldest = record
            if index == self._stated_size:
                self.first_unsigned = record
            if index in self._receipts:
                self._leaves[index] = merkle.leaf_hash(canonical.dump(record))
            self._count(record)
            if on_record is not None:
                on_record(record)

        return take

    def _count(self, record: Record) -> None:
        if type(record) is StateChangeRecord:
            self._add_state_change(record)
        elif type(record) is DecisionRecord and record.decision == "permit":
            self.last_permits[bisect(self._marks, record.ts)] = record.ts
            if record.beat is not None:
                self.issuers.add(record.beat.issuer)
        if record.ts >= self._until:
            self.beyond = self.beyond or record
        elif record.ts >= self._since:
            self.records += 1
            self.first, self.last, self.beyond = self.first or record, record, None
            if type(record) is DecisionRecord:
                if record.decision == "deny":
                    self._denied += 1
                elif record.is_observed:
                    self._observed += 1
                else:
                    self._permitted += 1

    def _add_state_change(self, record: StateChangeRecord) -> None:
        if record.ts in self._period:
            self._denied += sum(counted_denials.denials_in(record).values())
        size, before_ms = record.detail.get("size"), record.detail.get("before")
        for hole in self.holes if record.type == "prune" else ():
            if hole.following.index == size and isinstance(before_ms, int):
                self.pruned_before[hole.following.index] = before_ms

    @property
    def requests(self) -> Requests:
        """The decisions of the period."""
        return Requests(self._permitted, self._observed, self._denied)

    @property
    def report(self) -> VerificationReport:
        """The result for the longest copy."""
        return self.reports[-1]

    @property
    def signed_size(self) -> int:
        """The number of records that the checkpoint of the longest copy confirms."""
        signed = self.report.checkpoint
        return 0 if signed is None or self.report.fault is not None else signed.size

    def compare(self, remembered: Remembered) -> Comparison:
        """Return whether the log contains what somebody remembers. No signature is checked."""
        if remembered.size > self.report.size:
            return "beyond the end"
        if remembered.kind == "receipt":
            found = self._leaves.get(remembered.size - 1)
        else:
            roots = (report.roots.get(remembered.size) for report in reversed(self.reports))
            found = next(filter(None, roots), None) if remembered.size else merkle.EMPTY_ROOT
        if found is None:
            return "pruned"
        return "matches" if found == remembered.digest else "differs"

    def find_fork(self) -> tuple[Copy, Copy, int] | None:
        """Return two copies that signed different records, and a size at which they differ."""
        signed = [
            (copy, report.roots, report.checkpoint.size)
            for copy, report in zip(self.log.copies, self.reports, strict=True)
            if report.fault is None and report.checkpoint is not None
        ]
        for (one, roots, size), (other, other_roots, other_size) in combinations(signed, 2):
            for common in sorted(roots.keys() & other_roots.keys()):
                if common <= min(size, other_size) and roots[common] != other_roots[common]:
                    return one, other, common
        return None


def place(record: Record) -> RecordPlace:
    """Return the index and the time of a record."""
    return RecordPlace(record.seq, record.ts)
