"""Compare what rules match: whether two rules can match one request, and which paths cover others.

Both answers are conservative: `meet` returns False and `covers` returns True only if that is
certain. Headers and expressions are ignored.
"""

from collections.abc import Sequence

from sidecar.core.rules.path_patterns import is_plain
from sidecar.core.rules.policy_body import RuleBody

ONE, REST = "*", "**"


def can_overlap(one: RuleBody, two: RuleBody) -> bool:
    """Return whether both rules match some common method and path."""
    methods = not one.methods or not two.methods or bool({*one.methods} & {*two.methods})
    return methods and any(_overlap(left, right) for left in one.paths for right in two.paths)


def covers(wide: Sequence[str], narrow: Sequence[str]) -> bool:
    """Return whether the patterns `wide` match each path that the patterns `narrow` match."""
    return all(any(_covers(outer, inner) for outer in wide) for inner in narrow)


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
