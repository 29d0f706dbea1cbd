"""The choice of the next epoch, and the objects fetched for it."""

from collections.abc import Mapping
from typing import Any

from sidecar.core import canonical
from sidecar.core.issuer.next_epoch import EpochCandidates
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.content_store import ContentStore
from tests.support import builders
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY = builders.signer(Role.BEAT)


def made(prev: Epoch | None = None, **changes: Any) -> tuple[Epoch, bytes]:
    raw = builders.epoch_bytes(TRUST, prev, **changes)
    return builders.open_epoch(raw, TRUST), raw


FIRST, FIRST_RAW = made()
SECOND, SECOND_RAW = made(FIRST)
THIRD, THIRD_RAW = made(SECOND)
BLOBS = {
    redis_keys.blob_key("test", FIRST.predicate.policy.sha256): (builders.POLICY,),
    redis_keys.blob_key("test", FIRST.predicate.routes.sha256): (builders.ROUTES,),
}
EPOCHS = {
    redis_keys.epoch_key("test", one.sha256): (raw,)
    for one, raw in ((FIRST, FIRST_RAW), (SECOND, SECOND_RAW), (THIRD, THIRD_RAW))
}
EVERYTHING: Mapping[str, tuple[bytes, ...]] = {**BLOBS, **EPOCHS}


def make_candidates(*heads: Epoch, current: bool = True) -> EpochCandidates:
    state = IssuerState(TRUST, KEY.key_id, None)
    if current:
        state.adopt_epoch(FIRST, FIRST_RAW)
    named = [one.sha256 for one in heads]
    return EpochCandidates("test", ContentStore(TRUST), state, named)


def run_steps(
    one: EpochCandidates, store: Mapping[str, tuple[bytes, ...]]
) -> list[tuple[str, ...]]:
    """Answer all steps from the store, and return the requested keys."""
    asked: list[tuple[str, ...]] = []
    wanted = one.step({}, NOW)
    while wanted and wanted not in asked:
        asked.append(wanted)
        wanted = one.step({key: store.get(key, ()) for key in wanted}, NOW)
    return asked


def test_without_a_head_and_a_current_epoch_nothing_is_fetched() -> None:
    one = make_candidates(current=False)
    assert run_steps(one, EVERYTHING) == []
    assert one.chosen is None


def test_epochs_and_their_objects_are_fetched_by_digest() -> None:
    one = make_candidates(THIRD)
    asked = run_steps(one, EVERYTHING)
    assert asked == [
        (redis_keys.epoch_key("test", THIRD.sha256), *BLOBS),
        (redis_keys.epoch_key("test", SECOND.sha256),),
    ]
    assert one.chosen == THIRD


def test_a_missing_epoch_waits_and_is_not_denied() -> None:
    one = make_candidates(SECOND)
    run_steps(one, {})
    assert one.chosen is None
    assert one.denied == {}
    assert SECOND.sha256 in one.waiting


def test_an_object_with_the_wrong_digest_counts_as_missing() -> None:
    one = make_candidates(SECOND)
    run_steps(one, {**EVERYTHING, redis_keys.epoch_key("test", SECOND.sha256): (THIRD_RAW, b"x")})
    assert one.chosen is None
    assert SECOND.sha256 in one.waiting


def test_an_epoch_waits_for_its_profile_and_an_invalid_one_is_denied() -> None:
    """Otherwise beats would close all gates."""
    good, bad = builders.profile_bytes(), b"{}"
    for raw, chosen in ((good, True), (bad, False)):
        named, sealed = made(FIRST, profile=builders.profile_ref(raw))
        store = {**EVERYTHING, redis_keys.epoch_key("test", named.sha256): (sealed,)}
        one = make_candidates(named)
        run_steps(one, store)
        key = redis_keys.blob_key("test", canonical.digest(raw))
        assert one.waiting == {named.sha256: f"no peer serves {key}"}
        run_steps(one, {**store, key: (raw,)})
        assert (one.chosen == named) == chosen
        assert (named.sha256 in one.denied) != chosen


def test_an_older_epoch_is_not_chosen() -> None:
    state = IssuerState(TRUST, KEY.key_id, None)
    state.adopt_epoch(SECOND, SECOND_RAW)
    one = EpochCandidates("test", ContentStore(TRUST), state, [FIRST.sha256])
    run_steps(one, EVERYTHING)
    assert one.older == {FIRST.sha256}
    assert one.chosen is None


def test_without_a_current_epoch_the_highest_is_chosen() -> None:
    one = make_candidates(FIRST, THIRD, SECOND, current=False)
    run_steps(one, EVERYTHING)
    assert one.chosen == THIRD


def test_objects_of_the_current_epoch_are_fetched_to_repair_a_peer() -> None:
    one = make_candidates()
    asked = run_steps(one, EVERYTHING)
    assert {key for step in asked for key in step} == set(BLOBS)
    assert one.missing_blobs() == []
