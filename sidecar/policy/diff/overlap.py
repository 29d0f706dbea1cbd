"""Compare what rules match: whether two rules can match one request, and which paths cover others.

Both answers are conservative: an overlap is ruled out and `covers` returns True only if that is
certain. Headers and expressions are ignored.

Patterns whose wildcards are in different segments, such as `/*/a` and `/b/*`, have to be compared
pair by pair. So the steps are limited, and beyond the limit the answer is the conservative one.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from sidecar.core.rules.path_patterns import PathIndex, is_plain
from sidecar.core.rules.policy_body import RuleBody

ONE, REST = "*", "**"
_ANY_METHOD, _SOME_METHOD = "", "*"  # keys beside the names of methods
STEPS_MAX = 1_000_000  # of one index; a step compares one segment of two patterns
COVER_STEPS_PER_CHARACTER = 8  # of the patterns that `covers` compares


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

    Attributes:
        steps: The steps so far. After `STEPS_MAX`, each plain pattern counts as `/**`.
    """

    def __init__(self, rules: Iterable[tuple[int, RuleBody]]) -> None:
        self.steps = 0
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
            self.steps += len(nodes) or 1
            if segment == REST or self.steps > STEPS_MAX:
                yield from (node.longer for node in nodes)
                return
            yield from (node.children[REST].ending for node in nodes if REST in node.children)
            if segment == ONE:
                nodes = [child for node in nodes for key, child in node.children.items() if key]
            else:
                keys = (segment, ONE) if segment else (segment,)
                nodes = [node.children[k] for node in nodes for k in keys if k in node.children]
        self.steps += len(nodes)
        yield from (node.ending for node in nodes)


class RulePairs:
    """Compares pairs of the rules of one policy, and indexes each rule at most once."""

    def __init__(self) -> None:
        self._indexes: dict[str, OverlapIndex] = {}
        self._steps = 0

    @property
    def is_exhausted(self) -> bool:
        """Whether all comparisons together have taken more than `STEPS_MAX` steps."""
        return self._steps > STEPS_MAX

    def can_overlap(self, one: RuleBody, two: RuleBody) -> bool:
        """Return whether both rules may match some common method and path."""
        small, large = (one, two) if len(one.paths) <= len(two.paths) else (two, one)
        if large.name not in self._indexes:
            self._indexes[large.name] = OverlapIndex([(0, large)])
        index = self._indexes[large.name]
        steps_before = index.steps
        found = index.last_position(small) == 0
        self._steps += index.steps - steps_before
        return found


def covers(wide: Sequence[str], narrow: Sequence[str]) -> bool:
    """Return whether the patterns `wide` match each path that the patterns `narrow` match."""
    others = sorted({*narrow} - {*wide})
    wildcards = [outer for outer in wide if ONE in outer] if others else []
    index = PathIndex([[outer.encode()] for outer in wildcards])
    steps_max = COVER_STEPS_PER_CHARACTER * sum(map(len, (*wide, *others)))
    return all(
        index.steps <= steps_max
        and any(_covers(wildcards[found], inner) for found in index.candidates(inner.encode()))
        for inner in others
    )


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
