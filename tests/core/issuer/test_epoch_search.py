"""The search for the next epoch."""

from collections.abc import Mapping
from typing import Any

from sidecar.core.issuer import epoch_search
from sidecar.core.issuer.epoch_search import EpochSearch
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Mark, Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.runtime.host.signer import sign
from tests.support import builders, rotation
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY_ID = builders.signer(Role.BEAT).key_id
NEW_KEYS = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}


def made(
    under: Trust, prev: Epoch | None = None, keys: int | None = None, **changes: Any
) -> tuple[Epoch, bytes]:
    """Return an epoch signed by the first `keys` new keys, or by the old ones."""
    said = builders.epoch_predicate(under, prev, **changes)
    held = builders.signers(Role.EPOCH, 2) if keys is None else NEW_KEYS[Role.EPOCH][:keys]
    raw = sign(builders.epoch.PAYLOAD_TYPE, builders.epoch.encode_statement(said), *held)
    return builders.open_epoch(raw, under), raw


FIRST, FIRST_RAW = made(TRUST)
SECOND, SECOND_RAW = made(TRUST, FIRST)
THIRD, THIRD_RAW = made(TRUST, SECOND)
FLOOR = rotation.floors(Mark(seq=1, sha256=FIRST.sha256))
ROTATED = rotation.make_successor(TRUST, NEW_KEYS, floors=FLOOR)
FRESH, FRESH_RAW = made(ROTATED, FIRST, 2, reason="after the rotation")

STORE: Mapping[str, bytes] = {
    redis_keys.blob_key("test", FIRST.predicate.policy.sha256): builders.POLICY,
    redis_keys.blob_key("test", FIRST.predicate.routes.sha256): builders.ROUTES,
    **{
        redis_keys.epoch_key("test", one.sha256): raw
        for one, raw in (
            (FIRST, FIRST_RAW), (SECOND, SECOND_RAW), (THIRD, THIRD_RAW), (FRESH, FRESH_RAW),
        )
    },
}  # fmt: skip


def run_search(
    one: EpochSearch, *heads: Epoch | None, has_quorum: bool = True
) -> dict[Condition, str]:
    """Run a search on complete peers, and return its conditions."""
    one.begin(frozenset(None if head is None else head.sha256 for head in heads))
    while wanted := one.step(NOW):
        one.add({key: (STORE[key],) if key in STORE else () for key in wanted})
    return dict(one.finish(has_quorum=has_quorum))


def start(trust: Trust = TRUST) -> tuple[EpochSearch, IssuerState]:
    state = IssuerState(trust, KEY_ID, None)
    return EpochSearch(trust, state), state


def test_an_epoch_is_adopted_if_enough_peers_replied() -> None:
    one, state = start()
    assert Condition.EPOCH_ADOPTED not in run_search(one, FIRST, has_quorum=False)
    assert run_search(one, FIRST)[Condition.EPOCH_ADOPTED] == f"1 {FIRST.sha256[:16]}"
    assert state.epoch == FIRST


def test_only_the_current_epoch_is_kept_if_no_other_is_waiting() -> None:
    one, _ = start()
    run_search(one, THIRD)
    held = one.store._raw
    assert THIRD.sha256 in held
    assert not {FIRST.sha256, SECOND.sha256} & held.keys()


def test_a_long_chain_is_continued_for_the_next_beat(monkeypatch: object) -> None:
    one, state = start()
    run_search(one, FIRST)
    limit, epoch_search.FETCHES_MAX = epoch_search.FETCHES_MAX, 1
    try:
        assert run_search(one, THIRD)[Condition.EPOCH_PENDING]
        assert state.epoch == FIRST
        run_search(one, THIRD)
        assert state.epoch == THIRD
    finally:
        epoch_search.FETCHES_MAX = limit


# --- after a rotation


def rotate(one: EpochSearch, state: IssuerState) -> None:
    state.add_trust(TRUST, ROTATED)
    one.set_trust(ROTATED)


def test_the_current_epoch_remains_after_a_rotation_of_other_keys() -> None:
    one, state = start()
    run_search(one, THIRD)
    same = rotation.make_successor(TRUST)
    state.add_trust(TRUST, same)
    one.set_trust(same)
    assert run_search(one, THIRD)[Condition.EPOCH_DENIED] == ""
    assert state.epoch == THIRD


def test_an_epoch_of_stolen_keys_is_replaced_by_the_signed_floor() -> None:
    """The holder of the old keys may have signed an epoch with a very high number."""
    one, state = start()
    run_search(one, THIRD)
    rotate(one, state)
    assert (state.epoch, state.mark and state.mark.sha256) == (None, FIRST.sha256)
    said = run_search(one, THIRD)
    assert state.epoch == FIRST, "although no peer names it"
    assert THIRD.sha256[:16] in said[Condition.EPOCH_DENIED]
    assert run_search(one, FRESH)[Condition.EPOCH_ADOPTED] == f"2 {FRESH.sha256[:16]}"


def test_the_epoch_after_the_floor_is_adopted_without_the_one_at_the_floor() -> None:
    one, state = start(ROTATED)
    run_search(one, FRESH)
    assert state.epoch == FRESH


def test_a_peer_that_missed_a_rotation_names_an_older_epoch() -> None:
    one, state = start()
    run_search(one, FIRST)
    rotate(one, state)
    later, later_raw = made(ROTATED, FRESH, 2)
    state.adopt_epoch(FRESH, FRESH_RAW)
    state.adopt_epoch(later, later_raw)
    said = run_search(one, later, SECOND)
    assert one.candidates.older == {SECOND.sha256}, "old keys signed it: that cannot be checked now"
    assert said[Condition.EPOCH_DENIED] == ""


def test_an_epoch_below_the_floor_is_older_too() -> None:
    trust = rotation.make_successor(
        TRUST, floors=rotation.floors(Mark(seq=2, sha256=SECOND.sha256))
    )
    one, state = start(trust)
    run_search(one, FIRST)
    assert one.candidates.older == {FIRST.sha256}
    assert state.epoch == SECOND
