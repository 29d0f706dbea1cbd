"""Find the mistakes in the expressions of a policy, for its author.

Rules:

* Each expression is checked by itself (`expression/checking.py`): its code is valid, its names are
  known, and its value has the right type. No expression can therefore meet a value of a wrong type
  when a request is decided.
* The names of a rule's clauses, together with those of the whole policy, are unique, so that the
  name in a record identifies the clause.
* All expressions that one request can cause to be evaluated cost at most `STEPS_MAX`. A rule with a
  wildcard is counted for every path, so the calculated cost is never too low.
"""

from collections import Counter
from collections.abc import Sequence

from sidecar.core.reason import ProtocolError
from sidecar.core.rules import path_patterns
from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.expression import checking, credential_flow
from sidecar.core.rules.expression.checking import CheckedNode
from sidecar.core.rules.expression.environment import DECLARED, VARIABLES
from sidecar.core.rules.expression.value_types import BOOL, STRING, Type
from sidecar.core.rules.policy_body import (
    AnnotationBody,
    ExpressionBody,
    PolicyBody,
    RuleBody,
    ValidationBody,
    VariableBody,
)

ANNOTATIONS_MAX = 16  # more would not fit into a record
STEPS_MAX = 100_000  # for one request: about 10 ms; a typical policy takes 10 microseconds


def problems(body: PolicyBody) -> list[str]:
    """Return all problems of a policy's expressions, one line each."""
    checker = _ClauseChecker()
    steps = checker.variables(or_empty(body.variables)) + checker.annotations(
        or_empty(body.annotations)
    )
    steps += checker.validations("", or_empty(body.validations))
    costs = [checker.rule(index, rule, body) for index, rule in enumerate(body.rules)]
    steps += _highest_cost(body.rules, costs)
    if steps > STEPS_MAX:
        checker.problems.append(f"a request could cost {steps} steps, the limit is {STEPS_MAX}")
    return checker.problems


def credential_annotations(body: PolicyBody) -> dict[int, str]:
    """Return the header whose credential an annotation copies, by the index of the annotation.

    The expressions must have no `problems`.
    """
    names = dict(credential_flow.NAMES)
    for variable in or_empty(body.variables):
        names[VARIABLES + variable.name] = credential_flow.content(variable.expression.code, names)
    return {
        index: header
        for index, annotation in enumerate(or_empty(body.annotations))
        if (header := credential_flow.content(annotation.value_expression.code, names).credential)
    }


class _ClauseChecker:
    """Collects the problems of one policy.

    Each public method returns the maximum cost of its part.
    """

    def __init__(self) -> None:
        self.problems: list[str] = []
        self._names: dict[str, Type] = dict(DECLARED)
        self._nesting: dict[str, int] = {}

    def variables(self, variables: Sequence[VariableBody]) -> int:
        steps = 0
        for index, variable in enumerate(variables):
            place, name = f"variables[{index}] ({variable.name})", VARIABLES + variable.name
            if name in self._names:
                self.problems.append(f"{place}: name is used twice")
            checked = self._check_code(place, variable.expression)
            if checked is not None:
                steps += checked.steps
                self._names[name] = checked.type
                self._nesting[name] = checked.nesting
        return steps

    def annotations(self, annotations: Sequence[AnnotationBody]) -> int:
        if len(annotations) > ANNOTATIONS_MAX:
            self.problems.append(
                f"annotations: {len(annotations)} are too many, at most {ANNOTATIONS_MAX}"
            )
        self._check_unique("annotations", "key", [annotation.key for annotation in annotations])
        return sum(
            self._check_type(
                f"annotations[{index}] ({annotation.key})", annotation.value_expression, STRING
            )
            for index, annotation in enumerate(annotations)
        )

    def validations(self, prefix: str, validations: Sequence[ValidationBody]) -> int:
        steps = 0
        for index, validation in enumerate(validations):
            place = f"{prefix}validations[{index}] ({validation.name})"
            steps += self._check_type(place, validation.expression, BOOL)
            if isinstance(validation.message_expression, ExpressionBody):
                steps += self._check_type(
                    f"{place}.message_expression", validation.message_expression, STRING
                )
            if isinstance(validation.message, str) and not validation.message.isprintable():
                self.problems.append(f"{place}: message must be one line of text")
        return steps

    def rule(self, index: int, rule: RuleBody, body: PolicyBody) -> int:
        place = f"rules[{index}] ({rule.name})"
        conditions, validations = or_empty(rule.conditions), or_empty(rule.validations)
        if validations and rule.action == "deny":
            self.problems.append(f"{place}: a rule that denies cannot have validations")
        names = [clause.name for clause in conditions]
        names += [clause.name for clause in (*validations, *or_empty(body.validations))]
        self._check_unique(place, "clause", names)
        return self.validations(f"{place}.", validations) + sum(
            self._check_type(
                f"{place}.conditions[{number}] ({clause.name})", clause.expression, BOOL
            )
            for number, clause in enumerate(conditions)
        )

    def _check_unique(self, place: str, kind: str, names: Sequence[str]) -> None:
        self.problems += [
            f"{place}: {kind} {name!r} is used twice"
            for name, count in Counter(names).items()
            if count > 1
        ]

    def _check_type(self, place: str, body: ExpressionBody, wanted: Type) -> int:
        checked = self._check_code(place, body)
        if checked is None:
            return 0
        if checked.type != wanted:
            self.problems.append(f"{place}: is {checked.type}, must be {wanted}")
        return checked.steps

    def _check_code(self, place: str, body: ExpressionBody) -> CheckedNode | None:
        try:
            return checking.check_expression(body, self._names, self._nesting)
        except ProtocolError as error:
            self.problems.append(f"{place}: {error.detail}")
            return None


def _highest_cost(rules: Sequence[RuleBody], costs: Sequence[int]) -> int:
    """Return the maximum cost of all rules for one request."""
    anywhere, literal = 0, Counter[str]()
    for rule, cost in zip(rules, costs, strict=True):
        if any(path_patterns.has_wildcard(path.encode()) for path in rule.paths):
            anywhere += cost
        else:
            literal.update(dict.fromkeys(rule.paths, cost))
    return anywhere + max(literal.values(), default=0)
