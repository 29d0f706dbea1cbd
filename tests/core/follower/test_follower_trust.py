"""The follower adopts new trust documents."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import trust
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Floors, Mark, Revoked, Role, Trust
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.reason import Reason
from sidecar.runtime.host.signer import sign
from tests.core.follower.rig import (
    FIRST,
    FIRST_RAW,
    HALT,
    IMMEDIATE,
    NEXT,
    PEERS,
    TRUST,
    A,
    B,
    C,
    Rig,
    beat,
    last_round,
    make_objects,
    make_reply,
    of_type,
)
from tests.support import builders, rotation
from tests.support.builders import ROLES, now


def next_trust_body(before: Trust, **changes: Any) -> trust.TrustBody:
    link = {"version": before.version + 1, "prev_sha256": before.sha256}
    return builders.trust_body(**{**link, **changes})


def next_trust(before: Trust, **changes: Any) -> Trust:
    """Return the next trust document, with the same keys by default."""
    body = next_trust_body(before, **changes)
    raw = sign(trust.PAYLOAD_TYPE, canonical.dump(body), *builders.signers(Role.ROOT, 2))
    return before.open_successor(raw, builders.NOW)


def without_beat_key(before: Trust, number: int, **changes: Any) -> Trust:
    """Return the next trust document, in which one beat key is revoked."""
    key = builders.signer(Role.BEAT, number).key_id
    return next_trust(
        before, revoked=(Revoked(keyid=key, reason="stolen", at=builders.NOW),), **changes
    )


def without_epoch_key(before: Trust, floor: Mark | None, **changes: Any) -> Trust:
    """Return the next trust document, in which one epoch key is revoked."""
    key = builders.signer(Role.EPOCH, 3).key_id
    floors = Floors(epoch=floor, beat={}, halt=0)
    revoked = (Revoked(keyid=key, reason="stolen", at=builders.NOW),)
    return next_trust(before, revoked=revoked, floors=floors, **changes)


def epoch_under(under: Trust, prev: Epoch | None = FIRST, **changes: Any) -> tuple[bytes, Epoch]:
    raw = builders.epoch_bytes(under, prev, **changes)
    return raw, builders.open_epoch(raw, under)


def beat_under(
    under: Trust, epoch: Epoch, seq: int, at_ms: int, number: int = 1, **changes: Any
) -> bytes:
    return builders.beat_bytes(
        under, epoch, number=number, seq=seq, issued_at=now(at_ms).wall, **changes
    )


class Rotating(Rig):
    """A follower whose peers serve trust documents too."""

    def show(
        self, peer: PeerId, ms: int, *beats: bytes, trusts: Iterable[Trust] = ()
    ) -> list[ev.Command]:
        """Send the reply of one peer with beats and trust documents."""
        found = make_reply(*beats)
        for one in trusts:
            found[redis_keys.trust_key("test", one.version)] = (one.raw,)
        return self.handle(ev.PeerReplied(peer, self.round, found), now(ms))

    def round_of(
        self, ms: int, *beats: bytes, trusts: Iterable[Trust] = (), peers: int = 3
    ) -> list[ev.Command]:
        commands = self.start_round(ms)
        for number, peer in enumerate(PEERS):
            if number < peers:
                commands += self.show(peer, ms, *beats, trusts=trusts)
            else:
                commands += self.fail_read(peer, ms)
        return commands

    def crashed(self) -> "Rotating":
        """Return a new process that starts from the disk, as in `gate/lease/follower.py`."""
        assert self.disk is not None
        stored = high_water_marks.decode(self.disk, "test")
        in_force = high_water_marks.trust_in_force(stored, self.trust, builders.NOW)
        return replace(
            self,
            trust=in_force,
            stored=self.disk,
            answers_stores=True,
            pending=[],
            commands=[],
            round=0,
        )

    @property
    def version(self) -> int:
        return self.gate.trust_version


@pytest.fixture
def serving() -> Rotating:
    rig = Rotating()
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is not None
    return rig


# -- stored before used


def test_a_new_trust_document_is_stored_before_it_is_used(serving: Rotating) -> None:
    second = next_trust(TRUST)
    serving.answers_stores = False
    serving.round_of(300, trusts=[second], peers=1)
    (store,) = serving.pending
    kept = high_water_marks.decode(store.body, "test")
    assert (kept.trust.version, serving.version) == (2, 1)
    assert kept.trust_envelope == second.raw.decode()
    told = serving.handle(ev.Stored(store.generation), now(310))
    assert serving.version == 2
    adopted = ev.TrustAdopted(2, second.sha256, TRUST.sha256, second.raw)
    assert of_type(told, ev.TrustAdopted) == [adopted]


def test_a_new_trust_document_on_one_peer_is_enough(serving: Rotating) -> None:
    """It is signed, so a quorum would add nothing."""
    serving.round_of(300, trusts=[next_trust(TRUST)], peers=1)
    assert serving.version == 2


def test_no_lease_is_granted_while_a_new_trust_document_is_being_stored(serving: Rotating) -> None:
    before = serving.lease
    serving.answers_stores = False
    serving.round_of(300, beat(FIRST, 2, 250), trusts=[next_trust(TRUST)])
    serving.round_of(600, beat(FIRST, 3, 550), trusts=[next_trust(TRUST)])
    assert serving.lease == before
    assert len(serving.pending) == 1


def test_a_new_trust_document_stops_a_lease_that_is_being_stored(
    serving: Rotating,
) -> None:
    before = serving.lease
    serving.answers_stores = False
    serving.start_round(300)
    serving.show(A, 300, beat(FIRST, 2, 250))
    serving.show(B, 300, beat(FIRST, 2, 250))
    serving.show(C, 300, beat(FIRST, 2, 250), trusts=[next_trust(TRUST)])
    lease_store, *none = serving.pending
    assert none == []
    serving.handle(ev.Stored(lease_store.generation), now(310))
    assert serving.lease == before
    assert len(serving.pending) == 2, "the successor"


def test_a_new_trust_document_is_used_only_after_a_store_succeeds(
    serving: Rotating,
) -> None:
    serving.answers_stores = False
    serving.round_of(300, trusts=[next_trust(TRUST)])
    serving.handle(ev.StoreFailed(serving.pending[0].generation), now(310))
    assert (serving.version, Reason.STATE_UNWRITABLE in serving.gate.unmet) == (1, True)
    before = serving.lease
    serving.answers_stores = True
    serving.round_of(600, beat(FIRST, 2, 590))
    assert (serving.version, serving.lease) == (2, before), "nothing is granted before it is stored"
    assert serving.disk is not None
    (mark,) = high_water_marks.decode(serving.disk, "test").beats.values()
    assert mark.seq == 1, "nor used up"


def test_after_the_store_a_crash_leads_to_the_new_trust_document(serving: Rotating) -> None:
    serving.answers_stores = False
    second = next_trust(TRUST)
    serving.round_of(300, trusts=[second], peers=1)
    serving.disk = serving.pending[0].body
    rig = serving.crashed()
    assert rig.follower.snapshot.trust_version == 2
    raw, epoch = epoch_under(second)
    rig.objects = {**make_objects(FIRST_RAW), redis_keys.epoch_key("test", epoch.sha256): raw}
    rig.round_of(600, beat_under(second, epoch, 2, 550))
    assert rig.lease is not None


@pytest.mark.parametrize(
    ("repinned", "issued_at", "orders"),
    [
        (False, TRUST.body.issued_at, 1),
        (True, TRUST.body.issued_at, 1),
        (False, builders.NOW + 1, 0),  # signed when the key was no halt key any more
    ],
)
def test_a_halt_of_a_retired_key_is_read_after_a_restart(
    *, repinned: bool, issued_at: int, orders: int
) -> None:
    second = rotation.make_successor(TRUST, {Role.HALT: rotation.other_keys(Role.HALT)})
    rig = Rotating()
    rig.round_of(0, trusts=[second])
    if repinned:
        rig.trust = trust.parse(second.raw, builders.NOW)
    rig = rig.crashed()
    halt_key = redis_keys.halts_key("test")
    order = builders.order_bytes(TRUST, issued_at=issued_at)
    rig.start_round(300)
    rig.handle(ev.PeerReplied(A, rig.round, {halt_key: (order,)}), now(300))
    assert (rig.version, rig.gate.orders.seq) == (2, orders)


def test_before_the_store_a_crash_leads_to_the_old_trust_document(serving: Rotating) -> None:
    serving.answers_stores = False
    serving.round_of(300, trusts=[next_trust(TRUST)], peers=1)
    assert serving.crashed().follower.snapshot.trust_version == 1


def test_trust_documents_are_adopted_one_by_one(serving: Rotating) -> None:
    chain = [second := next_trust(TRUST), third := next_trust(second), next_trust(third)]
    versions = []
    for number in range(1, 5):
        serving.round_of(300 * number, trusts=chain, peers=1)
        versions.append(serving.version)
    assert versions == [2, 3, 4, 4]
    told = of_type(serving.commands, ev.TrustAdopted)
    assert [one.version for one in told] == [2, 3, 4]
    assert [one.before for one in told[1:]] == [one.sha256 for one in told[:-1]]


def test_the_version_after_a_new_trust_document_is_read_at_once(serving: Rotating) -> None:
    commands = serving.round_of(300, trusts=[next_trust(TRUST)])
    assert of_type(commands, ev.WakeAfter)[-1] == ev.WakeAfter(0)


def test_a_trust_document_that_skips_a_version_is_not_used(serving: Rotating) -> None:
    third = next_trust(next_trust(TRUST))
    found = {redis_keys.trust_key("test", 2): (third.raw,)}
    serving.start_round(300)
    serving.handle(ev.PeerReplied(A, serving.round, found), now(300))
    assert serving.version == 1
    serving.fail_read(B, 300)
    serving.fail_read(C, 300)
    assert Reason.TRUST_CHAIN_BREAK in serving.gate.faults


def test_a_trust_document_without_root_signatures_is_not_used(serving: Rotating) -> None:
    raw = sign(
        trust.PAYLOAD_TYPE, canonical.dump(next_trust_body(TRUST)), builders.signer(Role.ROOT)
    )
    serving.start_round(300)
    serving.handle(
        ev.PeerReplied(A, serving.round, {redis_keys.trust_key("test", 2): (raw,)}), now(300)
    )
    serving.fail_read(B, 300)
    assert serving.version == 1
    assert Reason.THRESHOLD_NOT_MET in last_round(serving.fail_read(C, 300)).faults


def test_two_trust_documents_with_one_version_latch_a_hold_and_are_evidence(
    serving: Rotating,
) -> None:
    """The sidecar can't tell which of them is right."""
    one, other = next_trust(TRUST), next_trust(TRUST, issued_at=builders.NOW)
    serving.answers_stores = False
    serving.start_round(300)
    serving.show(A, 300, trusts=[one])
    (conflict,) = of_type(serving.show(B, 310, trusts=[other]), ev.Conflict)
    assert conflict.reason is Reason.EQUIVOCATION
    assert set(conflict.envelopes) == {one.raw, other.raw}
    assert serving.gate.state(now(310)) is State.QUARANTINED


def test_the_same_trust_document_from_two_peers_is_no_conflict(serving: Rotating) -> None:
    serving.answers_stores = False
    assert not of_type(serving.round_of(300, trusts=[next_trust(TRUST)]), ev.Conflict)


# -- what it takes away


def test_removing_the_issuer_of_the_lease_ends_it_at_once(
    serving: Rotating,
) -> None:
    serving.round_of(300, trusts=[without_beat_key(TRUST, 1)], peers=1)
    assert serving.gate.closed_reason is Reason.KEY_REVOKED


def test_a_new_trust_document_that_keeps_the_issuer_keeps_the_lease(serving: Rotating) -> None:
    before = serving.lease
    serving.round_of(300, trusts=[without_beat_key(TRUST, 2)], peers=1)
    assert (serving.lease, serving.version) == (before, 2)


def test_a_lease_from_two_issuers_ends_when_either_loses_its_role() -> None:
    """It does not matter which of the two leases would have lasted longer."""
    for number in (1, 2):
        two = builders.make_trust(roles={**ROLES, Role.BEAT: (2, 2)})
        raw, epoch = epoch_under(two, None)
        objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
        rig = Rotating(trust=two, objects=objects)
        rig.round_of(0, *(beat_under(two, epoch, 1, -n, number=n) for n in (1, 2)))
        assert rig.lease is not None
        rig.round_of(300, trusts=[without_beat_key(two, number)], peers=1)
        assert rig.gate.closed_reason is Reason.KEY_REVOKED, number


def test_votes_under_the_old_trust_document_give_no_lease(serving: Rotating) -> None:
    """Beats of a stolen key must not count once the key is revoked."""
    second = without_beat_key(TRUST, 1)
    raw, epoch = epoch_under(second)
    serving.objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
    serving.start_round(300)
    serving.show(A, 300, beat_under(TRUST, epoch, 2, 290), trusts=[second])
    assert serving.version == 2
    serving.show(B, 300, beat_under(second, epoch, 1, 280, number=2))
    serving.show(C, 300, beat_under(second, epoch, 1, 280, number=2))
    assert serving.gate.closed_reason is Reason.KEY_REVOKED
    serving.round_of(600, beat_under(second, epoch, 2, 580, number=2))
    assert serving.lease is not None
    assert serving.lease.issuers == (builders.signer(Role.BEAT, 2).key_id,)


def test_marks_of_issuers_that_lost_their_role_are_forgotten(serving: Rotating) -> None:
    serving.round_of(300, trusts=[without_beat_key(TRUST, 1)], peers=1)
    assert serving.disk is not None
    assert high_water_marks.decode(serving.disk, "test").beats == {}


def test_marks_of_issuers_that_stay_are_kept(serving: Rotating) -> None:
    serving.round_of(300, trusts=[without_beat_key(TRUST, 2)], peers=1)
    assert serving.disk is not None
    assert high_water_marks.decode(serving.disk, "test").beats.keys() == {
        builders.signer(Role.BEAT, 1).key_id
    }


def test_an_epoch_named_only_by_a_removed_issuer_prevents_no_renewal(serving: Rotating) -> None:
    """A beat of a stolen key named an epoch that was never signed."""
    ahead = msgspec.structs.replace(NEXT.predicate, seq=99)
    invented = Epoch("9" * 64, ahead)
    second = without_beat_key(TRUST, 2)
    raw, epoch = epoch_under(second)
    serving.objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
    serving.round_of(300, beat(invented, 1, 290, number=2), trusts=[second], peers=1)
    serving.round_of(600, beat_under(second, epoch, 2, 590))
    assert serving.lease is not None
    assert serving.lease.epoch_sha256 == epoch.sha256


def test_a_hold_demanded_by_a_remaining_issuer_outlives_a_rotation(serving: Rotating) -> None:
    """Otherwise a peer could withhold a halt until the rotation."""
    serving.round_of(300, beat(FIRST, 2, 290, orders=OrderSet((HALT,))), peers=1)
    assert serving.gate.closed_reason is Reason.HALT_WITHHELD
    second = next_trust(TRUST)
    serving.round_of(600, trusts=[second], peers=1)
    assert serving.version == 2
    serving.round_of(900, beat_under(second, FIRST, 1, 890, number=2))
    assert serving.gate.closed_reason is Reason.HALT_WITHHELD


# -- fast-forward


def with_stolen_epoch() -> tuple[Rotating, Epoch]:
    """Return a follower that accepted a very high epoch of two stolen keys."""
    raw = builders.epoch_bytes(TRUST, FIRST, seq=2**52)
    far = builders.open_epoch(raw, TRUST)
    rig = Rotating(objects=make_objects(FIRST_RAW, raw))
    rig.run_round(0, beat(far, 1))
    assert rig.lease is not None
    return rig, far


FLOOR = Mark(seq=1, sha256=FIRST.sha256)


def recovers(rig: Rotating, under: Trust) -> bool:
    raw, epoch = epoch_under(under, FIRST)
    rig.objects = {**make_objects(FIRST_RAW), redis_keys.epoch_key("test", epoch.sha256): raw}
    for ms in (600, 900):
        rig.round_of(ms, beat_under(under, epoch, 2 + ms, ms - 10))
    return rig.lease is not None and rig.lease.epoch_sha256 == epoch.sha256


def test_new_epoch_keys_lower_the_mark_to_the_floor() -> None:
    rig, _ = with_stolen_epoch()
    second = without_epoch_key(TRUST, FLOOR)
    rig.round_of(300, trusts=[second], peers=1)
    assert recovers(rig, second)


def test_new_epoch_keys_lower_the_mark_after_a_crash_too() -> None:
    rig, _ = with_stolen_epoch()
    second = without_epoch_key(TRUST, FLOOR)
    rig.answers_stores = False
    rig.round_of(300, trusts=[second], peers=1)
    rig.disk = rig.pending[0].body
    assert recovers(rig.crashed(), second)


def test_with_the_same_epoch_keys_the_mark_stays() -> None:
    rig, _ = with_stolen_epoch()
    second = next_trust(TRUST, floors=Floors(epoch=FLOOR, beat={}, halt=0))
    rig.round_of(300, trusts=[second], peers=1)
    assert not recovers(rig, second)
    assert Reason.ROLLBACK in rig.gate.faults


def test_without_a_floor_the_mark_stays() -> None:
    rig, _ = with_stolen_epoch()
    second = without_epoch_key(TRUST, None)
    rig.round_of(300, trusts=[second], peers=1)
    assert not recovers(rig, second)


def test_a_floor_above_the_mark_ends_the_lease_below_it(serving: Rotating) -> None:
    second = next_trust(
        TRUST, floors=Floors(epoch=Mark(seq=2, sha256=NEXT.sha256), beat={}, halt=0)
    )
    serving.round_of(300, trusts=[second], peers=1)
    assert serving.gate.closed_reason is Reason.EPOCH_SUPERSEDED


@pytest.mark.parametrize("repinned", [False, True])
def test_a_floor_with_the_marked_number_and_another_digest_replaces_the_mark(
    *, repinned: bool
) -> None:
    forged_raw = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE)
    forged = builders.open_epoch(forged_raw, TRUST)
    meant_raw, meant = epoch_under(TRUST)
    rig = Rotating(objects=make_objects(FIRST_RAW, forged_raw))
    rig.run_round(0, beat(forged, 1))
    assert rig.lease is not None
    second = next_trust(
        TRUST, floors=Floors(epoch=Mark(seq=2, sha256=meant.sha256), beat={}, halt=0)
    )
    if repinned:
        rig.trust = trust.parse(second.raw, builders.NOW)
        rig = rig.crashed()
    else:
        rig.round_of(300, trusts=[second])
        assert rig.gate.closed_reason is Reason.EPOCH_SUPERSEDED
    rig.objects = make_objects(FIRST_RAW, meant_raw)
    rig.round_of(600, beat_under(second, meant, 2, 590))
    assert rig.lease is not None
    assert rig.lease.epoch_sha256 == meant.sha256


def test_after_a_rotation_an_immediate_epoch_of_stolen_keys_ends_no_lease() -> None:
    """It had ended the leases under lower epochs."""
    raw = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE)
    rig = Rotating(objects=make_objects(FIRST_RAW, raw))
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(300, beat(builders.open_epoch(raw, TRUST), 1, 290, number=2), peers=1)
    assert rig.gate.closed_reason is Reason.EPOCH_SUPERSEDED
    second = without_epoch_key(TRUST, FLOOR)
    rig.round_of(400, trusts=[second], peers=1)
    assert recovers(rig, second)


# -- a threshold of role beat


@pytest.fixture
def pair() -> tuple[Rotating, Trust, Epoch]:
    """Return a follower with a threshold of two for beats."""
    two = builders.make_trust(roles={**ROLES, Role.BEAT: (2, 2)})
    raw, epoch = epoch_under(two, None)
    objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
    return Rotating(trust=two, objects=objects), two, epoch


def test_with_a_threshold_of_two_one_issuer_gives_no_lease(
    pair: tuple[Rotating, Trust, Epoch],
) -> None:
    rig, two, epoch = pair
    for seq in range(1, 4):
        ended = last_round(rig.round_of(300 * seq, beat_under(two, epoch, seq, 300 * seq)))
        assert rig.lease is None
        assert ended.faults == (Reason.THRESHOLD_NOT_MET,)


def test_two_issuers_on_different_peers_are_enough(pair: tuple[Rotating, Trust, Epoch]) -> None:
    rig, two, epoch = pair
    rig.start_round(0)
    rig.show(A, 0, beat_under(two, epoch, 1, 0))
    rig.show(B, 0, beat_under(two, epoch, 7, 0, number=2))
    assert rig.lease is not None
    assert rig.gate.unmet == ()


def test_with_a_threshold_of_two_a_stolen_key_extends_no_lease(
    pair: tuple[Rotating, Trust, Epoch],
) -> None:
    rig, two, epoch = pair
    rig.round_of(0, *(beat_under(two, epoch, 1, 0, number=n) for n in (1, 2)))
    before = rig.lease
    assert before is not None
    for seq in range(2, 14):
        ms = 300 * seq
        rig.round_of(ms, beat_under(two, epoch, seq, ms), beat_under(two, epoch, 1, 0, number=2))
    assert rig.lease == before
    assert rig.gate.unmet == (Reason.THRESHOLD_NOT_MET,)


def test_with_a_threshold_of_two_an_extension_needs_newer_beats_of_both(
    pair: tuple[Rotating, Trust, Epoch],
) -> None:
    rig, two, epoch = pair
    rig.round_of(0, *(beat_under(two, epoch, 1, 0, number=n) for n in (1, 2)))
    before = rig.lease
    rig.round_of(300, beat_under(two, epoch, 2, 290))
    assert rig.lease == before
    rig.round_of(600, beat_under(two, epoch, 2, 590, number=2))
    assert before is not None
    assert rig.lease is not None
    assert rig.lease.deadline > before.deadline
    assert rig.lease.beat.body.issued_at == now(290).wall, "the older of the two"


def test_a_beat_under_the_old_trust_document_completes_no_lease(
    pair: tuple[Rotating, Trust, Epoch],
) -> None:
    rig, two, epoch = pair
    rig.round_of(0, *(beat_under(two, epoch, 1, 0, number=n) for n in (1, 2)))
    rig.round_of(300, beat_under(two, epoch, 2, 290))
    second = next_trust(two, roles={**ROLES, Role.BEAT: (2, 2)})
    rig.round_of(600, trusts=[second])
    before = rig.lease
    rig.round_of(900, beat_under(second, epoch, 2, 890, number=2))
    assert rig.lease == before
    rig.round_of(1200, beat_under(second, epoch, 3, 1190))
    assert rig.lease is not None
    assert rig.lease.beat.body.issued_at == now(890).wall


def test_a_successor_with_a_higher_threshold_needs_more_issuers(serving: Rotating) -> None:
    second = next_trust(TRUST, roles={**ROLES, Role.BEAT: (2, 2)})
    raw, epoch = epoch_under(second)
    serving.objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
    serving.round_of(300, trusts=[second])
    before = serving.lease
    serving.round_of(600, beat_under(second, epoch, 2, 590))
    assert serving.lease == before
    serving.round_of(900, beat_under(second, epoch, 1, 890, number=2))
    assert serving.lease is not None
    assert serving.lease.epoch_sha256 == epoch.sha256


def test_a_successor_with_a_wider_quorum_needs_more_peers(serving: Rotating) -> None:
    second = next_trust(TRUST, quorum=trust.Quorum(n=3, r=3, w=2))
    raw, epoch = epoch_under(second)
    serving.objects = {**make_objects(), redis_keys.epoch_key("test", epoch.sha256): raw}
    serving.round_of(300, trusts=[second])
    before = serving.lease
    serving.round_of(600, beat_under(second, epoch, 2, 590), peers=2)
    assert serving.lease == before
