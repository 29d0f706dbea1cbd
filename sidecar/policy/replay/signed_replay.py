"""Decide recorded requests again under the policy and the routes that their epoch names.

Rules:

* A decision *agrees* if the signed policy gives the same decision, reason, rule and route. It
  *differs* if it does not, or if the record names another policy than the epoch.
* A decision is *not replayable* if the epoch or one of its files is missing, if the policy reads a
  value that was not recorded, or if the request was denied before the policy was asked.
* A record does not show that a header was sent twice, or that the body named a second model. If a
  record is stricter than the replay and this could be the cause, it is not replayable either.
* A record does not show whether a comma separates two names. If this could explain a difference,
  the decision is not replayable.
* The record says which variant of a rollout applied, and the replay does not check this.
* Equal requests are decided once. The caches are limited, and are refilled once they are full.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Literal, NamedTuple

from msgspec import UNSET

from sidecar.audit.read.provenance_check import service_of
from sidecar.core.decision.gate import Exempt, Permit
from sidecar.core.log.record import MODEL_ANNOTATION, DecisionRecord, RolloutVariant
from sidecar.core.objects import services
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import NO_ENTRY
from sidecar.core.reason import BY_CODE, ProtocolError, Reason
from sidecar.core.request import requested_model
from sidecar.core.rules import enforcement, policy, routes
from sidecar.core.rules.enforcement import LET_THROUGH, FindBlob
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.workload import UNKNOWN_WORKLOAD, Workload
from sidecar.policy.replay.candidate import (
    POLICY_REASONS,
    REASONS_OF_RULES,
    Assumptions,
    Candidate,
    denial_reason,
)
from sidecar.policy.replay.flips import GROUPS_MAX, Tally
from sidecar.policy.replay.partial_request import UnrecordedError
from sidecar.policy.replay.recorded_request import RecordedRequest
from sidecar.policy.replay.request_shape import RequestShape, headers_of, is_handshake, names_of

REQUESTS_MAX = 16_384  # remembered results; a key has up to a few KiB
POLICIES_MAX = 64  # compiled policies
ASSUMPTIONS = (
    "a valid lease, no halt, each recorded header sent once, recent parent decisions, and the "
    "variant of a rollout that the record names"
)
AMBIGUOUS = "a header that was sent twice, or a second model in the body, may have been the cause"
COMMA = "the record does not show whether a comma is part of a name or separates two names"

Result = Literal["agree", "differ", "not replayable"]
FindEpoch = Callable[[str], Predicate | None]  # returns the verified epoch with a digest

_service_of = lru_cache(maxsize=1024)(service_of)


class Finding(NamedTuple):
    """What the replay found for some decisions of one epoch.

    Attributes:
        result: Whether the signed policy gives the recorded decision.
        epoch: The number of the epoch; None if the records name none.
        recorded: The recorded decision, as text.
        is_observed: Whether the requests were let through only because of observe mode.
        why: The decision of the signed policy, or why there is none; empty if they agree.
    """

    result: Result
    epoch: int | None
    recorded: str
    is_observed: bool
    why: str = ""


@dataclass(frozen=True, slots=True)
class _Rules:
    """The compiled policy and routes of one service in one epoch."""

    candidate: Candidate
    model_line: str | None
    shape: RequestShape


class SignedRequest(RecordedRequest):
    """The request of one record, with the policy and the routes that were signed for it.

    That policy wrote the record, so the record says more than it says to a new policy. It names the
    parent decision if the policy accepted one, and the model if the gate knew it.

    Args:
        record: The record.
        table: The signed route table.
        policy: The signed policy.
        model_line: The header of the model, if the policy does not refer to it by name. It then
            makes no difference whether the model came from this header or from the body.
    """

    __slots__ = ("_model",)

    def __init__(
        self, record: DecisionRecord, table: RouteTable, policy: Policy, model_line: str | None
    ) -> None:
        listed = [name.decode() for name in policy.audit_policy.headers]
        super().__init__(record, listed, table, policy)
        model = "" if policy.sources.lists_sources else self.annotation(MODEL_ANNOTATION)
        is_exact = model.isascii() and "\\" not in model and len(model) < requested_model.NAME_MAX
        # The recorder also takes the model from such a path, but policies do not.
        is_of_path = record.path.encode().startswith(requested_model.MODEL_PATHS)
        self._model = model if is_exact and not is_of_path else ""
        if self._model and model_line is not None:
            self._lines = {**self._lines, model_line: self._model}

    def model_in_body(self) -> str:
        """Return the model that the record names."""
        return self._model

    def model(self) -> str:
        """Return the model that the request asked for."""
        return self._model or super().model()

    def parent_id(self) -> str:
        """Return the id of the parent decision; empty if the request had none."""
        return self.record.parent_id or ""

    def workload(self, which: str) -> str:
        """Return a value of the workload, if the record or the caller gives it."""
        value: str = getattr(self._policy.workload, which)
        return value or self.raise_unrecorded(f"workload.{which}")


class SignedRules:
    """Finds and compiles what was signed for a record.

    Args:
        find_epoch: Returns verified epochs.
        find_blob: Returns the files that epochs name.
        workload: Values for expressions that records do not contain; empty fields are unknown.
    """

    def __init__(
        self, find_epoch: FindEpoch, find_blob: FindBlob, workload: Workload = UNKNOWN_WORKLOAD
    ) -> None:
        self._find_epoch, self._find_blob, self._workload = find_epoch, find_blob, workload
        self._rules_of = lru_cache(POLICIES_MAX)(self._compile)
        self._known: dict[tuple[object, ...], tuple[Result, str, bool]] = {}

    def forget(self) -> None:
        """Look for epochs and files again, after the caller has found new ones."""
        self._rules_of.cache_clear()
        self._known.clear()

    def replay(self, record: DecisionRecord) -> tuple[Result, str, bool]:
        """Return the result, its reason, and whether it holds for every equal request."""
        if cause := _other_cause(record):
            return "not replayable", cause, True
        if record.epoch is None:
            return "differ", "the record names no epoch", True
        signed_for = (record.epoch.sha, _service_of(record.inst), record.rollout or None)
        rules = self._rules_of(*signed_for)
        if isinstance(rules, str):
            return "not replayable", rules, True
        candidate = rules.candidate
        if record.policy_sha != candidate.policy.sha256:
            return "differ", "the record names another policy than the epoch", True
        key = (
            signed_for,
            record.decision,
            record.reason,
            record.rule,
            record.route,
            record.method,
            rules.shape.path(record),
            record.parent_id is None,
            names_of(record),
            candidate.reads_headers and headers_of(record),
            is_handshake(record),
        )
        if (known := self._known.get(key)) is not None:
            return known
        request = SignedRequest(record, candidate.table, candidate.policy, rules.model_line)
        found = (*_compare(request, candidate), not request.varies)
        if not request.varies:
            if len(self._known) >= REQUESTS_MAX:
                self._known.clear()
            self._known[key] = found
        return found

    def _compile(self, sha256: str, service: str, variant: RolloutVariant | None) -> _Rules | str:
        """Return the rules, or what is missing for them."""
        signed = self._find_epoch(sha256)
        if signed is None:
            return "the signed epoch is missing"
        if signed.services is not UNSET:
            entries = enforcement.find_entries(signed, self._find_blob, service)
            if entries is None or not service:
                return "the entry of the service is missing"
            signed = services.apply_entry(signed, entries.get(service, NO_ENTRY))
        raw, raw_routes = map(self._find_blob, (signed.policy.sha256, signed.routes.sha256))
        if raw is None or raw_routes is None:
            return f"the {'policy' if raw is None else 'route table'} of the epoch is missing"
        try:
            policy.parse(raw)
            table = routes.parse(raw_routes)
        except ProtocolError:
            return "this version cannot read the policy or the route table"
        workload = replace(self._workload, service=service or self._workload.service)
        candidate = Candidate(raw, Assumptions(table, workload, epoch=signed, variant=variant))
        header = table.model_header
        model_line = None if not header or header in raw.lower() else header.decode()
        shape = RequestShape(candidate.policy, table, reads_models=candidate.invocation.reads_path)
        return _Rules(candidate, model_line, shape)


class SignedReplay:
    """Counts the findings for the decisions that it is given."""

    def __init__(self, rules: SignedRules) -> None:
        self._rules = rules
        self._tallies: dict[Finding, Tally] = {}
        self._known: dict[tuple[object, ...], Tally] = {}

    def add(self, record: DecisionRecord) -> None:
        """Replay one decision, and count the result."""
        epoch = record.epoch
        key = (
            epoch and epoch.sha,
            epoch and epoch.seq,
            record.inst,
            record.rollout,
            record.policy_sha,
            record.decision,
            record.reason,
            record.rule,
            record.route,
            record.method,
            record.path,
            record.parent_id is None,
            headers_of(record),
            names_of(record),
            is_handshake(record),
        )
        tally = self._known.get(key)
        if tally is None:
            result, why, is_general = self._rules.replay(record)
            recorded = describe(record.decision, record.reason, record.rule, record.route)
            seq = None if epoch is None else epoch.seq
            tally = self._tally_of(Finding(result, seq, recorded, record.is_observed, why))
            if is_general:
                if len(self._known) >= REQUESTS_MAX:
                    self._known.clear()
                self._known[key] = tally
        tally.add(record.decision_id)

    def forget(self) -> None:
        """Replay further decisions anew, after the caller has found new epochs or files."""
        self._rules.forget()
        self._known.clear()

    def merge(self, other: "SignedReplay") -> None:
        """Add the findings of another log."""
        for finding, tally in other:
            self._tally_of(finding).merge(tally)

    def count(self, result: Result) -> int:
        """Return the number of decisions with a result."""
        return sum(tally.count for one, tally in self._tallies.items() if one.result == result)

    def count_observed(self) -> int:
        """Return the number of requests that were let through only because of observe mode."""
        return sum(tally.count for one, tally in self._tallies.items() if one.is_observed)

    def __iter__(self) -> Iterator[tuple[Finding, Tally]]:
        """Iterate over the findings: by epoch, then the most frequent first."""
        return iter(
            sorted(self._tallies.items(), key=lambda item: (item[0].epoch or 0, -item[1].count))
        )

    def _tally_of(self, finding: Finding) -> Tally:
        if finding not in self._tallies and len(self._tallies) >= GROUPS_MAX:
            finding = Finding(
                finding.result, epoch=None, recorded="(others)", is_observed=finding.is_observed
            )
        return self._tallies.get(finding) or self._tallies.setdefault(finding, Tally())


@lru_cache(maxsize=1024)
def describe(decision: str, code: str | None, rule: str | None, route: str | None) -> str:
    """Return a decision as text, such as `denied: EG204 policy-deny, rule no-admin`."""
    word = "denied" if decision == "deny" else "permitted" if code is None else LET_THROUGH
    parts = (code and _name_reason(code), rule and f"rule {rule}", route and f"route {route}")
    return f"{word}: {', '.join(filter(None, parts))}".removesuffix(": ")


def _name_reason(code: str) -> str:
    return f"{code} {BY_CODE[code].slug}" if code in BY_CODE else code


def _other_cause(record: DecisionRecord) -> str:
    """Return why a decision was not made by policy and routes alone; empty if it was."""
    reason = BY_CODE.get(record.reason or "")
    if reason is Reason.PARENT_DENIED:
        return "the record does not show the age or the validity of the parent decision"
    # With EG203 and no rule, the sidecar had no valid policy. With a rule, an expression failed.
    expression_failed = reason in REASONS_OF_RULES and record.rule is not None
    is_of_policy = reason in POLICY_REASONS or reason is Reason.MIRROR_ONLY or expression_failed
    if record.decision == "permit" or is_of_policy:
        return ""
    return "the policy did not decide this request"


def _compare(request: SignedRequest, candidate: Candidate) -> tuple[Result, str]:
    record = request.record
    try:
        decision = candidate.decide(request)
    except UnrecordedError as error:
        return "not replayable", f"not recorded: {error}"
    assert not isinstance(decision, Exempt), "head() refuses targets that may be exempt"
    reason = denial_reason(decision)
    code = None if reason is None else reason.code
    rule = None if decision.rule is None else decision.rule.name
    route = decision.route.name if isinstance(decision, Permit) else None
    signed = ("deny" if route is None else "permit", code, rule, route)
    recorded = (record.decision, record.reason, record.rule, record.route)
    if signed == recorded:
        return "agree", ""
    # Earlier versions recorded too little time in the lease like any other failed validation.
    if reason is Reason.LEASE_EXPIRED and recorded == ("deny", Reason.POLICY_DENY.code, rule, None):
        return "agree", ""
    # A mirror forwards nothing, so it records each permit as a denial.
    mirrored = ("deny", code or Reason.MIRROR_ONLY.code, rule, None)
    if route is not None and recorded == mirrored:
        return "agree", ""
    if (record.reason, record.rule) != (code, rule) and _may_hide_cause(record, candidate):
        return "not replayable", AMBIGUOUS
    if (record.reason, record.rule) != (code, rule) and _may_be_one_name(record, candidate):
        return "not replayable", COMMA
    return "differ", f"the signed policy says {describe(*signed)}"


def _may_hide_cause(record: DecisionRecord, candidate: Candidate) -> bool:
    """Return whether the policy may have objected to something that the record does not show."""
    if record.reason not in (Reason.POLICY_DENY.code, Reason.POLICY_INVALID.code):
        return False
    if record.is_observed and not candidate.observes:
        return False
    signed = candidate.policy
    reads_lines = candidate.reads_headers and signed.audit_policy.headers
    sources, invocation = signed.sources, candidate.invocation
    if not sources.lists_sources:
        return bool(reads_lines or (sources.reads_model and record.rule is None))
    # The header of the route table can make a model unknown, and the record still names the model.
    can_object = invocation.is_in_expressions or (invocation.is_needed and record.rule is None)
    return bool(reads_lines or (can_object and candidate.table.model_header))


def _may_be_one_name(record: DecisionRecord, candidate: Candidate) -> bool:
    """Return whether the policy may have seen one name where the replay sees several.

    No budget lists a name with a comma, so without expressions this can only explain a denial.
    """
    invocation = candidate.invocation
    if not invocation.is_needed or not any("," in names for names in names_of(record)):
        return False
    is_over_budget = record.reason == Reason.POLICY_DENY.code and record.rule is None
    return invocation.is_in_expressions or is_over_budget
