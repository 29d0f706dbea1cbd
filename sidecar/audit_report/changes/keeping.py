"""How long and where the records of a log are kept, from the settings of its sidecar."""

from contextlib import suppress

from sidecar.audit_report.changes.section import Keeping, Sink
from sidecar.audit_report.changes.setup import Setup
from sidecar.policy.diff.settings_review import sinks_in
from sidecar.runtime.config import units


def of_log(log: str, setup: Setup) -> Keeping:
    """Return what the settings say; without them, everything is unknown."""
    retention, retention_ms = setup.get("spec.audit.retention"), None
    with suppress(ValueError):
        retention_ms = None if retention is None else units.duration(retention)
    sinks = tuple(
        Sink(name=name, kind=sink.get("kind", ""), is_required=sink.get("required") == "true")
        for name, sink in sinks_in(setup).items()
    )
    budget = setup.get("spec.audit.diskBudget")
    return Keeping(
        log=log,
        retention_ms=retention_ms,
        disk_budget=None if budget == "0" else budget,
        prunes_when_full=setup.get("spec.audit.whenFull") == "prune",
        sinks=sinks if sinks or "spec.audit.sinks" in setup else None,
    )
