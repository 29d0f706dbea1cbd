"""The places of nonce leaves, and the index on the peers."""

from sidecar.core.issuer.events import WritePeer
from sidecar.core.issuer.instances.fleet_tree import FleetTree
from sidecar.core.log import merkle
from sidecar.core.objects import fleet_leaves, halt
from sidecar.core.peers import redis_keys
from tests.core.issuer_pods import Pod, start_pods
from tests.core.issuer_world import DOMAIN, KEY, PEERS, TRUST, Memory, World
from tests.support import builders
from tests.support.fleet_groups import encode_group


def test_a_halted_pod_loses_its_leaf_and_only_the_last_one_moves() -> None:
    world = World()
    pods = start_pods(world, range(1, 5))
    world.must_beat()
    first, *others = sorted(pods, key=Pod.index)
    scope = halt.Scope(kind="instance", value=first.name)
    world.put_order(PEERS[0], builders.order_bytes(TRUST, scope=scope))
    made = world.must_beat()
    assert not first.is_covered(made)
    assert [(pod.index(), pod.is_covered(made)) for pod in others] == [(i, True) for i in (1, 2, 0)]


def test_the_index_is_written_again_only_to_a_peer_that_has_lost_it() -> None:
    world = World()
    pod = Pod(world, 1).write()
    world.must_beat()
    world.must_beat()
    world.peers[PEERS[1]], start = Memory(), len(world.log)
    assert pod.is_covered(world.must_beat(), PEERS[1])
    index = redis_keys.index_key(DOMAIN, KEY.key_id)
    writes = [one for one in world.log[start:] if isinstance(one, WritePeer)]
    assert [one.peer for one in writes if one.commands[0][1] == index] == [PEERS[1]]


def test_a_new_beat_key_and_a_new_process_cover_the_pods_at_once() -> None:
    world = World()
    pod = Pod(world, 1).write()
    world.must_beat()
    world.let_beats_age()
    world.restart()
    assert pod.is_covered(world.must_beat())
    world.offer(builders.signer(builders.Role.BEAT, 2))
    made = world.must_beat()
    assert (made.issuer != KEY.key_id, pod.is_covered(made)) == (True, True)


def test_a_process_removes_the_index_only_after_it_has_signed() -> None:
    """Before that, it may be a replica that has to wait, and the index is that of the signer."""
    world = World()
    pod, key = Pod(world, 1).write(), redis_keys.index_key(DOMAIN, KEY.key_id)
    peer = world.peers[PEERS[0]]
    peer.hashes[key] = {"earlier": b"7"}
    world.must_beat()
    assert "earlier" in peer.hashes[key]
    assert pod.is_covered(world.must_beat())
    assert list(peer.hashes[key]) == [pod.name]


def test_groups_are_those_that_the_format_defines() -> None:
    for size in (1, 16, 17, 33, 80, 113):
        levels = merkle.levels([bytes([number]) * 32 for number in range(size)])
        tree = FleetTree((), levels, None, [b""] * size, {}, 0)
        numbers = range(fleet_leaves.group_count(size))
        assert tree.groups() == [encode_group(levels, number) for number in numbers]


def test_the_count_of_diverged_pods_follows_their_reports_and_their_end() -> None:
    world = World()
    current = {"epoch": world.here, "trust": builders.trust_ref(TRUST)}
    pods, counts = [Pod(world, number).write(epoch=None) for number in range(1, 5)], []
    for pause_ms, living in ((0, []), (0, pods[1:2]), (30_000, pods[1::2])):
        world.ms += pause_ms
        for pod in living:
            pod.write(**current)
        made = world.must_beat()
        assert all(pod.is_covered(made) for pod in living)
        counts.append((made.body.fleet.size, world.issuer.tree.diverged))
    assert counts == [(4, 4), (4, 3), (2, 0)]
