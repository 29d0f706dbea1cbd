"""The table has every requirement, and each has a check."""

import re
from collections import Counter

from sidecar.core.reason import BY_CODE
from sidecar.deployment.conformance.checks import all_checks
from sidecar.explain.requirements import BY_ID, ITEMS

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
