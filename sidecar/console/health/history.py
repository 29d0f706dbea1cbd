"""The last hour of four figures of the fleet. It is kept in memory, and ends with the process."""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from sidecar.console.health.sightings import Sighting

SPAN_MS = 3_600_000
STEP_MS = 10_000


class Sample(NamedTuple):
    """The figures at one time; None where no instance reports the figure."""

    at_ms: int
    total: int
    serving: int
    shortest_lease_ms: int | None
    denied_per_second: float | None
    audit_backlog: int | None


def sample(sightings: Sequence[Sighting], at_ms: int) -> Sample:
    """Return the figures of one read."""
    counted = [one for one in sightings if one.kind != "ended"]
    leases = [one.lease_left_ms for one in counted if one.kind == "serving"]
    figures = (one.instance.figures for one in counted if one.kind != "unknown")
    rates = [1000 * one.recent.denied / max(1000, one.recent_ms) for one in figures if one.recent]
    backlogs = [one.backlog for one in counted if one.backlog is not None]
    return Sample(
        at_ms,
        len(counted),
        len(leases),
        min(leases, default=None),
        round(sum(rates), 1) if rates else None,
        sum(backlogs) if backlogs else None,
    )


class History:
    """Keeps the worst value of each figure in each step, so that a short outage stays visible."""

    def __init__(self) -> None:
        self._samples: deque[Sample] = deque(maxlen=SPAN_MS // STEP_MS)

    def add(self, new: Sample) -> None:
        """Add the figures of a read."""
        samples = self._samples
        while samples and samples[-1].at_ms > new.at_ms:  # the clock was set back
            samples.pop()
        if samples and samples[-1].at_ms // STEP_MS == new.at_ms // STEP_MS:
            new = _worst(samples.pop(), new)
        samples.append(new)

    def samples(self, now_ms: int) -> list[Sample]:
        """Return the samples of the last hour, the oldest first."""
        return [one for one in self._samples if now_ms - one.at_ms <= SPAN_MS]


def _worst(old: Sample, new: Sample) -> Sample:
    both = old, new
    worse = max(new, old, key=lambda one: one.total - one.serving)
    leases = [one.shortest_lease_ms for one in both if one.shortest_lease_ms is not None]
    rates = [one.denied_per_second for one in both if one.denied_per_second is not None]
    backlogs = [one.audit_backlog for one in both if one.audit_backlog is not None]
    return Sample(
        old.at_ms,
        worse.total,
        worse.serving,
        min(leases, default=None),
        max(rates, default=None),
        max(backlogs, default=None),
    )
