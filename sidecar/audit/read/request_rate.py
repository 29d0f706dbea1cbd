"""Finds the minute in which a sidecar permitted the most requests."""

from collections import Counter
from dataclasses import dataclass, field

from sidecar.core.log.record import DecisionRecord, Record

# The trace IDs of `epochgate bench` begin with these digits, so that its own load is not counted.
BENCH_TRACE_PREFIX = "e90c6a7ebe9c"
MINUTE_MS = 60_000


@dataclass(frozen=True, slots=True)
class Minute:
    """The start of a minute in ms since 1970, and the number of permitted requests in it."""

    start_ms: int
    requests: int

    @property
    def per_s(self) -> float:
        """Requests per second."""
        return self.requests * 1000 / MINUTE_MS


@dataclass(slots=True)
class RequestRate:
    """Counts permits by minute. The records may come from the logs of several workers."""

    _minutes: Counter[int] = field(default_factory=Counter)

    def add(self, record: Record) -> None:
        """Count a record if it permits the request of a real client."""
        if (
            isinstance(record, DecisionRecord)
            and record.decision == "permit"
            and not (record.trace_id or "").startswith(BENCH_TRACE_PREFIX)
        ):
            self._minutes[record.ts - record.ts % MINUTE_MS] += 1

    @property
    def busiest(self) -> Minute | None:
        """The minute with the most permits, or None if there are none."""
        return next((Minute(*top) for top in self._minutes.most_common(1)), None)
