"""The account on each peer decides how the follower writes its report there."""

from sidecar.core.follower import events as ev
from sidecar.core.peers import name_proof, redis_keys
from tests.core.follower.delivery.pod_rig import WHO, PodRig
from tests.core.follower.rig import HALT, PEERS, A, B, C, make_reply
from tests.support.builders import now

SHARED = ("HSET",)


def commands(pod: PodRig, peer: str) -> list[list[str]]:
    return [[write[0] for write in read.writes] for read in pod.peers[peer].asked]


def test_a_denied_write_is_repeated_the_other_way_in_the_same_round_without_a_fault() -> None:
    pod = PodRig("clock")
    pod.issue(0, bytes(32))
    ended = pod.run_round(0)
    assert (ended.faults, set(ended.results.values())) == ((), {"ok"})
    assert ended.ways == dict.fromkeys(PEERS, "pod-keys")
    assert pod.rig.lease is not None
    assert commands(pod, A) == [["HSET"], ["PSETEX", "PSETEX"]]
    keys = WHO.pod_keys("test", A)
    assert [write[1:3] for write in pod.peers[A].asked[1].writes] == [
        (keys.report, "90000"), (keys.nonce, "30000"),
    ]  # fmt: skip
    assert keys.report not in pod.peers[B].values, "each peer gets another name"


def test_each_round_has_a_new_nonce_and_the_shared_way_is_not_tried_again() -> None:
    pod, nonces = PodRig(), set()
    for number in range(5):
        pod.run_round(250 * number)
        nonces.add(pod.written()[1])
    assert len(nonces) == 5
    assert commands(pod, A)[1:] == [["PSETEX", "PSETEX"]] * 2 + [["PSETEX"]] * 3


def test_peers_in_different_ways_are_counted_in_the_next_report() -> None:
    pod = PodRig()
    pod.peers[C].permits = SHARED
    assert pod.run_round(0).ways == {A: "pod-keys", B: "pod-keys", C: "shared-keys"}
    pod.run_round(250)
    assert pod.written()[0].body.counters == {
        "pod-key-peers": 2, "shared-key-peers": 1,
        **{name_proof.counter_name(peer, WHO.pod_keys("test", peer)): 1 for peer in (A, B)},
    }  # fmt: skip


def test_an_account_may_change_back_and_forth_without_a_fault() -> None:
    pod = PodRig()
    pod.run_round(0)
    for number, permits in enumerate([SHARED, ("PSETEX",), SHARED], 1):
        pod.peers[B].permits = permits
        pod.issue(250 * number, pod.leaf())
        ended = pod.run_round(250 * number)
        assert (ended.faults, ended.results[B]) == ((), "ok")
        assert ended.ways[B] == ("shared-keys" if permits == SHARED else "pod-keys")


def test_a_full_peer_changes_no_way_and_costs_no_lease() -> None:
    pod = PodRig("clock")
    for peer in pod.peers.values():
        peer.permits, peer.is_full = ("HSET", "PSETEX"), True
    pod.issue(0, bytes(32))
    assert pod.run_round(0).faults == ()
    assert pod.rig.lease is not None
    pod.run_round(250)
    assert commands(pod, A) == [["HSET"], ["HSET"]]
    assert not any(
        redis_keys.index_key("test", "") in key for key, _ in pod.peers[A].asked[1].fields
    )


def test_an_account_that_permits_no_write_is_shown_and_asked_once_in_each_round() -> None:
    pod = PodRig("clock")
    pod.peers[A].permits = ()
    for number in range(3):
        assert pod.run_round(250 * number).ways[A] == "denied"
    assert [line[0] for line in commands(pod, A)] == ["HSET", "PSETEX", "HSET", "PSETEX"]
    pod.peers[A].permits = ("PSETEX",)
    pod.run_round(750)
    assert pod.run_round(1000).ways[A] == "pod-keys"


def test_a_halt_in_a_reply_that_denies_the_write_closes_the_gate_at_once() -> None:
    rig = PodRig("clock").rig
    rig.handle(ev.RoundDue(0.5, bytes(32)), now())
    values = make_reply(orders=[HALT])
    rig.handle(ev.PeerReplied(A, 1, values, writes_accepted=False, writes_denied=True), now())
    assert rig.gate.holds


def test_a_slow_peer_cannot_have_itself_asked_twice_in_each_round() -> None:
    pod = PodRig("clock")
    for number in range(20):
        pod.peers[A].values[pod.index_field()] = b"%d" % (16 * number)
        pod.run_round(250 * number, takes_ms=100)
    assert len(pod.peers[A].asked) == 21


def test_no_peer_is_asked_more_than_twice_in_one_round() -> None:
    pod = PodRig("clock")
    pod.peers[A].values[pod.index_field()] = b"16"  # first read after the denial
    pod.run_round(0)
    assert len(pod.peers[A].asked) == 2
