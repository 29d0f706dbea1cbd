"""Trust documents: each rule of the module, and attacks on it."""

import json
from collections.abc import Callable

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical, envelope
from sidecar.core.instant import WallMs
from sidecar.core.objects import beat, epoch, trust
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.support.builders import NOW

KIND = "application/x-test"


def reason_of(call: Callable[[], object]) -> Reason:
    with pytest.raises(ProtocolError) as caught:
        call()
    return caught.value.reason


def opened(
    document: Trust, role: Role, *keys: FileSigner, at: WallMs = NOW
) -> envelope.VerifiedPayload:
    sealed = envelope.parse(sign(KIND, b"{}", *keys), 100)
    return document.open(sealed, role, KIND, at)


def test_document_signed_by_the_threshold_of_its_own_root_keys_is_accepted() -> None:
    made = trust.parse(builders.trust_bytes(), NOW)
    assert (made.version, made.domain) == (1, "test")
    assert len(made.keys[Role.EPOCH]) == 3


def test_document_signed_by_too_few_root_keys_is_refused() -> None:
    assert reason_of(lambda: trust.parse(builders.trust_bytes(signed_by=1), NOW)) is (
        Reason.THRESHOLD_NOT_MET
    )


def test_document_changed_after_signing_is_refused() -> None:
    """An attacker adds a key to the pinned file and keeps the signatures."""
    sealed = envelope.parse(builders.trust_bytes(), trust.MAX_BYTES)
    body = builders.trust_body(domain="other")
    forged = envelope.assemble(trust.PAYLOAD_TYPE, canonical.dump(body), dict(sealed.signatures))
    assert reason_of(lambda: trust.parse(forged, NOW)) is Reason.SIG_INVALID


def test_root_key_that_had_expired_when_it_signed_does_not_count() -> None:
    raw = builders.trust_bytes(not_after={Role.ROOT: NOW}, issued_at=NOW)
    assert reason_of(lambda: trust.parse(raw, NOW)) is Reason.KEY_REVOKED
    assert trust.parse(raw, WallMs(NOW - 1)).version == 1, "dated ahead: judged by our clock"


def test_document_stays_valid_after_its_root_keys_have_expired() -> None:
    """Otherwise a restarted sidecar could not verify its pinned document or the successors."""
    raw = builders.trust_bytes(not_after={Role.ROOT: NOW}, issued_at=NOW - 1)
    assert trust.parse(raw, WallMs(NOW + builders.DAY_MS)).version == 1


def test_documents_with_different_signatures_are_equal() -> None:
    two, three = (trust.parse(builders.trust_bytes(signed_by=n), NOW) for n in (2, 3))
    assert two.raw == builders.trust_bytes(signed_by=2)
    assert two.raw != three.raw
    assert two == three


def test_expired_document_can_be_parsed_and_is_expired() -> None:
    made = builders.make_trust(expires=NOW)
    assert made.is_expired(NOW)
    assert not made.is_expired(WallMs(NOW - 1))


def test_object_of_another_type_is_refused_before_its_content_is_read() -> None:
    raw = sign("application/json", canonical.dump(builders.trust_body()), *builders.signers(
        Role.ROOT, 2
    ))  # fmt: skip
    assert reason_of(lambda: trust.parse(raw, NOW)) is Reason.TYPE_CONFUSION
    assert reason_of(lambda: builders.make_trust(type=beat.TYPE)) is Reason.TYPE_CONFUSION


@pytest.mark.parametrize(("n", "r", "w"), [(3, 1, 2), (3, 4, 3), (3, 3, 4), (5, 2, 3)])
def test_quorum_that_can_miss_a_written_epoch_is_refused(n: int, r: int, w: int) -> None:
    with pytest.raises(ProtocolError, match="need r, w <= n and r"):
        builders.make_trust(quorum=trust.Quorum(n=n, r=r, w=w))


def test_role_that_lists_a_key_twice_is_refused() -> None:
    body = builders.trust_body()
    key = body.roles.epoch.keyids[0]
    twice = trust.RoleKeys(keyids=(key, key), threshold=2)
    roles = msgspec.structs.replace(body.roles, epoch=twice)
    with pytest.raises(ProtocolError, match="lists a key twice"):
        trust.parse(_resigned(msgspec.structs.replace(body, roles=roles)), NOW)


def test_role_with_an_unknown_key_is_refused() -> None:
    body = builders.trust_body()
    keys = {name: key for name, key in body.keys.items() if name != body.roles.epoch.keyids[0]}
    with pytest.raises(ProtocolError, match="role epoch lists unknown key"):
        trust.parse(_resigned(msgspec.structs.replace(body, keys=keys)), NOW)


def test_threshold_that_cannot_be_reached_is_refused() -> None:
    with pytest.raises(ProtocolError, match="fewer keys than its threshold"):
        builders.make_trust(roles={**builders.ROLES, Role.EPOCH: (2, 3)})


def test_key_under_the_id_of_another_is_refused() -> None:
    """Otherwise a revocation by key ID would not affect the key."""
    body = builders.trust_body()
    first, second = body.roles.epoch.keyids[:2]
    keys = {**body.keys, first: body.keys[second]}
    with pytest.raises(ProtocolError, match="is not that of its public key"):
        trust.parse(_resigned(msgspec.structs.replace(body, keys=keys)), NOW)


def test_key_of_another_algorithm_is_refused() -> None:
    body = builders.trust_body()
    first = body.roles.epoch.keyids[0]
    keys = {**body.keys, first: msgspec.structs.replace(body.keys[first], scheme="rsa")}
    with pytest.raises(ProtocolError, match="is not Ed25519"):
        trust.parse(_resigned(msgspec.structs.replace(body, keys=keys)), NOW)


def _resigned(body: trust.TrustBody) -> bytes:
    return sign(trust.PAYLOAD_TYPE, canonical.dump(body), *builders.signers(Role.ROOT, 2))


# --- open


def test_signatures_of_enough_distinct_keys_are_accepted() -> None:
    document = builders.make_trust()
    keys = builders.signers(Role.EPOCH, 3)
    assert len(opened(document, Role.EPOCH, *keys[:2]).signers) == 2
    assert len(opened(document, Role.EPOCH, *keys).signers) == 3
    assert reason_of(lambda: opened(document, Role.EPOCH, keys[0])) is Reason.THRESHOLD_NOT_MET


def test_stolen_beat_key_cannot_sign_an_epoch() -> None:
    document = builders.make_trust()
    keys = builders.signers(Role.BEAT, 2)
    assert reason_of(lambda: opened(document, Role.EPOCH, *keys)) is Reason.KEY_UNKNOWN


def test_signature_of_an_unknown_key_is_ignored() -> None:
    document = builders.make_trust()
    stranger = FileSigner(b"s" * 32)
    keys = builders.signers(Role.EPOCH, 2)
    assert len(opened(document, Role.EPOCH, *keys, stranger).signers) == 2
    assert reason_of(lambda: opened(document, Role.EPOCH, keys[0], stranger)) is (
        Reason.THRESHOLD_NOT_MET
    )


def test_invalid_additional_signature_is_ignored() -> None:
    document = builders.make_trust()
    keys = builders.signers(Role.EPOCH, 3)
    message = envelope.pae(KIND, b"{}")
    signatures = {key.key_id: key.sign(message) for key in keys[:2]}
    sealed = envelope.assemble(KIND, b"{}", {**signatures, keys[2].key_id: bytes(64)})
    assert len(document.open(envelope.parse(sealed, 100), Role.EPOCH, KIND, NOW).signers) == 2


def test_invalid_signature_of_a_known_key_is_the_reported_reason() -> None:
    document = builders.make_trust()
    keys = builders.signers(Role.EPOCH, 2)
    message = envelope.pae(KIND, b"{}")
    forged = {keys[0].key_id: keys[0].sign(message), keys[1].key_id: bytes(64)}
    sealed = envelope.parse(envelope.assemble(KIND, b"{}", forged), 100)
    assert reason_of(lambda: document.open(sealed, Role.EPOCH, KIND, NOW)) is Reason.SIG_INVALID


def test_signature_under_the_id_of_another_key_does_not_count() -> None:
    document = builders.make_trust()
    keys = builders.signers(Role.EPOCH, 2)
    one = keys[0].sign(envelope.pae(KIND, b"{}"))
    raw = envelope.assemble(KIND, b"{}", {keys[0].key_id: one, keys[1].key_id: one})
    sealed = envelope.parse(raw, 100)
    assert reason_of(lambda: document.open(sealed, Role.EPOCH, KIND, NOW)) is Reason.SIG_INVALID


def test_signature_of_a_revoked_key_does_not_count() -> None:
    keys = builders.signers(Role.EPOCH, 3)
    gone = trust.Revoked(keyid=keys[0].key_id, reason="stolen", at=NOW)
    document = builders.make_trust(revoked=(gone,))
    assert reason_of(lambda: opened(document, Role.EPOCH, *keys[:2])) is Reason.THRESHOLD_NOT_MET
    assert reason_of(lambda: opened(document, Role.EPOCH, keys[0])) is Reason.KEY_REVOKED
    assert len(opened(document, Role.EPOCH, *keys[1:]).signers) == 2


def test_signature_of_an_expired_key_does_not_count() -> None:
    document = builders.make_trust(not_after={Role.BEAT: NOW})
    key = builders.signer(Role.BEAT)
    assert opened(document, Role.BEAT, key, at=WallMs(NOW - 1)).signers == (key.key_id,)
    assert reason_of(lambda: opened(document, Role.BEAT, key)) is Reason.KEY_REVOKED


def test_role_without_keys_cannot_sign() -> None:
    document = builders.make_trust()
    assert reason_of(lambda: opened(document, Role.LOG, builders.signer(Role.ROOT))) is (
        Reason.KEY_UNKNOWN
    )


def test_envelope_of_another_type_is_refused_even_if_signed() -> None:
    document = builders.make_trust()
    raw = sign(epoch.PAYLOAD_TYPE, b"{}", builders.signer(Role.BEAT))
    sealed = envelope.parse(raw, 100)
    assert reason_of(lambda: document.open(sealed, Role.BEAT, KIND, NOW)) is Reason.TYPE_CONFUSION


def test_one_of_several_roles_is_enough() -> None:
    document = builders.make_trust()
    roles = (Role.HALT, Role.EPOCH, Role.ROOT)
    for keys in (builders.signers(Role.HALT, 1), builders.signers(Role.ROOT, 2)):
        sealed = envelope.parse(sign(KIND, b"{}", *keys), 100)
        assert len(document.open_any(sealed, roles, KIND, NOW).signers) == len(keys)
    mixed = sign(KIND, b"{}", builders.signer(Role.EPOCH), builders.signer(Role.ROOT))
    assert reason_of(
        lambda: document.open_any(envelope.parse(mixed, 1000), roles, KIND, NOW)
    ) is Reason.THRESHOLD_NOT_MET  # fmt: skip


def test_open_single_accepts_one_key_whatever_the_threshold() -> None:
    """This is for beats, which each replica signs alone."""
    document = builders.make_trust(roles={**builders.ROLES, Role.BEAT: (2, 2)})
    key, stranger = builders.signer(Role.BEAT), builders.signer(Role.HALT)

    def single(*keys: FileSigner) -> envelope.VerifiedPayload:
        sealed = envelope.parse(sign(KIND, b"{}", *keys), 100)
        return document.open_single(sealed, Role.BEAT, KIND, NOW)

    assert single(key).signers == (key.key_id,)
    assert single(key, stranger).signers == (key.key_id,)
    assert reason_of(lambda: opened(document, Role.BEAT, key)) is Reason.THRESHOLD_NOT_MET
    assert reason_of(lambda: single(stranger)) is Reason.KEY_UNKNOWN
    broken = envelope.assemble(KIND, b"{}", {key.key_id: bytes(64)})
    sealed = envelope.parse(broken, 100)
    assert (
        reason_of(lambda: document.open_single(sealed, Role.BEAT, KIND, NOW)) is Reason.SIG_INVALID
    )
    assert reason_of(lambda: document.open_single(sealed, Role.BEAT, "x/y", NOW)) is (
        Reason.TYPE_CONFUSION
    )


def test_open_single_refuses_a_revoked_or_expired_key() -> None:
    key = builders.signer(Role.BEAT)
    sealed = envelope.parse(sign(KIND, b"{}", key), 100)
    gone = trust.Revoked(keyid=key.key_id, reason="stolen", at=NOW)
    for document in (
        builders.make_trust(revoked=(gone,)),
        builders.make_trust(not_after={Role.BEAT: NOW}),
    ):
        assert reason_of(lambda: document.open_single(sealed, Role.BEAT, KIND, NOW)) is (  # noqa: B023
            Reason.KEY_REVOKED
        )


# --- properties


@given(st.binary(max_size=300))
def test_any_bytes_are_trust_or_a_protocol_error(raw: bytes) -> None:
    try:
        trust.parse(raw, NOW)
    except ProtocolError:
        return
    raise AssertionError("random bytes verified")


@given(st.data())
def test_any_single_changed_byte_is_refused(data: st.DataObject) -> None:
    raw = bytearray(builders.trust_bytes())
    at = data.draw(st.integers(0, len(raw) - 1))
    raw[at] ^= data.draw(st.integers(1, 255))
    with pytest.raises(ProtocolError):
        trust.parse(bytes(raw), NOW)


def test_document_survives_signing_and_parsing() -> None:
    body = builders.trust_body()
    assert builders.make_trust().body == body
    assert json.loads(canonical.dump(body))["_type"] == trust.TYPE
