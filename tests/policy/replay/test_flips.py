"""Decisions are counted in groups, with examples and a limit."""

import pytest

from sidecar.policy.replay import flips
from sidecar.policy.replay.flips import EXAMPLES, Flips, Group, Kind


def group(kind: Kind, rule: str = "r") -> Group:
    return Group(kind, "permit", None, rule, "route")


def test_groups_are_sorted_by_kind_and_size() -> None:
    found = Flips()
    for kind, rule, count in (
        (Kind.SAME, "a", 9), (Kind.TIGHTER, "b", 1), (Kind.TIGHTER, "c", 2), (Kind.LOOSER, "d", 1),
    ):  # fmt: skip
        for number in range(count):
            found.tally_of(group(kind, rule)).add(str(number))
    assert [one.was_rule for one, _ in found] == ["d", "c", "b", "a"]
    assert found.count(Kind.TIGHTER, Kind.LOOSER) == 4


def test_the_number_of_examples_is_limited() -> None:
    one, two = Flips(), Flips()
    for number in range(2):
        one.tally_of(group(Kind.TIGHTER)).add(f"a-{number}")
    for number in range(9):
        two.tally_of(group(Kind.TIGHTER)).add(f"b-{number}")
    one.records, two.records, two.unreadable = 1, 2, 3
    one.merge(two)
    ((_, tally),) = list(one)
    assert (tally.count, tally.examples) == (11, ["a-0", "a-1", "b-0"][:EXAMPLES])
    assert (one.records, one.unreadable) == (3, 3)


def test_the_number_of_groups_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(flips, "GROUPS_MAX", 4)
    found = Flips()
    for number in range(20):
        found.tally_of(group(Kind.TIGHTER, str(number))).add(str(number))
    assert found.count(Kind.TIGHTER) == 20
    assert len(list(found)) == 5
    assert found.tally_of(group(Kind.TIGHTER, "99")).count == 16
