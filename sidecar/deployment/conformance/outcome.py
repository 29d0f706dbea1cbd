"""Summarize the results of checks in one row per requirement."""

from collections.abc import Iterable, Mapping, Sequence

from sidecar.deployment.conformance.check import Result
from sidecar.explain.requirement_results import (
    BROKEN,
    GAP,
    HELD,
    NOT_DEMANDED,
    NOT_TESTED,
    PART,
    RESULTS,
    ItemResult,
)
from sidecar.explain.requirements import ITEMS, Item


def rows(
    results: Sequence[Result],
    available: Mapping[str, Sequence[str]],
    not_demanded: Mapping[str, str] | None = None,
) -> list[ItemResult]:
    """Return one row for each requirement.

    Args:
        results: Results of the checks that ran.
        available: Requirement -> names of all checks for it.
        not_demanded: Requirement -> why the inspected installation does not demand it.
    """
    found = []
    for item in ITEMS:
        own = [result for result in results if item.id in result.items]
        names = tuple(result.check for result in own)
        others = [name for name in available.get(item.id, ()) if name not in names]
        word, seen = _judge(item, own, others, (not_demanded or {}).get(item.id))
        total = len(names) + len(others)
        found.append(
            ItemResult(item.id, item.words, item.mechanism, word, seen, item.missing, names, total)
        )
    return found


def _judge(
    item: Item, own: Sequence[Result], others: Sequence[str], why_not_demanded: str | None
) -> tuple[str, str]:
    """Return the result of a requirement and what was seen. `others` did not run."""
    if broken := [result for result in own if not result.held]:
        return BROKEN, f"{broken[0].check}: {broken[0].seen}"
    if why_not_demanded is not None:
        return NOT_DEMANDED, why_not_demanded
    if own:
        notes = [min(own, key=lambda result: len(result.items)).seen]  # of the most specific check
        if others:
            notes.append(f"not tested by {', '.join(others)}")
        if item.missing:
            notes.append(f"missing: {item.missing}")
        return PART if others or item.missing else HELD, "; ".join(notes)
    if others:
        needs = f", which needs {item.needs}" if item.needs else ""
        return NOT_TESTED, f"by {', '.join(others)}{needs}"
    return GAP, item.missing or "nothing checks this"


def describe(row: ItemResult) -> str:
    """Return the result of a row, with the number of checks if only some of them ran."""
    if row.result == PART and len(row.checks) < row.checks_total:
        return f"{PART}: {len(row.checks)} of {row.checks_total}"
    return row.result


def by_item(checks: Iterable[tuple[str, tuple[str, ...]]]) -> dict[str, list[str]]:
    """Return requirement -> names of its checks, from the requirements of each check."""
    names: dict[str, list[str]] = {}
    for name, items in checks:
        for item in items:
            names.setdefault(item, []).append(name)
    return names


def count_results(found: Sequence[ItemResult]) -> str:
    """Return how often each result occurs, such as `78 held, 1 GAP`."""
    counts = {word: sum(row.result == word for row in found) for word in RESULTS}
    return ", ".join(f"{count} {word}" for word, count in counts.items() if count)
