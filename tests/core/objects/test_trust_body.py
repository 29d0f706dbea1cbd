"""The fields of a trust document: invalid ones are refused."""

from typing import Any

import pytest

from sidecar.core import canonical
from sidecar.core.objects.trust import Role, TrustBody
from sidecar.core.reason import ProtocolError, Reason
from tests.support import builders

SAID = canonical.parse(canonical.dump(builders.trust_body()), 1 << 16)


def changed(path: str, value: Any) -> canonical.Json:
    """Return the document with one field replaced, such as `limits.ttl_max_ms`."""
    *outer, last = path.split(".")
    whole: Any = canonical.parse(canonical.encode(SAID), 1 << 16)
    inner = whole
    for name in outer:
        inner = inner[name]
    inner[last] = value
    return whole  # type: ignore[no-any-return]


def test_document_fields_survive_encoding_and_parsing() -> None:
    assert canonical.convert(SAID, TrustBody) == builders.trust_body()


def test_every_role_is_a_field_of_the_document() -> None:
    assert {role.value for role in Role} == set(builders.trust_body().roles.__struct_fields__)


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("version", 0),
        ("version", True),
        ("domain", "Prod"),
        ("domain", "prod\n"),
        ("prev_sha256", "0" * 63),
        ("prev_sha256", "A" * 64),
        ("expires", -1),
        ("roles.root.threshold", 0),
        ("roles.root.threshold", 17),
        ("roles.root", None),
        ("roles.owner", {"keyids": [], "threshold": 1}),
        ("quorum.r", 0),
        ("quorum.n", 16),
        ("limits.ttl_max_ms", 99),
        ("limits.ttl_max_ms", 86_400_001),
        ("limits.skew_max_ms", 60_001),
        ("limits.drift_ppm", 100_001),
        ("floors.epoch", {"seq": 1}),
        ("floors.beat", {"short": 1}),
        ("revoked", [{"keyid": "0" * 64, "reason": "x" * 513, "at": 0}]),
        ("extra", 1),
    ],
)
def test_field_of_a_wrong_form_is_refused(path: str, value: Any) -> None:
    with pytest.raises(ProtocolError) as caught:
        canonical.convert(changed(path, value), TrustBody)
    assert caught.value.reason is Reason.TYPE_CONFUSION
