"""Section 7: the requirements of the protocol, and what shows each of them here."""

from itertools import groupby

from sidecar.audit_report.document import Requirement, Requirements
from sidecar.audit_report.page import parts, words
from sidecar.audit_report.page.markup import Content, Html, element, joined
from sidecar.audit_report.page.parts import LogNumbers, Tone

_TERMS = (
    "The requirements are those of EG-PROTOCOL-001, the specification of the gate. A requirement "
    "is *held* only if all its checks ran on this installation and passed, and held *in part* if "
    "only some ran. *Not demanded* means that this installation does not switch it on. *Not "
    "tested* means that nothing here shows it, and *broken* that a check failed. The *peers* are "
    "the servers from which the gates read what is signed, and a *quorum* is enough of them. A "
    "*beat* is the short-lived signed message with which the authority renews the leases."
)
_TONES: dict[str, Tone] = {"held": "plain", "broken": "fault"}  # the others leave it open


def render(section: Requirements, numbers: LogNumbers) -> Html:
    """Return the section."""

    def cells(item: Requirement) -> list[Content]:
        records = joined(map(numbers.record, item.records), "; ")
        return [
            words.shortened(item.id, 8),
            parts.lines(item.words, parts.small(item.mechanism)),
            parts.label(item.result, _TONES.get(item.result, "open")),
            parts.lines(*item.evidence, bool(records) and parts.small("See ", records, ".")),
        ]

    headings = ("<Item", "Requirement, and how Epochgate meets it", "<Result", "Evidence here")
    chapters = (
        [parts.heading(chapter), parts.table(headings, list(items), cells)]
        for chapter, items in groupby(section.items, lambda item: item.chapter)
    )
    return parts.section(
        7,
        element("p", "lead", section.basis),
        parts.explanation(_TERMS),
        parts.figures(*((n, word, _TONES.get(word, "open")) for word, n in section.counts.items())),
        element("div", "requirements", chapters),
    )
