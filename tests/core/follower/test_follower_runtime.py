"""The follower compares measured files with the epoch."""

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.core.decision.gate import closed_reason
from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.objects import epoch
from sidecar.core.reason import Reason
from tests.core.follower.rig import TRUST, A, B, C, Rig, beat, make_objects, of_type
from tests.support import builders
from tests.support.builders import now

ONE, TWO = "1" * 64, "2" * 64
GOOD = Measurement(ONE, ONE, None, {"weights": ONE}, now(0), 1)
BAD = replace(GOOD, models={"weights": TWO})


def epoch_requiring(**changes: Any) -> bytes:
    runtime = msgspec.structs.replace(epoch.NO_DEMANDS, **changes)
    return builders.epoch_bytes(TRUST, runtime=runtime)


RAW = epoch_requiring(model_digests={"weights": ONE})
EPOCH = builders.open_epoch(RAW, TRUST)


@pytest.fixture
def rig() -> Rig:
    return Rig(objects=make_objects(RAW))


@pytest.fixture
def serving(rig: Rig) -> Rig:
    """Return a follower with a lease under an epoch that requires the measured digests."""
    rig.handle(ev.Measured(GOOD), now(0))
    rig.run_round(0, beat(EPOCH, 1))
    assert rig.gate.state(now(1)) is State.RUNNING
    return rig


@pytest.mark.parametrize(
    ("found", "reason"),
    [(None, Reason.INTEGRITY_STALE), (BAD, Reason.MODEL_DIGEST_MISMATCH)],
)
def test_an_epoch_that_requires_other_digests_gives_no_lease(
    rig: Rig, found: Measurement | None, reason: Reason
) -> None:
    if found is not None:
        rig.handle(ev.Measured(found), now(0))
    rig.run_round(0, beat(EPOCH, 1))
    assert rig.lease is None
    assert rig.gate.faults == (reason,)
    assert rig.disk is None, "an epoch that was not entered leaves no mark"


def test_all_mismatches_are_reported() -> None:
    raw = epoch_requiring(code_sha256=(TWO,), config_sha256=(TWO,), model_digests={"weights": TWO})
    rig = Rig(objects=make_objects(raw))
    rig.handle(ev.Measured(GOOD), now(0))
    rig.run_round(0, beat(builders.open_epoch(raw, TRUST), 1))
    assert [reason.code for reason in rig.gate.faults] == ["EG401", "EG402", "EG403"]


def test_a_changed_file_closes_the_gate_until_it_matches_again(serving: Rig) -> None:
    published = of_type(serving.handle(ev.Measured(BAD), now(100)), ev.Publish)
    assert len(published) == 1
    assert closed_reason(serving.gate, now(100)) is Reason.MODEL_DIGEST_MISMATCH
    assert serving.gate.state(now(100)) is State.CONTAINED
    serving.handle(ev.Measured(replace(GOOD, measured=now(200))), now(200))
    assert serving.gate.state(now(200)) is State.RUNNING


def test_a_lease_is_not_renewed_while_a_file_differs(serving: Rig) -> None:
    before = serving.lease
    serving.handle(ev.Measured(BAD), now(100))
    serving.run_round(250, beat(EPOCH, 2, 250))
    assert serving.lease is before
    assert serving.gate.faults == (Reason.MODEL_DIGEST_MISMATCH,)
    assert [hold.reason for hold in serving.gate.holds] == [Reason.MODEL_DIGEST_MISMATCH]


def test_a_measurement_expires_without_a_new_event() -> None:
    rig = Rig(objects=make_objects(RAW))
    rig.follower._lease_evaluator.integrity._max_age_ms = 200
    rig.handle(ev.Measured(GOOD), now(0))
    rig.run_round(0, beat(EPOCH, 1))
    rig.run_round(200, beat(EPOCH, 2, 200))
    assert rig.gate.state(now(200)) is State.RUNNING
    rig.run_round(450, beat(EPOCH, 3, 450))
    assert rig.gate.closed_reason is Reason.INTEGRITY_STALE


def test_a_file_that_changes_while_a_lease_is_stored_closes_the_gate(rig: Rig) -> None:
    rig.handle(ev.Measured(GOOD), now(0))
    rig.answers_stores = False
    rig.run_round(0, beat(EPOCH, 1))
    [store] = rig.pending
    rig.handle(ev.Measured(BAD), now(10))
    rig.handle(ev.Stored(store.generation), now(20))
    assert rig.lease is not None
    assert rig.gate.closed_reason is Reason.MODEL_DIGEST_MISMATCH


def test_an_unchanged_measurement_publishes_nothing(serving: Rig) -> None:
    assert serving.handle(ev.Measured(replace(GOOD, measured=now(50))), now(50)) == []


def test_a_halt_of_the_same_round_is_the_harder_reason(serving: Rig) -> None:
    serving.handle(ev.Measured(BAD), now(100))
    serving.start_round(250)
    serving.reply(A, 250, beat(EPOCH, 2, 250), orders=[builders.make_order(TRUST)])
    assert serving.gate.closed_reason is Reason.HALT_GLOBAL
    serving.fail_read(B, 260)
    serving.fail_read(C, 260)
    assert serving.gate.closed_reason is Reason.HALT_GLOBAL
