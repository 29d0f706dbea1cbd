"""Counts the requests of the last minute from the totals of a sidecar, off the hot path."""

from collections import deque

from sidecar.core.decision.report_counters import Traffic
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs

WINDOW_MS = 60_000
SAMPLE_MS = 1_000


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
        if not samples or now - samples[-1][0] >= SAMPLE_MS * NS_PER_MS:
            samples.append((now, total))
        while now - samples[0][0] > WINDOW_MS * NS_PER_MS:
            samples.popleft()


def _rules_of(snapshot: Snapshot) -> object:
    # Not the digest of the epoch, because an epoch for another service changes nothing here.
    epoch = snapshot.epoch
    settings = epoch and (epoch.predicate.enforcement, epoch.predicate.scope.tenants)
    bundles = snapshot.policy.sha256, snapshot.routes.sha256, snapshot.profile.sha256
    return bundles, settings, snapshot.orders.seq
