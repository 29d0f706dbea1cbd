"""Name the part that is at fault, such as `disk` or `peer r2`, from the content of a report."""

from collections.abc import Sequence

from sidecar.core.decision.report_counters import GateFigures
from sidecar.core.reason import Reason

_REASONS_OF = {
    "disk": (
        Reason.AUDIT_UNWRITABLE,
        Reason.AUDIT_BACKPRESSURE,
        Reason.CHECKPOINT_STALE,
        Reason.AUDIT_BUDGET_FULL,
        Reason.STATE_UNWRITABLE,
    ),
    "audit log": (Reason.AUDIT_CHAIN_BREAK, Reason.AUDIT_INCONSISTENT, Reason.AUDIT_TRUNCATED),
    "witnesses": (Reason.CHECKPOINT_UNACKED,),
    "clock": (Reason.CLOCK_STEP, Reason.CLOCK_REGRESSION),
    "integrity": (
        Reason.CODE_DIGEST_MISMATCH,
        Reason.CONFIG_DIGEST_MISMATCH,
        Reason.MODEL_DIGEST_MISMATCH,
        Reason.INTEGRITY_STALE,
    ),
}


def name_faults(codes: Sequence[str], figures: GateFigures) -> list[str]:
    """Return the parts that close the gate of a sidecar, or that fail while it still serves.

    Args:
        codes: The reason codes in its report.
        figures: The figures in its report.
    """
    found = set(codes)
    if figures.late_sinks:
        found.discard(Reason.AUDIT_BACKPRESSURE.code)  # sinks and a slow disk share this code
    parts = [
        part
        for part, reasons in _REASONS_OF.items()
        if any(reason.code in found for reason in reasons)
    ]
    if not figures.has_follower:
        parts.append("stored state")
    if figures.is_clock_wrong:
        parts.append("clock")
    else:
        parts += [f"clock of authority {name}" for name in figures.wrong_clocks]
    parts += [f"sink {name}" for name in figures.late_sinks]
    parts += [f"authority {name}" for name in figures.silent_authorities]
    parts += [f"peer {name}" for name in figures.failing_peers]
    if figures.failing_workers and Reason.DRAINING.code not in found:
        parts.append(f"{figures.failing_workers} of {figures.workers} workers")
    return list(dict.fromkeys(parts))
