"""All runbooks: one for each alert, each incident and each reason code.

`epochgate explain`, the pages in `docs/runbooks/` and the drills all read them from here.
"""

import functools

from sidecar.core.reason import BY_CODE, Reason
from sidecar.explain.advice import ADVICE
from sidecar.explain.alerts import ALERTS
from sidecar.explain.data_files import FOLDER
from sidecar.explain.runbook import Runbook, Step, read_runbooks


@functools.cache
def incidents() -> tuple[Runbook, ...]:
    """Return the runbooks of all files in `incidents/`, sorted by name."""
    found = [one for path in FOLDER.glob("incidents/*.yaml") for one in read_runbooks(path)]
    return tuple(sorted(found, key=lambda runbook: runbook.name))


def of_reason(reason: Reason) -> Runbook:
    """Return the runbook of a reason code."""
    advice = ADVICE[reason.code]
    return Runbook(reason.code, reason.title, "", advice.means, (Step(advice.check),))


def runbooks() -> tuple[Runbook, ...]:
    """Return the runbooks of all alerts, incidents and reason codes."""
    return (*ALERTS, *incidents(), *map(of_reason, Reason))


def find(name: str) -> Runbook | None:
    """Return the runbook with this name, or that of the reason with this slug. Case is ignored."""
    by_name = {reason.slug: of_reason(reason) for reason in Reason}
    by_name |= {runbook.name.lower(): runbook for runbook in runbooks()}
    return by_name.get(name.lower())


def kind_of(runbook: Runbook) -> str:
    """Return `alert`, `incident` or `reason`."""
    if runbook.name in BY_CODE:
        return "reason"
    return "alert" if runbook in ALERTS else "incident"


def related(runbook: Runbook) -> list[Runbook]:
    """Return the runbooks that name this one or that it names: incidents, alerts, reason codes."""
    named = (*runbook.alerts, *runbook.reasons)
    return [
        other
        for other in (*incidents(), *ALERTS, *map(of_reason, Reason))
        if other.name in named or runbook.name in (*other.alerts, *other.reasons)
    ]
