"""What a rule requires of a request, and in which order."""

from sidecar.core import canonical
from sidecar.core.rules import policy
from sidecar.core.rules.evaluation_context import GETTERS
from sidecar.core.rules.index import requirements
from tests.core.rules.index.test_rule_index import header, lines, text, when
from tests.core.rules.test_policy import raw, rule


def required(*rules):
    body = canonical.load(raw(*rules), policy.PolicyBody, policy.MAX_BYTES)
    return requirements.of_rules(body.rules, GETTERS, 2)


def test_headers_are_required_by_name_and_in_their_loose_spelling():
    (found,) = required(rule("r", headers=lines(("x_t", 'B; "a"'), ("host", "H.example.:80"))))
    assert [(one.subject, *one.values) for one in found] == [
        (b"host", b"h.example"), (b"x-t", b"b"), (b"x-t", b"a"),
    ]  # fmt: skip


def test_rules_share_an_expression_however_they_compare_it():
    tenant = header("x-t")
    either = ("logical_or", ("equals", text("b"), tenant), ("equals", tenant, text("c")))
    (first,), (second,), alone = required(
        rule("one", conditions=when(("in_list", tenant, ("list", text("a"))))),
        rule("two", conditions=when(either)),
        rule("three", conditions=when(("equals", header("x-u"), text("a")))),
    )
    assert (first.values, second.values, alone) == (("a",), ("b", "c"), ())
    assert first.subject is second.subject
