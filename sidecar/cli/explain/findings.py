"""What `epochgate explain` says about one request, or about the state of a running sidecar."""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from sidecar import terminal
from sidecar.audit.format import counted_denials, log_start, segments
from sidecar.audit.read import circumstances, journal_set, lookup, query
from sidecar.audit.read.circumstances import Circumstances
from sidecar.audit.read.query import RecordFilter
from sidecar.audit.write.early_prune import ARCHIVES_FIELD, CONFIRMED_FIELD, REFUSED_FIELD
from sidecar.cli import status
from sidecar.cli.options.journal_options import progress_reporter
from sidecar.core.decision import problem_records
from sidecar.core.decision.explanation import Explanation
from sidecar.core.log import record
from sidecar.core.log.record import DecisionRecord, OutcomeRecord, Record, StateChangeRecord
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import BY_CODE, ProtocolError
from sidecar.core.wording import format_time_ms
from sidecar.explain.advice import ADVICE
from sidecar.terminal import BAD_DATA, CliError

_NAMES = (
    record.MODEL_ANNOTATION,
    record.SERVED_MODEL_ANNOTATION,
    record.TOOL_ANNOTATION,
    record.CALLER_ANNOTATION,
)
_ENDS = {
    "permit": "permitted and answered",
    "abort": "permitted, but ended early",
    "error": "permitted, but failed",
    "late": "permitted, but aborted because it was sent after the lease had expired",
}

_PRUNING_CAUSES = {
    "retention": ", because it was older than `audit.retention`",
    "budget": " to make room",
    "command": " by `epochgate audit prune`",
}


@dataclass(frozen=True, slots=True)
class Finding:
    """What happened to a request, or what happens to all requests now.

    Attributes:
        subject: The request or the sidecar that this is about.
        result: What happened, in a few words.
        code: The reason code, or None if nothing went wrong.
        noted: Model, tool, caller, cause, problem, address and advice on retries, as annotations.
        rule: The rule of the policy that decided, or None.
        counted: Denials with the same reason and rule that the log has only counted.
        made_with: For a request, the model files, the policy, the epoch and the version.
    """

    subject: str
    result: str
    code: str | None
    noted: Mapping[str, object]
    rule: str | None = None
    counted: int = 0
    made_with: Circumstances | None = None

    @property
    def explanation(self) -> Explanation | None:
        """What clients were told; None without a reason code that this version knows."""
        reason = BY_CODE.get(self.code or "")
        if reason is None:
            return None
        cause = BY_CODE.get(str(self.noted.get(record.CAUSE_ANNOTATION)), reason)
        said = self.noted.get(record.RETRYABLE_ANNOTATION)
        return Explanation(reason, cause, "", reason.retryable if said is None else said == "true")

    def as_json(self) -> dict[str, object]:
        """Return the finding for JSON output."""
        told = self.explanation
        advice = ADVICE[told.cause.code] if told else None
        return {
            "subject": self.subject,
            "result": self.result,
            "reason": self.code,
            "cause": told.cause.code if told else None,
            "why": told.summary if told else self.code,
            "rule": self.rule,
            "model": self.noted.get(record.MODEL_ANNOTATION),
            "served_model": self.noted.get(record.SERVED_MODEL_ANNOTATION),
            "tool": self.noted.get(record.TOOL_ANNOTATION),
            "caller": self.noted.get(record.CALLER_ANNOTATION),
            "counted": self.counted,
            "address": self.noted.get(record.ADDRESS_ANNOTATION),
            "problem": self.noted.get(record.PROBLEM_ANNOTATION),
            "retryable": told.retryable if told else None,
            "means": advice.means if advice else None,
            "check": advice.check if advice else None,
            **(msgspec.to_builtins(self.made_with) if self.made_with else {}),
        }

    def lines(self) -> Iterator[str]:
        """Yield the finding as text."""
        values = self.as_json()
        values["retryable"] = {True: "yes", False: "no"}.get(values["retryable"])  # type: ignore[call-overload]
        values["counted"] = self.counted and (
            f"{self.counted:,} more with this reason and rule, without a record or a decision ID"
        )
        labels = {
            "why": "Why",
            "rule": "Rule",
            "served_model": "Served as",
            "tool": "Tool",
            "caller": "Caller",
            "address": "Address",
            "problem": "Problem",
            "counted": "Counted",
            "retryable": "Retryable",
            "means": "Meaning",
            "check": "What to do",
        }
        yield f"{self.subject}: {self.result}"
        rows = [f"{label:<12}{values[key]}" for key, label in labels.items() if values[key]]
        yield from ["", *rows] if rows else []
        if self.made_with is not None:
            yield ""
            yield from (f"{label:<12}{text}" for label, text in self.made_with.rows())


def of_sidecar(url: str) -> Finding:
    """Return why a running sidecar denies all requests, or that it does not.

    Raises:
        CliError: The status port can't be reached, or is not that of a sidecar.
    """
    state = status.fetch_state(url)
    status.check_domain(url, state.get("domain"))
    if "state" not in state or "reason" not in state:
        raise CliError(f"{url}: is no status port of a sidecar; use `epochgate status`", BAD_DATA)
    code, retryable = state["reason"], state.get("retryable")
    noted = {
        record.CAUSE_ANNOTATION: state.get("cause"),
        record.RETRYABLE_ANNOTATION: None if retryable is None else str(retryable).lower(),
    }
    effect = "the gate is closed" if code else "the gate is open, and the policy decides"
    return Finding(url, f"{state['state']}; {effect}", str(code) if code else None, noted)


def of_request(
    decision_id: str,
    folders: Sequence[Path],
    trust: Trust | None = None,
    earlier: Sequence[bytes] = (),
) -> Finding:
    """Return what the audit logs say about a request. The records are not verified.

    `earlier` may have versions of the trust document from before `trust`.

    Raises:
        CliError: No log contains the decision.
    """
    wanted = RecordFilter(request=decision_id)
    logs = journal_set.find_distinct(folders)
    for log in logs:
        found = [entry for _, entry in query.search(log, wanted, progress_reporter())]
        terminal.show_progress("")
        if found and isinstance(found[0], DecisionRecord):
            return replace(
                _of_records(found[0], found[1:]),
                counted=_counted_like(found[0], log),
                made_with=circumstances.find(found[0], logs, trust, earlier),
            )
    if (fate := _describe_pruned(decision_id, logs)) is not None:
        raise CliError(fate, 1)
    raise CliError(
        f"{', '.join(map(str, folders))}: no record of the decision {decision_id}; each pod "
        "records only its own decisions, so give its audit folder with --audit",
        1,
    )


def _counted_like(decision: DecisionRecord, log: Path) -> int:
    """Return how many denials with the reason and the rule of a denial a log has only counted."""
    kind, total = (decision.reason or "", decision.rule or ""), 0
    for line in segments.lines(log) if decision.decision == "deny" else ():
        if line.endswith(counted_denials.LINE_END):
            with contextlib.suppress(ProtocolError):  # `audit verify` reports such a line
                total += counted_denials.denials_by_rule(record.parse(line[:-1]))[kind]
    return total


def _of_records(decision: DecisionRecord, later: Sequence[Record]) -> Finding:
    method = "gRPC" if record.GRPC_ANNOTATION in (decision.annotations or ()) else decision.method
    request = f"{method} {decision.path}".strip() or "a malformed request"
    subject = f"{request} at {format_time_ms(decision.ts)}"
    rule = decision.rule and decision.rule + (f" ({decision.clause})" if decision.clause else "")
    finding = Finding(subject, "denied", decision.reason, decision.annotations or {}, rule)
    if decision.decision == "deny":
        is_upstream = record.ADDRESS_ANNOTATION in finding.noted
        return replace(finding, result="not forwarded") if is_upstream else finding
    outcome = next((one for one in later if isinstance(one, OutcomeRecord)), None)
    if outcome is None:
        result = "permitted; it is still running, or the sidecar ended before it"
    elif outcome.is_delegated:
        result = "permitted, and forwarded by another proxy"
    elif outcome.outcome == "abort" and outcome.reason is None:
        result = "permitted, but the client disconnected"
    elif (code := outcome.grpc_code) is not None:
        result = f"{_ENDS[outcome.outcome]} (gRPC status {code.value}, {code.name})"
    else:
        result = _ENDS[outcome.outcome] + (f" (status {outcome.status})" if outcome.status else "")
    names = {key: value for key, value in finding.noted.items() if key in _NAMES}
    if outcome is None or outcome.reason is None:
        observed = "; only observe mode let it through" if decision.is_observed else ""
        return replace(finding, result=result + observed, noted=names)
    notes = (one for one in later if problem_records.decision_id_in(one))
    noted = next((one.detail for one in notes if isinstance(one, StateChangeRecord)), {})
    return replace(finding, result=result, code=outcome.reason, noted={**noted, **names})


def _describe_pruned(decision_id: str, logs: Sequence[Path]) -> str | None:
    """Return what became of a decision that is in no log; None if no log can have pruned it."""
    boot, _, number = decision_id.partition("-")
    index = int(number)
    pruned = [log for log in logs if index < log_start.read(log).pruned]
    for log in pruned:
        if _first_boot(log) == boot:
            return f"{log}: the record of the decision {decision_id} {_fate(log, index)}"
    if not pruned or any(journal_set.has_boot(log, boot) for log in logs):
        return None
    fates = " ".join(f"Record {index} of {log} {_fate(log, index)}" for log in pruned)
    return (
        f"the record of the decision {decision_id} may have been pruned. {fates} The remaining "
        "records are from later processes, so they do not show whether this was the decision, or "
        "whether another pod made it."
    )


def _first_boot(log: Path) -> str | None:
    first = log_start.read(log).pruned
    return next(
        (record.parse(one).boot for one in lookup.lines_between(log, first, first + 1)), None
    )


def _fate(log: Path, index: int) -> str:
    """Return when and why a record was pruned, and where copies are."""
    found = query.search(log, RecordFilter(types=frozenset({"prune"})))
    prunes = (one for _, one in found if isinstance(one, StateChangeRecord))
    for position, prune in enumerate(prunes):
        detail = prune.detail
        size, removed = detail.get("size"), detail.get("segments")
        if not isinstance(size, int) or size <= index:
            continue
        if not position and not (isinstance(removed, list) and removed[:1] == [0]):
            # An earlier `prune` record was pruned too, and may be the one that removed the record.
            latest = " ".join(_copies(detail, index))
            return f"was pruned at {format_time_ms(prune.ts)} or earlier. If it was then: {latest}"
        cause = _PRUNING_CAUSES.get(str(detail.get("cause")), "")
        return (
            f"was pruned at {format_time_ms(prune.ts)}{cause}. {' '.join(_copies(detail, index))}"
        )
    return "was pruned, but no record says when; check the log with `epochgate audit verify`."


def _copies(detail: Mapping[str, object], index: int) -> Iterator[str]:
    """Yield sentences about the copies of a record that a `prune` record has removed."""
    confirmed, archives = detail.get(CONFIRMED_FIELD), detail.get(ARCHIVES_FIELD)
    if not isinstance(confirmed, dict) or (archives is None and detail.get("cause") == "command"):
        yield "The log does not say where copies went; look in your archives and in `audit.sinks`."
        return
    sinks = [name for name, count in confirmed.items() if isinstance(count, int) and index < count]
    folders = archives if isinstance(archives, list) else []
    for folder in folders:
        yield f"It was copied to {folder}; give this folder with --audit."
    for name in sinks:
        doubt = ", but may have rejected it" if _is_refused(detail, name, index) else ""
        yield f"The sink {name} got it{doubt}."
    if not sinks and not folders:
        yield "No sink had confirmed it, and the log names no archive."


def _is_refused(detail: Mapping[str, object], sink: str, index: int) -> bool:
    by_sink = detail.get(REFUSED_FIELD)
    match by_sink.get(sink) if isinstance(by_sink, dict) else None:
        case {"first": int(first), "last": int(last)}:
            return first <= index <= last
        case _:
            return False
