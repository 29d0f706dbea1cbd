"""The check of what grows with time."""

from collections.abc import Iterator

from sidecar.authority.growth import limits
from sidecar.authority.growth.limits import Limit
from sidecar.cli.check.deployment import Deployment
from sidecar.deployment.finding import Finding


def growth(deployment: Deployment) -> Iterator[Finding]:
    """What grows with time on peers and authorities has used less than half of its limit."""
    fleet, usages = deployment.fleet, deployment.fleet.usage
    high = [one for one in usages if one.share >= limits.WARNING_SHARE]
    for one in high:
        advice = limits.ADVICE[one.limit]
        text = f"{one}; from {limits.REFUSAL_SHARE * 100:.0f} % on, `halt-check` is refused"
        yield Finding("warning", text, f"{advice[0].upper()}{advice[1:]}.")
    if not usages:
        yield Finding("skipped", "no peer shows its usage to this account")
    elif not high:
        share = max(one.share for one in usages)
        text = f"at most {share * 100:.0f} % of each limit is used"
        known = {one.holder for one in usages if one.limit is Limit.STATE_BYTES}
        if unknown := sorted({key[:16] for key in fleet.authorities} - known):
            text += f", but the state folder of authority {', '.join(unknown)} was not measured"
        yield Finding("ok", text)
