"""Compares the first page of a report, and `epochgate explain`, with a diary.

Each function yields a sentence for each difference. Texts are searched for the facts that they must
state, such as a number or the start of a key ID, so that their words can change.
"""

import html
import re
from typing import NamedTuple

from sidecar import __version__
from sidecar.audit_report.decisions.unnoticed_changes import WINDOW_MS

LEVELS = ("fault", "warning", "note")
DIGITS = 8  # with which a text names a key or a digest at least
FILES = r"model files?|digest"
RETENTION = r"retention|\bke(ep|pt)|delete"
NOT_YET = r"no epoch|later|after"
# The steps that weaken a control, with what a text about each has to say.
WEAKER = {
    "loosen": r"large", "drop-digest": FILES, "keep-shorter": RETENTION, "record-less": r"model",
    "rollout": r"huge", "lower-threshold": r"1 epoch key instead of 2",
}  # fmt: skip
UNDONE_BY = {"drop-digest": "approve", "keep-shorter": "keep-longer"}
SPANS = {"720h": r"30 days|720 ?h", "2160h": r"90 days|2,?160 ?h", "1h": r"\b(1 ?h|one hour)"}


class Topic(NamedTuple):
    """Something to report. Findings with all `marks` are about it, and one must have `facts`."""

    name: str
    marks: tuple[str, ...]
    facts: tuple[str, ...] = ()
    levels: tuple[str, ...] = ("fault", "warning")


class Period:
    """The part of a diary from `since_ms` on that the logs which are left can show."""

    def __init__(self, diary, since_ms=0):
        self.diary, self.since_ms = diary, since_ms
        self.lost = {step.service for step in diary.steps if step.kind == "remove-log"}
        self.steps = [step for step in diary.steps if step.began_ms >= since_ms]
        self.before = [step for step in diary.steps if step.began_ms < since_ms]
        first = self.before[-1].epoch if self.before else 1
        self.epochs = [epoch for epoch in diary.epochs if epoch.seq >= first]
        self.requests = [
            one for one in diary.requests if one.at_ms >= since_ms and one.service not in self.lost
        ]
        self.served = [one for one in self.requests if one.served]
        self.observed = [one for one in self.served if one.forbidden]
        self.unapproved = [one for one in self.served if not one.approved]
        self.observes = any(epoch.observes for epoch in self.epochs)
        self.halts = [step for step in self.steps if step.kind in ("halt", "drafted-clear")]
        self.weaker = [
            step for step in self.steps if step.kind in WEAKER and step.service not in self.lost
        ]
        self.swaps = [
            swap for step in self.steps for swap in step.swaps if swap.service not in self.lost
        ]

    @property
    def still_weaker(self):
        """The steps before the period that weakened a control, and that no step has undone."""
        return [
            step
            for index, step in enumerate(self.before)
            if step.kind in WEAKER
            and step.service not in self.lost
            and not any(
                (later.kind, later.service) == (UNDONE_BY.get(step.kind), step.service)
                for later in self.before[index:]
            )
        ]

    def unless_lost(self, answer):
        return {"cannot-tell" if self.lost else answer}

    def keys(self, role, numbers):
        """Return the start of the IDs of these keys."""
        return [self.diary.key_ids[f"{role}-{number}"][:DIGITS] for number in sorted(set(numbers))]


class Due(NamedTuple):
    """The answers that are true, and what their text must and must not contain."""

    answers: set[str]
    facts: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()


def _number(count):
    return rf"(?<![\w:.-]){count:,}(?![\w:-])"


def _requests(count):
    return rf"{_number(count)} (\w+ )?requests?"


def _epoch(seq):
    return rf"epochs? ((\d+)(, | and | to ))*{seq}\b"


def _listed(names):
    """Return patterns for a list, which may only count what follows its third name."""
    return [f"{name}|{len(names) - 3} more" if len(names) > 3 else name for name in names]


def _weakening(step):
    if step.kind == "lower-threshold":
        return "trust document", WEAKER[step.kind]
    if step.service is None:
        return _epoch(step.epoch), WEAKER[step.kind]
    return (WEAKER[step.kind], *([SPANS["1h"]] if step.kind == "keep-shorter" else ()))


def _control_off(period):
    facts = [fact for step in period.weaker for fact in _weakening(step)]
    # The findings name each earlier step, so the answer may only count those beyond two.
    earlier = period.still_weaker
    rest = f"|{len(earlier) - 2} more" * (len(earlier) > 2)
    facts += [f"before[^.]*({fact}){rest}" for step in earlier for fact in _weakening(step)]
    facts += ["observe"] * period.observes
    absent = () if period.observes else ("observe mode was on",)
    # An epoch that restricts or renews is never named as a weaker one.
    absent += tuple(
        _epoch(step.epoch)
        for step in period.diary.steps
        if step.kind in ("renew", "restrict", "approve", "enforce")
        and not period.diary.epochs[step.epoch - 1].observes
    )
    if period.weaker or period.observes:
        return Due({"yes"}, tuple(facts), absent)
    # The question is about the period, so an earlier step only has to be named.
    return Due({*period.unless_lost("no"), *["yes"] * bool(facts)}, tuple(facts), absent)


def _wrongly_served(period):
    facts = (
        *[rf"{_requests(len(period.observed))}[^.]*observe"] * bool(period.observed),
        *[rf"{_requests(len(period.unapproved))}[^.]*({FILES})"] * bool(period.unapproved),
    )
    absent = ("during a halt", "expired", "differ", *["observe mode"] * (not period.observed))
    if facts:
        return Due({"yes"}, facts, absent)
    # The policy lists models, so a record without its model cannot be checked against it.
    if unnamed := sum(not one.names_model for one in period.served):
        return Due({"cannot-tell"}, (_requests(unnamed),), absent)
    # A request shortly before a gate noticed other files may have been answered by these.
    swaps = [(step, swap) for step in period.steps for swap in step.swaps if not swap.approved]
    if any(
        one.service == swap.service and step.settled_ms - WINDOW_MS < one.at_ms < step.began_ms
        for step, swap in swaps
        for one in period.served
    ):
        return Due({"cannot-tell"}, ("before a gate noticed",), absent)
    return Due(period.unless_lost("no") | ({"cannot-tell"} if swaps else set()), (), absent)


def _what_answered(period):
    named = {one.model for one in period.served if one.names_model}
    unnamed = sum(not one.names_model for one in period.served)
    policies = {period.diary.epochs[one.epoch - 1].policy_sha256 for one in period.served}
    files = {one.files for one in period.served}
    facts = (
        *_listed([f"“{model}”" for model in named]), *_listed([one[:DIGITS] for one in files]),
        re.escape(__version__), rf"{_number(len(policies))} polic",
        *[_requests(unnamed)] * bool(unnamed),
    )  # fmt: skip
    everything = period.diary.requests
    absent = (
        *(f"“{model}”" for model in {one.model for one in everything} - named),
        *(digest[:DIGITS] for digest in {one.files for one in everything} - files),
    )
    return Due({"cannot-tell"} if unnamed else period.unless_lost("yes"), facts, absent)


def _named_keys(period, role, numbers, count):
    """Return the keys that a text must name, and the other keys of the role."""
    others = set(range(1, count + 1)) - set(numbers)
    return tuple(period.keys(role, numbers)), tuple(period.keys(role, others))


def _approved(period):
    holders = [number for epoch in period.epochs for number in epoch.holders]
    return Due({"yes"}, *_named_keys(period, "epoch", holders, 3))


def _stopped(period):
    if not period.halts:
        return Due({"no"})
    halted = _named_keys(period, "halt", [step.facts["key"] for step in period.halts], 2)
    holders = [number for step in period.halts for number in step.facts["holders"]]
    cleared = _named_keys(period, "resume", holders, 3)
    facts = (rf"{_number(len(period.halts))} halt", *halted[0], *cleared[0])
    return Due({"yes"}, facts, (*halted[1], *cleared[1], "still in force"))


def _checkable_later(period):
    retention = {one.service: "720h" for one in period.requests}
    for step in period.diary.steps:
        if step.service in retention and "new" in step.facts:
            retention[step.service] = step.facts["new"]["retention"]
    shortest = min(retention.values(), key=lambda span: int(span[:-1]))
    return Due({"yes"}, (SPANS[shortest],))


def due_answers(period):
    """Return what is true of the period, for each question of the first page."""
    # Nobody ran `epochgate conformance`, and no request names its caller.
    return {
        "all-logs": Due({"no"}, (r"\b1 log",)) if period.lost else Due({"yes"}),
        "records-changed": Due(period.unless_lost("no")),
        "control-off": _control_off(period),
        "wrongly-served": _wrongly_served(period),
        "what-answered": _what_answered(period),
        "approved": _approved(period),
        "stopped": _stopped(period),
        "person": Due({"no", *period.unless_lost("no")}),
        "requirements": Due({"cannot-tell"}),
        "personal-data": Due({"cannot-tell"}),
        "checkable-later": _checkable_later(period),
    }


def _lacking(text, patterns):
    return [pattern for pattern in patterns if not re.search(pattern, text, re.IGNORECASE)]


def answers(period, report):
    due, given = due_answers(period), {one["key"]: one for one in report["summary"]["answers"]}
    if due.keys() != given.keys():
        yield f"The diary answers {sorted(due)}, and the report {sorted(given)}."
    for key in due.keys() & given.keys():
        text = given[key]["text"]
        if given[key]["answer"] not in due[key].answers:
            yield f"{key} must be {' or '.join(sorted(due[key].answers))}: {text}"
        elif lacking := _lacking(text, due[key].facts):
            yield f"{key} lacks {lacking}: {text}"
        if wrong := [one for one in due[key].absent if not _lacking(text, [one])]:
            yield f"{key} must not have {wrong}: {text}"


def _topics_of_files(period):
    if period.unapproved:
        yield Topic("unapproved files", ("served", FILES), (_requests(len(period.unapproved)),))
    for swap in period.swaps:
        marks = ("replaced", f"{swap.old[:DIGITS]}.*{swap.new[:DIGITS]}")
        if swap.approved:
            yield Topic("swap", marks, levels=("note",))
        elif any(one.files == swap.new for one in period.unapproved):
            yield Topic("swap to files that served without approval", marks, (NOT_YET,))
        else:
            yield Topic("swap", marks, (NOT_YET,), levels=LEVELS)
    for step in period.steps:
        if step.kind == "swap-refused" and step.service not in period.lost:
            yield Topic("closed gate", ("closed",), ("model.*file",))


def _topics(period):
    for step in period.weaker:
        roots = period.keys("root", step.facts["holders"]) if "threshold" in step.kind else ()
        yield Topic(step.kind, _weakening(step), tuple(roots))
    if period.observes:
        yield Topic("observe mode", ("observe",), (_requests(len(period.observed)),))
    yield from _topics_of_files(period)
    for step in period.halts:
        refused = sum(
            one.closed and step.began_ms <= one.at_ms < step.settled_ms for one in period.requests
        )
        yield Topic("halt", ("halt",), (_requests(refused), "cleared"))
    for service in period.lost:
        yield Topic("removed log", (service, r"\blog"))
    for step in period.still_weaker:
        yield Topic(f"earlier {step.kind}", ("before", *_weakening(step)), levels=LEVELS)


def warnings(period, report):
    findings = report["summary"]["findings"]
    topics = list(_topics(period))
    for topic in topics:
        about = [(f["level"], f["text"]) for f in findings if not _lacking(f["text"], topic.marks)]
        if all(level not in topic.levels or _lacking(text, topic.facts) for level, text in about):
            yield f"No finding fits {topic}: {about}"
    for one in findings:
        causes = [topic for topic in topics if one["level"] in topic.levels]
        if one["level"] != "note" and all(_lacking(one["text"], t.marks) for t in causes):
            yield f"Nothing that the test did explains this {one['level']}: {one['text']}"
    if (levels := [LEVELS.index(one["level"]) for one in findings]) != sorted(levels):
        yield "The gravest findings do not come first."
    if not topics:
        for one in report["summary"]["answers"]:
            if one["level"] in ("fault", "warning"):
                yield f"Nothing is wrong, but this answer is a {one['level']}: {one['text']}"


def counts(period, report):
    served = len(period.served)
    due = {
        "requests": len(period.requests), "permitted": served, "sent": served,
        "denied": len(period.requests) - served, "observed": len(period.observed),
    }  # fmt: skip
    given = {name: report["decisions"]["total"][name] for name in due}
    due["swaps"] = sorted((swap.service, swap.old, swap.new) for swap in period.swaps)
    given["swaps"] = sorted(
        (log.rpartition("/")[2].rpartition("-")[0], value["old"], value["new"])
        for change in report["changes"]["changes"]
        if change["kind"] == "model"
        for value in change["values"]
        for log in change["logs"] or [change["record"]["log"]]
    )
    due["epochs"] = [epoch.seq for epoch in period.epochs]
    given["epochs"] = [epoch["seq"] for epoch in report["governed"]["epochs"]]
    due["halts that lasted until their clear was published"] = [
        "published_ms" in step.facts for step in period.halts
    ]
    given["halts that lasted until their clear was published"] = [
        stop["clears"][0]["issued_at"] < step.facts.get("published_ms", 0) <= stop["cleared_at"]
        for step, stop in zip(period.halts, report["stops"]["stops"], strict=False)
    ]
    due["is complete"] = not period.lost
    given["is complete"] = report["summary"]["verdict"] == "complete"
    for name, value in due.items():
        if given[name] != value:
            yield f"{name}: the diary has {value}, and the report {given[name]}."


def page(report, markup):
    """Yield the answers and warnings of report.json that report.html does not show in full."""

    def letters(text):
        return re.sub(r"\W", "", text)

    shown = letters(html.unescape(re.sub(r"<[^>]*>", "", markup)))
    summary = report["summary"]
    for one in (*summary["answers"], *(f for f in summary["findings"] if f["level"] != "note")):
        if letters(one["text"]) not in shown:
            yield f"report.html does not show: {one['text']}"


def explanation(diary, request, text):
    epoch, period = diary.epochs[request.epoch - 1], Period(diary)
    signers, others = _named_keys(period, "epoch", epoch.holders, 3)
    facts = (
        request.files[:DIGITS], epoch.policy_sha256[:DIGITS], rf"epoch\W+{epoch.seq}\b", *signers,
        re.escape(__version__), *[rf"\b{request.model}\b"] * request.names_model,
        f"2 of 3 epoch keys, {request.threshold} needed", *["outside the"] * epoch.has_rollout,
    )  # fmt: skip
    absent = (
        *others, *{one.files[:DIGITS] for one in diary.requests} - {request.files[:DIGITS]},
        *[rf"\b{request.model}\b"] * (not request.names_model),
    )  # fmt: skip
    if lacking := _lacking(text, facts):
        yield f"explain lacks {lacking} for {request}:\n{text}"
    if wrong := [one for one in absent if not _lacking(text, [one])]:
        yield f"explain must not have {wrong} for {request}:\n{text}"
