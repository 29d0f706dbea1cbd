"""The result of checking the logs of a period: section 1 of a report, and `audit verify`.

Times are in milliseconds since 1970. The texts are whole sentences that are not escaped yet.
"""

from typing import Literal

import msgspec

Verdict = Literal["complete", "not complete", "not provable"]
KeySource = Literal["given", "list of instances", "folder of the log", "none"]
Comparison = Literal["matches", "differs", "beyond the end", "pruned", "not signed", "no log"]
FindingKind = Literal[
    # about one log
    "damaged",
    "missing",
    "ends early",
    "contradicted",
    "two histories",
    "pruned",
    "unsigned",
    "open end",
    "unlisted",
    "other key",
    "not counted",
    "remembered",
    "conflict",
    # about the lists of instances
    "no list",
    "list fault",
    "not covered",
]
Meaning = Literal["changed", "cut", "pruned", "not handed over", "cannot tell", "remark"]

LOGS_MAX = 10_000  # logs in a section; those with findings are kept first
FINDINGS_MAX = 1_000  # findings of one log or of the lists, and reasons of the verdict
COMPARED_MAX = 20  # comparisons that are shown for one log; those that do not match come first

_MEANINGS: dict[FindingKind, Meaning] = {"ends early": "cut", "pruned": "pruned"}


class Finding(msgspec.Struct, frozen=True):
    """One fact that limits what the logs prove.

    Attributes:
        verdict: The best verdict that this fact allows. With `complete`, it is only a remark.
        log: Name of the log; None if the fact is not about one log.
        text: What was found, and what to do. It does not repeat the name of the log.
    """

    kind: FindingKind
    verdict: Verdict
    log: str | None
    text: str

    @property
    def meaning(self) -> Meaning:
        """What the fact says about the records, which the verdict alone does not tell.

        Only `changed` and `cut` (shorter than it once was) show that evidence is not as it was
        written. A log that was `not handed over` makes the evidence incomplete, but may be intact.
        """
        if self.verdict == "complete":
            return "remark"
        if self.kind in ("missing", "no list"):
            return "not handed over"
        if self.verdict == "not provable":
            return "cannot tell"
        return _MEANINGS.get(self.kind, "changed")

    @property
    def is_tampering(self) -> bool:
        """Whether records that were handed over are not as the gate wrote them."""
        return self.meaning in ("changed", "cut")


class RecordPlace(msgspec.Struct, frozen=True):
    """The index of a record, and its time by the clock of the sidecar."""

    index: int
    time_ms: int


class Span(msgspec.Struct, frozen=True):
    """A time span by the clock of an authority."""

    first_ms: int
    last_ms: int


class Requests(msgspec.Struct, frozen=True):
    """The decisions of the period. Each decision is in exactly one of the counts.

    Attributes:
        observed: Requests that were let through only because of observe mode.
        denied: Denials, including those that a `gap` record only counts.
    """

    permitted: int = 0
    observed: int = 0
    denied: int = 0


class Witness(msgspec.Struct, frozen=True):
    """A valid cosignature of a witness in the trust document, over the first `size` records."""

    name: str
    size: int
    time_ms: int


class Compared(msgspec.Struct, frozen=True):
    """The comparison of a log with something that was kept outside of it.

    Attributes:
        source: Who kept it: the list of instances, a peer or a file.
        size: Number of records that the log must have at least.
    """

    source: str
    kind: Literal["checkpoint", "receipt", "proof"]
    size: int
    result: Comparison


class Log(msgspec.Struct, frozen=True, kw_only=True):
    """One log that was given, or that should have been given.

    Attributes:
        name: Origin of the log; the name of its folder if the files contain no origin.
        verdict: The worst verdict of its findings.
        folders: Where its copies are; empty if the log is missing.
        is_counted: False for a log of another domain and for a governance log.
        instance: Name of its instance in the list of instances; None if no list knows the log.
        reported: First and last report of the instance that an authority saw.
        key: The verifier key that the checkpoint was checked with.
        size: Number of records up to the end or the first fault, including pruned ones.
        pruned: Number of pruned records that none of the copies contains.
        pruned_end: Index after the last of these pruned records.
        checkpoint_size: Number of records under the newest valid checkpoint, or None.
        checkpoint_root: Root in this checkpoint, hex.
        records: Number of records in the period.
        first: First record in the period, or None.
        last: Last record in the period, or None.
        compared_count: Number of comparisons, of which `compared` shows `COMPARED_MAX`.
    """

    name: str
    verdict: Verdict
    folders: tuple[str, ...] = ()
    is_counted: bool = True
    instance: str | None = None
    service: str | None = None
    version: str | None = None
    reported: Span | None = None
    key: str | None = None
    key_source: KeySource = "none"
    size: int = 0
    pruned: int = 0
    pruned_end: int = 0
    checkpoint_size: int | None = None
    checkpoint_root: str | None = None
    witnesses: tuple[Witness, ...] = ()
    records: int = 0
    first: RecordPlace | None = None
    last: RecordPlace | None = None
    requests: Requests = Requests()
    compared: tuple[Compared, ...] = ()
    compared_count: int = 0
    findings: tuple[Finding, ...] = ()


class Section(msgspec.Struct, frozen=True, kw_only=True):
    """Whether the logs of a period are complete.

    Attributes:
        summary: One sentence that gives the reason for the verdict.
        reasons: The findings that are worse than `complete`, worst first.
        remarks: The findings about no single log that do not change the verdict.
        times: Sentences that say whose clocks the times come from.
        covered: The times for which an authority listed the instances.
        until_ms: If the period has no end: the time up to which the verdict holds.
        requests: Sum over all logs that are counted.
    """

    verdict: Verdict
    summary: str
    reasons: tuple[Finding, ...] = ()
    reasons_left_out: int = 0
    remarks: tuple[Finding, ...] = ()
    times: str = ""
    covered: tuple[Span, ...] = ()
    until_ms: int | None = None
    requests: Requests = Requests()
    logs: tuple[Log, ...] = ()
    logs_left_out: int = 0
