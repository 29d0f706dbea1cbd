"""Names the optional checks that an epoch demands of sidecars.

A requirement of EG-PROTOCOL-001 that rests on such a check is not met while no epoch demands it,
even though the sidecar reports no failure.
"""

from enum import StrEnum

from sidecar.core.objects.epoch import NO_DEMANDS, Predicate


class Demand(StrEnum):
    """An optional check. The values are shown in `/v1/state`."""

    DIGESTS = "digests"  # of code, configuration, image or models
    ACKNOWLEDGED_REPORTS = "acknowledged-reports"
    REGIONS = "regions"


def of_epoch(predicate: Predicate) -> tuple[Demand, ...]:
    """Return what an epoch demands."""
    demanded = {
        Demand.DIGESTS: predicate.runtime != NO_DEMANDS,
        Demand.ACKNOWLEDGED_REPORTS: predicate.telemetry.max_unacked_ms > 0,
        Demand.REGIONS: bool(predicate.scope.regions),
    }
    return tuple(demand for demand, is_demanded in demanded.items() if is_demanded)
