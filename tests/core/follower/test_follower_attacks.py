"""Attacks with hostile peers or one stolen online key."""

from typing import Any

import msgspec
import pytest

from sidecar.core import envelope
from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS, Now, WallMs
from sidecar.core.objects import beat as beats
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Floors, Mark, Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    FIRST,
    FIRST_RAW,
    HALT,
    NEXT,
    NEXT_NOW,
    NEXT_NOW_RAW,
    PEERS,
    TRUST,
    Rig,
    beat,
    last_round,
    make_objects,
    of_type,
)
from tests.support import builders, rotation
from tests.support.builders import now


@pytest.fixture
def serving() -> Rig:
    """Return a follower with a lease under the first epoch from 0 ms on, given by beat 1."""
    rig = Rig()
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is not None
    return rig


def rewrapped(raw: bytes, name: str) -> bytes:
    """Return the same signed bytes in another envelope, which any peer can make."""
    sealed = envelope.parse(raw, beats.MAX_BYTES)
    signatures = dict(sealed.signatures) | {envelope.KeyId(name): b""}
    return envelope.assemble(sealed.payload_type, sealed.unverified_payload, signatures)


# -- older answers after newer ones


@pytest.mark.parametrize(
    ("says", "reason"),
    [
        ({"orders": OrderSet((HALT,))}, Reason.HALT_WITHHELD),
        ({"state": "halt"}, Reason.HALT_GLOBAL),
    ],
)
def test_an_older_live_beat_does_not_lift_the_hold_of_a_newer_one(
    serving: Rig, says: dict[str, Any], reason: Reason
) -> None:
    """The one honest peer is cut off after its reply, and the others serve an older beat."""
    serving.run_round(300, beat(FIRST, 2, 250, **says), peers=1)
    assert serving.gate.closed_reason is reason
    serving.run_round(600, beat(FIRST, 1))
    assert serving.gate.closed_reason is reason


def test_a_hold_demanded_by_one_beat_ends_when_the_beat_expires(serving: Rig) -> None:
    """An order that only a failed authority knows closes the gate for one ttl."""
    serving.run_round(300, beat(FIRST, 2, 250, orders=OrderSet((HALT,))), peers=1)
    serving.run_round(3700, beat(FIRST, 1, 3650, number=2))
    assert serving.gate.closed_reason is Reason.HALT_WITHHELD
    serving.run_round(3800, beat(FIRST, 2, 3750, number=2))
    assert serving.gate.state(now(3800)) is State.RUNNING


def test_an_ended_epoch_stays_ended_if_the_newer_one_is_withheld() -> None:
    """The beat for the newer epoch expires before that of an authority that doesn't know it."""
    rig = Rig(objects=make_objects(FIRST_RAW, NEXT_NOW_RAW))
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(300, beat(NEXT_NOW, 2, 250), peers=1)
    assert rig.gate.closed_reason is Reason.EPOCH_SUPERSEDED
    rig.run_round(3800, beat(FIRST, 1, 3000, number=2))
    assert rig.gate.closed_reason is Reason.EPOCH_SUPERSEDED


# -- clears, and ids that somebody chose


def test_a_clear_of_a_halt_does_not_clear_evidence_with_the_same_id(serving: Rig) -> None:
    """The holder of a stolen halt key gives a halt the ID of the evidence."""
    (conflict,) = of_type(
        serving.run_round(300, beat(FIRST, 1, interval_ms=501), peers=1), ev.Conflict
    )
    bait = builders.make_order(TRUST, halt_id=conflict.evidence)
    clear = builders.make_order(TRUST, number=2, clears=conflict.evidence)
    both = OrderSet(tuple(sorted((bait, clear), key=lambda order: order.sha256)))
    serving.run_round(600, beat(FIRST, 2, 500, orders=both), orders=[bait, clear])
    assert serving.gate.state(now(600)) is State.QUARANTINED
    assert serving.gate.closed_reason is Reason.EQUIVOCATION


def test_a_cleared_conflict_does_not_latch_again_in_another_envelope(
    serving: Rig,
) -> None:
    """Otherwise a peer without any key could keep a fleet in quarantine."""
    twin = beat(FIRST, 1, interval_ms=501)
    (conflict,) = of_type(serving.run_round(300, twin, peers=1), ev.Conflict)
    clear = builders.make_order(TRUST, clears=conflict.evidence)
    known = OrderSet((clear,))
    serving.run_round(600, beat(FIRST, 2, 500, orders=known), orders=[clear])
    assert serving.gate.state(now(600)) is State.RUNNING
    assert of_type(serving.run_round(900, rewrapped(twin, "x"), peers=1), ev.Conflict) == []
    assert serving.gate.state(now(900)) is State.RUNNING


# -- clocks


def test_a_wall_clock_set_back_does_not_make_withheld_beats_fresh(serving: Rig) -> None:
    """Beats and wall clock are both ten seconds late, but the boot clock is not."""
    held_back = beat(FIRST, 2, 1000)
    at = Now(now(11_000).boot, now(1000).wall)
    serving.round += 1
    serving.handle(ev.RoundDue(0.5), at)
    found = {redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (held_back,)}
    for peer in PEERS:
        serving.handle(ev.PeerReplied(peer, serving.round, found), at)
    assert serving.gate.state(at) is not State.RUNNING
    assert last_round(serving.commands).faults == (Reason.BEAT_STALE, Reason.QUORUM_LOST)


@pytest.mark.parametrize("step_ms", [-500, 500])
def test_a_wall_clock_within_its_bound_is_not_corrected(serving: Rig, step_ms: int) -> None:
    """The clock moves from one end of its bound to the other and has the maximum drift."""
    at = Now(now(2000).boot, WallMs(now(1996).wall + step_ms))
    serving.round += 1
    serving.handle(ev.RoundDue(0.5), at)
    found = {
        redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (beat(FIRST, 2, 1900),)
    }
    for peer in PEERS:
        serving.handle(ev.PeerReplied(peer, serving.round, found), at)
    assert serving.lease is not None
    left_ms = 1900 + 3500 - (1996 + step_ms) - 1
    assert serving.lease.deadline == at.boot + left_ms * NS_PER_MS * 998_000 // 1_000_000


# -- the floors of the trust document, for a sidecar without marks


def floors(**changes: Any) -> Trust:
    nothing = Floors(epoch=None, beat={}, halt=0)
    return builders.make_trust(floors=msgspec.structs.replace(nothing, **changes))


def first_round(trust: Trust, **says: Any) -> Rig:
    """Run the first round of a new sidecar, in which all peers serve the first epoch."""
    raw = builders.epoch_bytes(trust)
    first = builders.open_epoch(raw, trust)
    blobs = {key: blob for key, blob in make_objects().items() if ":blob:" in key}
    rig = Rig(trust=trust, objects={**blobs, redis_keys.epoch_key("test", first.sha256): raw})
    rig.start_round(0)
    found = {
        redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (
            builders.beat_bytes(trust, first, **says),
        )
    }
    for peer in PEERS:
        rig.handle(ev.PeerReplied(peer, rig.round, found), now())
    return rig


@pytest.mark.parametrize(
    "floor",
    [
        {"epoch": Mark(seq=2, sha256="00" * 32)},
        {"epoch": Mark(seq=1, sha256="00" * 32)},
        {"beat": {builders.signer(Role.BEAT).key_id: 6}},
        {"halt": 1},
    ],
)
def test_a_new_sidecar_accepts_no_number_below_the_signed_floors(
    floor: dict[str, Any],
) -> None:
    assert first_round(floors(), seq=5).gate.state(now()) is State.RUNNING
    assert first_round(floors(**floor), seq=5).gate.state(now()) is not State.RUNNING


def test_a_new_sidecar_accepts_numbers_at_the_floor() -> None:
    at_it = floors(beat={builders.signer(Role.BEAT).key_id: 5})
    assert first_round(at_it, seq=5).gate.state(now()) is State.RUNNING


# -- a rotation


def rotated(rig: Rig, at_ms: int, floor: Mark) -> None:
    """Serve a trust document with other epoch keys and a floor for the epoch."""
    keys = {Role.EPOCH: rotation.other_keys(Role.EPOCH)}
    raw = rotation.successor_bytes(TRUST, keys, floors=rotation.floors(floor))
    rig.start_round(at_ms)
    found = {redis_keys.trust_key("test", 2): (raw,)}
    rig.handle(ev.PeerReplied(PEERS[0], rig.round, found), now(at_ms))


def test_a_rotation_with_an_older_floor_ends_the_lease(
    serving: Rig,
) -> None:
    """Requests must not be permitted under an epoch of stolen keys for the rest of a ttl."""
    serving.run_round(600, beat(NEXT, 2, 500))
    assert serving.gate.state(now(700)) is State.RUNNING
    rotated(serving, 900, Mark(seq=1, sha256=FIRST.sha256))
    assert serving.gate.trust_version == 2
    assert serving.gate.closed_reason is Reason.EPOCH_SUPERSEDED


def test_a_rotation_whose_floor_is_the_current_epoch_keeps_the_lease(serving: Rig) -> None:
    rotated(serving, 900, Mark(seq=1, sha256=FIRST.sha256))
    assert serving.gate.trust_version == 2
    assert serving.gate.state(now(900)) is State.RUNNING
