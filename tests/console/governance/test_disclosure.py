"""What is hidden is in no answer: neither in fields, nor in bytes, nor in differences."""

import pytest

from sidecar.console.governance import disclosure
from sidecar.console.server.answers import ApiError, encode
from sidecar.console.server.hidden import Hidden
from sidecar.core import canonical
from sidecar.core.objects.trust import Revoked
from sidecar.core.rules import policy_body
from sidecar.policy.diff.differences import compare_bytes
from sidecar.policy.diff.route_differences import compare_routes
from tests.support import builders

EXPRESSION = {
    "code": [["string", "/secret-path secret-header"]],
    "text": "/secret-path secret-header",
}
VALIDATION = {"name": "v", "expression": EXPRESSION, "message": "/secret-path secret-header",
              "message_expression": EXPRESSION}  # fmt: skip
SOURCES = [{"path": "/secret-path/{model}"}, {"header": "secret-header"}]
INNER = {
    "_type": policy_body.TYPE, "name": "chat", "validations": [VALIDATION],
    "variables": [{"name": "name", "expression": EXPRESSION}],
    "annotations": [{"key": "a", "value_expression": EXPRESSION}],
    "audit": {"headers": ["secret-header"], "subject": "secret-header", "tenant": "secret-header"},
    "model": {"max_bytes": 1, "sources": SOURCES},
    "rules": [{
        "name": "chat", "action": "permit", "methods": [], "paths": ["/secret-path"],
        "headers": [{"name": "secret-header", "value": "secret-header"}], "in_flight": "cut",
        "conditions": [{"name": "c", "expression": EXPRESSION}], "validations": [VALIDATION],
    }],
}  # fmt: skip
POLICY = canonical.encode({**INNER, "rollout": {"percent": 5, "otherwise": INNER}})
ROUTES = builders.routes_bytes(
    exempt=("/secret-path",),
    attributes={"tenant": "secret-header"},
    routes=[{"name": "name", "paths": ["/secret-path/**"], "upstream": "model"}],
)
SECRETS = [("paths", b"secret-path"), ("headers", b"secret-header")]


@pytest.mark.parametrize("raw", [POLICY, ROUTES], ids=["policy", "routes"])
@pytest.mark.parametrize(("word", "secret"), SECRETS)
def test_a_file_with_hidden_text_is_sent_without_it_and_without_its_bytes(raw, word, secret):
    item = disclosure.file_item(Hidden.of([word]), raw)
    assert secret not in encode(item)
    assert item["bytes"] is None
    assert word in item["withheld"]
    assert disclosure.file_item(Hidden(reasons=True), raw)["bytes"] == raw


def test_a_file_without_hidden_text_keeps_its_bytes():
    assert disclosure.file_item(Hidden(headers=True), builders.POLICY)["bytes"] == builders.POLICY


@pytest.mark.parametrize("raw", [b"[]", b"text", b'{"_type":"urn:epochgate:policy:v1"}'])
def test_a_file_of_an_unknown_kind_is_not_served(raw):
    with pytest.raises(ApiError):
        disclosure.file_item(Hidden(), raw)


@pytest.mark.parametrize(("word", "secret"), SECRETS)
def test_differences_do_not_disclose_hidden_text(word, secret):
    changes = [("policy", one) for one in compare_bytes(builders.POLICY, POLICY)]
    changes += [("routes", one) for one in compare_routes(builders.ROUTES, ROUTES)]
    for hidden, is_shown in ((Hidden(), True), (Hidden.of([word]), False)):
        items = [disclosure.change_item(hidden, *change) for change in changes]
        assert (secret in encode({"changes": items})) == is_shown


def test_reasons_of_epochs_orders_and_revocations_are_hidden():
    hidden = Hidden(reasons=True)
    trust = builders.make_trust(revoked=(Revoked(keyid="0" * 64, reason="secret", at=1),))
    order = builders.make_order(trust, reason="secret")
    epoch = builders.make_epoch(trust, reason="secret")
    for item in (
        disclosure.trust_item(hidden, trust),
        disclosure.signed_item(hidden, order.sha256, order.body, order.raw),
        disclosure.signed_item(hidden, epoch.sha256, epoch.predicate, b"envelope"),
    ):
        assert b"secret" not in encode(item)
        assert item["bytes"] is None
