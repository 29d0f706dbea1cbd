"""The table has every requirement, and a result follows from the checks that ran for it."""

import re
from collections import Counter
from dataclasses import replace

import pytest

from sidecar.cli.conformance import outcome
from sidecar.cli.conformance.check import Result
from sidecar.cli.conformance.checks import all_checks
from sidecar.cli.conformance.items import BY_ID, ITEMS
from sidecar.core.reason import BY_CODE

# Number of items in each section; in sections 1 to 8, the closing sentence is one of them.
SIZES = {1: 7, 2: 7, 3: 9, 4: 9, 5: 7, 6: 7, 7: 7, 8: 8, 9: 10, 10: 8, 11: 5}


def test_every_section_has_all_its_items_in_order() -> None:
    assert Counter(item.section for item in ITEMS) == SIZES
    wanted = [f"{section}.{n}" for section, size in SIZES.items() for n in range(1, size + 1)]
    assert [item.id for item in ITEMS] == wanted


def test_checks_name_existing_items() -> None:
    assert {item for check in all_checks.EVERY for item in check.items} <= BY_ID.keys()


def test_an_item_without_a_check_says_what_is_missing() -> None:
    spoken = {item for check in all_checks.EVERY for item in check.items}
    assert [item.id for item in ITEMS if item.id not in spoken and not item.missing] == []


def test_reasons_are_those_of_the_table() -> None:
    codes = {code for item in ITEMS for code in re.findall(r"EG\d{3}", item.codes)}
    assert codes <= BY_CODE.keys()


def test_names_of_checks_are_unique() -> None:
    assert max(Counter(check.name for check in all_checks.EVERY).values()) == 1


def rows(*results: Result) -> dict[str, outcome.Row]:
    known = {item.id: ["a_check"] for item in ITEMS if item.id != "5.3"}
    return {row.item.id: row for row in outcome.rows(results, known)}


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


@pytest.mark.parametrize(("item", "result"), [("5.3", outcome.GAP), ("1.1", outcome.NOT_RUN)])
def test_an_unchecked_item_does_not_hold(item: str, result: str) -> None:
    assert rows()[item].result == result


def test_results_are_counted_in_words() -> None:
    found = outcome.rows([Result("one", ("1.1",), "", held=True)], {})
    assert outcome.count_results(found) == f"1 held, {len(ITEMS) - 1} GAP"
