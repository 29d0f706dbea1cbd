"""The result of a requirement follows from the checks that ran for it."""

from dataclasses import replace

import pytest

from sidecar.deployment.conformance import outcome
from sidecar.deployment.conformance.check import Result
from sidecar.explain.requirements import BY_ID, ITEMS


def rows(*results, others=(), not_demanded=None):
    names = [*(result.check for result in results), *others] or ["a_check"]
    known = {item.id: names for item in ITEMS if item.id != "5.3"}
    return {row.item: row for row in outcome.rows(results, known, not_demanded)}


def test_an_item_holds_only_in_part_while_one_of_its_checks_did_not_run():
    row = rows(Result("one", ("4.9",), "running", held=True), others=["two", "three"])["4.9"]
    assert outcome.describe(row) == "in part: 1 of 3"
    assert row.seen == "running; not tested by two, three"


def test_an_item_that_is_not_demanded_does_not_hold_but_can_be_broken():
    why = {"3.4": "no digest"}
    row = rows(Result("one", ("3.4",), "holds", held=True), not_demanded=why)["3.4"]
    assert (row.result, row.seen) == ("not demanded", "no digest")
    assert rows(Result("one", ("3.4",), "", held=False), not_demanded=why)["3.4"].result == "BROKEN"


def test_an_item_holds_when_all_its_checks_held() -> None:
    held = Result("one", ("1.1",), "closed", held=True)
    assert rows(held)["1.1"].result == outcome.HELD
    broken = Result("two", ("1.1",), "stayed open", held=False)
    row = rows(held, broken)["1.1"]
    assert (row.result, row.seen) == (outcome.BROKEN, "two: stayed open")


def test_the_most_specific_check_describes_the_item() -> None:
    wide = Result("wide", ("1.1", "1.2"), "much", held=True)
    narrow = Result("narrow", ("1.1",), "this", held=True)
    assert rows(wide, narrow)["1.1"].seen == "this"


def test_an_item_that_holds_in_part_names_what_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    """At present, no requirement is met only in part."""
    partly = replace(BY_ID["8.7"], missing="the other half")
    monkeypatch.setattr(outcome, "ITEMS", (partly,))
    row = rows(Result("one", ("8.7",), "kept", held=True))["8.7"]
    assert (row.result, row.seen) == (outcome.PART, "kept; missing: the other half")


@pytest.mark.parametrize(("item", "result"), [("5.3", outcome.GAP), ("1.1", outcome.NOT_TESTED)])
def test_an_unchecked_item_does_not_hold(item: str, result: str) -> None:
    assert rows()[item].result == result


def test_results_are_counted_in_words() -> None:
    found = outcome.rows([Result("one", ("1.1",), "", held=True)], {})
    assert outcome.count_results(found) == f"1 held, {len(ITEMS) - 1} GAP"
