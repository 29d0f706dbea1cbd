"""A running issuer changes to a new beat key."""

import pytest

from sidecar.core.issuer import state
from sidecar.core.issuer.events import Condition
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.core.issuer_world import DOMAIN, FIRST, KEY, PEERS, TRUST, World
from tests.support import builders, rotation

LISTED, UNLISTED = builders.signer(Role.BEAT, 2), builders.signer(Role.BEAT, 101)


@pytest.fixture
def world():
    made = World()
    made.must_beat()
    return made


def put_beat(world, key, **changes):
    raw = builders.beat_bytes(TRUST, FIRST, number=1 if key is KEY else 2, **changes)
    world.peers[PEERS[2]].strings[redis_keys.beat_key(DOMAIN, key.key_id)] = raw


@pytest.mark.parametrize("keys", [[KEY, UNLISTED], [UNLISTED]], ids=["added", "replaced"])
def test_the_old_key_signs_until_the_new_one_is_listed_and_no_beat_is_lost(world, keys):
    world.offer(UNLISTED)
    assert world.must_beat().issuer == KEY.key_id
    assert Condition.KEY_PENDING in world.told()
    world.put_trust(rotation.make_successor(TRUST, {Role.BEAT: keys}))
    first = world.must_beat()
    assert (first.issuer, first.body.prev_sha256) == (UNLISTED.key_id, None)
    assert state.decode(world.disk, DOMAIN, UNLISTED.key_id).reserved >= first.seq


def test_an_expired_key_is_not_taken(world):
    keys = {Role.BEAT: [KEY, UNLISTED]}
    ending = rotation.make_successor(TRUST, keys, not_after=builders.NOW)
    world.put_trust(ending)
    world.offer(UNLISTED)
    world.beat()
    assert Condition.KEY_ADOPTED not in world.told()


def test_the_key_of_another_authority_is_taken_only_after_its_beats_have_ended(world):
    """Two beats with one number would put the fleet into quarantine."""
    put_beat(world, LISTED, seq=900)
    world.offer(LISTED)
    assert world.must_beat().issuer == KEY.key_id
    world.ms += 5000
    made = world.must_beat()
    assert (made.issuer, made.seq) == (LISTED.key_id, 901)


def test_no_key_is_taken_while_too_few_peers_answer(world):
    world.down = set(PEERS[1:])
    world.offer(LISTED)
    world.beat()
    assert Condition.KEY_ADOPTED not in world.told()


def test_going_back_to_the_old_key_repeats_no_number_even_if_peers_lost_its_beat(world):
    last = world.must_beat().seq
    world.offer(LISTED)
    world.must_beat()
    for peer in world.peers.values():
        del peer.strings[redis_keys.beat_key(DOMAIN, KEY.key_id)]
    world.offer(KEY)
    made = world.must_beat()
    assert (made.issuer, made.seq > last) == (KEY.key_id, True)


def test_numbers_that_a_thief_has_used_up_start_again(world):
    put_beat(world, KEY, seq=state.SEQ_MAX)
    assert world.beat() is None
    world.offer(LISTED)
    assert world.must_beat().seq == 1


def test_halts_and_reports_survive_the_change(world):
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    world.put_report(1)
    world.must_beat()
    for peer in world.peers.values():
        del peer.hashes[redis_keys.halts_key(DOMAIN)]
    world.offer(LISTED)
    made = world.must_beat()
    assert (made.issuer, made.body.state, made.body.fleet.size) == (LISTED.key_id, "halt", 1)
    assert world.peers[PEERS[0]].hashes[redis_keys.proofs_key(DOMAIN, LISTED.key_id)]
