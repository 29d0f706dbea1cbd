"""Checks of the halts in force."""

from collections.abc import Iterator

from sidecar.cli.check.deployment import Deployment
from sidecar.cli.output.suggestions import suggest_name
from sidecar.deployment.finding import Finding


def halts(deployment: Deployment) -> Iterator[Finding]:
    """Each halt of a service or an instance stops a sidecar that reports."""
    fleet = deployment.fleet
    if fleet.state is None:
        yield Finding("skipped", "the halts cannot be read")
        return
    reports = [sender.body for sender in fleet.sidecars.values()]
    known = {
        "service": {report.service for report in reports},
        "instance": {report.instance for report in reports},
    }
    active = [order.body for order in fleet.state.orders.active]
    idle = [
        body
        for body in active
        if body.scope.kind in known and body.scope.value not in known[body.scope.kind]
    ]
    for body in idle:
        nearest = suggest_name(body.scope.value, known[body.scope.kind])
        yield Finding(
            "warning",
            f"halt {body.halt_id} ({body.scope}) stops no sidecar that reports{nearest}",
            "If the name is misspelled, see: epochgate explain halt-stops-nothing",
        )
    if not idle:
        text = "no halt names an unknown service or instance" if active else "no halt is in force"
        yield Finding("ok", text)
