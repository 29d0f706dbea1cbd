"""Write parts of a policy as short text."""

import msgspec
import pytest

from sidecar.core.rules import audit_policy
from sidecar.core.rules.policy_body import (
    AnnotationBody,
    ConditionBody,
    DrainBody,
    ExpressionBody,
    HeaderEquals,
    RuleBody,
)
from sidecar.policy.diff.wording import difference_to_text, to_text

ASKS = ExpressionBody(code=[["bool", True]], text="true  ||\n false")


@pytest.mark.parametrize(
    ("part", "text"),
    [
        (msgspec.UNSET, ""), ("a", "a"), (("a", "b"), "a, b"), (HeaderEquals("a", "b"), "a: b"),
        (ASKS, "true || false"), (ConditionBody(ASKS, "c"), "c: true || false"),
        (AnnotationBody("k", ASKS), "k: true || false"), (DrainBody(5), "drain 5 ms"),
        (audit_policy.AuditPolicyBody(receipts=True), '{"receipts":true}'), (7, "7"),
        (
            RuleBody("r", "deny", ("GET",), ("/a",), (HeaderEquals("h", "v"),), "cut",
                     (ConditionBody(ASKS, "c"),)),
            "deny GET /a with h: v when c: true || false",
        ),
    ],
)  # fmt: skip
def test_each_part_has_a_short_text(part: object, text: str) -> None:
    assert to_text(part) == text


def test_lists_show_only_the_items_that_differ() -> None:
    assert difference_to_text(("a", "b"), ("b", "c")) == ("a", "c")
    assert difference_to_text(("a", "b"), ("b", "a")) == ("a, b", "b, a")
    assert difference_to_text(msgspec.UNSET, ("a",)) == ("", "a")
