"""Decide when a sidecar that writes its own keys signs a new report.

Rules:

* A new state, trust document, epoch, set of orders or measurement is reported at once. If these
  change without end, there is one report for each round.
* Other reasons, lifecycle steps and failing parts are reported in the next round, and so is a lease
  that has become much shorter or longer. If these change without end, there is one report for each
  `MINOR_GAP_MS`, so that a flapping peer does not overload the authority with the whole fleet.
* The first request and the first denial after a quiet time are reported in the next round.
* After that, and after a change of state or rules, counts that have grown are reported at intervals
  that double. `epoch issue --watch` needs them within seconds.
* Otherwise a report is due after at most `REPORT_INTERVAL_MAX_MS`. The time is random, so that the
  sidecars of a fleet that has started or changed together don't report together again.
"""

from typing import NamedTuple

from sidecar.core.decision.report_counters import Traffic
from sidecar.core.instant import NS_PER_MS
from sidecar.core.peers.pod_keys import REPORT_INTERVAL_MAX_MS

LATEST_MS = REPORT_INTERVAL_MAX_MS - 1_000  # the report waits for the next round
EARLIEST_AFTER_CHANGE_MS = 10_000
EARLIEST_MS = 25_000
MAJOR_BURST = 4  # reports without a pause
MINOR_BURST = 8
MINOR_GAP_MS = 5_000
COUNTS_MIN_MS = 450  # shortest time from a report to one that only has new counts
QUIET_MS = REPORT_INTERVAL_MAX_MS


class Summary(NamedTuple):
    """What decides whether a report is new.

    Attributes:
        major: A value that changes with what is reported at once.
        minor: A value that changes with what is reported in the next round.
        lease_ms: Remaining time of the lease.
        traffic: The requests since the start.
    """

    major: object
    minor: object
    lease_ms: int
    traffic: Traffic


class _Allowance:
    """Permits a burst of events, and then one in each gap."""

    def __init__(self, burst: int) -> None:
        self._burst = burst
        self._used_until_ms = 0

    def permits(self, now_ms: int, gap_ms: int) -> bool:
        return self._used_until_ms - now_ms <= (self._burst - 1) * gap_ms

    def use(self, now_ms: int, gap_ms: int) -> None:
        used_until_ms = max(self._used_until_ms, now_ms) + gap_ms
        self._used_until_ms = min(used_until_ms, now_ms + self._burst * gap_ms)


class ReportSchedule:
    """Compares the present with the latest report. All times are read from the boot clock."""

    def __init__(self) -> None:
        self._reported: Summary | None = None
        self._reported_ms = self._changed_ms = self._next_ms = 0
        self._majors, self._minors = _Allowance(MAJOR_BURST), _Allowance(MINOR_BURST)
        self._traffic = Traffic()
        self._request_ms: int | None = None  # when the count last grew
        self._denial_ms: int | None = None
        self._has_first_count = False

    def is_urgent(self, major: object, now_ns: int, round_ms: int) -> bool:
        """Return whether a change is to be reported without waiting for the next round."""
        if self._reported is None or major == self._reported.major:
            return False
        return self._majors.permits(now_ns // NS_PER_MS, round_ms)

    def is_due(self, summary: Summary, now_ns: int) -> bool:
        """Return whether a regular round makes a new report."""
        now_ms, last = now_ns // NS_PER_MS, self._reported
        if summary.traffic != self._traffic:
            self._note_traffic(summary.traffic, now_ms)
        if last is None or summary.major != last.major or now_ms >= self._next_ms:
            return True
        if self._has_first_count:
            return True
        if _has_minor_change(summary, last) and self._minors.permits(now_ms, MINOR_GAP_MS):
            return True
        gap_ms = max(COUNTS_MIN_MS, self._reported_ms - self._changed_ms)
        return now_ms - self._reported_ms >= gap_ms and summary.traffic != last.traffic

    def is_periodic(self, now_ns: int) -> bool:
        """Return whether a report is due because of the age of the latest one."""
        return self._reported is not None and now_ns // NS_PER_MS >= self._next_ms

    def on_report(self, summary: Summary, now_ns: int, round_ms: int, jitter: float) -> None:
        """Note a new report; `jitter` is a random number from 0 to 1."""
        now_ms, last = now_ns // NS_PER_MS, self._reported
        earliest_ms = EARLIEST_MS if self.is_periodic(now_ns) else EARLIEST_AFTER_CHANGE_MS
        if last is None or summary.major != last.major:
            self._majors.use(now_ms, round_ms)
            self._changed_ms = now_ms
        elif self._has_first_count:
            self._changed_ms = now_ms
        elif _has_minor_change(summary, last):
            self._minors.use(now_ms, MINOR_GAP_MS)
        self._reported, self._reported_ms, self._has_first_count = summary, now_ms, False
        self._next_ms = now_ms + earliest_ms + int(jitter * (LATEST_MS - earliest_ms))

    def _note_traffic(self, traffic: Traffic, now_ms: int) -> None:
        if traffic.requests != self._traffic.requests:
            self._has_first_count |= _was_quiet(self._request_ms, now_ms)
            self._request_ms = now_ms
        if traffic.denied != self._traffic.denied:
            self._has_first_count |= _was_quiet(self._denial_ms, now_ms)
            self._denial_ms = now_ms
        self._traffic = traffic


def _was_quiet(last_ms: int | None, now_ms: int) -> bool:
    return last_ms is None or now_ms - last_ms >= QUIET_MS


def _has_minor_change(summary: Summary, last: Summary) -> bool:
    is_lease_alike = last.lease_ms <= 2 * summary.lease_ms <= 4 * last.lease_ms
    return summary.minor != last.minor or not is_lease_alike
