"""A sidecar that starts with a newer `trust.file` ends like one that read each version."""

from dataclasses import replace

import msgspec
import pytest

from sidecar.core.follower import events as ev
from sidecar.core.follower.state import FollowerState
from sidecar.core.objects import epoch as epochs
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Mark, Revoked, Role
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.reason import Reason
from sidecar.runtime.host.signer import sign
from tests.core.follower.rig import FIRST, NEXT, TRUST, Rig, beat, make_reply, of_type
from tests.support import builders, rotation
from tests.support.builders import NOW
from tests.support.orders import clear_of

AT_FIRST = rotation.floors(Mark(seq=1, sha256=FIRST.sha256))
NEW_KEYS = rotation.other_keys(Role.EPOCH)
REPLACED = rotation.make_successor(TRUST, {Role.EPOCH: NEW_KEYS}, floors=AT_FIRST)


def stopped_under_second_epoch():
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(600, beat(NEXT, 2, 500))
    assert rig.lease.epoch_seq == 2
    return rig


def start(rig, pinned):
    stored = high_water_marks.decode(rig.disk, "test")
    in_force = high_water_marks.trust_in_force(stored, pinned, NOW)
    return Rig(stored=rig.disk, objects=rig.objects, trust=in_force)


def run_round(rig, epoch, seq):
    at = builders.now(500 * seq).wall
    rig.run_round(500 * seq + 100, builders.beat_bytes(rig.trust, epoch, seq=seq, issued_at=at))


def test_an_epoch_whose_keys_were_replaced_gives_no_lease_after_a_start():
    rig = start(stopped_under_second_epoch(), REPLACED)
    run_round(rig, NEXT, 3)
    assert rig.lease is None
    run_round(rig, FIRST, 20)  # the beat for the higher epoch has expired
    assert rig.lease.epoch_seq == 1


def test_the_epochs_of_the_new_keys_are_followed_from_the_floor():
    rig, epoch = start(stopped_under_second_epoch(), REPLACED), FIRST
    for _ in range(2):
        statement = epochs.encode_statement(builders.epoch_predicate(REPLACED, epoch))
        raw = sign(epochs.PAYLOAD_TYPE, statement, *NEW_KEYS)
        epoch = builders.open_epoch(raw, REPLACED)
        rig.objects[redis_keys.epoch_key("test", epoch.sha256)] = raw
    run_round(rig, epoch, 3)
    assert rig.lease.epoch_sha256 == epoch.sha256


def test_a_revoked_epoch_that_an_earlier_release_has_kept_is_dropped():
    stored = high_water_marks.decode(stopped_under_second_epoch().disk, "test")
    kept = msgspec.structs.replace(stored, trust=builders.trust_ref(REPLACED))
    assert FollowerState(REPLACED, kept).epoch.sha256 == FIRST.sha256


def revoked(role, *numbers):
    keys = (builders.signer(role, number).key_id for number in numbers)
    return tuple(Revoked(keyid=key, reason="stolen", at=NOW) for key in keys)


@pytest.mark.parametrize(
    "after",
    [
        REPLACED,
        rotation.make_successor(TRUST, floors=AT_FIRST),
        rotation.make_successor(TRUST, floors=AT_FIRST, revoked=revoked(Role.EPOCH, 1)),
        rotation.make_successor(TRUST, {Role.EPOCH: NEW_KEYS}),
        rotation.make_successor(TRUST, revoked=revoked(Role.BEAT, 1)),
    ],
    ids=["keys replaced", "keys kept", "one signer revoked", "no floor", "beat key revoked"],
)
def test_the_stored_state_equals_that_of_a_sidecar_that_read_the_document(after):
    stored = high_water_marks.decode(stopped_under_second_epoch().disk, "test")
    running = FollowerState(TRUST, stored)
    running.successor = after
    running.adopt_successor()
    one, other = (
        high_water_marks.decode(state.encode(), "test")
        for state in (running, FollowerState(after, stored))
    )
    assert (other.epoch, other.beats, other.last_wall) == (one.epoch, one.beats, one.last_wall)


def test_an_epoch_is_dropped_if_its_keys_are_replaced_by_a_document_without_a_floor():
    stored = high_water_marks.decode(stopped_under_second_epoch().disk, "test")
    after = rotation.make_successor(TRUST, {Role.EPOCH: NEW_KEYS})
    assert FollowerState(after, stored).epoch is None


def test_a_higher_threshold_does_not_drop_the_epoch_at_the_next_restart():
    roles = TRUST.body.roles
    stricter = msgspec.structs.replace(roles.epoch, threshold=3)
    after = rotation.make_successor(
        TRUST, floors=AT_FIRST, roles=msgspec.structs.replace(roles, epoch=stricter)
    )
    stored = high_water_marks.decode(stopped_under_second_epoch().disk, "test")
    kept = msgspec.structs.replace(stored, trust=builders.trust_ref(after))
    assert FollowerState(after, kept).epoch.sha256 == NEXT.sha256


def test_keys_that_once_signed_orders_are_remembered_under_a_newer_file():
    second = rotation.make_successor(TRUST, {Role.HALT: rotation.other_keys(Role.HALT)})
    third = rotation.make_successor(second, revoked=revoked(Role.HALT, 2))
    stored = high_water_marks.decode(FollowerState(second, None).encode(), "test")
    started = high_water_marks.trust_in_force(stored, replace(third, former={}), NOW)
    assert started.former[Role.HALT] == third.former[Role.HALT] != second.former[Role.HALT]


def run_rounds(rig, orders, documents):
    """Run rounds in which the peers also serve the trust documents that are asked for."""
    held = {redis_keys.trust_key("test", one.version): (one.raw,) for one in documents}
    named = NO_HALTS.union(orders)
    for seq in range(1, 7):
        at = builders.now(500 * seq)
        raw = builders.beat_bytes(rig.trust, FIRST, seq=seq, issued_at=at.wall, orders=named)
        for read in of_type(rig.start_round(500 * seq), ev.ReadPeer):
            asked = {key: held[key] for key in read.strings if key in held}
            values = {**make_reply(raw, orders=orders), **asked}
            rig.handle(ev.PeerReplied(read.peer, read.round, values), at)
    return [hold.reason for hold in rig.gate.holds]


RETIRING = rotation.make_successor(TRUST, {Role.HALT: rotation.other_keys(Role.HALT)})
NEWEST = replace(rotation.make_successor(RETIRING), former={})
OLD_HALT = builders.make_order(TRUST, issued_at=RETIRING.body.issued_at)


def test_orders_of_a_retired_key_are_verified_with_the_earlier_documents_on_the_peers():
    rig = Rig(trust=NEWEST)
    assert run_rounds(rig, [OLD_HALT, clear_of(OLD_HALT)], [TRUST, RETIRING]) == []
    assert rig.lease is not None
    assert high_water_marks.decode(rig.disk, "test").former == high_water_marks.former_keys(
        RETIRING
    )


def test_an_earlier_document_that_the_chain_does_not_name_gives_no_key():
    other_first = builders.make_trust(expires=NOW + 1)
    holds = run_rounds(Rig(trust=NEWEST), [OLD_HALT, clear_of(OLD_HALT)], [other_first, RETIRING])
    assert holds == [Reason.HALT_WITHHELD]
