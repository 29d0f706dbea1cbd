"""Several processes with one beat key, on the same peers in memory."""

import random
from collections import deque
from collections.abc import Iterator

import pytest

from sidecar.core import canonical
from sidecar.core.follower.events import ReadPeer, Store
from sidecar.core.issuer.events import BeatDue, Command, Condition, Record, Sign, Tell, WritePeer
from sidecar.core.issuer.state import RESERVED_AHEAD
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from tests.core.issuer_world import (
    BEAT,
    CLAIMS,
    FIRST,
    PEERS,
    PROOFS,
    SECOND,
    SETTING,
    TRUST,
    World,
)
from tests.support import builders

TAKEOVER_BEATS = 2  # reads without a new beat


def join(first: World, *, disk: bytes | None = None, **options) -> World:
    """Start another process with the key and the peers of the first."""
    other = World(empty=True, **options)
    other.peers, other.ms, other.disk = first.peers, first.ms, disk
    other.restart()
    return other


def tick(*worlds: World) -> list[bool]:
    """Run one beat of each process at the same time; return which of them signed."""
    ms = max(world.ms for world in worlds)
    signed = []
    for world in worlds:
        world.ms = ms
        signed.append(world.beat() is not None)
    return signed


def steps(world: World) -> Iterator[Command]:
    """Run one beat, and stop before each command."""
    world.ms += SETTING.interval_ms
    todo = deque([BeatDue()])
    while todo:
        for command in world.issuer.handle(todo.popleft(), world.now()):
            yield command
            world.log.append(command)
            if (answer := world.answer(command)) is not None:
                todo.append(answer)


def numbers(*worlds: World) -> list[int]:
    signed = (one for world in worlds for one in world.log if isinstance(one, Sign))
    return [canonical.load(one.payload, beat.BeatBody, beat.MAX_BYTES).seq for one in signed]


def conditions(world: World) -> dict[Condition, str]:
    latest = {one.condition: one for one in world.log if isinstance(one, Tell)}
    return {condition: one.detail for condition, one in latest.items() if not one.over}


def pair(**options) -> tuple[World, World]:
    """Return a process that signs and one that waits."""
    first = World(**options)
    first.must_beat()
    second = join(first, **options)
    assert [tick(first, second) for _ in range(6)] == [[True, False]] * 6
    return first, second


def test_the_second_process_waits_and_each_names_the_other() -> None:
    first, second = pair()
    assert conditions(second)[Condition.STANDBY].startswith("process ")
    assert "in use by process " in conditions(first)[Condition.KEY_SHARED]
    assert Condition.STANDBY not in conditions(first)
    assert Condition.KEY_SHARED not in conditions(second)


@pytest.mark.parametrize("down", [(), PEERS[:1]])
def test_it_takes_over_at_the_second_read_without_a_new_beat(down) -> None:
    first, second = pair()
    second.down = set(down)
    assert [second.beat() is not None for _ in range(3)] == [False, True, True]
    assert min(numbers(second)) > RESERVED_AHEAD >= max(numbers(first))
    assert Condition.STANDBY not in conditions(second)


def test_a_process_that_waits_leaves_proofs_and_governance_log_alone() -> None:
    first, second = pair(governed=True)
    first.put_report(1)
    tick(first, second)
    assert all(peer.hashes[PROOFS] for peer in first.peers.values())
    assert not any(isinstance(command, Record) for command in second.log)


def test_a_restart_waits_for_nothing_and_reports_no_other_process() -> None:
    world = World(skip=77)
    for _ in range(3):
        world.must_beat()
        world.restart()
    for _ in range(20):
        world.must_beat()
    assert set(world.told()) == {Condition.EPOCH_ADOPTED}
    assert numbers(world)[:2] == [1, RESERVED_AHEAD + 77 + 1]
    assert all(len(peer.hashes[CLAIMS]) == 1 for peer in world.peers.values())


def test_a_new_process_does_not_wait_for_beats_that_are_old() -> None:
    first = World()
    first.must_beat()
    first.let_beats_age()
    assert join(first).beat() is not None


@pytest.mark.campaign
@pytest.mark.parametrize("at_new_claim", [False, True])
def test_a_signer_that_is_paused_at_any_point_signs_no_number_of_its_successor(
    at_new_claim,
) -> None:
    for point in range(25):
        first, second = pair()
        if at_new_claim:
            first.issuer.state.skip_to(RESERVED_AHEAD)
        paused = steps(first)
        if not all(next(paused, None) for _ in range(point)):
            break
        assert [second.beat() is not None for _ in range(5)][-1]
        first.ms = second.ms
        list(paused)
        later = [tick(first, second) for _ in range(6)]
        assert list(later[-1]) == [False, True], "the successor goes on"
        assert any(map(any, later[:TAKEOVER_BEATS]))
        assert len(set(numbers(first, second))) == len(numbers(first, second))
    assert 10 < point < 24, "all points of a beat were tried"


@pytest.mark.campaign
@pytest.mark.parametrize("is_restored", [False, True])
@pytest.mark.parametrize("count", [2, 3])
def test_processes_that_start_together_share_no_number_in_any_order(count, is_restored) -> None:
    """All skip the same count of numbers, so only their claims keep them apart."""
    for seed in range(25):
        rng, earlier = random.Random(seed), World()
        if is_restored:
            earlier.must_beat()
        worlds = [join(earlier, disk=earlier.disk) for _ in range(count)]
        signed = []
        for number in range(7):
            before = len(numbers(*worlds))
            for world in worlds:  # each is cut off from another peer for a while
                world.down = {rng.choice(PEERS)} if number < 2 and seed % 2 else set()
            running = [steps(world) for world in worlds]
            while running:
                if next(chosen := rng.choice(running), None) is None:
                    running.remove(chosen)
            signed.append(len(numbers(*worlds)) - before)
        assert len(set(numbers(earlier, *worlds))) == len(numbers(earlier, *worlds)), seed
        assert any(signed[:3]), seed
        assert signed[-2:] == [1, 1], seed


def test_a_process_that_finds_a_new_lower_claim_lets_its_owner_finish_the_beat() -> None:
    """Even if its own next beat is due at once. Both would write the governance log otherwise."""
    lower = World(governed=True)
    higher = join(lower, governed=True)
    paused = steps(higher)
    while not isinstance(next(paused), Store):
        pass
    lower.must_beat()
    list(paused)
    higher.ms -= SETTING.interval_ms
    assert higher.beat() is None
    assert not any(isinstance(command, Record) for command in higher.log)
    assert higher.beat() is not None


def test_restored_processes_that_cannot_see_each_other_begin_with_different_numbers() -> None:
    earlier = World()
    earlier.must_beat()
    worlds = [join(World(), disk=earlier.disk, skip=skip) for skip in (100, 3000)]
    assert [world.must_beat().seq - RESERVED_AHEAD for world in worlds] == [101, 3001]


def test_no_beat_is_signed_until_enough_peers_have_stored_the_claim() -> None:
    world = World()
    for peer in PEERS[:2]:
        world.peers[peer].run = lambda _commands: None
    assert world.beat() is None
    assert "1 of 2 required peers accepted the claim" in conditions(world)[Condition.UNCOMMITTED]
    del world.peers[PEERS[0]].run
    world.must_beat()
    assert Condition.UNCOMMITTED not in conditions(world)


def test_a_signer_that_is_cut_off_is_replaced_and_waits_afterwards() -> None:
    first, second = pair()
    first.down = set(PEERS[:2])
    assert [tick(first, second) for _ in range(2)][-1] == [False, True]
    first.down = set()
    assert [tick(first, second) for _ in range(4)] == [[False, True]] * 4


def test_a_signer_whose_beats_reach_too_few_peers_is_replaced() -> None:
    first, second = pair()
    first.readonly = set(PEERS[:2])
    assert [tick(first, second) for _ in range(4)][-1] == [False, True]
    assert Condition.UNCOMMITTED not in conditions(first)


def test_a_signer_gives_way_even_if_its_own_beats_hide_those_of_the_other() -> None:
    first, second = pair()
    own = first.peers[PEERS[0]].strings[BEAT]
    assert [second.beat() for _ in range(TAKEOVER_BEATS)][-1] is not None
    for peer in first.peers.values():
        peer.strings[BEAT] = own
    assert tick(first, second) == [False, True]


def test_a_pause_of_the_waiting_process_is_not_taken_for_silence() -> None:
    first, second = pair()
    paused = steps(second)
    while CLAIMS not in getattr(next(paused), "hashes", ()):
        pass
    second.ms += 60_000
    list(paused)
    assert numbers(second) == []
    assert tick(first, second) == [True, False]


def put_beat(world: World, seq: int, **changes) -> None:
    changes.setdefault("issued_at", builders.NOW + world.ms)
    for peer in world.peers.values():
        peer.strings[BEAT] = builders.beat_bytes(TRUST, FIRST, seq=seq, **changes)


def signs_beside(world: World, *, ahead_ms: int = 0) -> bool:
    """Return whether a process signs while one without claims writes beats for the first epoch."""
    signed = []
    for number in range(1, 6):
        put_beat(world, number * 10_000, issued_at=builders.NOW + world.ms + ahead_ms)
        signed.append(world.beat() is not None)
    return signed[-1]


def test_it_waits_for_an_earlier_release_that_writes_no_claims() -> None:
    world = World()
    world.must_beat()
    assert not signs_beside(world)


def test_beats_for_an_older_epoch_do_not_keep_it_from_signing() -> None:
    """Otherwise a stolen beat key could keep a superseded epoch in force."""
    world = World()
    world.put_epoch(SECOND)
    assert signs_beside(world)


def test_beats_that_leave_out_a_halt_do_not_keep_it_from_signing() -> None:
    world = World()
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    assert signs_beside(world)


@pytest.mark.parametrize("ahead_ms", [-10_000, 10_000])
@pytest.mark.parametrize("has_right_clock", [False, True])
def test_only_a_process_with_a_confirmed_clock_replaces_a_signer_with_other_dates(
    has_right_clock, ahead_ms
) -> None:
    world = World()
    world.issuer.election.has_right_clock = has_right_clock
    assert signs_beside(world, ahead_ms=ahead_ms) == has_right_clock


def test_processes_that_cannot_sign_do_not_take_the_claim_from_each_other() -> None:
    first = World(empty=True)
    first.beat()
    second = join(first)
    for _ in range(8):
        tick(first, second)
    reserved = [world.issuer.election.claims.reserved for world in (first, second)]
    for _ in range(20):
        tick(first, second)
    assert [world.issuer.election.claims.reserved for world in (first, second)] == reserved
    first.put_epoch(FIRST)
    assert sum(tick(first, second)) >= 1


def test_both_change_to_the_next_key_and_one_of_them_waits() -> None:
    first, second = pair()
    key = builders.signer(Role.BEAT, 2)
    first.offer(key)
    assert tick(first, second)[0]
    second.offer(key)
    later = [tick(first, second) for _ in range(6)]
    assert all(map(any, later))
    assert sorted(later[-1]) == [False, True]
    assert first.key == second.key == key


def test_a_process_that_waits_writes_only_its_claim() -> None:
    _, second = pair()
    assert not any(isinstance(command, WritePeer) for command in second.log)
    writes = [command.writes for command in second.log if isinstance(command, ReadPeer)]
    assert {line[1] for lines in writes[len(PEERS) :] for line in lines} == {CLAIMS}
