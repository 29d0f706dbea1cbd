"""Counts requests over time in a bounded number of buckets, without knowing the span in advance."""

from sidecar.audit_report.decisions.section import Bucket, Timeline

BUCKETS_MAX = 100
PERMITTED, OBSERVED, DENIED = range(3)

_S, _MINUTE, _HOUR = 1000, 60_000, 3_600_000
# Each width is a multiple of the one before, so that buckets can be joined. Longer ones double.
_WIDTHS_MS = (
    100,
    500,
    _S,
    2 * _S,
    10 * _S,
    30 * _S,
    _MINUTE,
    2 * _MINUTE,
    10 * _MINUTE,
    30 * _MINUTE,
    _HOUR,
    2 * _HOUR,
    6 * _HOUR,
    12 * _HOUR,
    24 * _HOUR,
)


class TimelineCounter:
    """Counts in narrow buckets at first, and joins them when the requests span too many."""

    def __init__(self) -> None:
        self._width_ms = _WIDTHS_MS[0]
        self._buckets: dict[int, list[int]] = {}

    def bucket(self, wall_ms: int) -> list[int]:
        """Return the counts `PERMITTED`, `OBSERVED` and `DENIED` of a time, to be increased."""
        counts = self._buckets.get(wall_ms // self._width_ms)
        if counts is not None:
            return counts
        self._buckets[wall_ms // self._width_ms] = [0, 0, 0]
        while max(self._buckets) - min(self._buckets) >= BUCKETS_MAX:
            self._widen()
        return self._buckets[wall_ms // self._width_ms]

    def timeline(self) -> Timeline:
        """Return the buckets from the first request to the last, also the empty ones."""
        numbers = range(min(self._buckets, default=0), max(self._buckets, default=-1) + 1)
        rows = ((number, self._buckets.get(number, [0, 0, 0])) for number in numbers)
        buckets = tuple(
            Bucket(
                start_ms=number * self._width_ms,
                permitted=counts[PERMITTED],
                observed=counts[OBSERVED],
                denied=counts[DENIED],
            )
            for number, counts in rows
        )
        return Timeline(bucket_ms=self._width_ms, buckets=buckets)

    def _widen(self) -> None:
        old_ms, narrow = self._width_ms, self._buckets
        self._width_ms = next((width for width in _WIDTHS_MS if width > old_ms), 2 * old_ms)
        self._buckets = {}
        for number, counts in narrow.items():
            joined = self._buckets.setdefault(number * old_ms // self._width_ms, [0, 0, 0])
            for kind, count in enumerate(counts):
                joined[kind] += count
