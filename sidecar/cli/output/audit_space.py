"""Say when the audit log of a running sidecar will have used up its space."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from sidecar.core import expiry

FIELDS = ("budget_left_s", "growth_bytes_per_s", "prunes_at_budget", "disk_limited_logs")
WARNING_S = 30 * 86_400  # as in the alert EpochgateAuditBudgetRunningOut
_FAR_S = 5 * 365 * 86_400


@dataclass(frozen=True, slots=True)
class Forecast:
    """What will become of an audit log.

    Attributes:
        text: A sentence without its full stop.
        closes_soon: Whether the gate will close within `WARNING_S`.
    """

    text: str
    closes_soon: bool = False


def read_forecast(figures: Mapping[str, Any]) -> Forecast | None:
    """Return the forecast in `audit` of /v1/state; None if an earlier release has made none."""
    if not all(type(figures.get(name)) is int for name in FIELDS):
        return None
    left_s, is_disk = figures["budget_left_s"], figures["disk_limited_logs"] > 0
    space = "the room on its disk" if is_disk else "its budget"
    lead = f"at the present rate of {figures['growth_bytes_per_s'] / 1000:,.1f} KB/s, the audit log"
    if left_s >= _FAR_S:
        return Forecast(f"{lead} will not use up {space}")
    if left_s <= 0:
        return Forecast(f"the audit log has used up {space}", closes_soon=True)
    when = expiry.format_left(left_s * 1000)
    if figures["prunes_at_budget"]:
        effect = "the sidecar deletes the oldest records before that"
        return Forecast(f"{lead} would use up {space} {when}; {effect}")
    effect = f"the gate then closes ({'EG702' if is_disk else 'EG708'})"
    return Forecast(f"{lead} will use up {space} {when}; {effect}", left_s < WARNING_S)
