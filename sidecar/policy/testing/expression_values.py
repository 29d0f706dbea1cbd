"""Evaluate each part of an expression for one request.

Rules:

* Each part is evaluated by itself, with the functions that also decide (`expression/lowering.py`).
  A part therefore has a value even if `&&` skipped it.
* The parts inside a macro (`all`, `exists`, ...) are left out, because they have a value for each
  item. So are constants, and maps, which may contain all headers of a request.
* The text of a part is generated from the signed code, not cut out of the original text.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import cast

from sidecar.core.rules.evaluation_context import EvaluationContext, Getter
from sidecar.core.rules.expression.checking import COMPREHENSIONS, NUMBERS, Nodes, check
from sidecar.core.rules.expression.lowering import lower
from sidecar.core.rules.expression.value_types import DURATION, TIMESTAMP, EvaluationError, Type
from sidecar.core.rules.policy_body import ExpressionBody

NS_PER_S, NS_PER_US = 1_000_000_000, 1000
TEXT_MAX = 160  # characters of a value that is shown

_CONSTANTS = frozenset(("bool", "string", *NUMBERS))
_LEAVES = _CONSTANTS | {"name", "item"}
_OPERATORS = {
    "logical_and": "&&",
    "logical_or": "||",
    "equals": "==",
    "not_equals": "!=",
    "less": "<",
    "less_equals": "<=",
    "greater": ">",
    "greater_equals": ">=",
    "add": "+",
    "subtract": "-",
    "multiply": "*",
    "divide": "/",
    "modulo": "%",
    "in": "in",
}
_FORMS = {
    "each": "{}",
    "logical_not": "!{}",
    "negate_int64": "-{}",
    "conditional": "{} ? {} : {}",
    "index_list": "{}[{}]",
    "index_map": "{}[{}]",
}
_METHODS = {"contains": "contains", "starts_with": "startsWith", "ends_with": "endsWith"}


@dataclass(frozen=True, slots=True)
class Part:
    """A part of an expression.

    Attributes:
        text: The part as CEL.
        value: Its value as CEL, or the error.
        failed: Whether the evaluation failed.
    """

    text: str
    value: str
    failed: bool = False


def evaluate(
    body: ExpressionBody,
    kinds: Mapping[str, Type],
    names: Mapping[str, Getter],
    context: EvaluationContext,
) -> Part:
    """Return a whole expression with its value."""
    return _part(body, " ".join(body.text.split()), kinds, names, context)


def evaluate_parts(
    body: ExpressionBody,
    kinds: Mapping[str, Type],
    names: Mapping[str, Getter],
    context: EvaluationContext,
) -> list[Part]:
    """Return the parts of an expression with their values, inner parts first and each text once.

    Args:
        body: The checked expression.
        kinds: The types of the names that it can use.
        names: The functions that return the values of these names.
        context: The request and its context.
    """
    code = body.code
    evaluated: dict[str, Part] = {}
    for index in _shown(code, len(code) - 1, root=True):
        alone = ExpressionBody(code=_alone(code, index), text="part")
        if check(alone, kinds).kind != "map":
            text = node_to_cel(code, index)
            evaluated.setdefault(text, _part(alone, text, kinds, names, context))
    return list(evaluated.values())


def node_to_cel(code: Nodes, index: int) -> str:
    """Return a node as CEL."""
    op, *operands = code[index]
    if op in _CONSTANTS:
        return _constant(str(op), operands[0])
    if op == "name":
        return str(operands[0])
    if op == "item":
        return f"item{operands[0]}"
    texts = [_inside(code, cast("int", operand)) for operand in operands]
    return _compound(str(op), texts, operands)


def value_to_cel(value: object, kind: Type) -> str:
    """Return a value as CEL."""
    if kind == DURATION:
        return f'duration("{cast("int", value) / NS_PER_S:.12g}s")'
    if kind == TIMESTAMP:
        return _moment(cast("int", value))
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        return json.dumps(value)
    if isinstance(value, list | tuple):
        return f"[{', '.join(value_to_cel(item, kind.of[0]) for item in value)}]"
    return str(value)


def _part(
    body: ExpressionBody,
    text: str,
    kinds: Mapping[str, Type],
    names: Mapping[str, Getter],
    context: EvaluationContext,
) -> Part:
    compute: Callable[[EvaluationContext], object] = lower(body, names)
    try:
        value = value_to_cel(compute(context), check(body, kinds))
    except EvaluationError as error:
        return Part(text, f"error: {error}", failed=True)
    return Part(text, value if len(value) <= TEXT_MAX else value[: TEXT_MAX - 3] + "...")


def _shown(code: Nodes, index: int, *, root: bool = False) -> Iterator[int]:
    """Yield a node and the nodes below it, as far as their values are shown."""
    op, *operands = code[index]
    if op in _CONSTANTS or op == "each":
        if op == "each":
            yield from _shown(code, cast("int", operands[0]))
        return
    if op != "name":
        below = operands[:1] if op in COMPREHENSIONS else operands
        for operand in below:
            yield from _shown(code, cast("int", operand))
    if not root and not (op in ("list", "map") and _is_constant(code, index)):
        yield index


def _is_constant(code: Nodes, index: int) -> bool:
    op, *operands = code[index]
    if op in _LEAVES:
        return op in _CONSTANTS
    return all(_is_constant(code, cast("int", operand)) for operand in operands)


def _alone(code: Nodes, root: int) -> list[list[object]]:
    """Return the code of one node and everything below it."""
    place: dict[int, int] = {}
    nodes: list[list[object]] = []
    for index in sorted(_below(code, root)):
        op, *operands = code[index]
        constant = op in _CONSTANTS or op == "name"
        moved = operands if constant else [place[cast("int", operand)] for operand in operands]
        place[index] = len(nodes)
        nodes.append([op, *moved])
    return nodes


def _below(code: Nodes, index: int) -> Iterator[int]:
    op, *operands = code[index]
    yield index
    if op not in _LEAVES:
        for operand in operands:
            yield from _below(code, cast("int", operand))


def _inside(code: Nodes, index: int) -> str:
    text = node_to_cel(code, index)
    op = str(code[index][0])
    return f"({text})" if _operator(op) or op == "conditional" else text


def _compound(op: str, texts: Sequence[str], operands: Sequence[object]) -> str:
    sign = _operator(op)
    first = texts[0]
    if sign:
        return f" {sign} ".join(texts)
    if op in COMPREHENSIONS:
        return f"{first}.{op}(item{operands[0]}, {texts[1]})"
    stem = op.rpartition("_")[0]
    if stem in _METHODS:
        return f"{first}.{_METHODS[stem]}({texts[1]})"
    form = _FORMS.get(op)
    if form is not None:
        return form.format(*texts)
    if op == "list":
        return f"[{', '.join(texts)}]"
    if op == "map":
        pairs = zip(texts[::2], texts[1::2], strict=True)
        return f"{{{', '.join(f'{key}: {value}' for key, value in pairs)}}}"
    return f"{_function(op)}({', '.join(texts)})"


def _function(op: str) -> str:
    """Return the CEL name of a function: `string_to_int64` is int, `size_list` is size."""
    before, separator, after = op.partition("_to_")
    if not separator:
        return op.partition("_")[0]
    if before in ("timestamp", "duration") and after not in ("string", "int64"):
        return "get" + "".join(word.capitalize() for word in after.split("_"))
    return {"int64": "int"}.get(after, after)


def _operator(op: str) -> str | None:
    """Return the infix operator of a node, or None if it has none."""
    if op in _OPERATORS:
        return _OPERATORS[op]
    return next((_OPERATORS[stem] for stem in _stems(op) if stem in _OPERATORS), None)


def _stems(op: str) -> Iterator[str]:
    """Yield the shorter forms of a name: `less_equals_int64` has less_equals and less."""
    while "_" in op:
        op = op.rpartition("_")[0]
        yield op


def _constant(op: str, operand: object) -> str:
    if op == "bool":
        return "true" if operand else "false"
    if op == "string":
        return json.dumps(operand)
    number = int(str(operand))
    kinds = {"duration": DURATION, "timestamp": TIMESTAMP}
    return value_to_cel(number, kinds[op]) if op in kinds else str(number)


def _moment(at_ns: int) -> str:
    when = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=at_ns // NS_PER_US)
    return f'timestamp("{when.isoformat().replace("+00:00", "Z")}")'
