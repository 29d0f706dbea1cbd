"""The issuer adopts new trust documents."""

import pytest

from sidecar.core.follower.events import PeerFailed, ReadPeer, Store, StoreFailed
from sidecar.core.issuer import events
from sidecar.core.issuer.beat_builder import LAST_BEATS
from sidecar.core.issuer.events import Condition, Sign
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import (
    DOMAIN,
    FIRST,
    HEAD,
    KEY,
    PEERS,
    RAW,
    SECOND,
    SETTING,
    TRUST,
    World,
)  # fmt: skip
from tests.support import builders, rotation
from tests.support.builders import NOW

NEXT = rotation.make_successor(TRUST)
AFTER = rotation.make_successor(NEXT)
RIVAL = rotation.make_successor(TRUST, expires=TRUST.body.expires + 1)
NEW_EPOCH_KEYS = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}


def test_a_trust_document_on_one_peer_is_stored_named_by_the_beat_and_copied_to_all() -> None:
    world = World()
    world.must_beat()
    world.put_trust(NEXT, PEERS[2])
    start = len(world.log)
    made = world.must_beat()
    assert (made.body.trust.version, made.body.trust.sha256) == (2, NEXT.sha256)
    assert made.body.epoch.sha256 == FIRST.sha256
    kinds = [type(command) for command in world.log[start:]]
    assert kinds.index(Store) < kinds.index(Sign)
    assert Condition.TRUST_ADOPTED in world.told()
    world.ms += 60_000
    world.must_beat()
    for peer in world.peers.values():
        assert peer.strings[redis_keys.trust_key(DOMAIN, 2)] == NEXT.raw
        assert peer.strings[redis_keys.trust_key(DOMAIN, 1)] == TRUST.raw


def test_several_trust_versions_are_adopted_within_one_beat() -> None:
    world = World()
    world.put_trust(AFTER, PEERS[0])
    world.put_trust(NEXT, PEERS[1])
    assert world.must_beat().body.trust.version == 3


def test_a_missing_trust_version_is_not_skipped() -> None:
    world = World()
    world.put_trust(AFTER)
    assert world.must_beat().body.trust.version == 1
    world.put_trust(NEXT)
    assert world.must_beat().body.trust.version == 3


def test_no_beat_is_signed_until_a_new_trust_document_is_stored() -> None:
    world = World()
    world.must_beat()
    world.put_trust(NEXT, PEERS[0])
    world.disk_full = True
    assert world.beat() is None
    for peer in world.peers.values():
        peer.strings.pop(redis_keys.trust_key(DOMAIN, 2), None)
    assert world.beat() is None, "it knows of it, whoever hides it now"
    world.disk_full = False
    assert world.must_beat().body.trust.version == 2


def test_a_stored_trust_document_is_in_force_after_a_restart_with_empty_peers() -> None:
    world = World()
    world.put_trust(NEXT)
    world.must_beat()
    for peer in world.peers.values():
        peer.strings.clear()
    world.restart()
    assert world.must_beat().body.trust.sha256 == NEXT.sha256
    assert all(
        peer.strings[redis_keys.trust_key(DOMAIN, 2)] == NEXT.raw for peer in world.peers.values()
    )


def test_two_different_next_trust_documents_stop_the_beats() -> None:
    world = World()
    world.must_beat()
    world.put_trust(NEXT, PEERS[0])
    world.put_trust(RIVAL, PEERS[1])
    assert world.beat() is None
    world.put_trust(NEXT)
    assert world.beat() is None
    assert world.told().count(Condition.TRUST_CONFLICT) == 1


def test_an_authority_with_a_retired_key_issues_no_beats_but_copies_halts() -> None:
    world = World()
    world.must_beat()
    world.put_trust(rotation.make_successor(TRUST, {Role.BEAT: rotation.other_keys(Role.BEAT, 2)}))
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    assert world.beat() is None
    assert world.beat() is None
    assert world.told().count(Condition.KEY_RETIRED) == 1
    assert all(len(peer.hashes[redis_keys.halts_key(DOMAIN)]) == 1 for peer in world.peers.values())


def test_a_halt_of_a_retired_key_is_valid_after_a_restart() -> None:
    world = World()
    world.put_trust(rotation.make_successor(TRUST, {Role.HALT: rotation.other_keys(Role.HALT)}))
    world.must_beat()
    world.restart()
    world.put_order(PEERS[0], builders.order_bytes(TRUST, issued_at=TRUST.body.issued_at))
    world.put_order(PEERS[0], builders.order_bytes(TRUST, issued_at=NOW + 1, number=2), "y")
    said = world.must_beat().body
    assert (said.trust.version, said.halts.seq, said.state) == (2, 1, "halt")


def test_a_key_has_a_warning_and_then_stops_before_it_expires() -> None:
    ends = NOW + 20_000
    world = World()
    world.put_trust(
        rotation.make_successor(TRUST, {Role.BEAT: [KEY]}, not_after=ends, issued_at=NOW - 5_000)
    )
    world.must_beat()
    assert Condition.KEY_EXPIRING not in world.told()
    world.ms = 18_000 - 1_000
    while world.beat() is not None:
        pass
    left_ms = ends - (NOW + world.ms)
    assert 0 < left_ms <= LAST_BEATS * SETTING.interval_ms
    told = world.told()
    assert told.index(Condition.KEY_EXPIRING) < told.index(Condition.KEY_EXPIRED)


def test_the_quorum_is_the_one_of_the_current_trust_document() -> None:
    world = World()
    world.down = {PEERS[0]}
    world.must_beat()
    world.put_trust(rotation.make_successor(TRUST, quorum=trust.Quorum(n=3, r=3, w=1)), PEERS[1])
    assert world.beat() is None
    assert Condition.TOO_FEW_PEERS in world.told()


def test_orders_of_a_key_remain_after_its_revocation_and_new_ones_are_invalid() -> None:
    world = World()
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    world.must_beat()
    key = builders.signer(Role.HALT)
    gone = trust.Revoked(keyid=key.key_id, reason="stolen", at=NOW)
    world.put_trust(rotation.make_successor(TRUST, revoked=(gone,)))
    world.put_order(PEERS[0], builders.order_bytes(TRUST, number=2), "y")
    said = world.must_beat().body
    assert (said.trust.version, said.halts.seq, said.state) == (2, 1, "halt")


def test_an_epoch_with_new_keys_follows_the_old_one_after_a_rotation() -> None:
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    rotated = rotation.make_successor(
        TRUST, NEW_EPOCH_KEYS, floors=rotation.floors(Mark(seq=2, sha256=SECOND.sha256))
    )
    world.put_trust(rotated)
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    said = builders.epoch_predicate(rotated, SECOND)
    raw = sign(
        builders.epoch.PAYLOAD_TYPE,
        builders.epoch.encode_statement(said),
        *NEW_EPOCH_KEYS[Role.EPOCH][:2],
    )
    third = builders.open_epoch(raw, rotated)
    RAW[third.sha256] = raw
    world.put_epoch(third, PEERS[:2])
    assert world.must_beat().body.epoch.sha256 == third.sha256
    world.must_beat()
    assert world.peers[PEERS[2]].strings[HEAD] == third.sha256.encode(), "it slept through it all"


def test_a_high_epoch_of_stolen_keys_is_replaced_by_the_floor() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)  # what the thief signed
    assert world.must_beat().body.epoch.seq == 2
    floors = rotation.floors(Mark(seq=1, sha256=FIRST.sha256))
    world.put_trust(rotation.make_successor(TRUST, NEW_EPOCH_KEYS, floors=floors))
    made = world.must_beat()
    assert (made.body.epoch.seq, made.body.epoch.sha256) == (1, FIRST.sha256)
    world.restart()
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256


def test_without_a_floor_an_epoch_ends_with_its_keys() -> None:
    world = World()
    world.must_beat()
    world.put_trust(rotation.make_successor(TRUST, NEW_EPOCH_KEYS))
    assert world.beat() is None
    assert Condition.NO_EPOCH in world.told()
    world.restart()
    world.let_beats_age()
    assert world.beat() is None


def test_a_higher_floor_stops_the_beats_until_its_epoch_is_found() -> None:
    world = World()
    world.must_beat()
    floors = rotation.floors(Mark(seq=2, sha256=SECOND.sha256))
    world.put_trust(rotation.make_successor(TRUST, floors=floors))
    assert world.beat() is None
    assert Condition.NO_EPOCH in world.told()
    world.put_epoch(SECOND, PEERS[:1])
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


@pytest.mark.parametrize("cut", [ReadPeer, Store])
def test_an_interrupted_rotation_continues_with_the_next_beat(cut: type) -> None:
    world = World()
    world.must_beat()
    world.put_trust(NEXT)
    honest, cuts = world.answer, [True, True]

    def interrupted(command: events.Command) -> events.Event | None:
        if isinstance(command, cut) and cuts:
            cuts.pop()
            if isinstance(command, Store):
                return StoreFailed(command.generation)
            assert isinstance(command, ReadPeer)
            return PeerFailed(command.peer, command.round, "timeout")
        return honest(command)

    world.answer = interrupted  # type: ignore[method-assign]
    seen = {made.body.trust.version for _ in range(4) if (made := world.beat()) is not None}
    assert seen == {2}


def test_a_key_that_only_the_next_trust_document_lists_signs_the_first_beat() -> None:
    rotated = rotation.make_successor(TRUST, {Role.BEAT: rotation.other_keys(Role.BEAT, 2)})
    world = World()
    world.start(rotated, SETTING, None)
    world.put_trust(rotation.make_successor(rotated, {Role.BEAT: [KEY]}))
    assert world.must_beat().body.trust.version == 3
