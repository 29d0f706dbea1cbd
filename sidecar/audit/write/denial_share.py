"""Limits the space that denials take in a log, so that denied clients cannot close the gate.

Denials may take a quarter of the capacity of a log, which is its budget, or the room on its disk if
that is less. This share has three parts:

* `RECORDS_SHARE`: each denial gets a record. This ends earlier if the log is short of space.
* `EXAMPLES_SHARE`: after that, only the first denial of each reason and rule in a period gets a
  record. A flood of one kind therefore does not hide what other denials look like.
* `COUNTS_SHARE`: all other denials are counted, and one record in each period has the numbers.

The periods of the last two parts begin at `PERIOD_MS`, and double `DOUBLINGS` times while the part
fills. The last period lasts centuries, so no flood exceeds the share, however long it goes on.

All of this follows from the records that are in the log. A restart therefore gives denials no new
space, and pruning returns the space of the removed records.
"""

import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace

from sidecar.audit.format import counted_denials
from sidecar.audit.write import disk_usage
from sidecar.audit.write.disk_usage import DiskUsage
from sidecar.core.instant import NS_PER_MS, Now

RECORDS_SHARE = 0.2
EXAMPLES_SHARE = COUNTS_SHARE = 0.025
EXAMPLES_BELOW_PERCENT = 90  # a fuller log keeps the rest of its space for permits
PERIOD_MS = 4_000
DOUBLINGS = 32

_DENIAL_TEXT = b',"decision":"deny","decision_id":"'  # the keys of a record are sorted


@dataclass(slots=True)
class DenialBytes:
    """The space that denials take in a segment, or in a whole log.

    Attributes:
        records: Size of their own records.
        counts: Size of the records that count them.
    """

    records: int = 0
    counts: int = 0

    def add_line(self, line: bytes) -> None:
        """Add the size of a line of the log, with its newline, if it is about denials."""
        if _DENIAL_TEXT in line:
            self.records += len(line)
        elif line.endswith(counted_denials.LINE_END):
            self.counts += len(line)


class DenialShare:
    """Decides which denials get a record, and when the count of the others is written.

    All denials get a record until `limit` is called.

    Args:
        by_segment: The space that denials take in the log so far, by segment number.

    Attributes:
        counter: Counts the denials that get no record.
        allowance_bytes: Further space for records of all denials; 0 or less if there is none.
        written_bytes: Size of the records about denials that this process has written.
    """

    def __init__(self, by_segment: Mapping[int, DenialBytes]) -> None:
        self.counter = counted_denials.DenialCounter(counted_denials.SHARE)
        self.allowance_bytes = self._examples_allowance_bytes = self._capacity_bytes = sys.maxsize
        self.written_bytes = 0
        self._by_segment = {number: replace(taken) for number, taken in by_segment.items()}
        self._taken = DenialBytes(
            sum(one.records for one in by_segment.values()),
            sum(one.counts for one in by_segment.values()),
        )
        self._examples: set[tuple[str, str | None]] = set()  # reason and rule, in this period
        self._examples_since_ns = 0
        self._counted_at_ns: int | None = None

    def limit(self, usage: DiskUsage, budget_bytes: int, segment_bytes: int) -> None:
        """Set the space that further denials may take from a measurement of the log.

        Args:
            usage: The measured usage.
            budget_bytes: Space that the log may use; 0 if it is unlimited.
            segment_bytes: Size of a full segment.
        """
        self._capacity_bytes = capacity = disk_usage.capacity_bytes(usage, budget_bytes)

        def room_bytes(share: float, below_percent: int) -> int:
            highest = capacity * below_percent // 100
            if budget_bytes:  # a record can cause the log to reserve a whole further segment
                highest = min(highest, budget_bytes - segment_bytes)
            return min(int(capacity * share) - self._taken.records, highest - usage.used_bytes)

        self.allowance_bytes = room_bytes(RECORDS_SHARE, disk_usage.LOW_PERCENT)
        self._examples_allowance_bytes = room_bytes(
            RECORDS_SHARE + EXAMPLES_SHARE, EXAMPLES_BELOW_PERCENT
        )

    def forget_pruned(self, first_segment: int) -> None:
        """Give back the space of the denials in earlier segments, from the next `limit` on."""
        for number in [number for number in self._by_segment if number < first_segment]:
            pruned = self._by_segment.pop(number)
            self._taken.records -= pruned.records
            self._taken.counts -= pruned.counts

    def admit(self, code: str, rule: str | None, now: Now) -> bool:
        """Return whether a denial gets a record. If it does not, count it."""
        if self.allowance_bytes > 0:
            return True
        if self._examples_allowance_bytes > 0:
            examples_bytes = self._taken.records - self._capacity_bytes * RECORDS_SHARE
            period_ns = self._period_ns(examples_bytes, EXAMPLES_SHARE)
            if not self._examples or now.boot - self._examples_since_ns >= period_ns:
                self._examples, self._examples_since_ns = set(), now.boot
            if (code, rule) not in self._examples:
                self._examples.add((code, rule))
                return True
        self.counter.add(code, now.wall, rule)
        return False

    def add_record(self, segment: int, size: int) -> None:
        """Charge the record of a denial with this size in bytes."""
        self._in_segment(segment).records += size
        self._taken.records += size
        self.written_bytes += size
        self.allowance_bytes -= size
        self._examples_allowance_bytes -= size

    def add_count(self, segment: int, size: int, now: Now) -> None:
        """Charge a record that counts denials, and begin the next period."""
        self._in_segment(segment).counts += size
        self._taken.counts += size
        self.written_bytes += size
        self._counted_at_ns = now.boot

    @property
    def has_room_for_count(self) -> bool:
        """Return whether the records that count denials have not used up their part."""
        return self._taken.counts < self._capacity_bytes * COUNTS_SHARE

    def may_write_count(self, now: Now) -> bool:
        """Return whether the period since the last record that counts denials is over."""
        if self._counted_at_ns is None:
            return self.has_room_for_count
        return now.boot - self._counted_at_ns >= self._period_ns(self._taken.counts, COUNTS_SHARE)

    def _period_ns(self, taken_bytes: float, share: float) -> int:
        filled = min(max(taken_bytes, 0) / max(self._capacity_bytes * share, 1), 1)
        return PERIOD_MS * NS_PER_MS << int(filled * DOUBLINGS)

    def _in_segment(self, segment: int) -> DenialBytes:
        taken = self._by_segment.get(segment)
        if taken is None:
            taken = self._by_segment[segment] = DenialBytes()
        return taken
