"""Decides `/readyz?local`: whether another pod could serve what this pod denies.

A fault counts as local only if its cause is on this pod or its node. A cause that all pods may
share never counts: a halt, a silent authority, peers, witnesses or sinks that cannot be reached. If
every pod became unready, clients would get connection errors instead of the reason code.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from sidecar.core.reason import BY_CODE, Reason

LOCAL_FAULTS = frozenset(
    {
        Reason.CLOCK_STEP,
        Reason.CLOCK_REGRESSION,
        Reason.SUSPEND_GAP,
        Reason.CODE_DIGEST_MISMATCH,
        Reason.CONFIG_DIGEST_MISMATCH,
        Reason.MODEL_DIGEST_MISMATCH,
        Reason.INTEGRITY_STALE,
        Reason.STATE_CORRUPT,
        Reason.STATE_UNWRITABLE,
        Reason.REPORT_MISMATCH,
        Reason.AUDIT_CHAIN_BREAK,
        Reason.AUDIT_UNWRITABLE,
        Reason.AUDIT_BACKPRESSURE,
        Reason.CHECKPOINT_STALE,
        Reason.AUDIT_INCONSISTENT,
        Reason.AUDIT_TRUNCATED,
        Reason.AUDIT_BUDGET_FULL,
    }
)
HALTS = frozenset({Reason.HALT_GLOBAL, Reason.HALT_SCOPED})


def local_readiness(
    state: Mapping[str, Any], not_ready: Reason | None
) -> tuple[bool, Reason | None]:
    """Return whether the pod is ready, and why it denies requests, if it does.

    Args:
        state: The response to /v1/state.
        not_ready: Why plain /readyz fails, or None. A pod that has never served may be configured
            wrongly, so it stays unready, unless a signed halt is the cause.
    """
    is_sink_behind = any(sink["behind"] for sink in state.get("sinks", {}).values())
    for reason in _closed_reasons(state):
        if reason in LOCAL_FAULTS and not (reason is Reason.AUDIT_BACKPRESSURE and is_sink_behind):
            return False, reason
    if state.get("reason") and _has_wrong_clock(state):
        return False, BY_CODE[state["reason"]]
    if not_ready is not None and not_ready not in HALTS:
        return False, not_ready
    return True, next(_closed_reasons(state), None)


def _has_wrong_clock(state: Mapping[str, Any]) -> bool:
    """Return whether several authorities contradict this clock. A single one may be wrong too."""
    offsets = [one["clock_offset_ms"] for one in state.get("authorities", {}).values()]
    is_wrong = bool(state.get("clock", {}).get("wrong"))
    return is_wrong and sum(offset is not None for offset in offsets) > 1


def _closed_reasons(state: Mapping[str, Any]) -> Iterator[Reason]:
    """Yield each reason for which a process of the pod denies all requests, the main one first."""
    codes = []
    if state.get("reason"):
        codes += [state["reason"], *(hold["reason"] for hold in state["holds"])]
        codes += [code for validation in state["validations"] for code in validation["reasons"]]
    for worker in state.get("workers", ()):
        if worker["up"] and worker.get("reason"):
            codes += [worker["reason"], *worker["holds"]]
    return (BY_CODE[code] for code in codes)
