"""Searches and counts the records of a journal in one pass, without keeping them in memory.

* Nothing is verified.
* A line is parsed only if it contains the text of all requested fields, which most lines do not.
* Lines that are no valid records are counted and reported.
* A record that counts denials matches the conditions on decision, end and reason that one of these
  denials would match.
* Times are those in the records: the wall clock of the sidecar that wrote them.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.audit.format import counted_denials, segments
from sidecar.audit.read.request_rate import RequestRate
from sidecar.core import canonical
from sidecar.core.log import record
from sidecar.core.log.record import DecisionRecord, OutcomeRecord, Record, StateChangeRecord
from sidecar.core.reason import ProtocolError

PROGRESS_RECORDS = 50_000
# four buckets between powers of two, so a duration is shown at most a quarter too high
PART_BITS = 2
_GAP_END = f'"type":"{counted_denials.TYPE}","v":1}}\n'.encode()

Progress = Callable[[int, int], None]  # number of records and bytes so far


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """Conditions on a record. A field without a value matches every record.

    Attributes:
        since: Earliest time, ms since 1970.
        until: End of the time range (exclusive), ms since 1970.
        types: Types of records, such as decision, outcome or halt. A sidecar gives the records of
            clears the type `halt`; they match `clear` too.
        decision: `permit` or `deny`.
        reason: Reason code, such as `EG102`.
        route: Name of the route.
        trace: W3C trace ID.
        request: Decision ID; matches the decision and its outcome.
        subject: Digest of the subject.
        tenant: Digest of the tenant.
        parent: Decision ID; matches its direct child decisions.
        ends: How requests ended; matches their outcomes, and for `deny` their decisions.
        action: `halt` or `clear`; matches orders of this kind.
        order: ID of an order; matches the order, and the clears that name it.
        requests: Decision IDs; matches these decisions and their outcomes.
    """

    since: int | None = None
    until: int | None = None
    types: frozenset[str] = frozenset()
    decision: str | None = None
    reason: str | None = None
    route: str | None = None
    trace: str | None = None
    request: str | None = None
    subject: str | None = None
    tenant: str | None = None
    parent: str | None = None
    ends: frozenset[str] = frozenset()
    action: str | None = None
    order: str | None = None
    requests: frozenset[str] | None = None

    @property
    def required_text(self) -> tuple[bytes, ...]:
        """Return the texts that each matching line contains, unless it counts denials."""
        return tuple(
            f'"{name}":'.encode() + canonical.encode(value)
            for name, value in self._field_values
            if value is not None
        )

    def matches(self, record: Record) -> bool:
        """Return whether a record fulfils all conditions."""
        if self.since is not None and record.ts < self.since:
            return False
        if self.until is not None and record.ts >= self.until:
            return False
        if self.types and self.types.isdisjoint((record.type, _action(record))):
            return False
        if self.requests is not None and getattr(record, "decision_id", "") not in self.requests:
            return False
        if not self._matches_order(record):
            return False
        fields = {name: value for name, value in self._field_values if value is not None}
        if denials := counted_denials.denials_in(record):
            wants_denials = fields.pop("decision", "deny") == "deny"
            has_reason = fields.pop("reason", None) in (None, *denials)
            return wants_denials and has_reason and not fields and "deny" in (self.ends or {"deny"})
        if self.ends and _end(record) not in self.ends:
            return False
        return all(getattr(record, name, None) == value for name, value in fields.items())

    def _matches_order(self, record: Record) -> bool:
        if self.action is None and self.order is None:
            return True
        action = _action(record)
        if action is None or not isinstance(record, StateChangeRecord):
            return False
        names = (None, record.detail.get("id"), record.detail.get("clears"))
        return self.action in (None, action) and self.order in names

    @property
    def _field_values(self) -> tuple[tuple[str, str | None], ...]:
        return (
            ("decision", self.decision), ("reason", self.reason), ("route", self.route),
            ("trace_id", self.trace), ("decision_id", self.request),
            ("subject_h", self.subject), ("tenant_h", self.tenant), ("parent_id", self.parent),
        )  # fmt: skip


@dataclass(slots=True)
class Stats:
    """Counters over the records of a journal.

    Attributes:
        records: Number of records by type.
        decisions: Number of decisions by decision, reason and route; reason and route may be empty.
        ended: Number of requests by outcome.
        counted_denials: Denials without a record of their own; `decisions` and `ended` have them.
        unreadable: Number of lines that are no valid records.
        first, last: Earliest and latest time, ms since 1970; 0 without records.
        buckets: Number of permitted requests by duration.
        rate: Number of permitted requests by minute.
    """

    records: Counter[str] = field(default_factory=Counter)
    decisions: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    ended: Counter[str] = field(default_factory=Counter)
    counted_denials: int = 0
    unreadable: int = 0
    first: int = 0
    last: int = 0
    buckets: Counter[int] = field(default_factory=Counter)
    rate: RequestRate = field(default_factory=RequestRate)

    def add(self, record: Record, reason: str | None = None) -> None:
        """Count a record. Of the denials that it counts, take only those with `reason`, if set."""
        self.records[record.type] += 1
        self.rate.add(record)
        self.first = min(self.first or record.ts, record.ts)
        self.last = max(self.last, record.ts)
        if isinstance(record, DecisionRecord):
            self.decisions[record.decision, record.reason or "", record.route or ""] += 1
            self.ended["deny"] += record.decision == "deny"
        elif isinstance(record, OutcomeRecord):
            self.ended[record.outcome] += 1
            if not record.is_delegated:
                self.buckets[_bucket(record.dur_us)] += 1
        for code, count in counted_denials.denials_in(record).items():
            if reason in (None, code):
                self.decisions["deny", code, ""] += count
                self.ended["deny"] += count
                self.counted_denials += count

    def percentile_us(self, share: float) -> int | None:
        """Return the duration that a share of the permitted requests did not exceed, or None.

        Args:
            share: Share of the requests, from 0 to 1.
        """
        total = sum(self.buckets.values())
        remaining = share * total
        for bucket in sorted(self.buckets):
            remaining -= self.buckets[bucket]
            if remaining <= 0:
                return _upper_us(bucket)
        return None


def search(
    folder: Path,
    record_filter: RecordFilter,
    progress: Progress | None = None,
    stats: Stats | None = None,
) -> Iterator[tuple[bytes, Record]]:
    """Yield the matching records, oldest first, as pairs of line and parsed record.

    Args:
        folder: Folder of the journal; it may be in use.
        record_filter: The conditions.
        progress: Called from time to time.
        stats: Counts the lines that are no valid records.

    Raises:
        ProtocolError: a segment is missing.
        OSError: the folder cannot be read.
    """
    required_text, count, size = record_filter.required_text, 0, 0
    for line in segments.lines(folder):
        count, size = count + 1, size + len(line)
        if progress is not None and count % PROGRESS_RECORDS == 0:
            progress(count, size)
        if not line.endswith(b"\n"):
            continue  # the record that is being written has no newline yet
        if not all(word in line for word in required_text) and not line.endswith(_GAP_END):
            continue
        try:
            parsed = record.parse(line[:-1])
        except ProtocolError:
            if stats is not None:
                stats.unreadable += 1
            continue
        if record_filter.matches(parsed):
            yield line[:-1], parsed


def _action(record: Record) -> str | None:
    """Return `halt` or `clear` for the record of an order, and None for other records."""
    if not isinstance(record, StateChangeRecord) or record.type not in ("halt", "clear"):
        return None
    return "clear" if record.detail.get("action") == "clear" else record.type


def _end(record: Record) -> str | None:
    """Return how a request ended if this is its last record, otherwise None."""
    if isinstance(record, OutcomeRecord):
        return record.outcome
    return "deny" if isinstance(record, DecisionRecord) and record.decision == "deny" else None


def _bucket(value_us: int) -> int:
    value_us = max(value_us, 1)
    whole = value_us.bit_length() - 1
    return (whole << PART_BITS) + (value_us << PART_BITS >> whole) - (1 << PART_BITS)


def _upper_us(bucket: int) -> int:
    whole, part = bucket >> PART_BITS, bucket & ((1 << PART_BITS) - 1)
    return (part + 1 + (1 << PART_BITS)) << whole >> PART_BITS
