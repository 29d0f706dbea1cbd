"""Turn checked code into a Python function of the evaluation context. Each node becomes a closure.

Rules:

* Calling the function returns a value or raises `EvaluationError`, whatever the code is.
* `&&`, `||`, `all` and `exists` ignore an error if another operand or item decides the result.
  Every other operation fails if an operand fails.
* No state is kept between two calls. A macro creates a list (a frame) with the context and its
  current item, and passes the frame to its body instead of the context.
* A node whose operands are all constant is evaluated once, here.
* Closures are used instead of generated Python source, so that a mistake in this module cannot let
  a bundle execute code.

Source: cel-spec, langdef.md, "Logical Operators" and "Macros".
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias, TypeVar, cast

from sidecar.core.rules.expression.checking import COMPREHENSIONS, NUMBERS, Nodes
from sidecar.core.rules.expression.comprehensions import comprehension, current_item
from sidecar.core.rules.expression.operation import VARIADIC, Evaluate, Term
from sidecar.core.rules.expression.overload import OVERLOADS
from sidecar.core.rules.expression.value_types import EvaluationError
from sidecar.core.rules.policy_body import ExpressionBody

F = TypeVar("F")


Names: TypeAlias = Mapping[str, Callable[[object], object]]


def lower(
    body: ExpressionBody, names: Mapping[str, Callable[[F], object]]
) -> Callable[[F], object]:
    """Return an expression as a function of the evaluation context.

    Args:
        body: An expression that `checking.check` has accepted.
        names: Getter for each name, called each time the expression reads the name. It returns a
            value as described in `value_types.py`, or raises `EvaluationError`.

    Returns:
        A function that raises `EvaluationError` and no other exception.
    """
    return lower_node(body, len(body.code) - 1, names)


def lower_node(
    body: ExpressionBody, root: int, names: Mapping[str, Callable[[F], object]]
) -> Callable[[F], object]:
    """Like `lower`, for the part of an expression at the node `root`, which is inside no macro."""
    getters = cast("Names", names)
    depths = _depths(body.code)
    terms: list[Term] = []
    for index, node in enumerate(body.code):
        terms.append(_term(node, terms, depths[index], getters, depths))
    return cast("Callable[[F], object]", terms[root].evaluate)


def _depths(code: Nodes) -> list[int]:
    """Return for each node the number of macro bodies around it.

    A node comes before the node that uses it.
    """
    depths = [0] * len(code)
    for index in range(len(code) - 1, -1, -1):
        op, *operands = code[index]
        for place, operand in enumerate(operands):
            if op not in LEAVES and isinstance(operand, int):
                depths[operand] = depths[index] + (op in COMPREHENSIONS and place == 1)
    return depths


def _term(
    node: Sequence[object], terms: list[Term], depth: int, names: Names, depths: list[int]
) -> Term:
    op, operand = str(node[0]), node[1]
    if op in ("bool", "string"):
        return Term.constant(operand)
    if op in NUMBERS:
        return Term.constant(int(str(operand)))
    if op == "name":
        return Term(_name_getter(names[str(operand)], depth))
    if op == "item":
        return Term(current_item(depths[cast("int", operand)]))
    operands = [terms[index] for index in cast("Sequence[int]", node[1:])]
    if op == "each":
        return operands[0]
    if op in COMPREHENSIONS:
        return Term(comprehension(op, operands[0].evaluate, operands[1].evaluate, depth))
    make = OVERLOADS[op].make if op in OVERLOADS else VARIADIC[op]
    return _fold_constant(make(operands), operands)


def _name_getter(get: Callable[[object], object], depth: int) -> Evaluate:
    if depth == 0:
        return get
    in_frame = cast("Callable[[list[object]], object]", lambda frame: get(frame[0]))
    return cast("Evaluate", in_frame)


def _fold_constant(evaluate: Evaluate, operands: Sequence[Term]) -> Term:
    """Return a constant if all operands are constant and the evaluation succeeds."""
    if not all(operand.is_constant for operand in operands):
        return Term(evaluate)
    try:
        return Term.constant(evaluate(None))
    except EvaluationError:
        return Term(evaluate)


LEAVES = frozenset(("bool", "string", "name", "item", *NUMBERS))
