"""Work out which values a rule requires of a request, so that rules can be looked up by value.

A requirement is weaker than the rule: a request that meets it may still not match. But if a request
meets all earlier requirements of a rule and not the next one, the rule neither matches nor fails.

Rules:

* A header condition requires each part of its value, in the loose spelling of deny rules. For
  `host`, it requires the name without the port.
* A condition requires each operand of its `&&` to be true. If an operand compares an expression
  with texts (`==`, `in`, or several of these with `||`), it requires one of these texts.
* Only an expression that many rules share is worth evaluating in advance. A condition with any
  other operand could fail, so the conditions after it add no requirements.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TypeAlias, cast

from sidecar.core.rules.clauses import Getters, or_empty
from sidecar.core.rules.evaluation_context import Getter
from sidecar.core.rules.expression.checking import Nodes
from sidecar.core.rules.expression.lowering import LEAVES, lower_node
from sidecar.core.rules.header_condition import lookup_values, loose_name
from sidecar.core.rules.policy_body import ExpressionBody, RuleBody

Value: TypeAlias = bytes | str | bool
_Shape: TypeAlias = tuple[object, ...]  # an expression as nested tuples, equal for equal code


@dataclass(frozen=True, slots=True)
class Requirement:
    """A header, by its loose name, or an expression must have one of these values."""

    subject: bytes | Getter
    values: tuple[Value, ...]


@dataclass(frozen=True, slots=True)
class _Operand:
    """An operand of a condition, which is true if the expression at `node` has one of `values`."""

    expression: ExpressionBody
    node: int
    shape: _Shape
    values: tuple[Value, ...]


def of_rules(
    rules: Sequence[RuleBody], getters: Getters, shared_min: int
) -> list[tuple[Requirement, ...]]:
    """Return the requirements of each rule, in the order in which they have to be checked.

    Args:
        rules: The rules of a policy.
        getters: Getters for the names in expressions.
        shared_min: How many operands must have the same expression for it to be used.
    """
    conditions = [[_operands(one.expression) for one in or_empty(r.conditions)] for r in rules]
    operands = [operand for rule in conditions for condition in rule for operand in condition]
    counts = Counter(operand.shape for operand in operands)
    shared = {
        shape: lower_node(operand.expression, operand.node, getters)
        for shape, operand in {operand.shape: operand for operand in operands}.items()
        if counts[shape] >= shared_min
    }
    return [
        (*_of_headers(rule), *_of_conditions(own, shared))
        for rule, own in zip(rules, conditions, strict=True)
    ]


def _of_headers(rule: RuleBody) -> Iterator[Requirement]:
    # Sorted, so that rules which list the same headers in another order are found together.
    for header in sorted(rule.headers, key=lambda header: header.name):
        name = loose_name(header.name.encode())
        for value in lookup_values(name, header.value.encode()):
            yield Requirement(name, (value,))


def _of_conditions(
    conditions: Sequence[Sequence[_Operand]], shared: dict[_Shape, Getter]
) -> Iterator[Requirement]:
    for operands in conditions:
        usable = [operand for operand in operands if operand.shape in shared]
        yield from (Requirement(shared[operand.shape], operand.values) for operand in usable)
        if len(usable) < len(operands):
            return


def _operands(expression: ExpressionBody) -> list[_Operand]:
    code, shapes = expression.code, _shapes(expression.code)
    found = []
    for node in _flatten(code, len(code) - 1, "logical_and"):
        compared, values = _compared_with_texts(code, shapes, node) or (node, (True,))
        found.append(_Operand(expression, compared, shapes[compared], values))
    return found


def _shapes(code: Nodes) -> list[_Shape]:
    shapes: list[_Shape] = []
    for node in code:
        if node[0] == "item":  # names its macro by position, so equal nodes can mean other things
            shapes.append((object(),))
        elif node[0] in LEAVES:
            shapes.append(tuple(node))
        else:
            shapes.append((node[0], *(shapes[child] for child in _children(node))))
    return shapes


def _flatten(code: Nodes, node: int, operator: str) -> list[int]:
    if code[node][0] != operator:
        return [node]
    return [one for child in _children(code[node]) for one in _flatten(code, child, operator)]


def _compared_with_texts(
    code: Nodes, shapes: Sequence[_Shape], node: int
) -> tuple[int, tuple[Value, ...]] | None:
    """Return the expression that a node compares with texts, and these texts; or None."""
    comparisons = [_comparison(code, one) for one in _flatten(code, node, "logical_or")]
    known = [one for one in comparisons if one is not None]
    if len(known) < len(comparisons) or len({shapes[compared] for compared, _ in known}) > 1:
        return None
    return known[0][0], tuple(dict.fromkeys(text for _, texts in known for text in texts))


def _comparison(code: Nodes, node: int) -> tuple[int, list[str]] | None:
    operator = code[node][0]
    if operator not in ("equals", "in_list"):
        return None
    compared, other = _children(code[node])
    if operator == "equals" and code[compared][0] == "string":
        compared, other = other, compared
    is_list = operator == "in_list" and code[other][0] == "list"
    items = _children(code[other]) if is_list else [other]
    if any(code[item][0] != "string" for item in items):
        return None
    return compared, [str(code[item][1]) for item in items]


def _children(node: Sequence[object]) -> Sequence[int]:
    return cast("Sequence[int]", node[1:])
