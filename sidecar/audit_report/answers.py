"""The questions of an auditor, each with an answer that claims no more than its section.

An answer is yes, no, or "cannot tell" with the reason. Evidence that was not handed over never
gives "yes" or "no" to a question that it could decide.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from sidecar.audit_report import retention, unsigned_tail, weakenings
from sidecar.audit_report.decisions.section import ModelCounts
from sidecar.audit_report.document import Answer, AnswerWord, FindingLevel, Question, Report
from sidecar.audit_report.logs.section import Finding, Meaning, Requests
from sidecar.audit_report.wording import digest_text, listed, plural, shortened

OPENINGS: dict[AnswerWord, str] = {"yes": "Yes.", "no": "No.", "cannot-tell": "Cannot tell,"}

NAMED_MAX = 6  # models, keys or changes that one answer names; its section has all

_ABOUT_THE_LIST = ("no list", "list fault", "not covered", "unlisted")
_FAULTY = "the records of what was signed are faulty"
_NO_EPOCH = "the evidence shows no epoch for the period"
# What shows that records are gone or not as a gate wrote them, for one log and for several.
_CHANGED: dict[Meaning, tuple[str, str]] = {
    "changed": ("log was changed or is damaged", "logs were changed or are damaged"),
    "cut": ("log lacks its last records", "logs lack their last records"),
    "pruned": (
        "log lacks old records of the period, which its gate deleted and recorded as deleted",
        "logs lack old records of the period, which their gates deleted and recorded as deleted",
    ),
}


class _Found(NamedTuple):
    answer: AnswerWord
    sentences: Sequence[str]
    level: FindingLevel | None = None


def of_report(report: Report) -> tuple[Answer, ...]:
    """Return the answers, without those that this kind of report cannot give."""
    about_person = (
        "Can the decisions about one person be found?"
        if report.subject is None
        else "Was anything decided about this person?"
    )
    questions: tuple[tuple[Question, str, Callable[[Report], _Found | None], int | None], ...] = (
        ("all-logs", "Are these all the logs?", _all_logs, 1),
        ("records-changed", "Were records changed or removed?", _records_changed, 1),
        ("control-off", "Was a control switched off or weakened in the period?", _control_off, 2),
        ("wrongly-served", "Was anything served that should not have been?", _wrongly_served, 3),
        ("what-answered", "Is it known which model, policy and version answered?", _answered, 3),
        ("approved", "Were the rules approved, and by whom?", _approved, 2),
        ("stopped", "Was the service stopped, and by whom?", _stopped, 4),
        ("person", about_person, _person, 3),
        ("requirements", "Are all requirements met?", _requirements, 7),
        ("personal-data", "Is personal data stored?", _personal_data, None),
        ("checkable-later", "Can this be checked later?", _checkable_later, None),
    )
    return tuple(
        Answer(
            key=key,
            question=question,
            answer=found.answer,
            level=found.level,
            section=section,
            text=" ".join(filter(None, (OPENINGS[found.answer], *found.sentences))),
        )
        for key, question, find, section in questions
        if (found := find(report))
    )


def _cannot_tell(reasons: Iterable[str], *more: str, level: FindingLevel | None = None) -> _Found:
    return _Found("cannot-tell", (f"because {', and '.join(reasons)}.", *more), level)


def _reasons(report: Report) -> list[Finding]:
    of_logs = (finding for log in report.logs.logs for finding in log.findings)
    return [one for one in (*report.logs.reasons, *of_logs) if one.verdict != "complete"]


def _logs_with(report: Report, kind: str) -> int:
    return len({one.log for one in _reasons(report) if one.kind == kind})


def _has_no_list(report: Report) -> bool:
    is_cut = bool(report.logs.reasons_left_out)
    return is_cut or any(one.kind in _ABOUT_THE_LIST for one in _reasons(report))


def _gaps(report: Report) -> list[str]:
    """Return why records of the period may be absent from the report, as clauses."""
    if missing := _logs_with(report, "missing"):
        return [f"{plural(missing, 'log was', 'logs were')} not handed over"]
    if report.logs.verdict == "complete":
        return []
    return [report.logs.summary[:1].lower() + report.logs.summary[1:].removesuffix(".")]


def _all_logs(report: Report) -> _Found:
    if missing := _logs_with(report, "missing"):
        text = f"{plural(missing, 'log was', 'logs were')} not handed over."
        them = "it" if missing == 1 else "them"
        return _Found("no", (text, f"No count contains the requests in {them}."), "fault")
    if _has_no_list(report):
        return _cannot_tell(["no valid, signed list of all gates covers the whole period"])
    return _Found("yes", ["The signed list of all gates names no further log."])


def _records_changed(report: Report) -> _Found:
    reasons, found = _reasons(report), []
    for meaning, said in _CHANGED.items():
        if count := len({one.log for one in reasons if one.meaning == meaning}):
            found.append(f"{plural(count, *said)}.")
    if found:
        return _Found("yes", found, "fault")
    if _has_faulty_authority(report):
        return _cannot_tell(
            [_FAULTY], "No change was found in the logs of the gates.", level="fault"
        )
    if gaps := _gaps(report):
        return _cannot_tell(gaps, "No change was found in the records that are here.")
    return _Found("no", ["Each log matches its signatures and reaches its known end."])


def _has_faulty_authority(report: Report) -> bool:
    return any((one.level, one.section) == ("fault", 2) for one in report.summary.findings)


def _epochs(numbers: Sequence[int]) -> str:
    return f"{'epoch' if len(set(numbers)) == 1 else 'epochs'} {listed(map(str, numbers), 5)}"


def _control_off(report: Report) -> _Found:
    weaker = weakenings.of_report(report)
    found = [*_observe_mode(report), *_some([one.text for one in weaker if not one.is_earlier], 5)]
    earlier = _some([one.text for one in reversed(weaker) if one.is_earlier], 2)
    if found:
        return _Found("yes", [*found, *earlier], "warning")
    level: FindingLevel | None = "note" if earlier else None
    if doubts := [*dict.fromkeys(_doubts(report))][:3] + _gaps(report):
        return _cannot_tell(doubts, *earlier, level=level)
    text = "The rules were enforced, and no rule or setting became weaker in the period."
    return _Found("no", [text, *earlier], level)


def _some(sentences: list[str], most: int) -> list[str]:
    more = len(sentences) - most
    rest = [f"The findings have {plural(more, 'more such change')}."] if more > 0 else []
    return sentences[:most] + rest


def _observe_mode(report: Report) -> Iterator[str]:
    observed = [one for one in report.governed.epochs if one.enforcement.endswith("observed")]
    if observed:
        since = "" if observed[0].from_ms in report.summary.period else ", since before the period"
        epochs = _epochs([one.seq for one in observed])
        yield f"Observe mode was on in {epochs}{since}, so rules were not enforced."
    elif report.decisions.total.observed:
        yield "The records show observe mode, so rules were not enforced."


def _doubts(report: Report) -> Iterator[str]:
    """Yield why a control may have become weaker although the report names none."""
    epochs = report.governed.epochs
    if not epochs:
        yield _NO_EPOCH
    if unknown := [epoch.seq for epoch in epochs if epoch.enforcement != "enforced"]:
        yield f"the evidence does not show whether {_epochs(unknown)} enforced the rules"
    for epoch in epochs:
        if epoch.may_loosen and epoch.from_ms in report.summary.period:
            yield f"{epoch.may_loosen[0]} (epoch {epoch.seq})"
    if report.changes is None:
        yield "a report about one person does not include the settings of the gates"
    else:
        judged = (one for one in report.changes.changes if one.kind in ("settings", "trust"))
        yield from (doubt for one in judged for doubt in one.doubts)


def _wrongly_served(report: Report) -> _Found:
    total, replay = report.decisions.total, report.governed.replay
    files = report.decisions.model_files
    during = sum(stop.counts.passed_during for stop in report.stops.stops) if report.stops else 0
    cases = {
        "permitted during a halt": during,
        "served with model files that no epoch had approved": files.unapproved,
        "let through in observe mode, against the rules": total.observed,
        "sent after the gate's permission had expired": total.late,
    }
    found = [
        f"{plural(n, 'request was', 'requests were')} {what}." for what, n in cases.items() if n
    ]
    differ = (
        f"{plural(replay.differ, 'decision differs', 'decisions differ')} from the signed policy"
    )
    if found:
        level: FindingLevel = "fault" if during or replay.differ else "warning"
        found += [f"{differ}."] if replay.differ else []
        found += ["Records that are not here may show more."] if _gaps(report) else []
        return _Found("yes", found, level)
    if replay.differ:
        return _cannot_tell([differ], level="fault")
    gaps = _gaps(report)
    if report.stops is None:
        gaps.append("a report about one person does not examine halts and model files")
    if files.before_noticed:
        gaps.append(
            f"{plural(files.before_noticed, 'request was', 'requests were')} served in the last "
            "seconds before a gate noticed that its model files had been replaced"
        )
    if files.cannot_tell:
        gaps.append(f"{files.doubts[0]} ({plural(files.cannot_tell, 'request')})")
    # A denied request was not served, whatever the policy says. Those of a halt are never replayed.
    denied = sum(one.count for one in replay.not_replayed if one.text.startswith("denied"))
    if unchecked := replay.not_replayable - denied:
        gaps.append(f"{plural(unchecked, 'request')} could not be checked against the rules again")
    if gaps:
        return _cannot_tell(gaps, "No record in this report shows such a request.")
    text = "The signed rules permit each request that the gates passed on."
    return _Found("no", [text if total.permitted else "The gates passed on no request."])


def _names(row: ModelCounts) -> tuple[str | None, ...]:
    return row.requested_model, row.served_model, row.requested_tool


def _answered(report: Report) -> _Found:
    rows = [row for row in report.decisions.models if row.permitted]
    gaps = _gaps(report)
    if not rows:
        text = "The logs record no permitted request, so nothing answered."
        return _cannot_tell(gaps, text) if gaps else _Found("yes", [text])
    rows.sort(key=lambda row: -row.permitted)
    models, served, tools = (
        listed((f"“{shortened(name, 40)}”" for name in names if name is not None), NAMED_MAX)
        for names in zip(*map(_names, rows), strict=True)
    )
    measured = (pair for row in rows for pair in row.running_models.items())
    files = listed((f"“{shortened(n, 30)}” ({digest_text(sha)})" for n, sha in measured), NAMED_MAX)
    versions = listed(_versions(report), NAMED_MAX)
    gates = f"Epochgate {versions}" if versions else "The gates"
    said = [
        models and f"The permitted requests asked for {models}.",
        served and f"The routes served {served}.",
        tools and f"Clients called these tools: {tools}.",
        files and f"The model files were {files}.",
        f"{gates} applied {_policies(report, rows)}.",
        unsigned_tail.describe(report) or "",
    ]
    gaps += _unrecorded(report, rows)
    gaps += [] if versions else ["the evidence names no version"]
    return _cannot_tell(gaps, *said) if gaps else _Found("yes", said)


def _unrecorded(report: Report, rows: Sequence[ModelCounts]) -> Iterator[str]:
    """Yield what the rows with permitted requests leave open."""
    unnamed = [row for row in report.decisions.models if not any(_names(row)) and not row.is_rest]
    if permitted := sum(row.permitted for row in unnamed):
        denied = sum(row.denied for row in unnamed)
        also = f" (nor for {plural(denied, 'denied one')})" if denied else ""
        yield f"no model is recorded for {plural(permitted, 'permitted request')}{also}"
    if rest := sum(row.permitted for row in rows if row.is_rest):
        yield f"clients named too many models to list those of {plural(rest, 'request')}"
    if not report.decisions.model_files.is_included:
        yield "the model files are not included in this report"
    elif count := sum(row.permitted for row in rows if not row.running_models and not row.is_rest):
        yield f"the gates measured no model files for {plural(count, 'permitted request')}"
    doubtful = sum(row.not_verified for row in rows)
    if doubtful and not unsigned_tail.describe(report):
        yield f"{plural(doubtful, 'of the records is', 'of the records are')} not verified"


def _versions(report: Report) -> Iterator[str]:
    yield from (
        log.version for log in report.logs.logs if log.version and log.requests != Requests()
    )
    # The list of instances has one version for a log, also if its sidecar was updated.
    for change in report.changes.changes if report.changes else ():
        for value in change.values:
            if change.kind == "code" and value.name == "version":
                yield from filter(None, (value.old, value.new))


def _policies(report: Report, rows: Sequence[ModelCounts]) -> str:
    epochs = report.governed.epochs
    policies = [e.policy for e in epochs] + [entry.policy for e in epochs for entry in e.entries]
    names = {policy.sha256: policy.name for policy in policies if policy}
    digests = dict.fromkeys(row.policy_sha256 for row in rows if row.policy_sha256)
    named = (
        f"“{shortened(name, 30)}” ({digest_text(one)})"
        if (name := names.get(one))
        else digest_text(one)
        for one in digests
    )
    count = plural(len(digests), "policy", "policies")
    return f"{count}: {listed(named)}" if digests else count


def _approved(report: Report) -> _Found:
    epochs = report.governed.epochs
    if not epochs:
        return _cannot_tell([_NO_EPOCH])
    names = listed((signer.text for epoch in epochs for signer in epoch.signers), NAMED_MAX)
    text = (
        f"These keys signed the rules of the period ({plural(len(epochs), 'epoch')}): {names}."
        if names
        else ""
    )
    doubtful = [e.seq for e in epochs if e.threshold is None or len(e.signers) < e.threshold]
    if doubtful:
        return _cannot_tell([f"the signatures of {_epochs(doubtful)} are not confirmed"], text)
    if _has_faulty_authority(report):
        return _cannot_tell([_FAULTY], text, level="fault")
    return _Found("yes", [text])


def _stopped(report: Report) -> _Found | None:
    if report.stops is None:
        return None
    real = [stop for stop in report.stops.stops if stop.kind != "drill"]
    if not real:
        if _has_no_list(report):
            return _cannot_tell(
                ["the records of the authority do not cover the whole period and all gates"],
                "The evidence shows no halt.",
            )
        return _Found("no", ["The evidence shows no halt in the period."])
    halts, clears = [s.halt for s in real if s.halt], [c for s in real for c in s.clears]
    kinds = Counter(stop.kind for stop in real)
    sentences = [f"The period has {listed(plural(n, kind) for kind, n in kinds.items())}."]
    for verb, orders in (("Halted", halts), ("Cleared", clears)):
        keys = [
            str(key) if key.holder else f"the key {key}"
            for one in orders
            if one.signed_by
            for key in one.signed_by.keys
        ]
        keys += ["keys that were not checked" for one in orders if not one.signed_by]
        if keys:
            sentences.append(f"{verb} by {listed(keys, NAMED_MAX)}.")
    sentences.append(f"The gates refused {plural(report.stops.refused, 'request')}.")
    if open_count := sum(stop.state == "in force" for stop in real):
        sentences.append(f"{plural(open_count, 'was', 'were')} still in force at the end.")
    return _Found("yes", sentences, "warning")


def _person(report: Report) -> _Found:
    total = report.decisions.total
    if report.subject is None:
        how = "The operator can make this report for one person (--subject)."
        if not total.requests:
            return _cannot_tell(["the logs contain no request in this period"])
        if not total.without_subject:
            return _Found("yes", [how])
        if total.without_subject >= total.requests - total.only_counted:
            return _Found("no", ["No record of the period names the person who asked."])
        unnamed = f"{total.without_subject:,} of the {plural(total.requests, 'request')}"
        return _Found("yes", [how, f"It cannot find the {unnamed} that name nobody."])
    if not total.requests:
        gaps = _gaps(report)
        if unknown := report.subject.without_subject:
            gaps.append(f"{plural(unknown, 'request names', 'requests name')} nobody")
        text = "No record names this person."
        return _cannot_tell(gaps, text) if gaps else _Found("no", [text])
    text = f"{plural(total.requests, 'request')}: {total.permitted:,} permitted and "
    text += f"{total.denied:,} denied."
    if unproved := sum(not request.is_proved for request in report.subject.requests):
        text += f" {plural(unproved, 'has', 'have')} no valid proof."
    return _Found("yes", [text, "They are listed below."])


def _requirements(report: Report) -> _Found | None:
    if report.requirements is None:
        return None
    counts = report.requirements.counts
    text = listed((f"{count:,} {result}" for result, count in counts.items() if count), 5)
    text = f"The results for the {plural(sum(counts.values()), 'requirement')} are: {text}."
    if counts.get("broken"):
        return _Found("no", [text], "fault")
    if not counts.get("held") or counts.get("in part") or counts.get("not tested"):
        return _cannot_tell(
            ["some were tested here only in part, or not at all"], text if counts else ""
        )
    return _Found("no" if counts.get("not demanded") else "yes", [text])


def _personal_data(report: Report) -> _Found:
    if report.subject is not None:
        return _Found("yes", ["This folder contains the requests of one person."])
    total, never = report.decisions.total, "Prompts and answers are not recorded."
    if named := total.requests - total.only_counted - total.without_subject:
        text = (
            f"{plural(named, 'record names', 'records name')} the caller by a fingerprint, which "
            "the operator can match to a person. Recorded paths and headers can name people too."
        )
        return _Found("yes", [text, never])
    return _cannot_tell(
        ["recorded paths and headers can name people"], "No record names a caller.", never
    )


def _checkable_later(report: Report) -> _Found:
    text = "If this folder is kept, its VERIFY.md says how to check it, also without Epochgate."
    return _Found("yes", [text, *retention.sentences(report, names_sinks=True)])
