"""What a signed policy demands of audit records."""

import hashlib
import hmac
from typing import Any

import pytest

from sidecar.core import canonical
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules import audit_policy, policy
from sidecar.core.rules.audit_policy import DEFAULT, AuditPolicy

WHOLE = {
    "durability": "strict", "headers": ["x-request-id"], "paths": "none", "receipts": True,
    "subject": "x-user", "tenant": "x-tenant",
}  # fmt: skip


def parsed(audit: dict[str, Any] | None) -> policy.Policy:
    body: dict[str, Any] = {"_type": policy.TYPE, "name": "p", "rules": []}
    return policy.parse(canonical.encode(body if audit is None else body | {"audit": audit}))


@pytest.mark.parametrize("audit", [None, {}])
def test_the_default_records_nothing_extra(audit: dict[str, Any] | None) -> None:
    assert parsed(audit).audit_policy == DEFAULT
    assert not DEFAULT.records_headers


def test_every_field_of_an_audit_policy_is_compiled() -> None:
    assert parsed(WHOLE).audit_policy == AuditPolicy(
        strict=True, receipts=True, headers=(b"x-request-id",), paths=False,
        subject=b"x-user", tenant=b"x-tenant",
    )  # fmt: skip


@pytest.mark.parametrize("key", ["headers", "subject", "tenant"])
def test_records_headers_is_true_if_any_header_is_recorded(key: str) -> None:
    assert parsed({key: WHOLE[key]}).audit_policy.records_headers


@pytest.mark.parametrize(
    ("audit", "why"),
    [
        ({"durability": "fast"}, "durability"),
        ({"paths": "some"}, "paths"),
        ({"receipts": 1}, "receipts"),
        ({"subject": "X-User"}, "subject"),
        ({"headers": ["a"] * (audit_policy.HEADERS_MAX + 1)}, "headers"),
        ({"headers": ["x-a", "x-a"]}, "twice"),
        ({"bodies": True}, "bodies"),
    ],
)
def test_a_contradictory_audit_policy_is_refused(audit: dict[str, Any], why: str) -> None:
    with pytest.raises(ProtocolError, match=why) as caught:
        parsed(audit)
    assert caught.value.reason is Reason.POLICY_INVALID


def test_a_digest_is_an_hmac_over_kind_and_value() -> None:
    key = bytes(range(32))
    expected = hmac.new(key, b"subject\0alice", hashlib.sha256).hexdigest()
    assert audit_policy.keyed_digest(key, b"subject", b"alice") == expected
    assert audit_policy.keyed_digest(key, b"tenant", b"alice") != expected
    assert audit_policy.keyed_digest(bytes(32), b"subject", b"alice") != expected
