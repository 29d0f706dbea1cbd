"""Orders in which services and instances share a limited budget."""

from collections.abc import Iterable, Sequence
from typing import TypeVar

T = TypeVar("T")


def in_turn(groups: Iterable[Sequence[T]]) -> list[T]:
    """Return the first item of each group, then the second of each, and so on."""
    left = [group for group in groups if group]
    ordered: list[T] = []
    start = 0
    while left:  # groups that have ended are dropped, so that many short ones cost little
        end = min(map(len, left))
        ordered += (group[at] for at in range(start, end) for group in left)
        left, start = [group for group in left if len(group) > end], end
    return ordered


def rotated(items: Sequence[T], by: int) -> list[T]:
    """Return the items from another start, so that the end of a long list gets its turn."""
    start = by % len(items) if items else 0
    return [*items[start:], *items[:start]]
