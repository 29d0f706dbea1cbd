"""`epochgate policy explain`: show which rule decides a request, and the values that lead to it."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click

from sidecar import terminal
from sidecar.cli.options.common_options import EXISTING_FILE, output_option
from sidecar.cli.policy import request
from sidecar.core.decision.partial_halts import OUTSIDE_LIST
from sidecar.core.decision.problem import of_special_path
from sidecar.core.reason import BY_CODE, Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.request.invocation import Invocation
from sidecar.core.request.sources import NOT_LISTED, Sources
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.served_models import ServedModels
from sidecar.policy.replay.fixture import Fixture
from sidecar.policy.testing import cases
from sidecar.policy.testing.cases import Expected
from sidecar.policy.testing.trace import (
    Check,
    Outcome,
    Step,
    Trace,
    context_of,
    reason_without_rules,
)

OBSERVED = "the policy is in observe mode, so the request is forwarded"
_RUNS = {
    "nothing": "the rule has runs: nothing, so halts and budgets of models and tools do not apply",
    "stored-output": "the rule has runs: stored-output, so a halt of any model denies the request",
}

EXAMPLE = """\b
Example:
  epochgate policy explain policy.yaml --routes routes.yaml \\
      --method POST --path /v1/completions -H 'x-tenant: acme'
  epochgate policy explain policy.yaml --routes routes.yaml \\
      -f cases.yaml --case chat -o json
  epochgate policy explain policy.yaml --routes routes.yaml \\
      --method POST --path /v1/completions \\
      --set 'request.body={"model": "big"}' --set halts=model:big
  epochgate policy explain policy.yaml --routes routes.yaml \\
      --set request.grpc.method=/inference.GRPCInferenceService/ModelInfer \\
      --set request.grpc.model=big
"""


@click.command(epilog=EXAMPLE)
@click.argument("file_", metavar="POLICY", type=EXISTING_FILE)
@click.option(
    "--routes",
    "table",
    required=True,
    type=EXISTING_FILE,
    help="Route table to use with the policy.",
)
@request.options
@output_option
def explain(file_: Path, table: Path, described: Mapping[str, Any], output: str) -> None:
    """Explain why a policy permits or denies a request.

    The command shows which rule of POLICY decides, and which condition or validation of the rule is
    decisive. For each earlier rule, the command shows why the rule did not match. For each
    expression, it shows the values of all parts, even if `&&` or `||` skipped a part. It also
    shows which models and tools the policy finds in the request, or why they are unknown.
    """
    routes = request.read_routes(table)
    fixture = request.read_request(described, routes)
    policy = request.read_policy(file_)
    decision = cases.summarize(cases.decide_fixture(policy, routes, fixture))
    explanation = Explanation(policy, routes, fixture, decision)
    if output == "json":
        terminal.print_json(explanation.as_json())
    else:
        explanation.show()


@dataclass(slots=True)
class FoundNames:
    """What a request will run, as halts and budgets see it.

    Attributes:
        models: The models as the request names them.
        served_models: The models that run for these names according to the route table.
        model_problem: Why the model is unknown; None: it is known, or of no interest.
        methods: The JSON-RPC methods.
        tools: The tools.
        tool_problem: Why method and tool are unknown; None: they are known, or of no interest.
    """

    models: list[str] = field(default_factory=list)
    served_models: list[str] = field(default_factory=list)
    model_problem: str | None = None
    methods: list[str] = field(default_factory=list)
    tools: list[str] = field(default_factory=list)
    tool_problem: str | None = None

    def lines(self) -> Iterator[str]:
        """Yield a line for each value that is not empty."""
        for label, text in (
            ("requested model", ", ".join(self.models)),
            ("served model", ", ".join(self.served_models)),
            ("the model is unknown", self.model_problem),
            ("JSON-RPC method", ", ".join(self.methods)),
            ("requested tool", ", ".join(self.tools)),
            ("the tool is unknown", self.tool_problem),
        ):
            if text:
                yield f"{label}: {text}"


def find_names(policy: Policy, table: RouteTable, fixture: Fixture) -> FoundNames:
    """Return the names in a request. Unknown ones are reported if the policy or a halt cares."""
    names = FoundNames()
    if fixture.refusal is not None:
        return names
    sources, head = policy.sources, fixture.head_under(policy, table)
    found, route = sources.resolve(head, table.model_header), table.match(head.path)
    halted = {scope.kind for scope in fixture.halts}
    if sources.runs_models:
        listed = None if route is None else route.models
        names.models = _texts(found.models)
        if listed is not None:
            runs = (listed.run_for(name, sources.spelling) for name in found.models or (b"",))
            names.served_models = _texts(model for models in runs for model in models)
        if sources.reads_model or "model" in halted:
            names.model_problem = _model_problem(sources, head, found, listed) or None
    names.methods, names.tools = _texts(found.methods), _texts(found.tools)
    if sources.reads_calls or "tool" in halted:
        names.tool_problem = found.call_problem or None
    return names


def _model_problem(
    sources: Sources, head: RequestHead, found: Invocation, listed: ServedModels | None
) -> str:
    if listed is None:
        return NOT_LISTED if sources.only_listed else found.model_problem
    if listed.only is not None:
        return found.model_problem if sources.may_hide_further(head, found) else ""
    is_listed = all(listed.run_for(name, sources.spelling) for name in found.models)
    return found.model_problem or ("" if is_listed else OUTSIDE_LIST)


def _texts(names: Iterable[bytes]) -> list[str]:
    return [name.decode() for name in dict.fromkeys(names)]


class Explanation:
    """A decision and the steps that led to it.

    Raises:
        CliError: The steps lead to another decision, which is a bug in this command.

    Attributes:
        earlier: Why the rules were not evaluated; empty: they were.
    """

    def __init__(
        self, policy: Policy, routes: RouteTable, fixture: Fixture, decision: Expected
    ) -> None:
        self._decision = decision
        self._fixture = fixture
        self.earlier = reason_without_rules(policy, routes, fixture, decision)
        self._names = find_names(policy, routes, fixture)
        self.steps: list[Step] = []
        self._variables: dict[str, object] = {}
        if self.earlier:
            return
        trace = Trace(policy)
        context = context_of(policy, routes, fixture)
        self.steps = trace.steps(context)
        self._variables = {name: part.value for name, part in trace.variables(context).items()}
        _check_agreement(self.steps, decision)
        if (step := self._deciding_step) and step.permits and step.rule.runs:
            self._names = FoundNames()  # the request runs none of them

    @property
    def _deciding_step(self) -> Step | None:
        last = self.steps[-1] if self.steps else None
        return None if last is None or last.outcome is Outcome.PASSED_OVER else last

    def show(self) -> None:
        """Print the explanation as text."""
        fixture = self._fixture
        method = fixture.method if fixture.grpc is None else "gRPC"
        terminal.print_text(f"{method} {fixture.target.decode()}: {_decision_line(self._decision)}")
        for line in (*self._reasons(), *self._names.lines()):
            terminal.print_text(f"  {line}")
        if not self.steps:
            return
        terminal.print_text()
        rows = [
            (step.rule.name, step.rule.action, step.outcome.value, _why(step))
            for step in self.steps
        ]
        terminal.table(("rule", "action", "result", "because"), rows)
        for step in self.steps:
            for check in step.checks:
                if check.name:
                    _show_expression(step, check)
        if self._variables:
            terminal.print_text()
            terminal.table(("variable", "value"), list(self._variables.items()))

    def as_json(self) -> dict[str, object]:
        """Return the explanation for JSON output."""
        fixture, decision = self._fixture, self._decision
        return {
            "request": {"method": fixture.method, "target": fixture.target.decode()},
            "decision": decision.decision,
            "reason": decision.reason,
            "observed": bool(decision.observed),
            "rule": decision.rule,
            "route": decision.route,
            "clause": decision.clause,
            "message": decision.message,
            "because": list(self._reasons()),
            "invocation": asdict(self._names),
            "variables": self._variables,
            "rules": [_step(step) for step in self.steps],
        }

    def _reasons(self) -> Iterator[str]:
        if self.earlier:
            yield self.earlier
            if self._decision.observed:
                yield OBSERVED
            return
        step = self._deciding_step
        if step is None:
            denies = "the policy denies it" if self._decision.observed else "the request is denied"
            yield f"no rule matches, so {denies}"
            if special := of_special_path(self._fixture.head.path, "rule"):
                yield special.detail
        else:
            yield f"rule {step.rule.name}: {_why(step)}"
            if step.permits and step.rule.runs:
                yield _RUNS[step.rule.runs]
        if self._decision.message:
            yield f"message to the client: {self._decision.message}"
        if self._decision.observed:
            yield OBSERVED


def _check_agreement(steps: list[Step], decision: Expected) -> None:
    last = steps[-1] if steps else None
    is_decided = last is not None and last.outcome is not Outcome.PASSED_OVER
    rule = last.rule.name if last is not None and is_decided else None
    permitted = last is not None and last.permits
    clause = last.clause if last is not None else None
    failed = last is not None and last.outcome is Outcome.FAILED
    # An expression that fails on an unknown model or tool is an ordinary denial.
    is_invalid = failed and decision.reason != Reason.POLICY_DENY.code
    reason = Reason.POLICY_INVALID if is_invalid else Reason.POLICY_DENY
    if clause is not None and not failed and decision.reason == Reason.LEASE_EXPIRED.code:
        reason = Reason.LEASE_EXPIRED  # the validation asks for time in the lease
    if rule is None and any(step.checks[-1].what == "upgrade" for step in steps):
        reason = Reason.UPGRADE_UNSUPPORTED
    explained = (rule, clause, None if permitted else reason.code)
    if explained != (decision.rule, decision.clause, decision.reason):
        raise terminal.CliError(
            f"explained as {explained}, but decided as {decision}: this is a bug in epochgate",
            terminal.INTERNAL,
        )


def _decision_line(decision: Expected) -> str:
    known = BY_CODE.get(decision.reason or "")
    reason = "" if known is None else f" {known.code} {known.slug}"
    observed = " (observed)" if decision.observed else ""
    route = "" if decision.route is None else f", route {decision.route}"
    return f"{decision.decision}{observed}{reason}{route}"


def _why(step: Step) -> str:
    last = step.checks[-1]
    if last.passes and step.outcome is Outcome.DECIDES:
        checks = ", ".join(f"{each.what} {each.name or each.expected}" for each in step.checks)
        return f"all match: {checks}"
    if last.name:
        return f"{last.what} {last.name} is {last.actual}"
    relation = "none of" if ", " in last.expected else "not"
    return f"{last.what} {last.actual} is {relation} {last.expected}"


def _show_expression(step: Step, check: Check) -> None:
    terminal.print_text("", f"{check.what} {check.name} of {step.rule.name}")
    rows = [(part.text, part.value) for part in check.parts]
    terminal.table(("expression", "value"), [*rows, (check.expected, check.actual)])


def _step(step: Step) -> dict[str, object]:
    return {
        "rule": step.rule.name,
        "action": step.rule.action,
        "result": step.outcome.value,
        "because": _why(step),
        "asked": [
            {
                "what": check.what,
                "name": check.name or None,
                "wanted": check.expected,
                "found": check.actual,
                "holds": check.passes,
                "parts": [{"text": part.text, "value": part.value} for part in check.parts],
            }
            for check in step.checks
        ],
    }
