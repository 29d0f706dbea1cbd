"""A lease by nonce needs a leaf with one of the sidecar's own reports and nonces."""

import pytest

from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.epoch import Telemetry
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.delivery.pod_rig import ISSUER, WHO, PodRig
from tests.core.follower.rig import FIRST, FIRST_RAW, TRUST, A, B, C, beat, make_objects
from tests.support import builders, covering
from tests.support.builders import now

WORTH_NS = 4000 * NS_PER_MS * 998_000 // 1_000_000  # what is left of a ttl at the nonce
STRANGER = "5" * 64  # somebody else's report
JUNK = b"j" * 16


@pytest.fixture
def pod() -> PodRig:
    made = PodRig()
    made.run_round(0)
    return made


def counts_from(pod: PodRig, ms: int) -> bool:
    return pod.rig.lease is not None and pod.rig.lease.deadline == now(ms).boot + WORTH_NS


def test_a_lease_counts_from_when_the_nonce_was_drawn(pod: PodRig) -> None:
    pod.issue(2900, pod.leaf(), index=37)
    assert pod.run_round(3000).faults == ()
    assert counts_from(pod, 0)


def test_a_nonce_that_is_written_again_keeps_its_time(pod: PodRig) -> None:
    pod.run_round(250)
    first = pod.written()
    pod.run_round(450)  # as after a hint
    assert pod.written() == first
    pod.issue(460, pod.leaf())
    pod.run_round(470)
    assert counts_from(pod, 250)


@pytest.mark.parametrize(("report_at", "nonce_at"), [(0, 10), (10, 4)])
def test_a_nonce_counts_with_another_recent_report(report_at: int, nonce_at: int) -> None:
    pod, written = PodRig(), []
    for number in range(11):
        pod.run_round(250 * number)
        written.append(pod.written())
    pod.issue(2600, fleet_leaves.leaf_hash(written[report_at][0].sha256, written[nonce_at][1]))
    pod.run_round(2750)
    assert counts_from(pod, 250 * nonce_at)


def test_a_repeated_nonce_counts_from_its_first_use(pod: PodRig) -> None:
    old = fleet_leaves.leaf_hash(pod.written()[0].sha256, bytes(16))
    for number in range(1, 41):
        pod.run_round(250 * number, nonce=bytes(32) if number in {1, 40} else b"")
    pod.issue(300, old)
    pod.run_round(10_250)
    assert pod.rig.lease is None


def test_the_own_nonce_with_the_report_of_another_pod_gives_no_lease(pod: PodRig) -> None:
    """A peer could copy the nonce of a halted instance into the entry of one that is covered."""
    pod.issue(100, fleet_leaves.leaf_hash(STRANGER, pod.written()[1]))
    assert Reason.NONCE_MISSING in pod.run_round(250).faults
    assert pod.rig.lease is None


def test_the_own_report_with_a_nonce_that_a_peer_made_up_gives_no_lease(pod: PodRig) -> None:
    pod.issue(100, fleet_leaves.leaf_hash(pod.written()[0].sha256, JUNK))
    pod.run_round(250)
    assert pod.rig.lease is None


def test_a_group_with_the_own_leaf_from_another_tree_gives_no_lease(pod: PodRig) -> None:
    pod.issue(100, pod.leaf())
    group = pod.peers[A].values[pod.group_field(0)]
    pod.issue(110, bytes(32))
    for peer in pod.peers.values():
        peer.values[pod.group_field(0)] = group
    pod.run_round(250)
    assert pod.rig.lease is None


def test_a_leaf_that_moves_to_another_group_is_found_in_the_same_round(pod: PodRig) -> None:
    for number, index in enumerate([39, 20, 3], 1):
        pod.issue(250 * number - 10, pod.leaf(), index)
        assert pod.run_round(250 * number).faults == ()
        assert counts_from(pod, 250 * (number - 1))


@pytest.mark.parametrize("lie", [b"20", b"999999999", b"-1", b"\xff" * 100])
def test_a_wrong_index_on_one_peer_misleads_no_read_of_another(pod: PodRig, lie: bytes) -> None:
    for number in (1, 2):
        pod.issue(250 * number - 10, pod.leaf())
        pod.peers[A].values[pod.index_field()] = lie
        pod.run_round(250 * number)
        assert counts_from(pod, 250 * (number - 1))
    assert len(pod.peers[B].asked) == 5


def test_a_leaf_is_also_looked_for_on_peers_in_the_shared_way() -> None:
    pod = PodRig()
    pod.peers[B].permits = pod.peers[C].permits = ("HSET",)
    pod.run_round(0)
    pod.issue(100, pod.leaf())
    pod.peers[A].values.clear()
    pod.run_round(250)
    assert counts_from(pod, 0)


def serve_proof(pod: PodRig, ms: int, sha256: str, peers: tuple[str, ...]) -> None:
    """Write a beat with the leaf of the shared way to all peers, and its proof to some."""
    pod.seq += 1
    raw = beat(FIRST, pod.seq, ms, fleet=covering.fleet([sha256]))
    proof = covering.proof(builders.open_beat(raw, TRUST).sha256, [sha256], sha256)
    field = redis_keys.field_name(redis_keys.proofs_key("test", ISSUER), WHO.instance)
    for name, peer in pod.peers.items():
        peer.values[redis_keys.beat_key("test", ISSUER)] = raw
        if name in peers:
            peer.values[field] = proof


def test_the_proof_of_the_shared_way_counts_in_both_ways(pod: PodRig) -> None:
    serve_proof(pod, 100, pod.written()[0].sha256, (A, B, C))
    pod.run_round(250)
    assert counts_from(pod, 0)


# -- acknowledged reports


def test_a_new_nonce_with_an_old_report_acknowledges_only_the_old_report() -> None:
    raw = builders.epoch_bytes(TRUST, telemetry=Telemetry(max_unacked_ms=1000, max_diverged=None))
    pod = PodRig(objects=make_objects(FIRST_RAW, raw))
    pod.epoch = builders.make_epoch(
        TRUST, telemetry=Telemetry(max_unacked_ms=1000, max_diverged=None)
    )
    pod.run_round(0)
    first, faults = pod.written()[0], []
    for ms in (500, 1000, 1500):
        pod.issue(ms - 10, fleet_leaves.leaf_hash(first.sha256, pod.written()[1]))
        faults.append(pod.run_round(ms).faults)
    assert faults == [(), (), (Reason.TELEMETRY_UNACKED,)]
    pod.issue(1600, pod.leaf())
    pod.peers[A].is_full = pod.peers[B].is_full = True
    assert pod.run_round(1750).faults == (Reason.TELEMETRY_BACKPRESSURE,)


def test_a_leaf_with_an_older_report_than_before_is_a_fault(pod: PodRig) -> None:
    first = pod.written()[0]
    pod.run_round(250)
    pod.issue(300, pod.leaf())
    pod.run_round(500)
    pod.issue(600, fleet_leaves.leaf_hash(first.sha256, pod.written()[1]))
    assert pod.run_round(750).faults == (Reason.TELEMETRY_GAP,)


def test_one_peer_cannot_cause_a_mismatch_by_repeating_the_proof_of_another(pod: PodRig) -> None:
    pod.issue(100, pod.leaf())
    pod.run_round(250)
    serve_proof(pod, 300, STRANGER, (A,))
    assert not any(Reason.REPORT_MISMATCH in pod.run_round(ms).faults for ms in (500, 750, 1000))
    serve_proof(pod, 1100, STRANGER, (A, B))
    assert Reason.REPORT_MISMATCH in pod.run_round(1250).faults


def faults_with_own_key_holding(pod: PodRig, raw: bytes, ms: int) -> set[Reason]:
    """Run two rounds without a leaf, in which somebody writes over the report on one peer."""
    faults: set[Reason] = set()
    for at in (ms, ms + 250):
        pod.issue(at - 10, fleet_leaves.leaf_hash(STRANGER, JUNK))
        pod.peers[A].values[WHO.pod_keys("test", A).report] = raw
        faults |= set(pod.run_round(at).faults)
    return faults


def report_with_lease(process: PodRig, ms: int) -> report.Report:
    process.run_round(ms)
    process.issue(ms + 10, process.leaf())
    process.run_round(ms + 250)
    process.run_round(ms + 500)
    assert process.written()[0].body.beat is not None
    return process.written()[0]


@pytest.mark.parametrize("boot_id", ["cd" * 16, WHO.boot_id])
def test_another_process_with_the_same_key_is_a_mismatch(pod: PodRig, boot_id: str) -> None:
    report_with_lease(pod, 250)
    twin = PodRig(who=covering.identity(boot_id=boot_id))
    twin.seq = pod.seq
    raw = report_with_lease(twin, 300).raw
    assert Reason.REPORT_MISMATCH in faults_with_own_key_holding(pod, raw, 1000)
    assert Reason.REPORT_MISMATCH not in faults_with_own_key_holding(pod, raw, 1500), "a replay"


def test_nothing_that_a_peer_has_seen_or_can_make_is_a_mismatch() -> None:
    previous, other = (
        PodRig(who=covering.identity(boot_id="cd" * 16)),
        PodRig(who=covering.identity(2)),
    )
    pod = PodRig()
    pod.seq, other.seq = 1, 10
    raws = [report_with_lease(process, 0).raw for process in (previous, other, pod)]
    for number, raw in enumerate([*raws, b"junk", raws[0][:-9] + b'AAAAA"}]}']):
        faults = faults_with_own_key_holding(pod, raw, 1000 + 500 * number)
        assert faults <= {Reason.NONCE_MISSING, Reason.QUORUM_LOST}
    assert pod.conflicts == []
