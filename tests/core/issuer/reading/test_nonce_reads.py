"""An authority reads nonces from one peer in turn, and reports only when they are new."""

import itertools

import pytest

from sidecar.core.follower.events import PeerFailed
from sidecar.core.issuer.events import AskPeer, Lane
from sidecar.core.issuer.reading import fleet_reader, nonce_reads
from sidecar.core.issuer.reading.pod_reads import PodReads
from sidecar.core.objects import fleet_leaves
from sidecar.core.peers.pod_keys import PodKeys
from tests.core.issuer_pods import Pod, start_pods
from tests.core.issuer_world import DOMAIN, PEERS, REPORTS, World


def beats(world: World, pod: Pod, count: int, peers=PEERS) -> list[bool]:
    """Return for some beats, each after a new nonce, whether they cover the pod."""
    return [
        pod.write_nonce(world.ms.to_bytes(16), peers).is_covered(world.must_beat())
        for _ in range(count)
    ]


def known_pod(count: int = 0) -> tuple[World, Pod]:
    world = World()
    pod = Pod(world, 1).write()
    world.must_beat()
    beats(world, pod, count)
    return world, pod


def reads_of(world: World, kind: str) -> list[int]:
    """Return how many keys of a kind each peer was asked for."""
    return [
        sum(line[0] == "GETRANGE" and line[1].endswith(kind) for line in peer.asked)
        for peer in world.peers.values()
    ]


def test_each_beat_reads_the_nonces_on_the_next_peer_and_no_known_report() -> None:
    world, pod = known_pod()
    for peer in world.peers.values():
        peer.asked.clear()
    assert all(beats(world, pod, 6))
    assert (reads_of(world, "nonce"), reads_of(world, "report")) == ([2, 2, 2], [0, 0, 0])
    assert pod.write().is_covered(world.must_beat())
    assert sum(reads_of(world, "report")) == 1


def test_a_pod_is_alive_while_its_nonce_changes_even_if_the_peers_have_lost_its_report() -> None:
    world, pod = known_pod()
    for name, peer in world.peers.items():
        del peer.strings[pod.keys(name).report]
    assert all(beats(world, pod, 60))
    (member,) = world.issuer.fleet.members
    assert member.silent_ms(world.now().boot) < 500
    assert member.age_ms(world.now().boot) > 30_000


def test_entries_that_a_pod_has_left_behind_are_no_sign_of_life() -> None:
    world = World()
    pod = Pod(world, 1).write(PEERS[:1])
    world.must_beat()
    pod.write_nonce(b"x" * 16, PEERS[1:])
    for peer in PEERS[1:]:
        world.peers[peer].strings[pod.keys(peer).report] = pod.raw
    for _ in range(6):
        world.must_beat()
    (member,) = world.issuer.fleet.members
    assert member.alive_at == member.seen_at


def test_a_nonce_brings_back_a_pod_that_was_dropped_while_the_authority_was_cut_off() -> None:
    world, pod = known_pod()
    world.down, world.ms = set(PEERS), 25_000
    world.beat()
    assert not world.issuer.fleet.members
    world.down = set()
    assert all(beats(world, pod, 3))
    assert all(pod.keys(name).report in peer.strings for name, peer in world.peers.items())


@pytest.mark.parametrize("reached", [PEERS[1:], PEERS[:1]])
def test_a_pod_that_reaches_only_some_peers_stays_covered(reached) -> None:
    world, pod = known_pod(3)
    assert all(beats(world, pod, 12, reached)[2 * (3 - len(reached)) :])


def test_the_next_peer_is_asked_if_an_entry_was_evicted_or_the_read_fails() -> None:
    world, pod = known_pod()
    del world.peers[PEERS[0]].strings[pod.keys(PEERS[0]).nonce]
    assert all(beats(world, pod, 3, PEERS[1:]))
    honest = world.answer
    world.answer = lambda command: (
        PeerFailed(command.peer, command.round, "closed")
        if isinstance(command, AskPeer)
        and (command.peer, command.lane) == (PEERS[1], Lane.KNOWN_PODS)
        else honest(command)
    )
    assert all(beats(world, pod, 3))


def test_a_peer_that_copies_a_report_into_the_hash_does_not_hide_the_nonces() -> None:
    world, pod = known_pod()
    world.peers[PEERS[0]].hashes[REPORTS] = {pod.name: pod.raw}
    assert all(beats(world, pod, 3))


def test_an_old_report_of_an_earlier_process_does_not_replace_that_of_a_living_pod() -> None:
    world = World()
    earlier = Pod(world, 1).write((), boot_id="1" * 32, sent_at=1)
    pod = Pod(world, 1).write()
    world.must_beat()
    beats(world, pod, 12)
    world.peers[PEERS[0]].strings[PodKeys(DOMAIN, "chat", "0" * 32).report] = earlier.raw
    assert all(beats(world, pod, 3))


def test_a_new_process_whose_clock_was_set_back_counts_with_its_only_report() -> None:
    world, _ = known_pod(3)
    restarted = Pod(world, 1).write(boot_id="1" * 32, sent_at=1)
    assert all(beats(world, restarted, 12)[9:])


def test_a_copy_with_the_nonce_of_the_report_does_not_displace_the_pod() -> None:
    world, thief = World(), PodKeys(DOMAIN, "chat", "0" * 32)
    pod = Pod(world, 1).write()
    entry = fleet_leaves.encode_entry(pod.sha256, pod.nonce)
    world.must_beat()
    for peer in world.peers.values():
        peer.strings |= {thief.report: pod.raw, thief.nonce: entry}
    assert all(beats(world, pod, 12))


def test_most_new_reports_are_verified_after_the_beat_and_count_in_the_next() -> None:
    world, verified = World(), []
    pods = start_pods(world, range(1, 201))
    world.before = lambda _: verified.append((world.issuer.tree, world.issuer.fleet.verified))
    assert world.must_beat().body.fleet.size == 64
    assert max(count for tree, count in verified if tree is None) == 64
    counts = [count for _, count in verified] + [world.issuer.fleet.verified]
    assert (max(b - a for a, b in itertools.pairwise(counts)), counts[-1]) == (64, 200)
    assert max(len(one.commands) for one in world.log if isinstance(one, AskPeer)) == 2 * 128
    made = world.must_beat()
    assert all(pod.is_covered(made) for pod in pods)


def test_no_beat_waits_for_a_batch_that_was_sent_between_beats() -> None:
    world = World()
    pods, honest = start_pods(world, range(1, 66)), world.answer
    world.answer = lambda command: (
        None
        if isinstance(command, AskPeer) and command.lane is Lane.POD_SEARCH and world.issuer.tree
        else honest(command)
    )
    world.must_beat()
    assert all(beats(world, pods[0], 3))


@pytest.mark.parametrize(("is_busy", "seconds"), [(True, 240), (False, 60)])
def test_only_a_busy_authority_keeps_a_pod_whose_entries_name_a_report_that_it_lacks(
    monkeypatch, is_busy, seconds
) -> None:
    world, pod = known_pod()
    if is_busy:
        monkeypatch.setattr(PodReads, "has_due", False)
    pod.write(())
    while beats(world, pod, 1) and world.issuer.fleet.members:
        world.ms += 7000
    assert seconds < world.ms / 1000 < seconds + 9


def test_more_nonces_get_more_time_up_to_a_limit(monkeypatch) -> None:
    monkeypatch.setattr(nonce_reads, "FIRST_ENTRIES", 1)
    monkeypatch.setattr(nonce_reads, "BATCH_ENTRIES", 1)
    monkeypatch.setattr(fleet_reader, "NONCES_IN_TIME", 2)
    world = World()
    pods = start_pods(world, range(1, 21))
    world.must_beat()

    def slowly(command) -> None:
        world.ms += 100 * (isinstance(command, AskPeer) and command.lane is Lane.KNOWN_PODS)

    world.before = slowly
    for pod in pods:
        pod.write_nonce(bytes(16))
    made = world.must_beat()
    assert sum(pod.is_covered(made) for pod in pods) == 7


def test_a_pod_is_not_dropped_because_the_read_of_its_next_report_has_failed() -> None:
    world, pod = known_pod()
    honest = world.answer
    world.answer = lambda command: (
        PeerFailed(command.peer, command.round, "timeout")
        if isinstance(command, AskPeer) and command.commands[0][:2] in reads
        else honest(command)
    )
    reads = {("GETRANGE", pod.keys(peer).report) for peer in PEERS}
    pod.write()
    for _ in range(10):
        world.ms += 7000
        beats(world, pod, 1)
    assert world.issuer.fleet.members
