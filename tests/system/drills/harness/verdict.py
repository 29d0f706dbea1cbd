"""Calculate from the requests of a drill how long traffic was denied, and whether that is too long.

A denied request stands for the time until its client could send the next one.
"""

import math
from collections import Counter
from dataclasses import dataclass, field

from tests.system.drills.harness.load import PERIOD_S

AFTER_COMMAND_S = 5


@dataclass
class Outage:
    """A time in which a drill expects one sidecar to deny. Times are those of `time.monotonic`.

    Attributes:
        began: The last moment at which the drill knew that all sidecars served.
        closed_from: When the first denied request was sent. From then on, the gate must be closed.
        closed_until: When the repair began.
        repaired: When the last command of the repair was done.
        ended: When the sidecar served again.
    """

    began: float
    closed_from: float = math.inf
    closed_until: float = math.inf
    repaired: float = math.inf
    ended: float = math.inf

    def is_closed_for(self, request):
        return self.closed_from <= request.sent and request.ended <= self.closed_until


@dataclass
class Figures:
    """The figures of one sidecar, or the highest ones of a fleet.

    Attributes:
        closed_s: Denied while the gate had to be closed.
        denied_s: Denied at other times, so the requests could have been served.
        after_command_s: From the last command to the last denial; None without an outage.
        leaked: Number of requests that were forwarded while the gate had to be closed.
    """

    requests: int = 0
    closed_s: float = 0
    denied_s: float = 0
    after_command_s: float | None = None
    leaked: int = 0
    problems: list[str] = field(default_factory=list)


def judge(name, requests, outages, forwarded, limit_s=AFTER_COMMAND_S):
    """Return the figures of one sidecar.

    Args:
        name: Name of the sidecar.
        requests: All requests of its client.
        outages: The outages that the drill expected.
        forwarded: The decision IDs that the upstream received.
        limit_s: How long the sidecar may deny after the last command.
    """
    figures = Figures(len(requests), after_command_s=0.0 if outages else None)
    unexpected = Counter()
    for request in requests:
        outage = next((one for one in outages if one.began <= request.ended <= one.ended), None)
        seconds = max(PERIOD_S, request.ended - request.sent)
        if outage and outage.is_closed_for(request):
            # The first denial can be that of a request that was running when the gate closed.
            has_arrived = request.decision_id in forwarded and request.sent > outage.closed_from
            figures.leaked += has_arrived or not request.denial
            figures.closed_s += seconds
        elif request.denial:
            figures.denied_s += seconds
            if outage is None:
                unexpected[request.denial] += 1
            else:
                late_s = request.ended - outage.repaired
                figures.after_command_s = max(figures.after_command_s, late_s)
    if leaked := figures.leaked:
        figures.problems.append(f"{name} forwarded {leaked} requests while it had to be closed")
    if unexpected:
        counts = ", ".join(f"{count} x {denial}" for denial, count in unexpected.items())
        figures.problems.append(f"{name} denied requests that it had to serve: {counts}")
    if (late_s := figures.after_command_s or 0) > limit_s:
        figures.problems.append(f"{name} still denied {late_s:.1f} s after the command")
    return figures


def combine(all_figures):
    """Return the sum of the requests, and the times of the sidecar that denied longest."""
    late = [one.after_command_s for one in all_figures if one.after_command_s is not None]
    return Figures(
        sum(one.requests for one in all_figures),
        max((one.closed_s for one in all_figures), default=0),
        max((one.denied_s for one in all_figures), default=0),
        max(late, default=None),
        sum(one.leaked for one in all_figures),
        [problem for one in all_figures for problem in one.problems],
    )
