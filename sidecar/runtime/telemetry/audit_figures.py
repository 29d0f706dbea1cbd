"""The figures of the audit log and its sinks that become metrics, and the metrics of its space.

`telemetry` does not import `audit`, so these protocols describe what the audit log has to provide.
"""

from collections.abc import Sequence
from typing import Protocol

from sidecar.runtime.telemetry.series import Counter, Gauge


class SpaceFigures(Protocol):
    """How short of space an audit log is."""

    @property
    def is_low(self) -> bool:
        """Whether space is running low or is used up."""

    @property
    def is_full(self) -> bool:
        """Whether the log holds the gate for lack of space."""

    @property
    def pruned_records(self) -> int:
        """Number of records that were removed from the log."""

    @property
    def counted_denials(self) -> int:
        """Number of denials that got no record of their own."""

    @property
    def left_s(self) -> int:
        """Time until the log has used up its space at the present rate."""

    @property
    def prunes_at_budget(self) -> bool:
        """Whether the log makes room by itself before that time."""


class AuditFigures(Protocol):
    """The figures of the audit log that become metrics."""

    @property
    def records(self) -> int:
        """Number of records written by this process."""

    @property
    def size(self) -> int:
        """Number of records in the Merkle tree."""

    @property
    def backlog(self) -> int:
        """Number of written records that are not yet in the tree."""

    @property
    def checkpoint_size(self) -> int:
        """Number of records under the latest signed checkpoint."""

    @property
    def checkpoint_wall_ms(self) -> int:
        """When this process signed the latest checkpoint; 0: not yet."""

    @property
    def disk_bytes(self) -> int:
        """Disk space that the log uses."""

    @property
    def disk_budget_bytes(self) -> int:
        """Maximum disk space of the log; 0: no limit."""

    @property
    def space(self) -> SpaceFigures:
        """How short of space the log is."""

    @property
    def sync_counts(self) -> Sequence[int]:
        """Number of flushes in each bucket of `SYNC_BOUNDS_US`, and of longer ones."""

    @property
    def sync_sum_us(self) -> int:
        """Total duration of all flushes."""


class SinkFigures(Protocol):
    """The figures of an audit sink that become metrics."""

    @property
    def name(self) -> str:
        """Name of the sink in the configuration."""

    @property
    def lag_ms(self) -> int:
        """How long the oldest record has been waiting for the sink."""

    @property
    def records(self) -> int:
        """Number of records that the sink acknowledged."""

    @property
    def failures(self) -> int:
        """Number of failed attempts."""

    @property
    def dropped(self) -> int:
        """Number of records that the sink will never get."""


def space_series(log: AuditFigures | None) -> Sequence[Counter | Gauge]:
    """Return the metrics of the space of an audit log; without values until the log is open."""
    ratio = Gauge(
        "epochgate_audit_budget_used_ratio",
        "Used share of `audit.diskBudget`; with several workers, of the fullest log. 0 without a "
        "budget.",
    )
    low = Gauge(
        "epochgate_audit_low_space_logs",
        "Audit logs that have used 80 % of their budget, or whose disk is nearly full.",
    )
    full = Gauge(
        "epochgate_audit_full_logs",
        "Audit logs that close the gate because their budget is used up or their disk is full.",
    )
    pruned = Gauge("epochgate_audit_pruned_records", "Records that were deleted from the log.")
    counted = Counter(
        "epochgate_audit_counted_denials_total",
        "Denials that were only counted, because denials had used their share of the audit log, or "
        "the log had no space.",
    )
    left = Gauge(
        "epochgate_audit_budget_left_seconds",
        "Time until the first audit log has used up its budget or its disk at the present rate, "
        "unless it is pruned before its retention. At most ten years, which means never.",
    )
    prunes = Gauge(
        "epochgate_audit_prunes_at_budget",
        "1 if the sidecar makes room in its audit logs by itself and has kept up so far, 0 if a "
        "used-up budget will close the gate.",
    )
    if log is not None:
        left.set(log.space.left_s)
        prunes.set(int(log.space.prunes_at_budget))
        ratio.set(log.disk_budget_bytes and log.disk_bytes / log.disk_budget_bytes)
        low.set(int(log.space.is_low))
        full.set(int(log.space.is_full))
        pruned.set(log.space.pruned_records)
        counted.values[()] = log.space.counted_denials
    return ratio, low, full, pruned, counted, left, prunes
