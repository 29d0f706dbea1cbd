"""Searches and counts the records of a journal in one pass, without keeping them in memory.

* Nothing is verified.
* A line is parsed only if it contains the text of all requested fields, which most lines do not.
* Lines that are no valid records are counted and reported.
* A record that counts denials matches the conditions on decision, end and reason that one of these
  denials would match.
* Conditions on caller, tenant, model, tool, observe mode and tests select requests: they match a
  decision and its outcome. The other conditions then apply to each of these two records.
* Times are those in the records: the wall clock of the sidecar that wrote them.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from pathlib import Path

from sidecar.audit.format import counted_denials, log_start, segments
from sidecar.audit.read import journal_set, lookup, recorded_names, tail
from sidecar.audit.read.request_rate import RequestRate
from sidecar.core import canonical
from sidecar.core.decision import problem_records
from sidecar.core.log import record
from sidecar.core.log.record import (
    CALLER_ANNOTATION,
    MODEL_ANNOTATION,
    SERVED_MODEL_ANNOTATION,
    TEST_ANNOTATION,
    TOOL_ANNOTATION,
    DecisionRecord,
    OutcomeRecord,
    Record,
    StateChangeRecord,
)
from sidecar.core.reason import ProtocolError

PROGRESS_RECORDS = 50_000
MODELS_MAX = 10_000  # clients choose the names, so their number has no other limit
# four buckets between powers of two, so a duration is shown at most a quarter too high
PART_BITS = 2
_GAP_END = counted_denials.LINE_END
_OUTCOME_END = b'"type":"outcome","v":1}\n'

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
        subjects: Digests of one subject, one for each key.
        tenants: Digests of one tenant.
        model: A requested or served model, in any spelling that a halt of it covers.
        is_observed: Whether the request was let through only because of observe mode.
        is_test: Whether the request says that it is a test.
        first_index: Index of the first record of the log that can match.
        parent: Decision ID; matches its direct child decisions.
        ends: How requests ended; matches their outcomes, and for `deny` their decisions.
        action: `halt` or `clear`; matches orders of this kind.
        order: ID of an order; matches the order, and the clears that name it.
        requests: Decision IDs; matches these decisions and their outcomes.
        tool: A requested tool, in any letter case.
        caller: The verified name of a caller, in its normal form.
    """

    since: int | None = None
    until: int | None = None
    types: frozenset[str] = frozenset()
    decision: str | None = None
    reason: str | None = None
    route: str | None = None
    trace: str | None = None
    request: str | None = None
    subjects: frozenset[str] = frozenset()
    tenants: frozenset[str] = frozenset()
    model: str | None = None
    is_observed: bool | None = None
    is_test: bool | None = None
    first_index: int = 0
    parent: str | None = None
    ends: frozenset[str] = frozenset()
    action: str | None = None
    order: str | None = None
    requests: frozenset[str] | None = None
    tool: str | None = None
    caller: str | None = None

    @property
    def required_text(self) -> tuple[bytes, ...]:
        """Return the texts that each matching line contains, unless it counts denials."""
        return tuple(
            f'"{name}":'.encode() + canonical.encode(value)
            for name, value in self._field_values
            if value is not None
        )

    @property
    def has_name(self) -> bool:
        """Return whether a request must have a certain caller, tenant, model or tool."""
        names = (self.model, self.tool, self.caller)
        return bool(self.subjects or self.tenants) or any(name is not None for name in names)

    @property
    def selects_requests(self) -> bool:
        """Return whether there is a condition that `selects` checks."""
        return self.has_name or self.is_observed is not None or self.is_test is not None

    def selects(self, decision: DecisionRecord) -> bool:
        """Return whether a decision fulfils the conditions on its request."""
        annotations = decision.annotations or {}
        return (
            (not self.subjects or decision.subject_h in self.subjects)
            and (not self.tenants or decision.tenant_h in self.tenants)
            and (self.model is None or recorded_names.has_model(annotations, self.model))
            and (self.tool is None or recorded_names.has_tool(annotations, self.tool))
            and self.caller in (None, annotations.get(CALLER_ANNOTATION))
            and self.is_observed in (None, decision.is_observed)
            and self.is_test in (None, TEST_ANNOTATION in annotations)
        )

    def matches(self, record: Record) -> bool:
        """Return whether a record fulfils all conditions except those on its request."""
        if record.seq < self.first_index:
            return False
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
        if self.request is not None and self.request == problem_records.decision_id_in(record):
            del fields["decision_id"]
        if self.ends and _end(record) not in self.ends:
            return False
        return all(getattr(record, name, None) == value for name, value in fields.items())

    def count_unsearchable(self, record: Record) -> int:
        """Return how many denials a record counts that lack only the fields to match."""
        by_counts = replace(self, trace=None, parent=None)
        needs_request = self.has_name or self.is_test
        if (by_counts == self and not needs_request) or not by_counts.matches(record):
            return 0
        denials = counted_denials.denials_in(record)
        return sum(count for code, count in denials.items() if self.reason in (None, code))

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
            ("decision", self.decision),
            ("reason", self.reason),
            ("route", self.route),
            ("trace_id", self.trace),
            ("decision_id", self.request),
            ("parent_id", self.parent),
        )


class _SelectedRequests:
    """Follows the requests that a filter selects, from their decisions to their outcomes."""

    def __init__(self, record_filter: RecordFilter) -> None:
        self._filter = record_filter
        self._running: set[str] = set()
        # Only lines with one of these texts can be decisions about selected requests.
        self._texts = [one.encode() for one in record_filter.subjects or record_filter.tenants]
        # Without a condition that a request must meet, records about no request stay.
        self._keeps_others = not (
            record_filter.has_name or record_filter.is_observed or record_filter.is_test
        )

    def may_contain(self, line: bytes) -> bool:
        if line.endswith(_OUTCOME_END):
            return bool(self._running)
        return not self._texts or any(text in line for text in self._texts)

    def take(self, record: Record) -> bool:
        """Return whether the next record of the log belongs to the selection."""
        if isinstance(record, StateChangeRecord):
            return self._keeps_others
        if isinstance(record, OutcomeRecord):
            was_running = record.decision_id in self._running
            self._running.discard(record.decision_id)
            return was_running
        is_selected = self._filter.selects(record)
        if is_selected and record.decision == "permit":
            self._running.add(record.decision_id)
        return is_selected


@dataclass(slots=True)
class Stats:
    """Counters over the records of a journal.

    Attributes:
        records: Number of records by type.
        decisions: Number of decisions by decision, reason and route; reason and route may be empty.
        ended: Number of requests by outcome.
        counted_denials: Denials without a record of their own; `decisions` and `ended` have them.
        counted_by_rule: The same denials by reason and rule; the rule may be empty.
        beyond_share: Those of them that were counted because denials had used their share.
        unsearchable: Counted denials that might match, had they a record with the wanted fields.
        observed: Permits that were let through only because of observe mode.
        models: Number of decisions by requested model, for the first `MODELS_MAX` names.
        other_models: Decisions that name a further model.
        served_models, tools: Number of decisions by the model in the route table if that has
            another name, and by requested tool, for the first `MODELS_MAX` names.
        tests: Number of decisions by the tool that marked the request as a test.
        without_subject: Decisions that name no caller.
        unreadable: Number of lines that are no valid records.
        first, last: Earliest and latest time, ms since 1970; 0 without records.
        buckets: Number of permitted requests by duration.
        rate: Number of permitted requests by minute.
    """

    records: Counter[str] = field(default_factory=Counter)
    decisions: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    ended: Counter[str] = field(default_factory=Counter)
    counted_denials: int = 0
    counted_by_rule: Counter[tuple[str, str]] = field(default_factory=Counter)
    beyond_share: int = 0
    unsearchable: int = 0
    observed: int = 0
    models: Counter[str] = field(default_factory=Counter)
    other_models: int = 0
    served_models: Counter[str] = field(default_factory=Counter)
    tools: Counter[str] = field(default_factory=Counter)
    tests: Counter[str] = field(default_factory=Counter)
    without_subject: int = 0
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
            self.ended["deny"] += 1 if record.decision == "deny" else 0
            self._add_request(record)
        elif isinstance(record, OutcomeRecord):
            self.ended[record.outcome] += 1
            if not record.is_delegated:
                self.buckets[_bucket(record.dur_us)] += 1
        else:
            self._add_counted_denials(record, reason)

    def _add_counted_denials(self, record: StateChangeRecord, reason: str | None) -> None:
        for (code, rule), count in counted_denials.denials_by_rule(record).items():
            if reason in (None, code):
                self.decisions["deny", code, ""] += count
                self.ended["deny"] += count
                self.counted_denials += count
                self.counted_by_rule[code, rule] += count
                if counted_denials.is_beyond_share(record):
                    self.beyond_share += count

    def _add_request(self, decision: DecisionRecord) -> None:
        if decision.is_observed:
            self.observed += 1
        if decision.subject_h is None:
            self.without_subject += 1
        annotations = decision.annotations or {}
        if (tool := annotations.get(TEST_ANNOTATION)) is not None:
            self.tests[tool] += 1
        if (model := annotations.get(MODEL_ANNOTATION)) is not None:
            if model in self.models or len(self.models) < MODELS_MAX:
                self.models[model] += 1
            else:
                self.other_models += 1
        for key, counts in (
            (SERVED_MODEL_ANNOTATION, self.served_models),
            (TOOL_ANNOTATION, self.tools),
        ):
            name = annotations.get(key)
            if name is not None and (name in counts or len(counts) < MODELS_MAX):
                counts[name] += 1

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
        stats: Counts the lines that are no valid records, and the denials that can't be searched.

    Raises:
        ProtocolError: a segment is missing.
        OSError: the folder cannot be read.
    """
    required_text, count, size = record_filter.required_text, 0, 0
    selected = _SelectedRequests(record_filter) if record_filter.selects_requests else None
    for line in segments.lines(folder):
        count, size = count + 1, size + len(line)
        if progress is not None and count % PROGRESS_RECORDS == 0:
            progress(count, size)
        if not line.endswith(b"\n"):
            continue  # the record that is being written has no newline yet
        if selected is not None:
            may_match = selected.may_contain(line)
        else:
            may_match = all(word in line for word in required_text)
        is_gap = line.endswith(_GAP_END)
        if not (may_match or is_gap):
            continue
        try:
            parsed = record.parse(line[:-1])
        except ProtocolError:
            if stats is not None:
                stats.unreadable += 1
            continue
        if is_gap and stats is not None:
            stats.unsearchable += record_filter.count_unsearchable(parsed)
        if (selected is None or selected.take(parsed)) and record_filter.matches(parsed):
            yield line[:-1], parsed


def first_new_indexes(logs: Sequence[Path]) -> dict[Path, int]:
    """Return for each log the index of its first record that no other of the logs has.

    An archive and the pruned journal of the same log overlap. Their common records must count once.

    Raises:
        OSError: a log cannot be read.
    """
    copies: dict[str, list[Path]] = {}
    for log in logs:
        copies.setdefault(journal_set.claimed_name(log), []).append(log)
    indexes = dict.fromkeys(logs, 0)
    for same in copies.values():
        with contextlib.suppress(ProtocolError):  # the search reports a damaged log
            for older, newer in pairwise(sorted(same, key=lambda log: log_start.read(log).pruned)):
                for line in tail.last_lines(older, 1)[0]:
                    index = record.parse(line).seq
                    if line in lookup.lines_between(newer, index, index + 1):
                        indexes[newer] = index + 1
    return indexes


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
