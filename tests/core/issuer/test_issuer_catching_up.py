"""An authority that starts with a newer `trust.file` ends like one that read each version."""

from dataclasses import replace

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.issuer import state as issued
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import (
    DOMAIN,
    FIRST,
    KEY,
    PEERS,
    SECOND,
    SETTING,
    TRUST,
    Memory,
    World,
)
from tests.support import builders, rotation
from tests.support.builders import NOW

AT_FIRST = rotation.floors(Mark(seq=1, sha256=FIRST.sha256))
CHAIN = [TRUST]
for _ in range(4):
    CHAIN.append(rotation.make_successor(CHAIN[-1]))


def start(world, pinned):
    state = world.disk and issued.decode(world.disk, DOMAIN, KEY.key_id)
    world.start(issued.trust_in_force(replace(pinned, former={}), state, NOW), SETTING, state)
    world.let_beats_age()


def beats(world, count=6):
    return [world.beat() for _ in range(count)][-1]


def lose_data(world):
    world.peers = {peer: Memory() for peer in PEERS}
    beats(world, 3)


def documents(world, peer=PEERS[0]):
    strings = world.peers[peer].strings
    return [strings.get(redis_keys.trust_key(DOMAIN, one.version)) for one in CHAIN]


def under_second_epoch():
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)
    assert world.must_beat().body.epoch.seq == 2
    return world


def test_no_beat_names_an_epoch_whose_keys_were_replaced_meanwhile():
    world, keys = under_second_epoch(), {Role.EPOCH: rotation.other_keys(Role.EPOCH)}
    start(world, rotation.make_successor(TRUST, keys, floors=AT_FIRST))
    named = {made.body.epoch.sha256 for _ in range(4) if (made := world.beat())}
    assert named == {FIRST.sha256}


def test_an_epoch_above_the_floor_stays_if_only_the_threshold_was_raised():
    world, roles = under_second_epoch(), TRUST.body.roles
    roles = msgspec.structs.replace(roles, epoch=msgspec.structs.replace(roles.epoch, threshold=3))
    start(world, rotation.make_successor(TRUST, floors=AT_FIRST, roles=roles))
    assert beats(world).body.epoch.sha256 == SECOND.sha256


@pytest.mark.parametrize("has_state", [True, False])
def test_earlier_trust_documents_are_fetched_and_given_back_to_empty_peers(has_state):
    world = World()
    world.put_trust(CHAIN[1])
    world.must_beat()
    for one in CHAIN[2:]:
        world.put_trust(one, PEERS[1])
    world.disk = world.disk if has_state else None
    start(world, CHAIN[-1])
    beats(world)
    start(world, CHAIN[-1])
    lose_data(world)
    assert documents(world) == [one.raw for one in CHAIN]


def test_stored_documents_are_kept_while_a_later_one_is_on_no_peer():
    world = World()
    world.put_trust(CHAIN[1])
    world.must_beat()
    for _ in range(2):
        start(world, CHAIN[3])
        lose_data(world)
    assert documents(world) == [CHAIN[0].raw, CHAIN[1].raw, None, CHAIN[3].raw, None]


def test_a_document_of_another_history_is_not_taken_and_not_spread():
    world, rival = World(), rotation.make_successor(TRUST, expires=TRUST.body.expires + 1)
    world.put_trust(rival)
    world.must_beat()
    for one in CHAIN[1:4]:
        world.put_trust(one)
    start(world, CHAIN[3])
    beats(world)
    assert documents(world)[1] == CHAIN[1].raw
    lose_data(world)
    assert documents(world)[:4] == [one.raw for one in CHAIN[:4]]


def test_a_copy_without_the_signatures_of_the_old_root_keys_replaces_no_whole_one():
    roots = rotation.other_keys(Role.ROOT)
    body = trust.parse_unverified(rotation.successor_bytes(TRUST, {Role.ROOT: roots}))
    payload = canonical.dump(body)
    whole = sign(trust.PAYLOAD_TYPE, payload, *builders.signers(Role.ROOT, 2), *roots)
    second = TRUST.open_successor(whole, NOW)
    body = trust.parse_unverified(rotation.successor_bytes(second))
    third = second.open_successor(sign(trust.PAYLOAD_TYPE, canonical.dump(body), *roots), NOW)
    world = World()
    world.put_trust(TRUST)
    world.put_trust(second)
    world.put_trust(replace(second, raw=sign(trust.PAYLOAD_TYPE, payload, *roots)), PEERS[0])
    start(world, third)
    beats(world)
    assert {documents(world, peer)[1] for peer in PEERS} == {whole}


def test_a_halt_of_a_key_that_a_missed_document_retired_is_named():
    second = rotation.make_successor(TRUST, {Role.HALT: rotation.other_keys(Role.HALT)})
    world = World()
    world.put_trust(TRUST)
    world.put_order(PEERS[0], builders.order_bytes(TRUST, issued_at=second.body.issued_at))
    start(world, second)
    assert world.must_beat().body.state == "halt"
