"""Lists what an auditor should look at, from the finished sections of a report.

Each finding begins with what happened, in words that need no knowledge of Epochgate. Who did it
follows, by name. Key IDs and text that somebody typed come last, if at all.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, pairwise

from sidecar.audit_report import unsigned_tail, weakenings
from sidecar.audit_report.changes.section import Change
from sidecar.audit_report.changes.section import Kind as ChangeKind
from sidecar.audit_report.changes.section import Section as Changes
from sidecar.audit_report.decisions.section import ModelFiles
from sidecar.audit_report.document import Finding, FindingKind, FindingLevel, Limit, Report
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed.section import GovernedEpoch
from sidecar.audit_report.logs.section import Meaning
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.not_proved import DIGEST_KEY_TOPIC
from sidecar.audit_report.stops.stop import Order, Stop
from sidecar.audit_report.subject import Section as Subject
from sidecar.audit_report.wording import (
    counted,
    digest_text,
    holders,
    listed,
    plural,
    reason_text,
    sentence,
    shortened,
    time_text,
)

REASON_MAX = 120  # characters of a reason that somebody typed; section 4 has all of it

_LEVELS: tuple[FindingLevel, ...] = ("fault", "warning", "note")
# Within a level: false evidence, missing evidence, wrong requests, weaker controls, and the rest.
_GRAVEST_FIRST: tuple[FindingKind, ...] = (
    "damaged-log",
    "conflict",
    "replay",
    "missing-log",
    "unapproved-model",
    "observe-mode",
    "let-through",
    "late",
    "model-change",
    "trust-change",
    "policy-change",
    "settings-change",
    "evidence",
    "prune",
    "halt",
    "containment",
    "gap",
    "requirement",
)
_LOG_KINDS: dict[str, FindingKind] = {
    "missing": "missing-log",
    "ends early": "missing-log",
    "pruned": "prune",
    "damaged": "damaged-log",
    "contradicted": "damaged-log",
    "two histories": "damaged-log",
}
_LOG_LEADS: dict[Meaning, str] = {
    "changed": "A log is not as its gate wrote it",
    "cut": "A log lacks its last records",
    "pruned": "A gate has deleted old records of the period from its log",
    "not handed over": "A log was not handed over",
}
# For each kind of change that is only counted: its finding, and the text for when they happened.
# Starts and restarts are routine, so only section 5 lists them.
_CHANGES: dict[ChangeKind, tuple[FindingKind, FindingLevel, str]] = {
    "conflict": ("conflict", "fault", "A gate got signed objects that contradict each other {}."),
    "gap": ("gap", "warning", "A gate only counted denials, or lost an unfinished record, {}."),
    "containment": ("containment", "warning", "A gate closed itself after a failed check {}."),
    "settings": ("settings-change", "note", "The settings of a gate changed {}."),
    "code": ("settings-change", "note", "The program of a gate changed {}."),
    "trust": ("trust-change", "note", "The list of trusted keys got a new version {}."),
    "prune": ("prune", "note", "A gate deleted old records {}."),
}


def gravity(finding: Finding) -> tuple[int, int, bool, int]:
    """Return a key that sorts the gravest finding first, and equally grave ones by time."""
    level, kind = _LEVELS.index(finding.level), _GRAVEST_FIRST.index(finding.kind)
    return level, kind, finding.is_partial, finding.at_ms or 0


def of_report(report: Report, governance: Governance) -> Iterator[Finding]:
    """Yield the findings of all sections, in no particular order."""
    yield from _of_logs(report.logs)
    for fault in governance.faults:
        text = f"The records of what was signed are faulty. {sentence(fault)}"
        yield Finding(kind="evidence", level="fault", section=2, text=text)
    yield from _rule_changes(report)
    yield from _observe_modes(report)
    yield from _of_decisions(report)
    yield from _not_verified(report)
    if report.subject is not None:
        yield from _of_subject(report.subject, report.not_proved)
    if report.stops is not None:
        yield from map(_of_stop, report.stops.stops)
        for fault in report.stops.faults:
            yield Finding(kind="halt", level="fault", section=4, text=fault)
    if report.changes is not None:
        yield from _of_changes(report.changes)
        replaced = (change for change in report.changes.changes if change.kind == "model")
        yield from (_of_replacement(change, report.decisions.model_files) for change in replaced)
    items = () if report.requirements is None else report.requirements.items
    if broken := [item.id for item in items if item.result == "broken"]:
        text = (
            f"{plural(len(broken), 'requirement is', 'requirements are')} broken, of those that "
            f"the specification EG-PROTOCOL-001 sets for the gates: {', '.join(broken)}."
        )
        yield Finding(kind="requirement", level="warning", section=7, text=text)


def _of_logs(logs: Logs) -> Iterator[Finding]:
    for reason in logs.reasons:
        lead = _LOG_LEADS.get(reason.meaning, "A log cannot be proved to be complete")
        yield Finding(
            kind=_LOG_KINDS.get(reason.kind, "evidence"),
            section=1,
            level="fault" if reason.verdict == "not complete" else "warning",
            text=reason.text if reason.log is None else f"{lead}: {reason.log}. {reason.text}",
        )


def _rule_changes(report: Report) -> Iterator[Finding]:
    """Yield a finding for each weakening, and for each other epoch that changed the rules."""
    weaker, epochs = weakenings.of_report(report), report.governed.epochs
    for one in weaker:
        is_settings = one.kind == "settings-change"
        held = "This still held when the period began." if one.is_earlier else ""
        # Rules that were widened long ago are the rules of the period, and no news in each report.
        yield Finding(
            kind=one.kind,
            at_ms=one.at_ms,
            level="note" if one.is_earlier and not is_settings else "warning",
            section=5 if one.epoch is None else 2,
            text=" ".join(filter(None, (one.text, one.signed, held))),
        )
    changes = {new.sha256: _changed(old, new) for old, new in pairwise(epochs)}
    if epochs and epochs[0].seq > 1 and epochs[0].policy is not None:
        changes[epochs[0].sha256] = ["replaces an epoch from before the period"]
    named = {one.epoch for one in weaker}
    for epoch in epochs:
        changed = changes.get(epoch.sha256, [])
        if epoch.from_ms not in report.summary.period or epoch.seq in named or not changed:
            continue
        text = f"The rules changed on {time_text(epoch.from_ms)}: epoch {epoch.seq} "
        text += f"{listed(changed, len(changed))}. {weakenings.signed_by(epoch.signers)}"
        if epoch.may_loosen:
            text += f" The report cannot tell if it is less strict, because {epoch.may_loosen[0]}."
        elif epoch.looser == "no":
            text += " Nothing became less strict."
        yield Finding(kind="policy-change", level="note", section=2, at_ms=epoch.from_ms, text=text)


def _changed(old: GovernedEpoch, new: GovernedEpoch) -> list[str]:
    changed = [
        what
        for what, before, after in (
            ("has another policy", old.policy, new.policy),
            ("has other routes", old.routes, new.routes),
            ("has another profile", old.profile, new.profile),
        )
        if before is not None and after is not None and before.sha256 != after.sha256
    ]
    if old.policy is None or new.policy is None:
        return changed  # The content of one of the epochs is not known.
    was_observed, is_observed = (one.enforcement.endswith("observed") for one in (old, new))
    return changed + [
        what
        for what, is_so in (
            ("requires other model files", old.models != new.models),
            ("is for other services", old.scope != new.scope),
            ("has other rules for single services", old.entries != new.entries),
            ("begins observe mode", old.enforcement == "enforced" and is_observed),
            ("ends observe mode", was_observed and new.enforcement == "enforced"),
        )
        if is_so
    ]


def _observe_modes(report: Report) -> Iterator[Finding]:
    """Yield one finding for each run of epochs in observe mode, and one for all other permits."""
    observed = {row.sha256: row.counts.observed for row in report.decisions.epochs}
    for word, run in groupby(report.governed.epochs, key=lambda epoch: epoch.enforcement):
        if word not in ("observed", "partly observed"):
            continue
        first, *others = epochs = list(run)
        last = epochs[-1]
        count = sum(observed.pop(epoch.sha256, 0) for epoch in epochs)
        numbers = f"epochs {first.seq} to {last.seq}" if others else f"epoch {first.seq}"
        until = "with no end so far" if last.until_ms is None else f"to {time_text(last.until_ms)}"
        text = (
            f"The rules were not enforced{'' if word == 'observed' else ' for some services'} from "
            f"{time_text(first.from_ms)} {until} (observe mode, {numbers}). The gates let "
            f"{counted(count, 'request')} through that the rules forbid. "
        ) + weakenings.signed_by(first.signers).replace("It", f"Epoch {first.seq}", 1)
        yield Finding(
            kind="observe-mode", level="warning", section=2, at_ms=first.from_ms, text=text
        )
    for row in report.decisions.epochs:
        if count := observed.get(row.sha256, 0):
            text = (
                f"The gates let {counted(count, 'request')} through that the rules forbid "
                f"(observe mode, epoch {row.epoch})."
            )
            yield Finding(
                kind="let-through", level="warning", section=3, at_ms=row.first_ms, text=text
            )


def _not_verified(report: Report) -> Iterator[Finding]:
    if newest := unsigned_tail.describe(report):
        text = f"{newest} The counts include such requests, but the verdict does not."
        yield Finding(kind="evidence", level="note", section=3, text=text)
    elif count := report.decisions.total.not_verified:
        text = (
            f"No signature confirms the records of {counted(count, 'request')}. The counts and "
            "findings include them, but what they say, such as the model, may have been changed."
        )
        yield Finding(kind="evidence", level="warning", section=3, text=text)


def _of_decisions(report: Report) -> Iterator[Finding]:
    if (files := report.decisions.model_files).unapproved:
        named = (
            f"“{name}” ({digest_text(one)})" for name, own in files.files.items() for one in own
        )
        when = "" if files.first_ms is None else f", first on {time_text(files.first_ms)}"
        text = (
            f"{plural(files.unapproved, 'request was', 'requests were')} served with model files "
            f"that no epoch had approved{when}. These files are {listed(named)}."
        )
        yield Finding(
            kind="unapproved-model", level="warning", section=3, at_ms=files.first_ms, text=text
        )
    if differ := report.governed.replay.differ:
        text = (
            f"The gates decided {counted(differ, 'request')} otherwise than the signed rules say."
        )
        yield Finding(kind="replay", level="fault", section=3, text=text)
    if late := report.decisions.total.late:
        text = (
            f"{counted(late, 'request')} reached the service after the gate's permission expired."
        )
        yield Finding(kind="late", level="warning", section=3, text=text)


def _of_subject(subject: Subject, limits: Sequence[Limit]) -> Iterator[Finding]:
    if subject.without_subject:
        text = (
            f"No subject is recorded for {subject.without_subject:,} of the "
            f"{counted(subject.searched_requests, 'request')} of the period, so the search cannot "
            "tell whether they are this person's."
        )
        yield Finding(kind="evidence", level="warning", section=3, text=text)
    for limit in limits:
        if limit.topic == DIGEST_KEY_TOPIC:
            yield Finding(kind="evidence", level="warning", section=6, text=limit.text)
    for request in subject.requests:
        if not request.is_proved:
            text = f"The request {request.decision_id} is not proved: {request.problem}."
            yield Finding(kind="evidence", level="warning", section=3, text=text)


def _of_stop(stop: Stop) -> Finding:
    kind, _, name = stop.scope.partition(":")
    what = f"The requests for the {kind} {name}" if name else "All requests"
    when = f"on {time_text(stop.began_at)}"
    lead = {
        "halt": f"{what} were stopped by a halt {when}",
        "drill": f"A halt was rehearsed (a drill) {when}",
        "quarantine": f"Contradictory signed objects stopped gates (a quarantine) {when}",
    }[stop.kind]
    text = lead + ("." if stop.halt is None else f", on the order of {_who(stop.halt)}.")
    if stop.halt is not None:
        text += f" The reason given for it was “{shortened(stop.halt.reason, REASON_MAX)}”."
    text += f" The gates refused {counted(stop.counts.refused, 'request')}"
    text += f" and cut off {stop.counts.cut:,} more." if stop.counts.cut else "."
    if stop.state == "in force":
        text += f" The {stop.kind} was still in force at the end of the period."
    elif stop.clears:
        clear = stop.clears[0]
        if stop.cleared_at is None:
            text += f" A clear was drafted on {time_text(clear.issued_at)} and signed by "
            text += f"{_who(clear)}; no record shows when it arrived."
        else:
            text += (
                f" The {stop.kind} was cleared on {time_text(stop.cleared_at)} by {_who(clear)}."
            )
    level: FindingLevel = "note" if stop.kind == "drill" else "warning"
    return Finding(
        kind="halt", level=level, section=4, at_ms=stop.began_at, text=text, is_partial=bool(name)
    )


def _who(order: Order) -> str:
    keys = () if order.signed_by is None else order.signed_by.keys
    return holders((key.key_id, str(key)) for key in keys) or "a signer who was not verified"


def _closing_reasons(counts: Mapping[str, int], closures: int) -> str:
    named = (
        reason_text(code) + (f" {plural(count, 'time')}" if closures > 1 else "")
        for code, count in counts.items()
    )
    return f" The {'reasons were' if len(counts) > 1 else 'reason was'} {'; '.join(named)}."


def _of_changes(changes: Changes) -> Iterator[Finding]:
    for kind, (finding, level, template) in _CHANGES.items():
        own = [change for change in changes.changes if change.kind == kind]
        others = [change for change in own if not change.loosened]  # the rest are weakenings
        if not others:
            continue
        count, when = changes.counts[kind] - len(own) + len(others), time_text(others[0].at_ms)
        text = template.format(f"on {when}" if count == 1 else f"{count:,} times, first on {when}")
        if kind == "containment":
            text += _closing_reasons(changes.closing_reasons, count)
        if doubt := next((doubt for change in others for doubt in change.doubts), None):
            text += f" The report cannot tell if a control became weaker, because {doubt}."
        elif kind in ("settings", "trust") and count == len(others):
            text += " Nothing became weaker then."
        yield Finding(kind=finding, level=level, section=5, at_ms=others[0].at_ms, text=text)


def _of_replacement(change: Change, served: ModelFiles) -> Finding:
    (value,) = change.values
    name, old, new = value.name.removeprefix("model "), value.old or "", value.new or ""
    level: FindingLevel = "warning"
    if change.loosened:
        approval = "No epoch approved the new files."
    elif change.doubts:
        approval = f"The report cannot tell if they are approved, because {change.doubts[0]}."
    elif new in served.files.get(name, ()):
        approval = "An epoch approved the new files only after they had served requests."
    else:
        approval, level = "An epoch approved the new files.", "note"
    text = (
        f"The model files “{name}” were replaced on {time_text(change.at_ms)}. {approval} Their "
        f"digest changed from {digest_text(old)} to {digest_text(new)}."
    )
    return Finding(kind="model-change", level=level, section=5, at_ms=change.at_ms, text=text)
