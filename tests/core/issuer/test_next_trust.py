"""The search for the next trust document."""

from sidecar.core.instant import WallMs
from sidecar.core.issuer.next_trust import CHECK_MS, CHECKED_MAX, TrustSearch
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from tests.support import builders, rotation
from tests.support.builders import NOW

FIRST = builders.make_trust()
SECOND = rotation.make_successor(FIRST)
THIRD = rotation.make_successor(SECOND)
RIVAL = rotation.make_successor(FIRST, expires=FIRST.body.expires + 1)
KEY_ID = builders.signer(Role.BEAT).key_id


def key(version: int) -> str:
    return redis_keys.trust_key("test", version)


def start() -> tuple[TrustSearch, IssuerState]:
    state = IssuerState(FIRST, KEY_ID, None)
    return TrustSearch(FIRST, state), state


def make_reply(*documents: Trust) -> dict[str, tuple[bytes, ...]]:
    """Return the reply of a peer."""
    return {key(one.version): (one.raw,) for one in documents}


def test_one_copy_of_a_trust_document_is_enough_and_has_to_be_stored_first() -> None:
    walk, state = start()
    walk.read_replies([{}, make_reply(SECOND, THIRD), {}], NOW)
    assert (walk.successor, walk.trust) == (SECOND, FIRST)
    assert state.dirty
    assert walk.adopt() == SECOND == walk.trust
    walk.read_replies([make_reply(SECOND, THIRD)], NOW)
    assert walk.successor == THIRD


def test_an_invalid_trust_document_counts_as_missing() -> None:
    walk, state = start()
    stranger = rotation.successor_bytes(FIRST, signed_by=1)
    for raw in (b"", b"rubbish", FIRST.raw, THIRD.raw, stranger):
        walk.read_replies([{key(2): (raw,)}], NOW)
    assert (walk.successor, walk.conflict, state.dirty) == (None, None, False)
    walk.read_replies([{key(2): (stranger,)}, make_reply(SECOND)], NOW)
    assert walk.successor == SECOND


def test_a_trust_document_that_has_to_be_stored_is_kept_if_peers_lose_it() -> None:
    walk, _ = start()
    walk.read_replies([make_reply(SECOND)], NOW)
    walk.read_replies([], NOW)
    assert walk.successor == SECOND


def test_two_different_next_trust_documents_are_always_a_conflict() -> None:
    walk, _ = start()
    walk.read_replies([make_reply(SECOND), make_reply(RIVAL)], NOW)
    assert (walk.successor, walk.trust) == (None, FIRST)
    assert (
        str(walk.conflict)
        == f"version 2: {' and '.join(sorted(x.sha256[:16] for x in (SECOND, RIVAL)))}"
    )
    walk.read_replies([make_reply(SECOND)], NOW)
    assert walk.successor is None, "one of them is hidden now, and that decides nothing"


def test_the_same_trust_document_with_other_signatures_is_no_conflict() -> None:
    walk, _ = start()
    more = {key(2): (rotation.successor_bytes(FIRST, signed_by=3),)}
    walk.read_replies([make_reply(SECOND), more], NOW)
    assert (walk.successor, walk.conflict) == (SECOND, None)


def test_the_next_trust_version_is_read_for_each_beat_and_the_others_sometimes() -> None:
    walk, _ = start()
    walk.read_replies([make_reply(SECOND)], NOW)
    walk.adopt()
    every = (key(3), key(1), key(2))
    assert walk.keys_to_read(NOW, check=False) == every
    assert walk.keys_to_read(WallMs(NOW + 1), check=False) == (key(3),)
    assert walk.keys_to_read(WallMs(NOW + 2), check=True) == every
    assert walk.keys_to_read(WallMs(NOW + CHECK_MS + 1), check=False) == (key(3),)
    assert walk.keys_to_read(WallMs(NOW + CHECK_MS + 2), check=False) == every
    assert walk.keys_to_read(WallMs(NOW - 10**9), check=False) == every, "the clock was set back"


def test_missing_trust_documents_are_written_to_a_peer() -> None:
    walk, _ = start()
    walk.read_replies([make_reply(SECOND)], NOW)
    walk.adopt()
    walk.keys_to_read(NOW, check=False)
    all_of_them = (("SET", key(1), FIRST.raw), ("SET", key(2), SECOND.raw))
    assert walk.repair_commands({}, empty=False) == all_of_them
    assert walk.repair_commands(make_reply(FIRST, SECOND), empty=False) == ()
    assert (
        walk.repair_commands({**make_reply(FIRST), key(2): (b"rubbish",)}, empty=False)
        == all_of_them[1:]
    )
    walk.keys_to_read(WallMs(NOW + 1), check=False)
    assert walk.repair_commands({}, empty=False) == (), "it was not asked"
    assert walk.repair_commands({}, empty=True) == all_of_them


def test_a_long_chain_is_checked_in_parts_that_fit_in_a_reply() -> None:
    walk, _ = start()
    for _ in range(2 * CHECKED_MAX):
        walk.read_replies([make_reply(rotation.make_successor(walk.trust))], NOW)
        walk.adopt()
    reads = [walk.keys_to_read(NOW, check=False)[1:] for _ in range(4)]
    assert [len(keys) for keys in reads] == [CHECKED_MAX, CHECKED_MAX, 1, 0]
    assert {one for keys in reads for one in keys} == set(map(key, range(1, 2 * CHECKED_MAX + 2)))
