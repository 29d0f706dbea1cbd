"""Calculates when an audit log will have used up its space if it goes on growing as it does now.

* The space is the budget, or the room on the disk if that is less.
* Records of requests are averaged over ten minutes. Other records are averaged over an hour,
  because a start writes many of them at once.
* Denials add to the log only until they have used their share.
* The retention returns the space of each segment when it is old enough. A log that has room for
  the records of one retention never uses up its space.
"""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from sidecar.audit.write.disk_usage import NEVER_S, FullSegment

REQUESTS_WINDOW_S = 600
REQUESTS_SPAN_MIN_S = 10  # so that the first request does not look like a flood
OTHERS_WINDOW_S = 3600
SAMPLES = 120  # in one window
OVERDUE_S = 3600  # a segment that stays so long after its retention shows that pruning is stuck


@dataclass(frozen=True, slots=True)
class Growth:
    """How fast a log grows, in bytes per second.

    Attributes:
        denials: Records about denials.
        others: All other records.
    """

    denials: float
    others: float


class _Rate:
    """The average growth of a total within a sliding window."""

    def __init__(self, window_s: float, span_min_s: float) -> None:
        self._window_s, self._span_min_s = window_s, span_min_s
        self._samples: deque[tuple[float, int]] = deque()

    def update(self, now_s: float, total: int) -> float:
        samples = self._samples
        if not samples or now_s - samples[-1][0] >= self._window_s / SAMPLES:
            samples.append((now_s, total))
        while len(samples) > 1 and now_s - samples[1][0] >= self._window_s:
            samples.popleft()
        since_s, before = samples[0]
        return max(total - before, 0) / max(now_s - since_s, self._span_min_s)


class GrowthMeter:
    """Measures the growth of a log from the bytes that one process has written."""

    def __init__(self) -> None:
        self._permits = _Rate(REQUESTS_WINDOW_S, REQUESTS_SPAN_MIN_S)
        self._denials = _Rate(REQUESTS_WINDOW_S, REQUESTS_SPAN_MIN_S)
        self._state = _Rate(OTHERS_WINDOW_S, OTHERS_WINDOW_S)

    def update(self, now_s: float, all_bytes: int, denial_bytes: int, state_bytes: int) -> Growth:
        """Take the totals so far, of which the last two are parts of the first."""
        permits = self._permits.update(now_s, all_bytes - denial_bytes - state_bytes)
        state = self._state.update(now_s, state_bytes)
        return Growth(self._denials.update(now_s, denial_bytes), permits + state)


def seconds_left(
    room_bytes: int,
    growth: Growth,
    denial_room_bytes: int,
    full_segments: Sequence[FullSegment],
    *,
    retention_s: float,
    wall_s: float,
) -> int:
    """Return the time until a log has used up its space, to two digits; at most `NEVER_S`.

    Args:
        room_bytes: The space that is left.
        growth: The present growth.
        denial_room_bytes: How much of that space denials may take.
        full_segments: The full segments of the log, oldest first.
        retention_s: Age at which segments are removed; 0 if they stay.
        wall_s: The wall clock, in seconds since 1970.
    """
    if room_bytes <= 0:
        return 0

    def fill_s(size: int) -> float:
        if not growth.others:
            return math.inf
        without_denials = (size - max(denial_room_bytes, 0)) / growth.others
        return max(size / (growth.others + growth.denials), without_denials)

    # A segment stays, whatever its age, until the next one is full.
    is_stuck = len(full_segments) > 1 and (
        wall_s - full_segments[0].written_s > retention_s + OVERDUE_S
        and wall_s - full_segments[1].written_s > OVERDUE_S
    )
    if retention_s and not is_stuck:
        for segment in full_segments:
            if fill_s(room_bytes) <= segment.written_s + retention_s - wall_s:
                break
            room_bytes += segment.size_bytes
        if fill_s(room_bytes) > retention_s:
            return NEVER_S
    left_s = fill_s(room_bytes)
    return NEVER_S if left_s >= NEVER_S else min(int(float(f"{left_s:.2g}")), NEVER_S)
