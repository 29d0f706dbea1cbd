"""Tells the wait of a sidecar that has just started from a gate that had to close."""

from dataclasses import dataclass, field

from sidecar.audit_report.changes.section import Kind
from sidecar.audit_report.wording import reason_text
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.reason import Reason

WAIT_MAX_MS = 60_000  # for a lease; reading large files may take any time

_NO_EPOCH = "EG101"
# Until a process has its first lease and has read its files, these say only that it is not ready.
_READING = frozenset({Reason.INTEGRITY_STALE.code, Reason.MODEL_DIGEST_MISMATCH.code})
_NOT_READY = _READING | {
    _NO_EPOCH,
    "EG102",
    "EG108",
    Reason.STARTING.code,
    Reason.CODE_DIGEST_MISMATCH.code,
}


@dataclass(slots=True)
class Startup:
    """What has happened since a process started, while its gate has not been open yet.

    Attributes:
        is_first: Whether its log had no epoch before.
        epochs: How many epochs it has recorded.
        measurements: The different digests that it has recorded.
    """

    is_first: bool
    epochs: int = 0
    measurements: dict[str, set[str]] = field(default_factory=dict)

    def add(self, record: StateChangeRecord) -> None:
        """Take the next record."""
        self.epochs += record.type == "epoch"
        models = record.detail.get("models") if record.type == "runtime" else None
        for name, digest in models.items() if isinstance(models, dict) else ():
            if isinstance(digest, str):
                self.measurements.setdefault(name, set()).add(digest)

    @property
    def needed_help(self) -> bool:
        """Whether another epoch or other files came before the gate opened."""
        return self.epochs > 1 or any(len(seen) > 1 for seen in self.measurements.values())


def describe(
    causes: list[str],
    startup: Startup | None,
    *,
    opened_after_ms: int | None,
    is_before_epochs: bool | None,
) -> tuple[Kind, str]:
    """Return the kind and the text for a time in which a gate was closed.

    Args:
        causes: Its reason codes.
        startup: None if the gate had been open since its process started.
        opened_after_ms: How long it lasted; None unless it ended because the gate opened.
        is_before_epochs: Whether it began before the first epoch of the domain was signed; None if
            that is not known.
    """
    if startup is not None and not startup.needed_help:
        has_opened = opened_after_ms is not None
        is_short = (opened_after_ms or 0) <= WAIT_MAX_MS or not _READING.isdisjoint(causes)
        is_usual = is_short and _NOT_READY.issuperset(causes)
        is_early = set(causes) == {_NO_EPOCH} if is_before_epochs is None else is_before_epochs
        if is_early and startup.is_first and (has_opened or not startup.epochs):
            return "wait", "The sidecar waited for the first epoch. Its gate had not been open yet."
        if has_opened and is_usual:
            return "wait", "The sidecar had just started, and opened its gate after its checks."
    return "containment", f"The gate was closed: {', '.join(map(reason_text, causes))}."
