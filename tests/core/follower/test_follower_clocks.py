"""Clocks that are set, stand still or go back end a lease."""

import pytest

from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.objects.trust import Role
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    FIRST,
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
from tests.support import builders, covering
from tests.support.builders import now

STEP_MS = 1000


def clocks_after_step(ms: int, by_ms: int = STEP_MS) -> Now:
    """Return both clocks at a time, with the wall clock set by an offset."""
    return Now(now(ms).boot, WallMs(now(ms).wall + by_ms))


@pytest.fixture
def serving() -> Rig:
    rig = Rig()
    rig.handle(ev.Ticked(), now(0))
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is not None
    return rig


def run_round_at(rig: Rig, at: Now, *beats: bytes) -> list[ev.Command]:
    """Run a round at a given reading of the clocks."""
    rig.round += 1
    commands = rig.handle(ev.RoundDue(0.5), at)
    for peer in (A, B, C):
        commands += rig.handle(ev.PeerReplied(peer, rig.round, make_reply(*beats)), at)
    return commands


def test_clocks_that_advance_together_have_no_effect(serving: Rig) -> None:
    for ms in range(100, 2000, 100):
        assert serving.handle(ev.Ticked(), now(ms)) == []


@pytest.mark.parametrize("by_ms", [-STEP_MS, STEP_MS, -251, 251])
def test_a_step_of_the_wall_clock_ends_the_lease_at_once(serving: Rig, by_ms: int) -> None:
    commands = serving.handle(ev.Ticked(), clocks_after_step(100, by_ms))
    assert serving.gate.closed_reason is Reason.CLOCK_STEP
    assert of_type(commands, ev.WakeAfter) == [ev.WakeAfter(0)], "a fresh round, now"


@pytest.mark.parametrize("by_ms", [-250, 250])
def test_a_difference_within_the_tolerance_is_no_step(serving: Rig, by_ms: int) -> None:
    assert serving.handle(ev.Ticked(), clocks_after_step(100, by_ms)) == []


def test_after_a_clock_step_a_used_beat_gives_no_lease(serving: Rig) -> None:
    serving.handle(ev.Ticked(), clocks_after_step(100))
    run_round_at(serving, clocks_after_step(110), beat(FIRST, 1))
    assert serving.gate.closed_reason is Reason.CLOCK_STEP
    run_round_at(serving, clocks_after_step(300), beat(FIRST, 2, 250 + STEP_MS))
    assert serving.gate.state(clocks_after_step(300)) is State.RUNNING


def test_a_clock_step_during_a_round_prevents_a_lease(serving: Rig) -> None:
    """The clock was wrong when the round was sent."""
    serving.start_round(90)
    serving.reply(A, 95, beat(FIRST, 2, 80))
    serving.handle(ev.Ticked(), clocks_after_step(100))
    serving.reply(B, 105, beat(FIRST, 2, 80))
    serving.reply(C, 105, beat(FIRST, 2, 80))
    assert serving.gate.closed_reason is Reason.CLOCK_STEP
    assert Reason.CLOCK_STEP in serving.gate.unmet
    run_round_at(serving, clocks_after_step(200), beat(FIRST, 2, 80))
    assert serving.lease is not None, "it was not used, and is newer"


def test_a_lease_that_was_being_stored_is_not_published() -> None:
    rig = Rig(answers_stores=False)
    rig.handle(ev.Ticked(), now(0))
    rig.run_round(90, beat(FIRST, 1))
    rig.handle(ev.Ticked(), clocks_after_step(100))
    rig.handle(ev.Stored(rig.pending[0].generation), clocks_after_step(110))
    assert rig.lease is None
    assert rig.gate.closed_reason is Reason.CLOCK_STEP


def test_a_clock_step_drops_the_candidate_of_one_of_two_issuers(serving: Rig) -> None:
    """The lease candidate was calculated with the clock before the step."""
    two = builders.make_trust(roles={**builders.ROLES, Role.BEAT: (2, 2)})
    raw = builders.epoch_bytes(two)
    epoch = builders.open_epoch(raw, two)
    objects = {**serving.objects, f"eg:{{test}}:epoch:{epoch.sha256}": raw}
    rig = Rig(trust=two, objects=objects)
    rig.handle(ev.Ticked(), now(0))
    one, other = (
        builders.beat_bytes(two, epoch, number=number, issued_at=builders.NOW) for number in (1, 2)
    )
    rig.run_round(0, one)
    rig.handle(ev.Ticked(), clocks_after_step(100, -400))
    run_round_at(rig, clocks_after_step(110, -400), other)
    assert rig.gate.unmet == (Reason.THRESHOLD_NOT_MET,)
    run_round_at(rig, clocks_after_step(120, -400), one, other)
    assert rig.lease is not None


def test_without_a_lease_a_clock_step_does_not_change_the_reason() -> None:
    rig = Rig()
    rig.handle(ev.Ticked(), now(0))
    rig.handle(ev.Ticked(), clocks_after_step(100))
    assert rig.gate.closed_reason is Reason.STARTING


# -- standing still


@pytest.mark.parametrize(("late_ms", "ends"), [(2100, False), (2101, True)])
def test_a_comparison_that_is_late_by_more_than_half_a_ttl_ends_the_lease(
    serving: Rig, *, late_ms: int, ends: bool
) -> None:
    serving.handle(ev.Ticked(), now(late_ms))
    assert (serving.gate.closed_reason is Reason.SUSPEND_GAP) == ends


def test_a_suspended_process_loses_its_lease_with_freshness_nonce_too() -> None:
    rig = Rig(freshness="nonce", identity=covering.identity())
    rig.handle(ev.Ticked(), now(0))
    (wake,) = of_type(rig.handle(ev.Ticked(), now(5000)), ev.WakeAfter)
    assert wake == ev.WakeAfter(0)


def test_the_first_comparison_has_no_effect() -> None:
    assert Rig().handle(ev.Ticked(), now(10**9)) == []


# -- going back


def test_a_wall_clock_behind_the_stored_time_prevents_a_lease(serving: Rig) -> None:
    assert serving.disk is not None
    kept = high_water_marks.decode(serving.disk, "test")
    assert kept.last_wall == now(0).wall
    after = serving.restarted()
    back = WallMs(builders.NOW - 501)
    ended = last_round(run_round_at(after, Now(now(0).boot, back), beat(FIRST, 2, -501)))
    assert after.lease is None
    assert ended.faults == (Reason.CLOCK_REGRESSION,)


def test_a_wall_clock_behind_the_stored_time_by_the_skew_is_accepted(serving: Rig) -> None:
    after = serving.restarted()
    run_round_at(after, Now(now(0).boot, WallMs(builders.NOW - 500)), beat(FIRST, 2, -500))
    assert after.lease is not None


def test_after_a_wall_clock_was_set_back_withheld_beats_renew_no_lease(serving: Rig) -> None:
    """The clock is set back in steps that are too small to be noticed."""
    for number in range(2, 200):
        boot = BootNs(now().boot + number * 100 * NS_PER_MS)
        at = Now(boot, WallMs(builders.NOW + number))  # a hundredth of the time that passes
        run_round_at(serving, at, beat(FIRST, number, number))
    assert serving.lease is not None
    # The first beat came when it was issued, and each after it later and later.
    bound_ms = 4000 + 2 * TRUST.body.limits.skew_max_ms
    assert serving.lease.deadline <= BootNs(now(bound_ms + 200).boot)


# -- what was judged by the wall clock is not undone by setting it back


@pytest.mark.parametrize("restart", [False, True])
def test_a_beat_that_was_once_too_old_stays_too_old(restart: bool) -> None:  # noqa: FBT001
    rig = Rig()
    run_round_at(rig, now(3600), beat(FIRST, 1))
    assert last_round(rig.commands).results[A] == "EG103"
    rig = rig.restarted() if restart else rig
    run_round_at(rig, clocks_after_step(3650, -874), beat(FIRST, 1))
    assert rig.lease is None
    run_round_at(rig, clocks_after_step(3700, -874), beat(FIRST, 2, 3690 - 874))
    assert rig.lease is not None, "the next one is fresh by that clock"


def test_small_steps_of_the_wall_clock_do_not_make_an_unused_beat_younger() -> None:
    """One peer serves the beat for three seconds, then the others do."""
    rig = Rig()
    for ms in range(0, 3000, 100):
        rig.handle(ev.Ticked(), clocks_after_step(ms, -ms))
        rig.round += 1
        rig.handle(ev.RoundDue(0.5), clocks_after_step(ms, -ms))
        rig.handle(
            ev.PeerReplied(A, rig.round, make_reply(beat(FIRST, 1))), clocks_after_step(ms, -ms)
        )
        rig.handle(ev.PeerFailed(B, rig.round, "timeout"), clocks_after_step(ms, -ms))
        rig.handle(ev.PeerFailed(C, rig.round, "timeout"), clocks_after_step(ms, -ms))
    run_round_at(rig, clocks_after_step(3000, -3000), beat(FIRST, 1))
    assert rig.lease is not None
    assert rig.lease.deadline <= now(3510).boot


@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.parametrize("ahead_ms", [20_000, 3_600_000])
def test_after_all_clocks_were_ahead_the_next_beat_gives_a_lease(
    restart: bool,  # noqa: FBT001
    ahead_ms: int,
) -> None:
    """A time server was wrong for two seconds, for sidecars and authorities alike."""
    rig = Rig()
    run_round_at(rig, now(0), beat(FIRST, 1))
    run_round_at(rig, clocks_after_step(1000, ahead_ms), beat(FIRST, 2, 990 + ahead_ms))
    assert rig.gate.state(clocks_after_step(1000, ahead_ms)) is State.RUNNING
    rig = rig.restarted() if restart else rig
    run_round_at(rig, now(3000), beat(FIRST, 3, 2990))
    run_round_at(rig, now(3500), beat(FIRST, 4, 3490))
    assert rig.gate.state(now(3500)) is State.RUNNING


def test_after_the_clock_of_one_sidecar_was_ahead_the_next_beat_gives_a_lease(serving: Rig) -> None:
    for ms in range(500, 5000, 500):
        run_round_at(serving, clocks_after_step(ms, 60_000), beat(FIRST, 1 + ms // 500, ms - 10))
    assert serving.gate.state(now(4600)) is not State.RUNNING
    run_round_at(serving, now(5000), beat(FIRST, 11, 4990))
    assert serving.gate.state(now(5000)) is State.RUNNING


def test_an_expired_epoch_gives_no_lease_after_the_clock_was_set_back() -> None:
    ends_ms = 10_000
    raw = builders.epoch_bytes(TRUST, not_after=now(ends_ms).wall)
    short = builders.open_epoch(raw, TRUST)
    rig = Rig(objects=make_objects(raw))
    run_round_at(rig, now(ends_ms + 400), beat(short, 1, ends_ms + 390))
    assert Reason.EPOCH_EXPIRED in rig.gate.unmet
    run_round_at(rig, clocks_after_step(ends_ms + 600, -700), beat(short, 2, ends_ms + 300))
    assert rig.lease is None
    assert Reason.EPOCH_EXPIRED in rig.gate.unmet
