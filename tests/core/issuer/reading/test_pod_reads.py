"""An authority finds and reads the pods that have accounts, whatever one of them writes."""

import pytest

from sidecar.core.follower.events import PeerFailed
from sidecar.core.issuer import fleet
from sidecar.core.issuer.events import AskPeer, Condition, Lane
from sidecar.core.issuer.reading import nonce_reads, pod_reads, pod_search
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import PodKeys
from tests.core.issuer_pods import Pod, start_pods
from tests.core.issuer_world import BEAT, DOMAIN, PEERS, PROOFS, SETTING, World


def put(world: World, key: str, value: bytes, peers=PEERS) -> None:
    for peer in peers:
        world.peers[peer].strings[key] = value


def test_pods_get_groups_and_only_sidecars_of_the_hash_get_proofs_in_one_tree() -> None:
    world = World()
    pods = start_pods(world, range(1, 19))
    world.put_report(50)
    made = world.must_beat()
    assert made.body.fleet.size == 19
    assert all(pod.is_covered(made, peer) for pod in pods for peer in PEERS)
    (raw,) = world.peers[PEERS[0]].hashes[PROOFS].values()
    report.verify_proof(report.parse_proof(raw), 19, made.body.fleet.root)
    ranges = {line[2:] for line in world.peers[PEERS[0]].asked if line[0] == "GETRANGE"}
    assert ranges == {("0", "23"), ("0", "16383")}


@pytest.mark.parametrize("field", ["service", "instance"])
def test_a_report_that_names_another_service_does_not_count(field: str) -> None:
    world = World()
    pod = Pod(world, 1, "evil")
    pod.write(**{field: "chat" if field == "service" else pod.name.replace("evil", "chat")})
    assert world.must_beat().body.fleet.size == 0


def test_a_copy_under_another_service_does_not_hide_the_report() -> None:
    world = World()
    pod = Pod(world, 1).write(PEERS[2:])
    put(world, PodKeys(DOMAIN, "evil", "0" * 32).report, pod.raw, PEERS[:1])
    assert pod.is_covered(world.must_beat())


@pytest.mark.parametrize("is_copy_first", [False, True])
def test_a_replayed_report_does_not_take_the_place_of_its_instance(is_copy_first) -> None:
    world, thief = World(), PodKeys(DOMAIN, "chat", "0" * 32)
    pod = Pod(world, 1).write(() if is_copy_first else PEERS)
    if not is_copy_first:
        world.must_beat()
    put(world, thief.report, pod.raw)
    for number in range(2 * pod_reads.POSTPONED_READS):
        put(world, thief.nonce, fleet_leaves.encode_entry(pod.sha256, bytes([number]) * 16))
        if number == 0:
            world.must_beat()
        else:
            assert pod.write().is_covered(world.must_beat())


@pytest.mark.parametrize("reached", [PEERS, PEERS[:2]], ids=["all peers", "two peers"])
@pytest.mark.parametrize("has_proofs", [False, True])
def test_a_copy_from_an_earlier_process_with_a_later_date_hides_a_pod_only_briefly(
    reached, *, has_proofs: bool
) -> None:
    world, thief = World(), PodKeys(DOMAIN, "chat", "0" * 32)
    before = Pod(world, 1).write((), **({} if has_proofs else {"counters": {}}))
    put(world, thief.report, before.raw)
    pod, covered = Pod(world, 1), []
    for number in range(30):
        put(world, thief.nonce, fleet_leaves.encode_entry(before.sha256, bytes([number]) * 16))
        pod.write(reached if number else (), boot_id="1" * 32, sent_at=1)
        covered.append(pod.is_covered(world.must_beat()))
    assert sum(covered[15:]) == 5 * len(reached)  # the copy spoils the turn of the other peer


def test_a_pod_that_copies_each_new_report_cannot_add_its_own_nonce() -> None:
    world, thief = World(), PodKeys(DOMAIN, "chat", "0" * 32)
    pod, covered = Pod(world, 1), []
    for number in range(4):
        pod.write(PEERS if number else ())
        put(world, thief.report, pod.raw)
        put(world, thief.nonce, fleet_leaves.encode_entry(pod.sha256, bytes([number]) * 16))
        covered.append(pod.is_covered(world.must_beat()))
    assert covered == [False, True, True, True]


def test_a_peer_that_invents_nonces_spoils_only_its_own_turn() -> None:
    world = World()
    pod, covered = Pod(world, 1).write(), []
    for number in range(6):
        pod.write_nonce(bytes([100 + number]) * 16, PEERS[:1])
        pod.write_nonce(bytes([number]) * 16, PEERS[1:])
        covered.append(pod.is_covered(world.must_beat()))
    assert covered.count(True) == 4


def test_a_copy_of_a_report_from_the_hash_does_not_cost_the_sidecar_its_proof() -> None:
    world = World()
    copy = Pod(world, 1, "model")
    for seq in range(1, 12):
        world.put_report(1, seq=seq + 1)
        copy.write(PEERS[:1])
        made = world.must_beat()
        assert (
            report.parse_proof(world.peers[PEERS[1]].hashes[PROOFS][copy.name]).beat == made.sha256
        )


def test_junk_is_unlinked_but_checkpoints_stay() -> None:
    world, evil = World(), PodKeys(DOMAIN, "evil", "0" * 32)
    junk = evil.report, f"{pod_keys.prefix(DOMAIN)}evil:strange"
    for key in (*junk, evil.log(0)):
        put(world, key, b"x" * 100_000)
    world.must_beat()
    world.must_beat()
    held = world.peers[PEERS[0]].strings
    assert [key in held for key in (*junk, evil.log(0))] == [False, False, True]
    assert Condition.PEER_JUNK in world.told()


def test_a_peer_cannot_have_other_keys_unlinked() -> None:
    world = World()
    peer = world.peers[PEERS[0]]
    peer._scan = lambda *_: [b"0", [BEAT.encode()]]
    world.must_beat()
    world.must_beat()
    assert "UNLINK" not in {line[0] for line in peer.asked}


def test_known_pods_are_covered_while_the_search_fails() -> None:
    world = World()
    pod, honest = Pod(world, 1).write(), world.answer
    world.must_beat()
    world.answer = lambda command: (
        PeerFailed(command.peer, command.round, "closed")
        if isinstance(command, AskPeer) and command.lane is not Lane.KNOWN_PODS
        else honest(command)
    )
    assert all(pod.write().is_covered(world.must_beat()) for _ in range(3))


def test_a_long_search_is_spread_over_beats_and_finds_the_new_pod(monkeypatch) -> None:
    monkeypatch.setattr(pod_search, "SCAN_COUNT", 4)
    world = World()
    for number in range(400):
        put(world, PodKeys(DOMAIN, "evil", f"{number:032x}").log(0), b"x")
    pod = Pod(world, 1).write()
    covered = [pod.is_covered(world.must_beat()) for _ in range(8)]
    assert (covered[0], covered[-1]) == (False, True)


def test_invented_instances_do_not_use_up_the_budget_of_others(monkeypatch) -> None:
    world = World()
    sibling = Pod(world, 1, "evil").write()
    world.must_beat()
    invented = start_pods(world, range(10, 40), "evil")
    world.must_beat()
    monkeypatch.setattr(fleet, "NEW_MAX", 3)
    invented += start_pods(world, range(40, 50), "evil")
    other = Pod(world, 2)
    for _ in range(3):
        for pod in (*invented, sibling, other):
            pod.write()
        before, made = world.issuer.fleet.verified, world.must_beat()
        assert (sibling.is_covered(made), other.is_covered(made)) == (True, True)
        assert world.issuer.fleet.verified - before <= 3 * fleet.POD_SHARES


def slow_down(world: World, ms_for_each: float) -> None:
    """Let each command to a peer and each signature take time, as on a busy machine."""
    answer, verified = world.answer, [world.issuer.fleet.verified]

    def slowly(command):
        verified.append(world.issuer.fleet.verified)
        commands = len(command.commands) if isinstance(command, AskPeer) else 0
        world.ms += round(ms_for_each * (commands + 10 * (verified[-1] - verified[-2])))
        return answer(command)

    world.answer = slowly


@pytest.fixture
def small_batches(monkeypatch) -> None:
    monkeypatch.setattr(pod_reads, "BATCH_REPORTS", 8)
    monkeypatch.setattr(nonce_reads, "FIRST_ENTRIES", 8)
    monkeypatch.setattr(nonce_reads, "BATCH_ENTRIES", 16)


@pytest.mark.usefixtures("small_batches")
def test_invented_instances_do_not_delay_a_beat_on_a_slow_machine() -> None:
    world = World()
    honest = [Pod(world, 1, "evil").write(), *start_pods(world, range(2, 8))]
    world.must_beat()
    invented = start_pods(world, range(10, 110), "evil")
    world.must_beat()
    assert world.must_beat().body.fleet.size == 107
    slow_down(world, 0.5)
    for round_ in range(4):
        for pod in (*invented, *honest):
            pod.write()
        world.must_beat()  # the reports are verified after this one
        for pod in (*invented, *honest):
            pod.write_nonce(bytes([round_]) * 16)
        for number in range(200):
            put(world, PodKeys(DOMAIN, "evil", f"{round_:02}{number:030}").report, invented[0].raw)
        began, made = world.ms + SETTING.interval_ms, world.must_beat()
        assert world.ms - began < SETTING.interval_ms
        assert all(pod.is_covered(made) for pod in honest)


@pytest.mark.usefixtures("small_batches")
def test_the_pods_of_a_large_service_take_turns_if_the_time_is_too_short_for_all() -> None:
    world = World()
    pods = start_pods(world, range(1, 101))
    world.must_beat()
    world.must_beat()
    slow_down(world, 4)
    covered = []
    for number in range(4):
        for pod in pods:
            pod.write_nonce(bytes([number]) * 16)
        made = world.must_beat()
        covered.append({pod.name for pod in pods if pod.is_covered(made)})
    assert max(map(len, covered)) < 100
    assert len(set().union(*covered)) == 100
    assert world.issuer.fleet.delay_ms > 2 * SETTING.interval_ms, "or they would be shown as silent"


def test_a_new_pod_does_not_wait_behind_the_invented_names_of_another_service(monkeypatch) -> None:
    monkeypatch.setattr(fleet, "NEW_MAX", 12)
    world = World()
    for number in range(200):
        put(world, PodKeys(DOMAIN, "evil", f"{number:032}").report, b"x")
    assert Pod(world, 1).write().is_covered(world.must_beat())
    assert world.issuer.reports.unread > 150


def test_a_flood_of_invalid_reports_is_removed_faster_than_it_could_be_verified(monkeypatch):
    monkeypatch.setattr(fleet, "NEW_MAX", 30)
    monkeypatch.setattr(pod_search, "SHORT_QUEUE", 5)
    world = World()
    sibling = Pod(world, 1, "evil").write()
    world.must_beat()
    for number in range(200):
        put(world, PodKeys(DOMAIN, "evil", f"{number:032}").report, b"x")
    others = start_pods(world, range(2, 42))
    for _ in range(12):
        made = world.must_beat()
    assert all(pod.is_covered(made) for pod in (sibling, *others))
    assert sum(key.endswith(":report") for key in world.peers[PEERS[0]].strings) == 41


def test_nonce_entries_keep_a_pod_only_while_its_report_is_recent() -> None:
    world = World()
    pod, sizes = Pod(world, 1).write(), []
    for number in range(8):
        pod.write_nonce(bytes([number]) * 16)
        sizes.append(world.must_beat().body.fleet.size)
        world.ms += 9000
    assert sizes == [1] * 7 + [0]
    world.must_beat()
    world.must_beat()
    assert pod.keys(PEERS[0]).report not in world.peers[PEERS[0]].strings
    assert pod.index() is None


def test_a_refused_scan_is_no_fault() -> None:
    world = World()
    for peer in world.peers.values():
        peer.denied = {"SCAN"}
    world.put_report(1)
    assert world.must_beat().body.fleet.size == 1
    assert world.told() == [Condition.EPOCH_ADOPTED]
    assert (world.issuer.reports.refused, world.issuer.reports.is_complete) == ([*PEERS], True)


def test_a_few_invalid_reports_do_not_cost_new_pods_of_the_service_their_reports(monkeypatch):
    """A pod writes its report only every 30 seconds."""
    monkeypatch.setattr(pod_search, "SHORT_QUEUE", 6)
    world = World()
    put(world, PodKeys(DOMAIN, "chat", "0" * 32).report, b"x")
    world.must_beat()
    pods = start_pods(world, range(1, 21))
    made = world.must_beat()
    assert all(pod.is_covered(made) for pod in pods)
