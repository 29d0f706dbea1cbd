"""The content of section 5."""

from typing import Literal

import msgspec

from sidecar.audit_report.record_ref import RecordRef
from sidecar.core.objects.signers import SignedBy
from sidecar.policy.diff.findings import LooserWord

# `wait` is the time between the start of a sidecar and the first opening of its gate.
Kind = Literal[
    "settings",
    "code",
    "model",
    "containment",
    "conflict",
    "gap",
    "restart",
    "prune",
    "trust",
    "wait",
]


class ChangedValue(msgspec.Struct, frozen=True, kw_only=True):
    """A setting or digest before and after a change. None means that it was not set."""

    name: str
    old: str | None
    new: str | None


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """One change or exceptional event in one log, or a replacement of model files.

    Attributes:
        until_ms: End of a containment, wait or gap; None for other kinds, or if it is not recorded.
        text: What happened, as a sentence.
        looser: Whether new settings or a new trust document are weaker, or no epoch approved
            the new model files.
        loosened: What is weaker, each as the end of "The sidecar now ..." or of "The trust
            document ...".
        doubts: What could not be judged, each as the end of "cannot tell, because ...".
        logs: For model files, all logs that show the replacement; `record` is in the first.
        signed_by: For a trust document, the root keys of the version before it that signed.
    """

    kind: Kind
    at_ms: int
    until_ms: int | None = None
    record: RecordRef
    text: str
    values: tuple[ChangedValue, ...] = ()
    looser: LooserWord = "no"
    loosened: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()
    signed_by: SignedBy | None = None


class Sink(msgspec.Struct, frozen=True, kw_only=True):
    """A system that gets a copy of the records. If it is required, the gate closes without it."""

    name: str
    kind: str
    is_required: bool


class Keeping(msgspec.Struct, frozen=True, kw_only=True):
    """How long and where the records of one log are kept, by the settings at the period's end.

    Attributes:
        retention_ms: The age at which the sidecar deletes records; 0 if it keeps all, and None if
            the log has no record of the settings.
        disk_budget: The most space that the log may take, such as `8GiB`; None without a limit.
        prunes_when_full: Whether records of any age are deleted near that limit.
        sinks: None if the log has no record of the settings.
    """

    log: str
    retention_ms: int | None = None
    disk_budget: str | None = None
    prunes_when_full: bool = False
    sinks: tuple[Sink, ...] | None = None


class Section(msgspec.Struct, frozen=True, kw_only=True):
    """Section 5.

    Attributes:
        counts: Number of changes of each kind that occurred, including those that are left out.
        changes: In the order of time. Those that are weaker are the last to be left out.
        closing_reasons: For each reason code, in how many containments it had a part.
        earlier: Changes of settings or of the trust document from before the period that were
            weaker. Their `loosened` has only what still held when the period began. No count
            includes them.
        keeping: One entry for each log.
    """

    counts: dict[Kind, int]
    changes: tuple[Change, ...]
    closing_reasons: dict[str, int] = {}
    left_out: int = 0
    earlier: tuple[Change, ...] = ()
    keeping: tuple[Keeping, ...] = ()
