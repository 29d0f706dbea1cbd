"""What the records of a period show about each requirement, and where they contradict one.

Records show that a mechanism worked at some moments. They never replace the checks of `epochgate
conformance`, so they alone make a requirement at most `in part`.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from sidecar.audit_report.decisions.section import Section as Decisions
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed.section import Replay
from sidecar.audit_report.governed.section import Section as Governed
from sidecar.audit_report.logs.section import Meaning
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.stops.section import Section as Stops
from sidecar.audit_report.wording import counted, reason_text
from sidecar.core.log.record import StateChangeRecord
from sidecar.explain.requirements import ITEMS

LIFECYCLE_STEPS = range(1, 11)
NAMED_LOGS_MAX = 5

# The first record of each kind in the period shows these items.
_SHOWN_BY_RECORD = {
    "epoch": ("1.2 2.3 2.7", "A sidecar recorded the signed epoch that it began to enforce."),
    "sync": ("2.1 2.4 7.1 8.6", "A sidecar recorded the result of each peer."),
    "runtime": ("3.4 5.2", "A sidecar recorded the digests of its code, settings and models."),
    "transition": ("8.1", "A sidecar recorded a change of its state."),
    "trust": ("5.4", "A sidecar adopted a new trust document."),
    "conflict": ("4.8 7.6", "A sidecar found objects that contradict each other."),
    **{
        f"step {step}": (f"9.{step}", "A sidecar recorded that it passed this step of its start.")
        for step in LIFECYCLE_STEPS
    },
}
_FAIL_CLOSED_SECTIONS = (3, 4)  # their reason codes each belong to few items
_LOG_ITEMS = "2.5 5.3 6.7 8.5"
_GOVERNANCE_ITEMS = "1.4 6.2"
_POLICY_ITEMS = "1.2 3.2"


class Evidence(NamedTuple):
    """A statement about some items, whose IDs are separated by spaces."""

    items: str
    effect: Literal["shows", "limits", "contradicts"]
    text: str
    records: tuple[RecordRef, ...] = ()


# A log that was not handed over may be intact, so it contradicts nothing.
_OF_LOGS: dict[Meaning, Evidence] = {
    "changed": Evidence(_LOG_ITEMS, "contradicts", "These logs were changed or are damaged"),
    "cut": Evidence("2.5 6.7 8.8", "contradicts", "These logs lack their last records"),
    "not handed over": Evidence(
        f"{_LOG_ITEMS} 8.8", "limits", "These logs were not handed over, so they were not checked"
    ),
}


class FirstRecords:
    """Remembers the first state change of each kind in the period, from verified records."""

    def __init__(self, period: Period) -> None:
        self._period = period
        self._found: dict[str, RecordRef] = {}
        self.begin_log("", 0)

    def begin_log(self, name: str, signed_size: int) -> None:
        """Begin the next log, of which a checkpoint covers the first `signed_size` records."""
        self._log, self._signed_size = name, signed_size
        self._in_log: dict[str, RecordRef] = {}

    def add(self, record: StateChangeRecord) -> None:
        """Take the next record of the log."""
        kind: str = record.type
        if kind == "lifecycle" and record.detail.get("ok") is True:
            kind = f"step {record.detail.get('step')}"
        is_wanted = kind in _SHOWN_BY_RECORD and kind not in self._in_log
        if is_wanted and record.ts in self._period and record.seq < self._signed_size:
            self._in_log[kind] = RecordRef(self._log, record.seq)

    def end_log(self, *, is_verified: bool) -> None:
        """End a log. Its records are used only if it verified."""
        if is_verified:
            self._found = self._in_log | self._found

    def evidence(self) -> Iterator[Evidence]:
        """Yield what these records show."""
        for kind, (items, text) in _SHOWN_BY_RECORD.items():
            if kind in self._found:
                yield Evidence(items, "shows", text, (self._found[kind],))


def of_logs(logs: Logs) -> Iterator[Evidence]:
    """Yield what the verification of the logs shows."""
    for meaning, found in _OF_LOGS.items():
        names = [log.name for log in logs.logs if any(f.meaning == meaning for f in log.findings)]
        if names:
            yield found._replace(text=f"{found.text} (section 1): {_some(names)}.")
    signed = [
        log
        for log in logs.logs
        if log.is_counted and log.checkpoint_size and log.verdict != "not complete"
    ]
    if signed:
        text = f"The chain and the signed checkpoint of {counted(len(signed), 'log')} verify."
        last = RecordRef(signed[0].name, (signed[0].checkpoint_size or 1) - 1)
        yield Evidence(f"{_LOG_ITEMS} 5.6 6.1", "shows", text, (last,))
    if logs.verdict == "not provable":
        text = "It cannot be proved that the logs are complete (section 1)."
        yield Evidence("2.5 6.7", "limits", text)


def of_governance(governance: Governance, governed: Governed) -> Iterator[Evidence]:
    """Yield what the signed objects show."""
    if governance.faults:
        yield Evidence(_GOVERNANCE_ITEMS, "contradicts", f"A fault: {governance.faults[0]}.")
    elif approved := [epoch for epoch in governed.epochs if epoch.signers]:
        text = f"The signatures of {counted(len(approved), 'epoch')} of the period hold."
        yield Evidence("1.3 3.6 5.1", "shows", text)
        if any(epoch.source == "governance log" for epoch in approved):
            text = "A verified governance log records these epochs (section 2)."
            yield Evidence(_GOVERNANCE_ITEMS, "shows", text)


def of_enforcement(replay: Replay, stops: Stops) -> Iterator[Evidence]:
    """Yield what the replay and the stops show."""
    if replay.differ:
        text = f"The signed policy gives another result for {counted(replay.differ, 'decision')}."
        yield Evidence(_POLICY_ITEMS, "contradicts", text)
    elif replay.agree:
        text = (
            f"The signed policy gives the recorded result for {counted(replay.agree, 'decision')}."
        )
        yield Evidence(_POLICY_ITEMS, "shows", text)
    if passed := sum(stop.counts.passed_during for stop in stops.stops):
        text = f"Sidecars permitted {counted(passed, 'request')} in spite of a stop (section 4)."
        yield Evidence("1.6 4.9", "contradicts", text)
    elif stops.refused:
        text = f"Stops denied {counted(stops.refused, 'request')} (section 4)."
        yield Evidence("1.6", "shows", text)


def of_decisions(decisions: Decisions) -> Iterator[Evidence]:
    """Yield what the decisions and their outcomes show."""
    total = decisions.total
    rows = (row for row in decisions.models if row.permitted and not row.not_verified)
    if example := next((row.first for row in rows if not row.denied), None):
        text = "The records of permits name their route, upstream, rule, policy, epoch and beat."
        yield Evidence("6.6 8.3", "shows", text, (example,))
    if ended := total.permitted - total.without_outcome:
        yield Evidence("8.7", "shows", f"An outcome is recorded for {counted(ended, 'permit')}.")
    for count, items, text, record in (
        (total.without_outcome, "8.7", "No outcome is recorded for {}.", None),
        (total.only_counted, "6.6", "Only the reason is recorded for the denial of {}.", None),
        (
            total.late,
            "1.1",
            "The lease expired before {} reached the service.",
            decisions.first_late,
        ),
        (
            total.observed,
            "4.9",
            "Observe mode let {} through.",
            next((reason.first for reason in total.observed_by_reason), None),
        ),
    ):
        if count:
            records = () if record is None else (record,)
            yield Evidence(items, "limits", text.format(counted(count, "request")), records)
    for reason in total.denied_by_reason:
        ids = [
            item.id
            for item in ITEMS
            if item.section in _FAIL_CLOSED_SECTIONS and _has_code(item.codes, reason.code)
        ]
        text = f"Gates denied {counted(reason.count, 'request')} with {reason_text(reason.code)}."
        yield Evidence(" ".join(ids), "shows", text, (reason.first,))


def marked(evidence: Iterable[Evidence], decisions: Decisions) -> Iterator[Evidence]:
    """Yield statements about requests, and say if they rest on records that are not verified."""
    total = decisions.total
    doubt = f" {total.not_verified:,} of all {total.requests:,} requests are not verified."
    for one in evidence:
        if not total.not_verified:
            yield one
        elif one.effect != "shows" or total.not_verified < total.requests:
            yield one._replace(text=one.text + doubt)


def _has_code(codes: str, code: str) -> bool:
    """Return whether a list such as `EG609 EG802-EG804` contains a code."""
    spans = (word.split("-") for word in codes.split())
    return any(span[0] <= code <= span[-1] for span in spans)


def _some(names: Sequence[str]) -> str:
    more = len(names) - NAMED_LOGS_MAX
    return ", ".join(names[:NAMED_LOGS_MAX]) + (f" and {more:,} more" if more > 0 else "")
