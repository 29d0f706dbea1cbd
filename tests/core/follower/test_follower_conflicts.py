"""Signed objects that exclude each other close the gate until a clear."""

import pytest

from sidecar.core.decision.snapshot import HoldKind, State
from sidecar.core.follower import events as ev
from sidecar.core.objects.halt import OrderSet
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    FIRST,
    FIRST_RAW,
    TRUST,
    A,
    B,
    Rig,
    beat,
    of_type,
)
from tests.support import builders
from tests.support.builders import now

# -- rule 7: contradictions


@pytest.fixture
def twin() -> bytes:
    """Return another beat with the number of beat 1."""
    return beat(FIRST, 1, interval_ms=501)


def test_two_beats_with_one_number_latch_a_hold_and_are_evidence(serving: Rig, twin: bytes) -> None:
    (conflict,) = of_type(serving.run_round(300, twin, peers=1), ev.Conflict)
    assert conflict.reason is Reason.EQUIVOCATION
    assert set(conflict.envelopes) == {beat(FIRST, 1), twin}
    assert serving.gate.state(now(300)) is State.QUARANTINED


def test_a_conflict_is_reported_once(serving: Rig, twin: bytes) -> None:
    serving.run_round(300, twin, peers=1)
    assert of_type(serving.run_round(600, twin), ev.Conflict) == []


def test_a_latched_hold_survives_a_restart(serving: Rig, twin: bytes) -> None:
    serving.run_round(300, twin, peers=1)
    after = serving.restarted()
    assert after.follower.snapshot.holds[0].kind is HoldKind.LATCHED
    after.run_round(600, beat(FIRST, 2, 500))
    assert after.gate.state(now(600)) is State.QUARANTINED


def test_a_conflict_with_a_beat_from_before_a_restart_latches_a_hold(
    serving: Rig, twin: bytes
) -> None:
    after = serving.restarted()
    (conflict,) = of_type(after.run_round(300, twin, peers=1), ev.Conflict)
    assert set(conflict.envelopes) == {beat(FIRST, 1), twin}


def test_an_authority_that_reuses_numbers_latches_a_hold_after_a_restart(serving: Rig) -> None:
    """After a restored backup it signs beats and an epoch with old numbers."""
    forked_raw = builders.epoch_bytes(TRUST, reason="signed twice")
    forked = builders.open_epoch(forked_raw, TRUST)
    after = serving.restarted()
    conflicts = of_type(after.run_round(300, beat(forked, 1, 250)), ev.Conflict)
    assert conflicts[0].reason is Reason.EQUIVOCATION
    assert after.gate.state(now(300)) is State.QUARANTINED


def test_a_quorum_for_another_epoch_with_the_accepted_number_latches_a_hold(serving: Rig) -> None:
    forked = builders.make_epoch(TRUST, reason="signed twice")
    raw = beat(forked, 2, 250)
    (conflict,) = of_type(serving.run_round(300, raw), ev.Conflict)
    assert set(conflict.envelopes) == {FIRST_RAW, raw}
    assert serving.gate.state(now(300)) is State.QUARANTINED


def test_authorities_that_name_different_epochs_with_one_number_latch_a_hold(rig: Rig) -> None:
    forked = builders.make_epoch(TRUST, reason="signed twice")
    one, other = beat(FIRST, 1), beat(forked, 1, number=2)
    rig.start_round(0)
    rig.reply(A, 0, one)
    (conflict,) = of_type(rig.reply(B, 0, other), ev.Conflict)
    assert conflict.reason is Reason.AUTHORITY_CONFLICT
    assert set(conflict.envelopes) == {one, other}


def test_both_beats_of_an_authority_with_one_number_are_evidence(
    rig: Rig,
) -> None:
    forked = builders.make_epoch(TRUST, reason="signed twice")
    one, other = beat(FIRST, 1), beat(forked, 1)
    rig.start_round(0)
    rig.reply(A, 0, one)
    conflicts = of_type(rig.reply(B, 0, other), ev.Conflict)
    assert [set(conflict.envelopes) for conflict in conflicts] == [{one, other}] * len(conflicts)


def test_a_latched_hold_ends_with_a_clear_that_names_its_evidence(
    serving: Rig, twin: bytes
) -> None:
    (conflict,) = of_type(serving.run_round(300, twin, peers=1), ev.Conflict)
    clear = builders.make_order(TRUST, clears=conflict.evidence)
    serving.run_round(600, beat(FIRST, 2, 500, orders=OrderSet((clear,))), orders=[clear])
    assert serving.gate.state(now(600)) is State.RUNNING


def test_a_clear_of_something_else_does_not_end_a_latched_hold(serving: Rig, twin: bytes) -> None:
    serving.run_round(300, twin, peers=1)
    clear = builders.make_order(TRUST, clears="00" * 16)
    serving.run_round(600, beat(FIRST, 2, 500, orders=OrderSet((clear,))), orders=[clear])
    assert serving.gate.state(now(600)) is State.QUARANTINED


def test_an_expired_beat_can_still_prove_a_conflict(serving: Rig, twin: bytes) -> None:
    (conflict,) = of_type(serving.run_round(60_000, twin, peers=1), ev.Conflict)
    assert set(conflict.envelopes) == {beat(FIRST, 1), twin}
