"""Compile the expressions of a policy: variables, conditions, validations and annotations.

Rules:

* A clause is true, false, or raises an error. Callers handle the error themselves, so a failed
  clause cannot be mistaken for one that permits.
* Messages for clients and annotations for records are printable ASCII of limited length. If a
  message expression fails or returns other text, the fixed message is used. If an annotation fails,
  it is omitted. Neither changes a decision.
* A variable can use the variables before it. All other expressions can use all variables.

`clause_check.py` finds the mistakes of an author; this module expects expressions without mistakes.

Source: Kubernetes ValidatingAdmissionPolicy.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, TypeVar

from msgspec import UNSET, UnsetType

from sidecar.core import escape
from sidecar.core.log.record import (
    AUTHZ_ANNOTATION,
    CALLER_ANNOTATION,
    GRPC_ANNOTATION,
    MODEL_ANNOTATION,
    PROBLEM_ANNOTATIONS,
    RPC_METHOD_ANNOTATION,
    RUNS_ANNOTATION,
    SERVED_MODEL_ANNOTATION,
    TEST_ANNOTATION,
    TOOL_ANNOTATION,
    WEBSOCKET_ANNOTATION,
)
from sidecar.core.rules import evaluation_context
from sidecar.core.rules.evaluation_context import EvaluationContext, Getter
from sidecar.core.rules.expression.environment import VARIABLES
from sidecar.core.rules.expression.lowering import lower
from sidecar.core.rules.expression.value_types import EvaluationError
from sidecar.core.rules.policy_body import (
    AnnotationBody,
    ConditionBody,
    ValidationBody,
    VariableBody,
)

# Readers take these annotations for statements of the gate, so a policy cannot write them.
_GATE_ANNOTATIONS = frozenset(
    {
        AUTHZ_ANNOTATION,
        MODEL_ANNOTATION,
        TEST_ANNOTATION,
        WEBSOCKET_ANNOTATION,
        "mirror",
        RPC_METHOD_ANNOTATION,
        RUNS_ANNOTATION,
        SERVED_MODEL_ANNOTATION,
        TOOL_ANNOTATION,
        CALLER_ANNOTATION,
        GRPC_ANNOTATION,
        *PROBLEM_ANNOTATIONS,
    }
)
MESSAGE_MAX: Final = 256  # characters
ANNOTATION_MAX: Final = 256  # characters, after escaping

Getters = Mapping[str, Getter]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Clause:
    """A compiled condition or validation.

    Attributes:
        name: Its name.
        expression: Computes whether it is true.
        message: Text for the client when it is false.
        message_expression: Computes that text, or None.
        needs_lease_time: Whether it is a validation that only asks for enough time in the lease.
    """

    name: str
    expression: Getter
    message: str = ""
    message_expression: Getter | None = None
    needs_lease_time: bool = False

    def evaluate(self, context: EvaluationContext) -> bool:
        """Return whether the clause is true.

        Raises:
            EvaluationError: the expression failed, or its value is not a bool.
        """
        value = self.expression(context)
        if value is True or value is False:
            return value
        raise EvaluationError(f"is {type(value).__name__}, not a bool")

    def denial_message(self, context: EvaluationContext) -> str:
        """Return the text for the client when the clause is false."""
        text = (
            None
            if self.message_expression is None
            else _text_or_none(self.message_expression, context)
        )
        if text and len(text) <= MESSAGE_MAX and text.isascii() and text.isprintable():
            return text
        return self.message


@dataclass(frozen=True, slots=True)
class Annotation:
    """A value that is recorded with each decision."""

    key: str
    expression: Getter


def variable_getters(
    variables: tuple[VariableBody, ...] | UnsetType, getters: Getters
) -> dict[str, Getter]:
    """Return the getter for each name that an expression can use, including the policy's variables.

    Args:
        variables: The variables of the policy.
        getters: Getters for all other names; in production `evaluation_context.GETTERS`.
    """
    by_name = dict(getters)
    for variable in or_empty(variables):
        name = VARIABLES + variable.name
        by_name[name] = evaluation_context.variable_getter(
            name, lower(variable.expression, by_name)
        )
    return by_name


def compile_conditions(
    conditions: tuple[ConditionBody, ...] | UnsetType, getters: Getters
) -> tuple[Clause, ...]:
    """Return the compiled conditions of a rule, in order."""
    return tuple(
        Clause(condition.name, lower(condition.expression, getters))
        for condition in or_empty(conditions)
    )


def compile_validations(
    validations: tuple[ValidationBody, ...] | UnsetType, getters: Getters
) -> tuple[Clause, ...]:
    """Return the compiled validations of a rule or of a policy, in order."""
    return tuple(_compile_validation(validation, getters) for validation in or_empty(validations))


def compile_annotations(
    annotations: tuple[AnnotationBody, ...] | UnsetType, getters: Getters
) -> tuple[Annotation, ...]:
    """Return the compiled annotations of a policy, sorted by key as in a record."""
    compiled = (
        Annotation(_recorded_key(annotation.key), lower(annotation.value_expression, getters))
        for annotation in or_empty(annotations)
    )
    return tuple(sorted(compiled, key=lambda annotation: annotation.key))


def _recorded_key(key: str) -> str:
    # Refusing such a key would close the gates of a policy that is signed already.
    return f"policy.{key}" if key in _GATE_ANNOTATIONS else key


def evaluate_annotations(
    annotations: tuple[Annotation, ...], context: EvaluationContext
) -> dict[str, str]:
    """Return the recorded text of each annotation that has a value."""
    values: dict[str, str] = {}
    for annotation in annotations:
        value = _text_or_none(annotation.expression, context)
        if value is not None:
            values[annotation.key] = _escape(value)
    return values


def or_empty(items: tuple[T, ...] | UnsetType) -> tuple[T, ...]:
    """Return a list of a policy, or an empty one if the policy does not have it."""
    return () if items is UNSET else items


def _compile_validation(body: ValidationBody, getters: Getters) -> Clause:
    message = "" if body.message is UNSET else body.message
    message_body = body.message_expression
    message_expression = None if message_body is UNSET else lower(message_body, getters)
    expression, needs_lease_time = lower(body.expression, getters), _needs_lease_time(body)
    return Clause(body.name, expression, message, message_expression, needs_lease_time)


def _needs_lease_time(body: ValidationBody) -> bool:
    """Return whether a validation says that `lease.remaining` must exceed or reach a constant."""
    code = body.expression.code
    if [node[0] for node in code[:-1]] not in (["name", "duration"], ["duration", "name"]):
        return False
    operator, *operands = code[-1]
    if operator in ("less_duration", "less_equals_duration"):
        operands.reverse()
    elif operator not in ("greater_duration", "greater_equals_duration"):
        return False
    larger = operands[0]
    return isinstance(larger, int) and list(code[larger]) == ["name", "lease.remaining"]


def _text_or_none(expression: Getter, context: EvaluationContext) -> str | None:
    try:
        value = expression(context)
    except Exception:  # noqa: BLE001 (a message or an annotation must not change a decision)
        return None
    return value if isinstance(value, str) else None


def _escape(value: str) -> str:
    # Truncated twice: the first time saves work, and escaping makes the text longer.
    text = value[:ANNOTATION_MAX]
    if text.isascii() and text.isprintable() and "\\" not in text:
        return text
    return escape.ascii_text(text)[:ANNOTATION_MAX]
