"""Section 5: changed settings and code, exceptional events, and how long records are kept."""

from collections.abc import Iterator, Sequence

import msgspec

from sidecar.audit_report.changes.section import Change, ChangedValue, Keeping, Section
from sidecar.audit_report.page import parts, words
from sidecar.audit_report.page.markup import Content, Html, element, plain_element
from sidecar.audit_report.page.parts import LogNumbers, Tone
from sidecar.audit_report.wording import sentence

_TERMS = (
    "The gates record when their settings, their code, the model files or the trust document "
    "change. During a *containment*, a gate denies all requests because it cannot confirm that it "
    "may serve. A *conflict* means that two signed statements contradict each other. In a *gap*, a "
    "gate only counted denials, because they had used their share of the log, or because the log "
    "had no space. Each permit has its own record. A *wait* is the time between the start of a "
    "gate and its first opening, and is routine."
)
_KEEPING = (
    "A gate deletes its records when they are older than its *retention*. A *sink* is another "
    "system that gets a copy of each record; how long it keeps them is not recorded. The gate "
    "stops serving if a *required* sink falls behind. These are the settings at the end of the "
    "period. They do not affect the copies in this report."
)
_DAY_MS = 86_400_000
_TONES: dict[str, Tone] = {"conflict": "fault", "gap": "warning", "containment": "warning"}


def render(section: Section, numbers: LogNumbers) -> Html:
    """Return the section."""
    counts = {kind: count for kind, count in section.counts.items() if count}
    headings = ("<Time", "<Kind", "What happened", "Record")

    def cells(change: Change) -> list[Content]:
        until = change.until_ms is not None and parts.small("to ", parts.time(change.until_ms))
        others = len(change.logs) - 1
        return [
            parts.lines(parts.time(change.at_ms), until),
            parts.label(change.kind, _tone(change)),
            parts.lines(change.text, *_judgement(change), *map(_value, change.values)),
            parts.lines(
                numbers.record(change.record),
                others > 0 and parts.small(f"also in {words.plural(others, 'other log')}"),
            ),
        ]

    total = words.plural(sum(counts.values()), "change or exception", "changes and exceptions")
    return parts.section(
        5,
        element("p", "lead", f"The logs record {total if counts else 'none in the period'}."),
        bool(counts)
        and [
            parts.explanation(_TERMS),
            parts.figures(*((n, kind, _TONES.get(kind, "plain")) for kind, n in counts.items())),
            parts.table(headings, section.changes, cells, not_stored=section.left_out),
        ],
        bool(section.earlier) and parts.heading("Weakened before the period, and not taken back"),
        parts.table(headings, section.earlier, cells),
        bool(section.keeping)
        and [
            parts.heading("How long the records are kept"),
            parts.explanation(_KEEPING),
            _keeping(section.keeping),
        ],
    )


def _tone(change: Change) -> Tone:
    return (
        "warning"
        if change.loosened
        else "open"
        if change.doubts
        else _TONES.get(change.kind, "plain")
    )


def _judgement(change: Change) -> Iterator[Content]:
    if change.kind != "model":  # its text says it already
        for text in change.loosened:
            subject = "The trust document" if change.kind == "trust" else "The sidecar now"
            yield parts.label("weaker", "warning"), f" {subject} {text}."
    if change.signed_by is not None:
        yield "Signed by ", plain_element("bdi", str(change.signed_by))
    for text in change.doubts:
        yield parts.label("cannot tell", "open"), " ", sentence(text)


def _keeping(logs: Sequence[Keeping]) -> Content:
    """Return one row for all logs with the same settings."""
    groups: dict[Keeping, list[str]] = {}
    for one in logs:
        groups.setdefault(msgspec.structs.replace(one, log=""), []).append(one.log)

    def cells(one: Keeping) -> list[Content]:
        names = words.listed((log.rpartition("/")[2] for log in groups[one]), 8)
        sinks: Content = _unknown()
        if one.sinks is not None:
            named = (f"{s.name} ({s.kind}{', required' * s.is_required})" for s in one.sinks)
            sinks = parts.lines(*named) or "none"
        return [names, _retention(one), sinks]

    return parts.table(("Logs", "Retention", "Sinks"), list(groups), cells)


def _retention(one: Keeping) -> Content:
    if one.retention_ms is None:
        return _unknown()
    days, rest_ms = divmod(one.retention_ms, _DAY_MS)
    age = words.duration(one.retention_ms) if rest_ms else words.plural(days, "day")
    earlier = ""
    if one.disk_budget and one.prunes_when_full:
        earlier = f"Records of any age are deleted when the log nears {one.disk_budget}."
    elif one.disk_budget and one.retention_ms and one.sinks:
        earlier = f"Near {one.disk_budget}, records that the sinks have are deleted earlier."
    text = f"Records are deleted after {age}." if one.retention_ms else "Records have no age limit."
    return parts.lines(text, earlier and parts.small(earlier))


def _unknown() -> Content:
    return parts.lines(
        parts.label("cannot tell", "open"), parts.small("The settings are not in the log.")
    )


def _value(value: ChangedValue) -> Html:
    old, new = ("not set" if text is None else parts.code(text) for text in (value.old, value.new))
    return parts.small(plain_element("b", value.name), ": from ", old, " to ", new)
