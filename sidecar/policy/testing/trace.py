"""Trace one request through the rules of a policy: each check with its expected and actual value.

The trace follows `core/rules/policy.py` step by step. It explains decisions and makes none, so the
callers compare its last step with the result of `decide`.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property

from sidecar.core import canonical
from sidecar.core.decision.gate import TWO_MODELS, check_partial_halts, closed_reason, runs_of
from sidecar.core.decision.problem import of_unrouted_path
from sidecar.core.reason import Reason
from sidecar.core.request import caller_names
from sidecar.core.rules import clauses
from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.evaluation_context import GETTERS, EvaluationContext, Getter
from sidecar.core.rules.expression.checking import check as type_check
from sidecar.core.rules.expression.environment import DECLARED, VARIABLES
from sidecar.core.rules.header_condition import HeaderCondition, loose_name
from sidecar.core.rules.path_patterns import PathIndex
from sidecar.core.rules.policy import MAX_BYTES, Policy
from sidecar.core.rules.policy_body import (
    ConditionBody,
    HeaderEquals,
    PolicyBody,
    RolloutBody,
    RuleBody,
    ValidationBody,
)
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.rule import has_caller, names_websocket
from sidecar.policy.diff.wording import to_text
from sidecar.policy.replay.fixture import Fixture
from sidecar.policy.testing import expression_values
from sidecar.policy.testing.cases import Expected
from sidecar.policy.testing.expression_values import Part


class Outcome(Enum):
    """The result of a rule."""

    PASSED_OVER = "passed over"  # does not match
    DECIDES = "decides"
    FAILED = "failed"  # an expression could not be evaluated, which denies the request


@dataclass(frozen=True, slots=True)
class Check:
    """One check of a rule.

    Attributes:
        what: path, method, caller, header, condition or validation.
        expected: The value that the rule requires, or the text of the expression.
        actual: The value in the request, or the value of the expression.
        passes: Whether the request passes the check; None: the expression could not be evaluated.
        name: The name of a condition or validation.
        parts: The parts of an expression with their values.
    """

    what: str
    expected: str
    actual: str
    passes: bool | None
    name: str = ""
    parts: list[Part] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Step:
    """One rule that was evaluated.

    Attributes:
        rule: The rule.
        checks: The checks in their order; the last one determines the result.
        outcome: The result.
    """

    rule: RuleBody
    checks: list[Check]
    outcome: Outcome

    @property
    def permits(self) -> bool:
        """Whether this rule permits the request."""
        is_permit = self.outcome is Outcome.DECIDES and self.rule.action == "permit"
        return is_permit and all(check.passes for check in self.checks)

    @property
    def clause(self) -> str | None:
        """The name of the condition or validation that denied the request or failed."""
        last = self.checks[-1]
        denied = self.outcome is Outcome.FAILED or last.passes is False
        if self.outcome is Outcome.PASSED_OVER or not denied:
            return None
        return last.name or None


class Trace:
    """Traces requests through one policy.

    Args:
        policy: The compiled policy. Of a rollout, the variant in force is traced.
        in_parts: Whether checks contain the parts of their expressions.

    Attributes:
        body: The body of the traced variant.
    """

    def __init__(self, policy: Policy, *, in_parts: bool = True) -> None:
        self._in_parts = in_parts
        body = canonical.load(policy.raw, PolicyBody, MAX_BYTES)
        if policy.rollout_variant == "otherwise" and isinstance(body.rollout, RolloutBody):
            body = body.rollout.otherwise
        self.body = body
        self._names: Mapping[str, Getter] = clauses.variable_getters(body.variables, GETTERS)
        self._kinds = dict(DECLARED)
        for variable in or_empty(body.variables):
            kind = type_check(variable.expression, self._kinds)
            self._kinds[VARIABLES + variable.name] = kind

    def variables(self, context: EvaluationContext) -> dict[str, Part]:
        """Return the variables of the policy with their values."""
        return {
            variable.name: expression_values.evaluate(
                variable.expression, self._kinds, self._names, context
            )
            for variable in or_empty(self.body.variables)
        }

    def steps(self, context: EvaluationContext) -> list[Step]:
        """Return a step for every rule up to the deciding one, or for all rules if none decides."""
        return self._steps(self.body.rules, context)

    def steps_on_path(self, context: EvaluationContext) -> list[Step]:
        """Return the same steps as `steps`, but only of rules whose paths match the request."""
        matching = self._paths.candidates(context.head.path)
        return self._steps((self.body.rules[index] for index in matching), context)

    @cached_property
    def _paths(self) -> PathIndex:
        return PathIndex([[path.encode() for path in rule.paths] for rule in self.body.rules])

    def _steps(self, rules: Iterable[RuleBody], context: EvaluationContext) -> list[Step]:
        steps: list[Step] = []
        for rule in rules:
            steps.append(self._step(rule, context))
            if steps[-1].outcome is not Outcome.PASSED_OVER:
                break
        return steps

    def _step(self, rule: RuleBody, context: EvaluationContext) -> Step:
        checks: list[Check] = []
        for check in self._match(rule, context):
            checks.append(check)
            if not check.passes:
                failed = check.passes is None
                return Step(rule, checks, Outcome.FAILED if failed else Outcome.PASSED_OVER)
        if rule.action == "permit":
            for check in self._validations(rule, context):
                checks.append(check)
                if not check.passes:
                    failed = check.passes is None
                    return Step(rule, checks, Outcome.FAILED if failed else Outcome.DECIDES)
        return Step(rule, checks, Outcome.DECIDES)

    def _match(self, rule: RuleBody, context: EvaluationContext) -> Iterator[Check]:
        yield _path(rule, context)
        if rule.methods:
            method = context.head.method.decode("ascii", "backslashreplace")
            yield Check("method", to_text(rule.methods), method, method in rule.methods)
        if rule.callers:
            passes = has_caller(context.head, rule.callers, permits=rule.action == "permit")
            caller = caller_names.of_request(context.head) or "not verified"
            yield Check("caller", to_text(rule.callers), caller, passes)
        for header in rule.headers:
            yield _header(rule, header, context)
        if context.head.is_websocket and rule.action == "permit" and not names_websocket(rule):
            yield Check("upgrade", "among the headers of the rule", "websocket", passes=False)
        for condition in or_empty(rule.conditions):
            yield self._expression("condition", condition, context)

    def _validations(self, rule: RuleBody, context: EvaluationContext) -> Iterator[Check]:
        for validation in (*or_empty(self.body.validations), *or_empty(rule.validations)):
            yield self._expression("validation", validation, context)

    def _expression(
        self, what: str, clause: ConditionBody | ValidationBody, context: EvaluationContext
    ) -> Check:
        whole = expression_values.evaluate(clause.expression, self._kinds, self._names, context)
        passes = None if whole.failed else whole.value == "true"
        parts = []
        if self._in_parts:
            parts = expression_values.evaluate_parts(
                clause.expression, self._kinds, self._names, context
            )
        return Check(what, whole.text, whole.value, passes, clause.name, parts)


def context_of(policy: Policy, routes: RouteTable, fixture: Fixture) -> EvaluationContext:
    """Return the context in which the expressions of a policy are evaluated for a request."""
    snapshot = fixture.snapshot(policy, routes)
    head = fixture.head_under(policy, routes)
    context = EvaluationContext(
        head,
        routes,
        snapshot.lease,
        snapshot.epoch,
        fixture.workload,
        fixture.now,
        parent=snapshot.parent_id(head),
    )
    context.sources = policy.sources
    return context


def reason_without_rules(
    policy: Policy, routes: RouteTable, fixture: Fixture, decision: Expected
) -> str:
    """Return why a request was decided without the rules of the policy; empty: rules decided it."""
    refusal = fixture.refusal
    if refusal is not None:
        reason = f"{refusal.code} {refusal.slug}"
        return f"sidecars refuse this request before they evaluate the policy: {reason}"
    if decision.decision == "exempt":
        return "the target is exempt: it is forwarded even while the gate is closed"
    closed = closed_reason(fixture.snapshot(policy, routes), fixture.now)
    if closed is not None:
        return f"the gate is closed, so the policy was not evaluated: {closed.code} {closed.slug}"
    route = routes.match(fixture.head.path)
    if route is None:
        special = of_unrouted_path(routes, fixture.head.path)
        hint = "" if special is None else f": {special.detail}"
        return f"no route matches the path, so the policy was not evaluated{hint}"
    snapshot, head = fixture.snapshot(policy, routes), fixture.head_under(policy, routes)
    limits = snapshot.partial_halts
    runs = None if limits is None else runs_of(snapshot, route, head, fixture.now)
    if limits is not None and check_partial_halts(snapshot, limits, route, head, runs):
        problem = "the budgets of the policy do not list the model or tenant of the request"
        if decision.reason == Reason.HALT_SCOPED.code:
            problem = "a halt applies to the request"
        elif limits.served_tools is not None:
            problem = problem.replace("model or tenant", "model, tool or tenant")
        found = limits.check_request(policy.sources, routes, route, head, runs)
        return f"{problem}: {found.message}" if found and found.message else problem
    orphaned = None if policy.parent is None else policy.parent.denial_reason(fixture.head.parent)
    if orphaned is not None:
        return f"the parent decision does not meet the policy: {orphaned.code} {orphaned.slug}"
    has_two_models = policy.sources.has_conflict(head, routes.model_header)
    return TWO_MODELS.message if has_two_models else ""


def _path(rule: RuleBody, context: EvaluationContext) -> Check:
    path = context.head.path
    matches = PathIndex([[pattern.encode()] for pattern in rule.paths]).candidates(path)
    expected = rule.paths[matches[0]] if matches else to_text(rule.paths)
    return Check("path", expected, path.decode("ascii", "backslashreplace"), bool(matches))


def _header(rule: RuleBody, header: HeaderEquals, context: EvaluationContext) -> Check:
    condition = HeaderCondition(header.name, header.value, permits=rule.action == "permit")
    lines = context.lines.find_lines(loose_name(header.name.encode()))
    actual = ", ".join(
        _decode(value if name == header.name.encode() else name + b": " + value)
        for name, value in lines
    )
    passes = condition.holds(context.lines)
    return Check("header", to_text(header), actual if lines else "not sent", passes)


def _decode(raw: bytes) -> str:
    return raw.decode("ascii", "backslashreplace")
