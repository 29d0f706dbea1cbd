"""The state of the follower only grows and survives restarts."""

from dataclasses import replace

import pytest

from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.follower import state as accepted
from sidecar.core.follower.events import Conflict
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import Now
from sidecar.core.objects.trust import Floors, Mark, Role, Trust
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from tests.core.follower.states import (
    EPOCH,
    EPOCH_RAW,
    HALT,
    TERMS,
    TRUST,
    add_conflict,
    make_beat,
    make_store,
    restarted,
    revoking,
    successor,
)
from tests.support import builders
from tests.support.builders import DAY_MS, NOW, now

# -- numbers only grow


def test_a_beat_is_newer_only_above_the_mark_of_its_issuer(leaning: FollowerState) -> None:
    assert [leaning.is_newer(make_beat(seq)[0]) for seq in (4, 5, 6)] == [False, False, True]
    assert [leaning.is_older(make_beat(seq)[0]) for seq in (4, 5, 6)] == [True, False, False]


def test_each_issuer_has_numbers_of_its_own(leaning: FollowerState) -> None:
    assert leaning.is_newer(make_beat(1, number=2)[0])


def test_marks_survive_a_restart(leaning: FollowerState) -> None:
    after = restarted(leaning)
    assert not after.is_newer(make_beat(5)[0])
    assert after.epoch is not None
    assert (after.epoch.seq, after.epoch.envelope) == (1, EPOCH_RAW.decode())


def test_exempt_targets_survive_a_restart(leaning: FollowerState) -> None:
    """Health checks must pass while no quorum can be read."""
    assert restarted(leaning).routes.exempt.keys() == {b"/health"}


def test_every_store_has_a_higher_generation_restarts_included(leaning: FollowerState) -> None:
    leaning.encode()
    after = restarted(leaning)
    after.encode()
    assert after.generation == leaning.generation + 1


def test_encoded_state_is_not_dirty(leaning: FollowerState) -> None:
    assert leaning.dirty
    leaning.encode()
    assert not leaning.dirty


# -- contradictions


def test_the_same_beat_again_is_no_conflict(fresh: FollowerState) -> None:
    assert fresh.check_equivocation(*make_beat(5)) is None
    assert fresh.check_equivocation(*make_beat(5)) is None


def test_the_same_number_of_another_issuer_is_no_conflict(fresh: FollowerState) -> None:
    assert fresh.check_equivocation(*make_beat(5)) is None
    assert fresh.check_equivocation(*make_beat(5, number=2)) is None


def test_two_beats_with_one_number_are_both_evidence_in_either_order() -> None:
    pair = (make_beat(5), make_beat(5, interval_ms=501))
    found = []
    for one, other in (pair, pair[::-1]):
        memory = FollowerState(TRUST, None)
        memory.check_equivocation(*one)
        conflict = memory.check_equivocation(*other)
        assert conflict is not None
        assert set(conflict.envelopes) == {one[1], other[1]}
        found.append(conflict.evidence)
    assert found[0] == found[1]


def test_a_beat_can_contradict_the_mark_after_a_restart(leaning: FollowerState) -> None:
    after = restarted(leaning)
    conflict = after.check_equivocation(*make_beat(5, interval_ms=501))
    assert conflict is not None
    assert conflict.reason is Reason.EQUIVOCATION


def test_the_beat_that_is_marked_does_not_contradict_itself_after_a_restart(
    leaning: FollowerState,
) -> None:
    assert restarted(leaning).check_equivocation(*make_beat(5)) is None


def test_a_beat_from_before_a_restart_is_remembered_after_newer_ones(
    leaning: FollowerState,
) -> None:
    after = restarted(leaning)
    beat, raw = make_beat(6)
    after.check_equivocation(beat, raw)
    after.accept(EPOCH, [beat], make_store(), now(), TERMS)
    assert after.check_equivocation(*make_beat(5, interval_ms=501)) is not None


def test_two_epochs_with_one_number_are_one_conflict_however_many_beats_name_them(
    fresh: FollowerState,
) -> None:
    """Otherwise an operator would have to clear one ID for each beat."""
    forked = builders.make_epoch(TRUST, reason="signed twice")
    named = Mark(seq=forked.seq, sha256=forked.sha256)
    pairs = [(make_beat(seq), make_beat(seq, number=2, epoch=named)) for seq in (1, 2)]
    conflicts = []
    for one, other in pairs:
        fresh.check_equivocation(*one)
        fresh.check_equivocation(*other)
        conflicts.append(fresh.make_epoch_conflict(one[0], other[0]))
    assert fresh.latch(conflicts[0])
    assert not fresh.latch(conflicts[1])


def test_a_conflict_latches_once(fresh: FollowerState) -> None:
    conflict = add_conflict(fresh)
    assert fresh.latch(conflict)
    assert not fresh.latch(conflict)
    assert fresh.holds() == (Hold(Reason.EQUIVOCATION, HoldKind.LATCHED, conflict.evidence),)


def test_a_latch_survives_a_restart_with_its_evidence(fresh: FollowerState) -> None:
    conflict = add_conflict(fresh)
    fresh.latch(conflict)
    stored = high_water_marks.decode(fresh.encode(), "test")
    assert stored.latches[0].envelopes == tuple(raw.decode() for raw in conflict.envelopes)
    assert FollowerState(TRUST, stored).holds() == fresh.holds()


def test_a_latch_ends_with_a_clear_that_names_it_and_stays_ended(fresh: FollowerState) -> None:
    conflict = add_conflict(fresh)
    fresh.latch(conflict)
    fresh.add_orders([builders.make_order(TRUST, clears=conflict.evidence)])
    assert fresh.holds() == ()
    assert not fresh.latch(conflict), "the same evidence again changes nothing"
    assert restarted(fresh).holds() == ()


def test_the_number_of_latches_is_limited_and_the_gate_stays_closed(
    fresh: FollowerState, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(accepted, "LATCHES_MAX", 2)
    for number in range(5):
        fresh.latch(Conflict(Reason.EQUIVOCATION, f"{number:032x}", (b"a", b"b")))
    assert len(fresh.holds()) == 2


# -- clocks


def at(boot_ms: int, wall_ms: int) -> Now:
    return Now(now(boot_ms).boot, now(wall_ms).wall)


def test_the_date_of_an_accepted_beat_corrects_the_wall_clock(leaning: FollowerState) -> None:
    """The beat is ten seconds old, minus drift and twice the skew."""
    assert leaning.clock.correct(at(10_000, 0), TERMS).wall == now(10_000 - 20 - 1000).wall
    assert leaning.clock.correct(at(10_000, 9_000), TERMS) == at(10_000, 9_000)


def test_with_freshness_nonce_no_clock_is_corrected(leaning: FollowerState) -> None:
    terms = replace(TERMS, freshness="nonce")
    assert leaning.clock.correct(at(10_000, -(10**9)), terms) == at(10_000, -(10**9))


def test_the_beat_that_proves_the_latest_time_is_kept(leaning: FollowerState) -> None:
    """A withheld beat is newer but proves an earlier time."""
    for seq, issued_ms in ((6, 100), (7, 200)):
        beat, raw = make_beat(seq, issued_at=now(issued_ms).wall)
        leaning.check_equivocation(beat, raw)
        leaning.accept(EPOCH, [beat], make_store(), at(5000 * (seq - 5), 200), TERMS)
    assert leaning.clock.correct(at(10_000, 0), TERMS).wall == now(10_000 - 20 - 1000).wall
    beat, raw = make_beat(8, issued_at=now(9_990).wall)
    leaning.check_equivocation(beat, raw)
    leaning.accept(EPOCH, [beat], make_store(), at(10_000, 9_990), TERMS)
    assert leaning.clock.correct(at(10_000, 0), TERMS).wall == now(9_990 - 1000).wall


def test_the_wall_clock_is_stored_with_each_lease(leaning: FollowerState) -> None:
    assert high_water_marks.decode(leaning.encode(), "test").last_wall == now().wall


def test_the_time_under_an_epoch_counts_from_its_first_lease(
    leaning: FollowerState,
) -> None:
    beat, raw = make_beat(6)
    leaning.check_equivocation(beat, raw)
    leaning.accept(EPOCH, [beat], make_store(), now(700), TERMS)
    assert leaning.held_since == now()
    assert restarted(leaning).held_since is None, "of this process"


# -- a successor


FLOOR = Mark(seq=7, sha256="7" * 64)
FLOORS = Floors(epoch=FLOOR, beat={}, halt=0)


@pytest.mark.parametrize(
    ("after", "seq", "issuers"),
    [
        (successor(), 1, 1),
        (revoking(Role.BEAT, 1), 1, 0),
        (revoking(Role.BEAT, 2), 1, 1),
        (revoking(Role.EPOCH, 3), 1, 1),
        (successor(floors=FLOORS), 7, 1),
        (revoking(Role.EPOCH, 3, floors=FLOORS), 7, 1),
    ],
    ids=["same", "issuer", "other issuer", "epoch key", "floor", "epoch key and floor"],
)
def test_state_stored_with_a_new_trust_document_equals_the_state_after_its_adoption(
    leaning: FollowerState, after: Trust, seq: int, issuers: int
) -> None:
    """A crash in between must not matter."""
    leaning.successor = after
    stored = high_water_marks.decode(leaning.encode(), "test")
    leaning.adopt_successor()
    adopted = high_water_marks.decode(leaning.encode(), "test")
    assert (stored.epoch, stored.beats, stored.trust) == (
        adopted.epoch, adopted.beats, adopted.trust,
    )  # fmt: skip
    assert stored.epoch is not None
    assert (stored.epoch.seq, len(stored.beats)) == (seq, issuers)


def test_until_a_new_trust_document_is_adopted_the_old_marks_are_in_use(
    leaning: FollowerState,
) -> None:
    leaning.successor = revoking(Role.BEAT, 1)
    leaning.encode()
    assert not leaning.is_newer(make_beat(5)[0])


def test_a_mark_falls_only_where_the_keys_of_role_epoch_changed() -> None:
    low = Floors(epoch=Mark(seq=1, sha256="1" * 64), beat={}, halt=0)
    for after, seq in ((successor(floors=low), 9), (revoking(Role.EPOCH, 3, floors=low), 1)):
        memory = FollowerState(TRUST, None)
        memory.epoch = high_water_marks.ObjectMark(seq=9, sha256="9" * 64, envelope="")
        memory.successor = after
        memory.adopt_successor()
        assert memory.epoch.seq == seq


def test_two_different_next_trust_documents_are_a_conflict(fresh: FollowerState) -> None:
    one, other = successor(), successor(expires=NOW + 2 * DAY_MS)
    assert fresh.find_trust_conflict(one) is None
    fresh.successor = one
    assert fresh.find_trust_conflict(one) is None
    found = fresh.find_trust_conflict(other)
    assert found is not None
    assert (found.reason, set(found.envelopes)) == (Reason.EQUIVOCATION, {one.raw, other.raw})


def test_an_epoch_below_the_floor_or_different_from_it_is_a_rollback() -> None:
    memory = FollowerState(builders.make_trust(floors=FLOORS), None)
    assert memory.is_rollback(Mark(seq=6, sha256="6" * 64))
    assert memory.is_rollback(Mark(seq=7, sha256="8" * 64))
    assert not memory.is_rollback(FLOOR)
    assert not memory.is_rollback(Mark(seq=8, sha256="8" * 64))


def test_a_number_far_above_mark_and_floor_is_a_fast_forward(leaning: FollowerState) -> None:
    for memory, mark in ((leaning, 5), (FollowerState(TRUST, None), 0)):
        assert not memory.is_fast_forward(make_beat(mark + accepted.JUMP_MAX)[0])
        assert memory.is_fast_forward(make_beat(mark + accepted.JUMP_MAX + 1)[0])
    floor: dict[str, int] = {builders.signer(Role.BEAT).key_id: 10**12}
    high = FollowerState(builders.make_trust(floors=Floors(epoch=None, beat=floor, halt=0)), None)
    assert not high.is_fast_forward(make_beat(10**12 + 1)[0])
    assert not high.is_newer(make_beat(10**12 - 1)[0])


def test_fewer_orders_than_the_floor_names_close_the_gate() -> None:
    memory = FollowerState(builders.make_trust(floors=Floors(epoch=None, beat={}, halt=1)), None)
    assert memory.holds() == (Hold(Reason.HALT_WITHHELD, HoldKind.PASSING),)
    memory.add_orders([HALT])
    assert Reason.HALT_WITHHELD not in {hold.reason for hold in memory.holds()}


def test_only_a_conflict_without_a_clear_is_a_quarantine(fresh: FollowerState) -> None:
    found = add_conflict(fresh)
    before = fresh.is_quarantined
    fresh.latch(found)
    between = fresh.is_quarantined
    fresh.add_orders([builders.make_order(TRUST, number=3, clears=found.evidence)])
    assert (before, between, fresh.is_quarantined) == (False, True, False)
