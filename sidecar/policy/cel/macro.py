"""Recognize the macro from which a loop was generated.

The CEL library replaces macros by loops: `r.all(x, p)` becomes a loop over r whose accumulator
starts as true and becomes `accumulator && p` for each item, until it is false. A loop is recognized
only if each node of it matches the expansion of a macro.

The expansions are those of cel-cpp (`parser/macro.cc`); the section "Macros" of the CEL language
definition describes the macros.
"""

from dataclasses import dataclass

from sidecar.policy.cel.tree import Call, Constant, Fold, Ident, ListOf, Node


@dataclass(frozen=True, slots=True)
class Macro:
    """The operations that a macro consists of.

    Attributes:
        ops: The names of the operations, which are applied one after the other.
        bodies: The expression that each operation evaluates for an item.
    """

    ops: tuple[str, ...]
    bodies: tuple[Node, ...]


def recognize(fold: Fold) -> Macro | None:
    """Return the macro of a loop, or None if no macro has this expansion."""
    if not fold.plain or fold.variable == fold.accumulator:
        return None
    for attempt in (_all, _exists, _exists_one, _list):
        macro = attempt(fold)
        if macro is not None:
            return macro
    return None


def _all(fold: Fold) -> Macro | None:
    """Match `all`: start true; while accumulator; step accumulator && body; result accumulator."""
    if not _constant(fold.start, "bool", value=True) or not _is_accumulator(fold, fold.result):
        return None
    (going,) = _operands(fold.condition, "@not_strictly_false", 1) or (None,)
    step = _operands(fold.step, "_&&_", 2)
    if going is None or step is None or not _is_accumulator(fold, going):
        return None
    return Macro(("all",), step[1:]) if _is_accumulator(fold, step[0]) else None


def _exists(fold: Fold) -> Macro | None:
    """Match `exists`: start false; while !accumulator; step accumulator || body."""
    if not _constant(fold.start, "bool", value=False) or not _is_accumulator(fold, fold.result):
        return None
    (going,) = _operands(fold.condition, "@not_strictly_false", 1) or (None,)
    (not_yet,) = _operands(going, "!_", 1) or (None,)
    step = _operands(fold.step, "_||_", 2)
    if not_yet is None or step is None or not _is_accumulator(fold, not_yet):
        return None
    return Macro(("exists",), step[1:]) if _is_accumulator(fold, step[0]) else None


def _exists_one(fold: Fold) -> Macro | None:
    """Match `exists_one`: start 0; step body ? accumulator + 1 : accumulator; result is 1."""
    counted = _operands(fold.result, "_==_", 2)
    step = _operands(fold.step, "_?_:_", 3)
    if counted is None or step is None or not _visits_all(fold):
        return None
    more = _operands(step[1], "_+_", 2)
    fits = (
        _constant(fold.start, "int", value=0)
        and _is_accumulator(fold, counted[0])
        and _constant(counted[1], "int", value=1)
        and more is not None
        and _is_accumulator(fold, more[0])
        and _constant(more[1], "int", value=1)
        and _is_accumulator(fold, step[2])
    )
    return Macro(("exists_one",), step[:1]) if fits else None


def _list(fold: Fold) -> Macro | None:
    """Match `filter` and `map`: start []; step accumulator + [value], perhaps with a condition.

    `filter(x, p)` appends x itself, `map(x, f)` has no condition, and `map(x, p, f)` has both.
    """
    empty = isinstance(fold.start, ListOf) and not fold.start.items
    if not empty or not _visits_all(fold) or not _is_accumulator(fold, fold.result):
        return None
    guarded = _operands(fold.step, "_?_:_", 3)
    if guarded is None:
        value = _appended(fold, fold.step)
        return None if value is None else Macro(("transform",), (value,))
    value = _appended(fold, guarded[1])
    if value is None or not _is_accumulator(fold, guarded[2]):
        return None
    if isinstance(value, Ident) and value.name == fold.variable:
        return Macro(("filter",), guarded[:1])
    return Macro(("filter", "transform"), (guarded[0], value))


def _appended(fold: Fold, step: Node) -> Node | None:
    """Return the value that a step appends to the accumulator."""
    both = _operands(step, "_+_", 2)
    if both is None or not _is_accumulator(fold, both[0]):
        return None
    one = both[1]
    return one.items[0] if isinstance(one, ListOf) and len(one.items) == 1 else None


def _visits_all(fold: Fold) -> bool:
    """Return whether the loop visits all items."""
    return _constant(fold.condition, "bool", value=True)


def _constant(node: Node, kind: str, *, value: int) -> bool:
    return isinstance(node, Constant) and node.kind == kind and node.value == value


def _is_accumulator(fold: Fold, node: Node) -> bool:
    return isinstance(node, Ident) and node.name == fold.accumulator


def _operands(node: Node | None, function: str, count: int) -> tuple[Node, ...] | None:
    if not isinstance(node, Call) or node.function != function or len(node.operands) != count:
        return None
    return node.operands
