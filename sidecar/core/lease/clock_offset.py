"""Measure how far the wall clock of this machine differs from that of one authority.

A new beat was signed before it arrived, and after the report that it covers was made. So its date
gives an upper and a lower limit for the offset. Several beats narrow these limits.

* A slow delivery raises only the upper limit, so it is not mistaken for a wrong clock.
* The limits are kept relative to the boot clock, so a jump of the wall clock shows at once.
* The result is for operators only. No lease depends on it.

Source: the clock filter of NTP, RFC 5905 section 10.
"""

from collections import deque

from sidecar.core.instant import NS_PER_MS, Now

SAMPLES_MAX = 24  # so many rounds take to read at every distance from a beat
PRECISION_MS = 100  # limits that are closer together than this count as one value


class ClockOffset:
    """The offset from the clock of one authority."""

    def __init__(self) -> None:
        self._samples: deque[tuple[int, int]] = deque(maxlen=SAMPLES_MAX)

    def add(self, issued_at: int, after: Now, before: Now) -> None:
        """Add the date of a beat that was signed between two readings of the local clocks."""
        self._samples.append((_boot_ms(after) - issued_at, _boot_ms(before) - issued_at))

    def ahead_ms(self, now: Now) -> int | None:
        """Return how far this machine is ahead (negative: behind), or None if it is unknown."""
        # A single beat may be an old one from a peer that was away.
        if len(self._samples) <= 1:
            return None
        lowest, highest = self._samples[-1]
        for low, high in reversed(self._samples):
            if low > highest or high < lowest:
                break  # the authority's clock was set since this beat
            lowest, highest = max(lowest, low), min(highest, high)
        wall_ms = now.wall - _boot_ms(now)
        lowest, highest = wall_ms + lowest, wall_ms + highest
        if highest - lowest <= PRECISION_MS:
            return highest  # a beat arrives sooner after its signature than it follows a report
        return max(lowest, min(0, highest))


def _boot_ms(now: Now) -> int:
    return now.boot // NS_PER_MS
