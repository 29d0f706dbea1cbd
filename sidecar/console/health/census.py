"""Counts the instances of an observation, with what the console has learned since.

An instance stops counting as serving when the lease in its report has ended, and when a halt
applies that its report does not know yet. It is then unknown until its next report says more.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from sidecar.authority.fleet import SILENT
from sidecar.authority.fleet_view import problems
from sidecar.authority.fleet_view.instances import CONFIRM_MAX_MS, UNKNOWN, Instance
from sidecar.console.health.monitor import Observation
from sidecar.console.health.sightings import Kind, Sighting
from sidecar.core.decision.partial_halts import halt_reason
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.objects.halt import Order, OrderSet

UNEXPLAINED = "closed"  # the cause of a closed gate whose report names no reason


@dataclass(frozen=True, slots=True)
class Entry:
    """One instance as the page counts it.

    Attributes:
        ignores_halt: Whether it still serves, although it has had the time to read a halt for it.
    """

    sighting: Sighting
    kind: Kind
    ignores_halt: bool = False

    @property
    def instance(self) -> Instance:
        """Its report and its state."""
        return self.sighting.instance

    @property
    def state(self) -> str:
        """Its state; never `running` unless it counts as serving."""
        return (
            UNKNOWN if self.instance.is_running and self.kind == "unknown" else self.instance.state
        )

    @property
    def cause(self) -> str | None:
        """Why it does not count as serving: a reason code, `silent` or `unknown`."""
        if self.kind == "unknown":
            return SILENT if self.instance.state == SILENT else UNKNOWN
        if self.kind == "closed":
            return problems.main_reason(self.instance.reasons) or UNEXPLAINED
        return None


def list_entries(
    observation: Observation, orders: OrderSet, seen_at: Callable[[str], BootNs], now: BootNs
) -> list[Entry]:
    """Return the instances of an observation.

    Args:
        observation: The last read.
        orders: The halts and clears that the console knows now.
        seen_at: Returns when the console first saw the halt with an ID.
        now: The boot clock.
    """
    age_ms = (now - observation.at.boot) // NS_PER_MS
    halts = [(halt, seen_at(halt.body.halt_id)) for halt in orders.active]

    def entry(sighting: Sighting) -> Entry:
        kind, instance = sighting.kind, sighting.instance
        if kind != "serving":
            return Entry(sighting, kind)
        if sighting.lease_left_ms <= age_ms:
            return Entry(sighting, "unknown")
        since = min((at for halt, at in halts if stops(halt, instance)), default=None)
        if since is None:
            return Entry(sighting, kind)
        member = instance.member  # an entry that names its report says that this is still true
        if max(member.seen_at, member.life.named_at) - since < CONFIRM_MAX_MS * NS_PER_MS:
            return Entry(sighting, "unknown")
        return Entry(sighting, kind, ignores_halt=True)

    return [entry(sighting) for sighting in observation.sightings]


def stops(halt: Order, instance: Instance) -> bool:
    """Return whether a halt closes the gate of an instance."""
    return halt_reason(halt.body.scope, instance.body.service, instance.name) is not None


def count(entries: Sequence[Entry]) -> dict[str, int]:
    """Return `total`, `serving` and `closed`. The rest of the total is not known."""
    kinds = Counter(entry.kind for entry in entries)
    total = len(entries) - kinds["ended"]
    return {"total": total, "serving": kinds["serving"], "closed": kinds["closed"]}
