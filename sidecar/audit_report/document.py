"""The whole report, as `report.json` stores it and as `report.html` shows it.

Times are milliseconds since 1970. Texts are plain text, and may contain anything that a record
contains: whoever writes them to a page or a terminal must escape them.
"""

from typing import Literal

import msgspec

from sidecar.audit_report.changes.section import Section as Changes
from sidecar.audit_report.decisions.section import Section as Decisions
from sidecar.audit_report.governed.section import Section as Governed
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.logs.section import Verdict
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.stops.section import Section as Stops
from sidecar.audit_report.subject import Section as Subject

FORMAT = "epochgate-audit-report/1"

FindingLevel = Literal["fault", "warning", "note"]
FindingKind = Literal[
    "missing-log",
    "damaged-log",
    "evidence",
    "observe-mode",
    "let-through",
    "replay",
    "halt",
    "policy-change",
    "late",
    "conflict",
    "gap",
    "containment",
    "settings-change",
    "trust-change",
    "prune",
    "requirement",
    "unapproved-model",
    "model-change",
]
Question = Literal[
    "all-logs",
    "records-changed",
    "control-off",
    "wrongly-served",
    "what-answered",
    "approved",
    "stopped",
    "person",
    "requirements",
    "personal-data",
    "checkable-later",
]
AnswerWord = Literal["yes", "no", "cannot-tell"]


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """Something that an auditor should look at.

    Attributes:
        level: `fault` if evidence is missing or contradictory, `warning` if a control was off or
            stopped requests, and `note` for a regular change.
        section: Number of the section with the details.
        text: A few sentences, of which the first says what happened.
        is_partial: Whether it is about a halt of only some requests.
    """

    kind: FindingKind
    level: FindingLevel
    section: int
    at_ms: int | None = None
    text: str
    is_partial: bool = False


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to one question of an auditor.

    Attributes:
        key: Names the question for programs, whatever its words are.
        text: The whole answer. It begins with `Yes.`, `No.` or `Cannot tell, because`.
        level: How grave the answer is; None if it gives no cause for concern.
        section: Number of the section with the details, if there is one.
    """

    key: Question
    question: str
    answer: AnswerWord
    text: str
    level: FindingLevel | None = None
    section: int | None = None


class Summary(msgspec.Struct, frozen=True, kw_only=True):
    """Section 0.

    Attributes:
        domain: Domain of the trusted trust document; None if none was given.
        version: Version of Epochgate that made the report.
        made_by: Who says that they made the report. Nothing proves this.
        sentences: Three sentences: the verdict, its reason, and what the gates decided.
        findings: Faults first, then warnings, then notes; in each group, the gravest kind first.
        answers: Without the questions that this kind of report cannot answer. Reports of earlier
            versions have none.
    """

    period: Period
    domain: str | None
    version: str
    made_by: str
    made_at_ms: int
    verdict: Verdict
    sentences: tuple[str, ...]
    findings: tuple[Finding, ...]
    findings_left_out: int = 0
    answers: tuple[Answer, ...] = ()


class Limit(msgspec.Struct, frozen=True, kw_only=True):
    """One entry of section 6: something that the report does not prove.

    Attributes:
        topic: A few words, as a heading.
        logs: The logs to which it applies; empty if it applies to the whole report.
    """

    topic: str
    text: str
    logs: tuple[str, ...] = ()


class Requirement(msgspec.Struct, frozen=True, kw_only=True):
    """One item of EG-PROTOCOL-001.

    Attributes:
        id: Such as `4.6`.
        chapter: Title of the section of EG-PROTOCOL-001.
        words: Text of the item.
        mechanism: How Epochgate meets the item.
        result: `held`, `in part`, `not demanded`, `not tested` or `broken`.
        evidence: What shows the result on this installation, one sentence each.
        records: The records to which these sentences refer.
    """

    id: str
    chapter: str
    words: str
    mechanism: str
    result: str
    evidence: tuple[str, ...] = ()
    records: tuple[RecordRef, ...] = ()


class Requirements(msgspec.Struct, frozen=True, kw_only=True):
    """Section 7.

    Attributes:
        basis: Which run of `epochgate conformance` was used, or that there was none.
        counts: Number of items for each result.
    """

    basis: str
    counts: dict[str, int]
    items: tuple[Requirement, ...]


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """All sections in their order.

    A report about one person has `subject`, counts only the requests of this person in `decisions`,
    and has no `stops`, `changes` and `requirements`.
    """

    format: str = FORMAT
    summary: Summary
    subject: Subject | None = None
    logs: Logs
    governed: Governed
    decisions: Decisions
    stops: Stops | None
    changes: Changes | None
    not_proved: tuple[Limit, ...]
    requirements: Requirements | None
