"""Each check has a breakage, and each breakage applies. `make breakages` runs them."""

import ast
from dataclasses import replace

import pytest

from sidecar.deployment.conformance.checks import all_checks
from tests.campaigns.conformance.breakages.breakage import MISSED, NOTICED, UNCLEAR
from tests.campaigns.conformance.breakages.rows import BREAKAGES


def test_each_check_has_a_breakage():
    assert {row.check for row in BREAKAGES} == {check.name for check in all_checks.EVERY}


def test_names_are_unique():
    assert len({str(row) for row in BREAKAGES}) == len(BREAKAGES)


@pytest.mark.parametrize("row", BREAKAGES, ids=str)
def test_a_breakage_applies_to_the_product_and_not_to_the_checks(row):
    assert "conformance" not in row.file
    text = row.changed_text()
    if row.file.endswith(".py"):
        ast.parse(text)


@pytest.mark.parametrize("old", ["no such text", "import"])
def test_a_breakage_whose_text_is_missing_or_ambiguous_does_not_apply(old):
    with pytest.raises(AssertionError, match="times, not once"):
        replace(BREAKAGES[0], old=old).changed_text()


@pytest.mark.parametrize(
    ("changes", "word"),
    [({}, NOTICED), ({"held": True}, MISSED), ({"ran": False}, UNCLEAR), ({"seen": "x"}, UNCLEAR)],
)
def test_only_the_expected_complaint_counts(changes, word):
    result = {"held": False, "ran": True, "seen": "a request got 200", **changes}
    assert replace(BREAKAGES[0], complaint="got 200").judge(result) == word
