"""What the other parts of a sidecar contribute to its reports."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from sidecar.core.decision.report_counters import Traffic
from sidecar.core.decision.snapshot import Hold
from sidecar.core.objects.report import AuditHead
from sidecar.core.reason import Reason

Details = tuple[Mapping[str, int], AuditHead | None]  # counters and the latest checkpoint


@dataclass(frozen=True, slots=True)
class LocalStatus:
    """What the reports of this sidecar contain about its other parts.

    Each round needs a status, but few rounds make a report. So only `holds`, `traffic` and
    `problems` decide whether a report is due, and all other figures can be left to `details`.

    Attributes:
        counters: Name -> count since the start of the process, or a current figure.
        audit: Latest checkpoint of the audit log, or None.
        holds: Holds that other parts or workers have placed. Reports show them; they don't prevent
            a lease, so that the gate opens as soon as they are lifted.
        traffic: The requests since the start of the process; None if `counters` has them.
        problems: Any value that changes when the counters name other failing parts.
        details: Returns more counters and the checkpoint. It is called only for a new report.
    """

    counters: Mapping[str, int] = field(default_factory=dict)
    audit: AuditHead | None = None
    holds: tuple[Hold, ...] = ()
    traffic: Traffic | None = None
    problems: object = None
    details: Callable[[], Details] | None = None

    @property
    def is_draining(self) -> bool:
        """Whether the sidecar shuts down and no longer accepts requests."""
        return any(hold.reason is Reason.DRAINING for hold in self.holds)

    def read_details(self) -> Details:
        """Return all counters and the checkpoint for a report."""
        if self.details is None:
            return self.counters, self.audit
        counters, audit = self.details()
        return {**counters, **self.counters}, audit
