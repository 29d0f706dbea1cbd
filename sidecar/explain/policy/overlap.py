"""Compare what rules match: whether two rules can match one request, and which paths cover others.

Both answers are conservative: `can_overlap` returns False and `covers` returns True only if that is
certain. Headers and expressions are ignored.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from sidecar.core.rules.path_patterns import PathIndex, is_plain
from sidecar.core.rules.policy_body import RuleBody

ONE, REST = "*", "**"
_ANY_METHOD, _SOME_METHOD = "", "*"  # keys beside the names of methods
_PAIRS_WITHOUT_INDEX = 64


@dataclass(slots=True)
class _Node:
    """The patterns that begin with the same segments; each table maps a method to a position."""

    children: dict[str, "_Node"] = field(default_factory=dict)
    ending: dict[str, int] = field(default_factory=dict)
    longer: dict[str, int] = field(default_factory=dict)


class OverlapIndex:
    """Finds the last rule that can overlap with a given one, without comparing it with each rule.

    Args:
        rules: The rules, each with its position, in ascending order.
    """

    def __init__(self, rules: Iterable[tuple[int, RuleBody]]) -> None:
        self._root = _Node()
        self._exact: dict[str, dict[str, int]] = {}
        for position, rule in rules:
            last = dict.fromkeys((*(rule.methods or (_ANY_METHOD,)), _SOME_METHOD), position)
            for pattern in rule.paths:
                self._exact.setdefault(pattern, {}).update(last)
                if _matchable(pattern):
                    self._insert(pattern, last)

    def last_position(self, rule: RuleBody) -> int:
        """Return the position of the last rule that can overlap with this one, or -1."""
        methods = (*rule.methods, _ANY_METHOD) if rule.methods else (_SOME_METHOD,)
        tables = (table for pattern in rule.paths for table in self._overlapping(pattern) if table)
        return max((table.get(method, -1) for table in tables for method in methods), default=-1)

    def _insert(self, pattern: str, last: dict[str, int]) -> None:
        node = self._root
        for segment in pattern.split("/")[1:]:
            node.longer.update(last)
            node = node.children.get(segment) or node.children.setdefault(segment, _Node())
        node.ending.update(last)

    def _overlapping(self, pattern: str) -> Iterator[dict[str, int]]:
        yield self._exact.get(pattern, {})
        nodes = [self._root] if _matchable(pattern) else []
        for segment in pattern.split("/")[1:]:
            if segment == REST:
                yield from (node.longer for node in nodes)
                return
            yield from (node.children[REST].ending for node in nodes if REST in node.children)
            if segment == ONE:
                nodes = [child for node in nodes for key, child in node.children.items() if key]
            else:
                keys = (segment, ONE) if segment else (segment,)
                nodes = [node.children[k] for node in nodes for k in keys if k in node.children]
        yield from (node.ending for node in nodes)


def can_overlap(one: RuleBody, two: RuleBody) -> bool:
    """Return whether both rules match some common method and path."""
    if len(one.paths) * len(two.paths) > _PAIRS_WITHOUT_INDEX:
        return OverlapIndex([(0, one)]).last_position(two) == 0
    methods = not one.methods or not two.methods or bool({*one.methods} & {*two.methods})
    return methods and any(_overlap(left, right) for left in one.paths for right in two.paths)


def covers(wide: Sequence[str], narrow: Sequence[str]) -> bool:
    """Return whether the patterns `wide` match each path that the patterns `narrow` match."""
    others = {*narrow} - {*wide}
    index = PathIndex([[outer.encode()] for outer in wide] if others else [])
    return all(
        any(_covers(wide[found], inner) for found in index.candidates(inner.encode()))
        for inner in others
    )


def _overlap(left: str, right: str) -> bool:
    if left == right:
        return True
    if not (_matchable(left) and _matchable(right)):
        return False
    for one, two in zip(left.split("/")[1:], right.split("/")[1:], strict=False):
        if REST in (one, two):
            return True
        if not (one == two or (one == ONE and two) or (two == ONE and one)):
            return False
    return left.count("/") == right.count("/")


def _covers(outer: str, inner: str) -> bool:
    if outer == inner:
        return True
    if not _matchable(inner):
        return False
    for wide, narrow in zip(outer.split("/")[1:], inner.split("/")[1:], strict=False):
        if wide == REST:
            return True
        if narrow == REST or not (wide == narrow or (wide == ONE and narrow)):
            return False
    return outer.count("/") == inner.count("/")


def _matchable(pattern: str) -> bool:
    """Return whether wildcards can match the paths of a pattern; they match only plain paths."""
    return is_plain(pattern.encode())
