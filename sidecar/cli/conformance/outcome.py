"""Summarize the results of checks in one row per requirement."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from sidecar.cli.conformance.check import Result
from sidecar.cli.conformance.items import ITEMS, Item

HELD = "held"
PART = "in part"
BROKEN = "BROKEN"
GAP = "GAP"
NOT_RUN = "not run"


@dataclass(frozen=True, slots=True)
class Row:
    """Result for one requirement.

    Attributes:
        item: The requirement.
        checks: Names of the checks that ran for it.
        seen: What the most specific of these checks saw.
        result: `HELD`, `PART`, `BROKEN`, `GAP` or `NOT_RUN`.
    """

    item: Item
    checks: tuple[str, ...]
    seen: str
    result: str


def rows(results: Sequence[Result], available: Mapping[str, Sequence[str]]) -> list[Row]:
    """Return one row for each requirement.

    Args:
        results: Results of the checks that ran.
        available: Requirement -> names of all checks for it.
    """
    return [_row(item, results, available.get(item.id, ())) for item in ITEMS]


def _row(item: Item, results: Sequence[Result], available: Sequence[str]) -> Row:
    own = [result for result in results if item.id in result.items]
    names = tuple(result.check for result in own)
    broken = [result for result in own if not result.held]
    if broken:
        return Row(item, names, f"{broken[0].check}: {broken[0].seen}", BROKEN)
    if own:
        most_specific = min(own, key=lambda result: len(result.items))
        note = f"; missing: {item.missing}" if item.missing else ""
        return Row(item, names, most_specific.seen + note, PART if item.missing else HELD)
    if available:
        needs = f", which needs {item.needs}" if item.needs else ""
        return Row(item, (), f"by {', '.join(available)}{needs}", NOT_RUN)
    return Row(item, (), item.missing or "nothing checks this", GAP)


def by_item(checks: Iterable[tuple[str, tuple[str, ...]]]) -> dict[str, list[str]]:
    """Return requirement -> names of its checks, from the requirements of each check."""
    names: dict[str, list[str]] = {}
    for name, items in checks:
        for item in items:
            names.setdefault(item, []).append(name)
    return names


def count_results(found: Sequence[Row]) -> str:
    """Return how often each result occurs, such as `78 held, 1 GAP`."""
    words = (HELD, PART, BROKEN, GAP, NOT_RUN)
    counts = {word: sum(row.result == word for row in found) for word in words}
    return ", ".join(f"{count} {word}" for word, count in counts.items() if count)
