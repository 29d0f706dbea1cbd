"""Objects are identified by digest, and each epoch follows the one before it."""

from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.objects import epoch
from sidecar.core.objects.epoch import Epoch, PolicyRef
from sidecar.core.objects.trust import Mark, Role, Trust, TrustRef
from sidecar.core.peers import content_store as archives
from sidecar.core.peers import redis_keys
from sidecar.core.peers.content_store import ContentStore, Missing
from sidecar.core.peers.high_water_marks import ObjectMark
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules.profile import BASELINE
from sidecar.runtime.host.signer import sign
from tests.support import builders, rotation
from tests.support.builders import NOW

TRUST = builders.make_trust()
OTHER_TRUST = builders.make_trust(version=2, prev_sha256="00" * 32)


def epochs(count: int) -> list[tuple[bytes, Epoch]]:
    """Return a chain of epochs from the first one on."""
    chain: list[tuple[bytes, Epoch]] = []
    for _ in range(count):
        raw = builders.epoch_bytes(TRUST, chain[-1][1] if chain else None)
        chain.append((raw, builders.open_epoch(raw, TRUST)))
    return chain


CHAIN = epochs(4)


def named(made: Epoch) -> Mark:
    return Mark(seq=made.seq, sha256=made.sha256)


def marked(made: Epoch) -> ObjectMark:
    return ObjectMark(seq=made.seq, sha256=made.sha256, envelope="")


def key(made: Epoch) -> str:
    return redis_keys.epoch_key("test", made.sha256)


def blob_key(raw: bytes) -> str:
    return redis_keys.blob_key("test", canonical.digest(raw))


@pytest.fixture
def store() -> ContentStore:
    return ContentStore(TRUST)


def refusal_reason(store: ContentStore, wanted: Mark, mark: ObjectMark | None = None) -> Reason:
    with pytest.raises(ProtocolError) as caught:
        store.epoch(wanted, mark, NOW)
    return caught.value.reason


# -- hash first


def test_an_epoch_with_the_right_digest_is_added(store: ContentStore) -> None:
    raw, made = CHAIN[0]
    assert store.add(key(made), raw)
    assert store.epoch(named(made), None, NOW) == made
    assert store.envelope(made.sha256) == raw


@pytest.mark.parametrize("raw", [b"", b"{}", CHAIN[1][0]])
def test_an_epoch_with_the_wrong_digest_is_not_added(store: ContentStore, raw: bytes) -> None:
    made = CHAIN[0][1]
    assert not store.add(key(made), raw)
    assert isinstance(store.epoch(named(made), None, NOW), Missing)


def test_a_blob_with_the_wrong_digest_is_not_added(store: ContentStore) -> None:
    assert not store.add(blob_key(builders.POLICY), builders.ROUTES)


def test_a_blob_is_no_epoch_although_its_digest_is_right(store: ContentStore) -> None:
    """The key determines whether the digest is that of the payload or of all bytes."""
    sha256 = canonical.digest(builders.POLICY)
    assert not store.add(redis_keys.epoch_key("test", sha256), builders.POLICY)


def test_a_missing_object_is_returned_with_its_key(store: ContentStore) -> None:
    made = CHAIN[0][1]
    missing = store.epoch(named(made), None, NOW)
    assert isinstance(missing, Missing)
    assert missing.key == key(made)


# -- epochs


def test_an_epoch_without_its_threshold_is_refused(store: ContentStore) -> None:
    raw = builders.epoch_bytes(TRUST, signed_by=1)
    body = canonical.digest(builders.epoch.encode_statement(builders.epoch_predicate(TRUST)))
    store.add(redis_keys.epoch_key("test", body), raw)
    assert refusal_reason(store, Mark(seq=1, sha256=body)) is Reason.THRESHOLD_NOT_MET


def test_an_epoch_with_another_number_than_the_beats_say_is_refused(store: ContentStore) -> None:
    raw, made = CHAIN[0]
    store.add(key(made), raw)
    assert refusal_reason(store, Mark(seq=7, sha256=made.sha256)) is Reason.TYPE_CONFUSION


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"domain": "other"}, Reason.TYPE_CONFUSION),
        ({"trust": builders.trust_ref(OTHER_TRUST)}, Reason.TRUST_WITHHELD),
        ({"trust": TrustRef(version=1, sha256="0" * 64)}, Reason.TRUST_WITHHELD),
    ],
)
def test_an_epoch_of_another_domain_or_trust_is_refused(
    store: ContentStore, changes: dict[str, Any], reason: Reason
) -> None:
    predicate = msgspec.structs.replace(builders.epoch_predicate(TRUST), **changes)
    body = epoch.encode_statement(predicate)
    raw = sign(epoch.PAYLOAD_TYPE, body, *builders.signers(Role.EPOCH, 2))
    made = builders.open_epoch(raw, TRUST)
    store.add(key(made), raw)
    assert refusal_reason(store, named(made)) is reason


def test_on_the_first_start_any_signed_epoch_is_accepted(store: ContentStore) -> None:
    raw, made = CHAIN[3]
    store.add(key(made), raw)
    assert store.epoch(named(made), None, NOW) == made


def test_the_epoch_after_the_marked_one_needs_no_links(store: ContentStore) -> None:
    raw, made = CHAIN[1]
    store.add(key(made), raw)
    assert store.epoch(named(made), marked(CHAIN[0][1]), NOW) == made


def test_missed_epochs_are_fetched_back_to_the_marked_one(
    store: ContentStore,
) -> None:
    store.add(key(CHAIN[3][1]), CHAIN[3][0])
    for number in (2, 1):
        missing = store.epoch(named(CHAIN[3][1]), marked(CHAIN[0][1]), NOW)
        assert isinstance(missing, Missing)
        assert missing.key == key(CHAIN[number][1])
        store.add(missing.key, CHAIN[number][0])
    assert store.epoch(named(CHAIN[3][1]), marked(CHAIN[0][1]), NOW) == CHAIN[3][1]


def test_an_epoch_that_does_not_follow_the_marked_one_is_an_error(store: ContentStore) -> None:
    forked = builders.make_epoch(TRUST, reason="another first epoch")
    store.add(key(CHAIN[1][1]), CHAIN[1][0])
    assert refusal_reason(store, named(CHAIN[1][1]), marked(forked)) is Reason.EPOCH_CHAIN_BREAK


def test_a_link_that_skips_a_number_is_refused(store: ContentStore) -> None:
    raw = builders.epoch_bytes(TRUST, CHAIN[1][1], seq=5)
    made = builders.open_epoch(raw, TRUST)
    store.add(key(made), raw)
    store.add(key(CHAIN[1][1]), CHAIN[1][0])
    assert refusal_reason(store, named(made), marked(CHAIN[0][1])) is Reason.EPOCH_CHAIN_BREAK


def test_after_too_many_missed_epochs_the_signatures_are_enough(
    store: ContentStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A pod that was switched off for weeks must not need a new state folder."""
    newest, mark = CHAIN[3][1], marked(CHAIN[0][1])
    store.add(key(newest), CHAIN[3][0])
    monkeypatch.setattr(archives, "LINKS_MAX", 3)
    assert isinstance(store.epoch(named(newest), mark, NOW), Missing)
    monkeypatch.setattr(archives, "LINKS_MAX", 2)
    assert store.epoch(named(newest), mark, NOW) == newest


# -- after a rotation


def store_under(trust: Trust, *raws: tuple[bytes, Epoch]) -> ContentStore:
    """Return a store whose objects were fetched under another trust document."""
    store = ContentStore(TRUST)
    for raw, made in raws:
        store.add(key(made), raw)
    store.set_trust(trust)
    return store


NEW_KEYS = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}
SAME_KEYS = rotation.make_successor(TRUST)
ROTATED = rotation.make_successor(TRUST, NEW_KEYS)


def test_an_older_epoch_is_valid_if_the_threshold_of_todays_keys_signed_it() -> None:
    made = CHAIN[1][1]
    assert store_under(SAME_KEYS, CHAIN[1]).epoch(named(made), None, NOW) == made
    assert refusal_reason(store_under(ROTATED, CHAIN[1]), named(made)) is Reason.KEY_UNKNOWN
    body = builders.epoch.encode_statement(made.predicate)
    both = sign(builders.epoch.PAYLOAD_TYPE, body, *NEW_KEYS[Role.EPOCH][:2])
    assert store_under(ROTATED, (both, made)).epoch(named(made), None, NOW) == made


def test_the_marked_epoch_stays_valid_without_its_keys_and_keeps_its_envelope() -> None:
    raw, made = CHAIN[1]
    stripped = builders.epoch_bytes(TRUST, CHAIN[0][1], signed_by=1)
    store = store_under(ROTATED, (stripped, made))
    mark = ObjectMark(seq=made.seq, sha256=made.sha256, envelope=raw.decode())
    assert store.epoch(named(made), mark, NOW) == made
    assert store.envelope(made.sha256) == raw
    for other in (None, marked(CHAIN[0][1])):
        assert (
            refusal_reason(store_under(ROTATED, CHAIN[1]), named(made), other) is Reason.KEY_UNKNOWN
        )


def test_the_epoch_of_the_signed_floor_needs_no_current_keys() -> None:
    made = CHAIN[1][1]
    trust = rotation.make_successor(TRUST, NEW_KEYS, floors=rotation.floors(named(made)))
    assert store_under(trust, CHAIN[1]).epoch(named(made), None, NOW) == made
    assert refusal_reason(store_under(trust, CHAIN[2]), named(CHAIN[2][1])) is Reason.KEY_UNKNOWN


def test_an_epoch_below_the_floor_or_different_from_it_is_an_error() -> None:
    trust = rotation.make_successor(TRUST, floors=rotation.floors(named(CHAIN[1][1])))
    rival = builders.epoch_bytes(TRUST, CHAIN[0][1], reason="rival")
    beside = builders.open_epoch(rival, TRUST)
    store = store_under(trust, CHAIN[0], CHAIN[2], (rival, beside))
    for made in (CHAIN[0][1], beside):
        assert refusal_reason(store, named(made), marked(made)) is Reason.ROLLBACK
    assert store.epoch(named(CHAIN[2][1]), marked(CHAIN[1][1]), NOW) == CHAIN[2][1]


def test_an_epoch_under_a_newer_trust_document_has_a_reason_of_its_own() -> None:
    body = builders.epoch.encode_statement(builders.epoch_predicate(ROTATED))
    raw = sign(builders.epoch.PAYLOAD_TYPE, body, *NEW_KEYS[Role.EPOCH][:2])
    made = builders.open_epoch(raw, ROTATED)
    assert refusal_reason(store_under(TRUST, (raw, made)), named(made)) is Reason.TRUST_WITHHELD
    assert (
        refusal_reason(store_under(TRUST, (raw, made)), named(made), marked(made))
        is Reason.TRUST_WITHHELD
    )
    assert store_under(ROTATED, (raw, made)).epoch(named(made), None, NOW) == made


def test_links_signed_with_old_keys_are_accepted() -> None:
    body = builders.epoch.encode_statement(builders.epoch_predicate(ROTATED, CHAIN[3][1]))
    raw = sign(builders.epoch.PAYLOAD_TYPE, body, *NEW_KEYS[Role.EPOCH][:2])
    made = builders.open_epoch(raw, ROTATED)
    store = store_under(ROTATED, (raw, made), *CHAIN[1:])
    assert store.epoch(named(made), marked(CHAIN[0][1]), NOW) == made


def test_after_a_rotation_epochs_are_verified_again_without_fetching() -> None:
    store = ContentStore(TRUST)
    store.add(key(CHAIN[0][1]), CHAIN[0][0])
    store.add(blob_key(builders.POLICY), builders.POLICY)
    assert store.epoch(named(CHAIN[0][1]), None, NOW) == CHAIN[0][1]
    store.set_trust(ROTATED)
    assert refusal_reason(store, named(CHAIN[0][1])) is Reason.KEY_UNKNOWN
    assert not isinstance(store.policy(policy_ref()), Missing)


# -- blobs


def policy_ref(raw: bytes = builders.POLICY, **changes: Any) -> PolicyRef:
    said: dict[str, Any] = {
        "sha256": canonical.digest(raw),
        "size": len(raw),
        "media_type": builders.policy.MEDIA_TYPE,
    }
    return PolicyRef(**(said | changes))


def blob_refused(store: ContentStore, said: PolicyRef) -> Reason:
    with pytest.raises(ProtocolError) as caught:
        store.policy(said)
    return caught.value.reason


def test_a_missing_policy_and_a_missing_route_table_have_reasons_of_their_own(
    store: ContentStore,
) -> None:
    policy = store.policy(policy_ref())
    routes = store.routes(CHAIN[0][1].predicate.routes)
    assert isinstance(policy, Missing)
    assert isinstance(routes, Missing)
    assert policy.reason is Reason.POLICY_MISSING
    assert routes.reason is Reason.ROUTE_DIGEST_MISMATCH


def test_a_policy_is_compiled_once(store: ContentStore) -> None:
    store.add(blob_key(builders.POLICY), builders.POLICY)
    assert store.policy(policy_ref()) is store.policy(policy_ref())


def test_a_policy_of_another_size_than_the_epoch_says_is_refused(store: ContentStore) -> None:
    store.add(blob_key(builders.POLICY), builders.POLICY)
    said = policy_ref(size=len(builders.POLICY) + 1)
    assert blob_refused(store, said) is Reason.POLICY_DIGEST_MISMATCH


def test_a_policy_in_another_language_is_refused(store: ContentStore) -> None:
    store.add(blob_key(builders.POLICY), builders.POLICY)
    said = policy_ref(media_type="application/vnd.other+json")
    assert blob_refused(store, said) is Reason.POLICY_INVALID


def test_a_policy_that_does_not_compile_is_refused(store: ContentStore) -> None:
    store.add(blob_key(b"{}"), b"{}")
    with pytest.raises(ProtocolError):
        store.policy(policy_ref(b"{}"))


def test_a_profile_is_fetched_by_digest_and_has_the_name_that_the_epoch_says(
    store: ContentStore,
) -> None:
    raw = builders.profile_bytes()
    missing = store.profile(builders.profile_ref(raw))
    assert isinstance(missing, Missing)
    assert (missing.reason, missing.key) == (Reason.PROFILE_UNSUPPORTED, blob_key(raw))
    store.add(blob_key(raw), raw)
    found = store.profile(builders.profile_ref(raw))
    assert not isinstance(found, Missing)
    assert found.raw == raw
    assert store.profile(builders.profile_ref(raw)) is found
    with pytest.raises(ProtocolError, match="but it is 'strict'"):
        store.profile(builders.profile_ref(raw, "other"))


def test_the_built_in_profile_is_not_fetched(store: ContentStore) -> None:
    assert store.profile(epoch.BASELINE) is BASELINE
    assert isinstance(store.profile(builders.profile_ref(b"x", "baseline")), Missing)


def test_only_the_profile_of_the_current_epoch_is_kept(
    store: ContentStore,
) -> None:
    old, new = builders.profile_bytes(), builders.profile_bytes(parent="required")
    for raw in (old, new):
        store.add(blob_key(raw), raw)
        assert not isinstance(store.profile(builders.profile_ref(raw)), Missing)
    store.keep_only(builders.make_epoch(TRUST, profile=builders.profile_ref(new)))
    assert isinstance(store.profile(builders.profile_ref(old)), Missing)
    assert not isinstance(store.profile(builders.profile_ref(new)), Missing)


def test_only_the_epoch_in_force_and_what_it_names_are_kept(store: ContentStore) -> None:
    for raw, made in CHAIN[:2]:
        store.add(key(made), raw)
    for blob in (builders.POLICY, builders.ROUTES, b"old"):
        store.add(blob_key(blob), blob)
    store.keep_only(CHAIN[1][1])
    assert isinstance(store.epoch(named(CHAIN[0][1]), None, NOW), Missing)
    assert store.epoch(named(CHAIN[1][1]), None, NOW) == CHAIN[1][1]
    assert not isinstance(store.policy(policy_ref()), Missing)
    assert store.route_bytes(canonical.digest(builders.ROUTES)) == builders.ROUTES
    assert isinstance(store.policy(policy_ref(b"old")), Missing)


def test_an_envelope_without_signatures_is_fetched_again() -> None:
    """Otherwise a hostile peer that replies first could prevent the adoption of an epoch."""
    good, made = CHAIN[0]
    store = ContentStore(TRUST)
    assert store.add(key(made), builders.epoch_bytes(TRUST, signed_by=1))
    with pytest.raises(ProtocolError) as caught:
        store.epoch(named(made), None, NOW)
    assert caught.value.reason is Reason.THRESHOLD_NOT_MET
    assert isinstance(store.epoch(named(made), None, NOW), Missing)
    assert store.add(key(made), good)
    assert store.epoch(named(made), None, NOW) == made


def test_verified_envelope_is_not_replaced_by_a_later_copy() -> None:
    """The verified envelope is stored and may be needed as evidence."""
    good, made = CHAIN[0]
    store = ContentStore(TRUST)
    store.add(key(made), good)
    store.epoch(named(made), None, NOW)
    store.add(key(made), builders.epoch_bytes(TRUST, signed_by=1))
    assert store.envelope(made.sha256) == good
