"""The content of section 5."""

from typing import Literal

import msgspec

from sidecar.audit_report.record_ref import RecordRef

Kind = Literal[
    "settings", "code", "model", "containment", "conflict", "gap", "restart", "prune", "trust"
]


class ChangedValue(msgspec.Struct, frozen=True, kw_only=True):
    """A setting or digest before and after a change. None means that it was not set."""

    name: str
    old: str | None
    new: str | None


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """One change or exceptional event in one log.

    Attributes:
        until_ms: End of a containment or gap; None for other kinds, or if no record shows the end.
        text: What happened, as a sentence.
    """

    kind: Kind
    at_ms: int
    until_ms: int | None = None
    record: RecordRef
    text: str
    values: tuple[ChangedValue, ...] = ()


class Section(msgspec.Struct, frozen=True, kw_only=True):
    """Section 5.

    Attributes:
        counts: Number of changes of each kind that occurred, including those that are left out.
        changes: In the order of time.
    """

    counts: dict[Kind, int]
    changes: tuple[Change, ...]
    left_out: int = 0
