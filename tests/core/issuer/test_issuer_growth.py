"""What an issuer keeps stays level, and a large fleet does not make its writes large."""

import gc
from types import FunctionType, MethodType, ModuleType

import pytest

from sidecar.core.issuer import fleet, report_proofs
from sidecar.core.issuer.events import Condition, WritePeer
from sidecar.core.issuer.reading import pod_search
from sidecar.core.peers import redis_keys
from tests.core.issuer_pods import Pod, start_pods
from tests.core.issuer_world import DOMAIN, KEY, PEERS, World


def objects_of(root: object) -> int:
    """Return the number of references that can be reached from an object, without code."""
    seen, todo, count = {id(root)}, [root], 0
    while todo:
        for one in gc.get_referents(todo.pop()):
            count += 1
            is_code = isinstance(one, type | ModuleType | FunctionType | MethodType)
            if id(one) not in seen and not is_code:
                seen.add(id(one))
                todo.append(one)
    return count


@pytest.mark.campaign
def test_nothing_is_left_of_instances_that_come_and_go() -> None:
    world, counts = World(), []
    steady = Pod(world, 1)
    for number in range(1, 73):
        for peer in world.peers.values():  # the keys of pods expire
            peer.strings = {key: raw for key, raw in peer.strings.items() if ":pod:" not in key}
        steady.write()
        Pod(world, 100 + number, f"service-{number}").write()
        world.put_report(200 + number)
        world.ms += 14_000
        assert steady.is_covered(world.must_beat())
        if number % 24 == 0:
            counts.append(objects_of(world.issuer))
    assert min(counts[1] - counts[0], counts[2] - counts[1]) < 24, counts


def test_the_shared_account_has_a_limit_of_its_own(monkeypatch) -> None:
    monkeypatch.setattr(fleet, "HASH_INSTANCES_MAX", 2)
    world = World()
    for number in range(1, 5):
        world.put_report(number)
    pods = start_pods(world, range(10, 14))
    made = world.must_beat()
    assert (made.body.fleet.size, all(pod.is_covered(made) for pod in pods)) == (6, True)
    assert len(world.issuer.fleet.surplus["model"]) == 2
    assert "2 instances with the shared account" in world.issuer.fleet.surplus_text
    assert Condition.FLEET_FULL in world.told()


def test_a_large_index_is_repeated_in_parts(monkeypatch) -> None:
    monkeypatch.setattr(report_proofs, "FIELDS_MAX", 2)
    world, key = World(), redis_keys.index_key(DOMAIN, KEY.key_id)
    pods = start_pods(world, range(1, 6))
    world.must_beat()
    world.must_beat()
    world.peers[PEERS[0]].hashes[key].clear()
    for _ in range(3 * report_proofs.INDEX_BEATS):
        made = world.must_beat()
    assert all(pod.is_covered(made) for pod in pods)
    writes = [line for one in world.log if isinstance(one, WritePeer) for line in one.commands]
    assert max(len(line) for line in writes if line[1] == key) == 2 + 2 * 2


def test_long_searches_go_to_one_peer_in_turn_and_find_a_new_pod(monkeypatch) -> None:
    monkeypatch.setattr(pod_search, "SCAN_COUNT", 8)
    world = World()
    start_pods(world, range(1, 11))
    for _ in range(3):
        world.must_beat()
    for peer in world.peers.values():
        peer.asked.clear()
    pod = Pod(world, 20).write()
    covered = [pod.is_covered(world.must_beat()) for _ in range(6)]
    assert all(covered[2:])
    for peer in world.peers.values():
        passes = [line for line in peer.asked if line[:2] == ("SCAN", b"0") and "report" in line[3]]
        assert len(passes) == 1
