"""Adds to the reports of a sidecar what only its own process knows: holds, faults and traffic."""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from sidecar.core.decision import report_counters
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.local_status import Details, LocalStatus
from sidecar.core.decision.report_counters import SILENT_MIN_MS, GateFigures, Traffic
from sidecar.core.decision.snapshot import Hold, HoldKind, Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.lease.authority_watch import AuthorityState
from sidecar.core.reason import Reason
from sidecar.runtime.config.sections import Sync
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.telemetry import aggregation
from sidecar.runtime.telemetry.diagnosis import problems
from sidecar.runtime.telemetry.metrics import Metrics
from sidecar.runtime.telemetry.observer import Observer
from sidecar.runtime.telemetry.series import Counter

AUDIT_REASONS = tuple(one for one in Reason if one.validation == Reason.AUDIT_UNWRITABLE.validation)

TRAFFIC_WINDOW_MS = 60_000
TRAFFIC_SAMPLE_MS = 1_000


@dataclass(frozen=True, slots=True)
class WorkerFaults:
    """What keeps the workers of a sidecar from forwarding requests.

    Attributes:
        holds: The holds that apply to single workers.
        workers: Number of workers; 0 if the sidecar has only one process.
        failing: How many of them are down or have a hold of their own.
    """

    holds: tuple[Hold, ...] = ()
    workers: int = 0
    failing: int = 0


class RecentTraffic:
    """The requests of the last minute, or since the rules last changed.

    Requests under an earlier policy or halt say nothing about the present one. They would also hide
    a rise of denials from `--watch`.
    """

    def __init__(self) -> None:
        self._samples: deque[tuple[BootNs, Traffic]] = deque()
        self._rules: object = None

    def count(self, total: Traffic, snapshot: Snapshot, now: BootNs) -> tuple[Traffic, int]:
        """Add the current total. Return the recent requests, and in how many ms they ended."""
        self.add(total, snapshot, now)
        since, earlier = self._samples[0]
        return total.since(earlier), (now - since) // NS_PER_MS

    def add(self, total: Traffic, snapshot: Snapshot, now: BootNs) -> None:
        """Add the current total."""
        samples, rules = self._samples, _rules_of(snapshot)
        if rules != self._rules:
            self._rules = rules
            samples.clear()
        if not samples or now - samples[-1][0] >= TRAFFIC_SAMPLE_MS * NS_PER_MS:
            samples.append((now, total))
        while now - samples[0][0] > TRAFFIC_WINDOW_MS * NS_PER_MS:
            samples.popleft()


def _rules_of(snapshot: Snapshot) -> object:
    # Not the digest of the epoch, because an epoch for another service changes nothing here.
    epoch = snapshot.epoch
    settings = epoch and (epoch.predicate.enforcement, epoch.predicate.scope.tenants)
    bundles = snapshot.policy.sha256, snapshot.routes.sha256, snapshot.profile.sha256
    return bundles, settings, snapshot.orders.seq


class GateReport:
    """Makes the status from which the follower makes a report.

    Args:
        sync: How often the sidecar reports.
        gate: The gate of this process.
        metrics: Counts the decisions.
        observer: Knows which peers, authorities and clocks fail.
        clock: Reads both clocks.
    """

    def __init__(
        self, sync: Sync, gate: Gate, metrics: Metrics, observer: Observer, clock: Clock
    ) -> None:
        self._gate, self._metrics, self._observer, self._clock = gate, metrics, observer, clock
        self._silent_after_ms = max(SILENT_MIN_MS, 2 * sync.poll_ms + sync.timeout_ms)
        self._recent = RecentTraffic()
        self._unrecorded = UnrecordedRequests(sync.poll_ms // 2)
        self._seen: object = None  # the counts from which the next three were calculated
        self._requests: dict[str, int] = {}
        self._total = Traffic()
        self._denials: dict[Reason, float] = {}
        self._status = LocalStatus()

    def status(
        self, workers: WorkerFaults, late_sinks: Sequence[str], details: Callable[[], Details]
    ) -> LocalStatus:
        """Return what decides whether a report is due. This runs for each round.

        Args:
            workers: The faults of the workers.
            late_sinks: The required sinks that hold the gate.
            details: Returns the counters and the checkpoint for a report.

        Returns:
            The same object as before if nothing has changed.
        """
        now, gate, watch = self._clock().boot, self._gate, self._observer.diagnosis.watch
        total = self._count_requests()
        self._recent.add(total, gate.snapshot, now)
        short_holds = self._unrecorded.holds(self._denials, total, now)
        holds = (*gate.local_holds, *workers.holds) or short_holds
        silent = AuthorityState.SILENT
        faults = [
            (one.name, one.state is silent, one.is_clock_wrong)
            for one in watch.authorities
            if one.state is silent or one.is_clock_wrong
        ]
        is_own_clock = bool(faults) and problems.is_own_clock_wrong(watch)
        peers = self._observer.failing_peers()
        failing = (peers, faults, is_own_clock, late_sinks, workers.failing)
        last = self._status
        if last.traffic is not total or last.holds != holds or last.problems != failing:
            self._status = LocalStatus(
                holds=holds, traffic=total, problems=failing, details=details
            )
        return self._status

    def counters(self, workers: WorkerFaults, late_sinks: Sequence[str]) -> dict[str, int]:
        """Return the figures about the gate for a report."""
        now, watch = self._clock().boot, self._observer.diagnosis.watch
        recent, recent_ms = self._recent.count(self._count_requests(), self._gate.snapshot, now)
        closest, silent = watch.closest, AuthorityState.SILENT
        figures = GateFigures(
            silent_after_ms=self._silent_after_ms,
            recent=recent,
            recent_ms=recent_ms,
            clock_ahead_ms=None if closest is None else closest.ahead_ms,
            wrong_clocks=tuple(one.name for one in watch.authorities if one.is_clock_wrong),
            is_clock_wrong=problems.is_own_clock_wrong(watch),
            failing_peers=self._observer.failing_peers(),
            silent_authorities=tuple(one.name for one in watch.authorities if one.state is silent),
            late_sinks=tuple(late_sinks),
            workers=workers.workers,
            failing_workers=workers.failing,
        )
        return report_counters.encode(figures) | self._requests

    def _count_requests(self) -> Traffic:
        """Return the requests of all processes; the same object until another one has ended."""
        own, others = self._metrics.requests, self._metrics.others()
        seen = (dict(own.values), [figures.counters.get(own.name) for figures in others])
        if seen != self._seen:
            counts = aggregation.aggregate(own, others)
            assert isinstance(counts, Counter), "as the one that was given"
            self._requests = {
                labels[0].replace("_", "-"): count for labels, count in counts.values.items()
            }
            self._seen, self._denials = seen, self._audit_denials()
            self._total = report_counters.total_traffic(self._requests)
        return self._total

    def _audit_denials(self) -> dict[Reason, float]:
        counter = aggregation.aggregate(self._metrics.decisions, self._metrics.others())
        assert isinstance(counter, Counter), "as the one that was given"
        return {reason: counter.values.get(("deny", reason.code), 0) for reason in AUDIT_REASONS}


class UnrecordedRequests:
    """Notices an open gate that forwards nothing, because no request can be recorded.

    Each such request closes the gate, but the audit log may open it again before the next report.

    Args:
        period_ms: Shortest time between two comparisons; hints ask for a status more often.
    """

    def __init__(self, period_ms: int) -> None:
        self._period_ns = period_ms * NS_PER_MS
        self._compared_at: BootNs | None = None
        self._denials: dict[Reason, float] = {}
        self._total = Traffic()
        self._holds: tuple[Hold, ...] = ()

    def holds(self, denials: dict[Reason, float], total: Traffic, now: BootNs) -> tuple[Hold, ...]:
        """Return a hold for each reason of the latest denials, unless a request was forwarded.

        Args:
            denials: Reason about the audit log -> number of denials since the start.
            total: All requests since the start.
            now: The boot clock.
        """
        if total is self._total and not self._holds:
            return ()
        latest = total.since(self._total)
        if self._compared_at is None or now - self._compared_at >= self._period_ns:
            self._holds = tuple(
                Hold(reason, HoldKind.PASSING)
                for reason, count in denials.items()
                if count > self._denials.get(reason, 0)
            )
            self._compared_at, self._denials, self._total = now, denials, total
        if latest.denied < latest.requests:
            self._holds = ()
        return self._holds
