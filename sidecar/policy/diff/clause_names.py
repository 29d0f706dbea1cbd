"""Find the names that the conditions and validations of a policy read, also through variables."""

from collections.abc import Iterator, Mapping

from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.expression.environment import VARIABLES
from sidecar.core.rules.policy_body import ExpressionBody, PolicyBody

MODEL = "request.model"
CALL_NAMES = frozenset({"request.tool", "request.rpcMethod"})


def deciding_clauses(body: PolicyBody) -> Iterator[tuple[str, ExpressionBody]]:
    """Yield each condition and validation, with its place in words."""
    for validation in or_empty(body.validations):
        yield f"validation {validation.name}", validation.expression
    for rule in body.rules:
        for condition in or_empty(rule.conditions):
            yield f"rule {rule.name}: condition {condition.name}", condition.expression
        for validation in or_empty(rule.validations):
            yield f"rule {rule.name}: validation {validation.name}", validation.expression


def names_by_clause(body: PolicyBody) -> list[tuple[str, set[str]]]:
    """Return the place of each condition and validation, with the names that it reads."""
    variables: dict[str, set[str]] = {}
    for variable in or_empty(body.variables):
        variables[VARIABLES + variable.name] = _names(variable.expression, variables)
    return [(place, _names(one, variables)) for place, one in deciding_clauses(body)]


def deciding_names(body: PolicyBody) -> set[str]:
    """Return all names on which a decision can depend."""
    return {name for _, names in names_by_clause(body) for name in names}


def _names(expression: ExpressionBody, variables: Mapping[str, set[str]]) -> set[str]:
    own = [str(node[1]) for node in expression.code if node[0] == "name"]
    return {name for one in own for name in (one, *variables.get(one, ()))}
