"""Who is left out when more instances report than an authority can hold."""

import msgspec
import pytest

from sidecar.core.issuer import fleet
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.instances.member import Member
from tests.core.issuer_pods import Pod, start_pods
from tests.core.issuer_world import FIRST, PEERS, REPORTS, World, make_epoch
from tests.support import builders


@pytest.fixture
def world(monkeypatch) -> World:
    monkeypatch.setattr(fleet, "INSTANCES_MAX", 4)
    return World()


def names(members: list[Member] | list[Pod]) -> set[str]:
    return {one.name for one in members}


def fill(world: World, service: str = "evil") -> list[Pod]:
    pods = start_pods(world, range(1, 5), service)
    world.must_beat()
    return pods


def test_a_new_pod_takes_the_place_of_the_newest_of_the_largest_service(world: World) -> None:
    *older, newest = fill(world)
    late, other = Pod(world, 5, "evil").write(), Pod(world, 6).write()
    assert other.is_covered(world.must_beat())
    assert names(world.issuer.covered) == names([*older, other])
    assert world.issuer.fleet.surplus == {"evil": sorted(names([newest, late]))}
    assert Condition.FLEET_FULL in world.told()


def test_one_peer_alone_displaces_nobody(world: World) -> None:
    pods = fill(world, "chat")
    invented = Pod(world, 5, "invented")
    for _ in range(10):
        invented.write(PEERS[:1])
        world.must_beat()
    assert names(world.issuer.covered) == names(pods)


def test_reports_in_the_hash_displace_no_pod_with_an_account(world: World) -> None:
    pods = fill(world, "chat")
    world.put_report(5)
    world.must_beat()
    assert names(world.issuer.covered) == names(pods)


def test_an_instance_that_the_epoch_lists_gets_a_place(world: World) -> None:
    """It would count as missing, and `--max-diverged` would stop the fleet."""
    listed = Pod(world, 9, "evil")
    scope = msgspec.structs.replace(FIRST.predicate.scope, instances=(listed.key.key_id,))
    world.put_epoch(make_epoch(FIRST, scope=scope, reason="one is listed"))
    fill(world)
    assert listed.write().is_covered(world.must_beat())


def test_the_surplus_in_the_hash_is_named_until_it_is_silent(world: World) -> None:
    for number in range(1, 6):
        world.put_report(number)
    assert world.must_beat().body.fleet.size == 4
    (left_out,) = world.issuer.fleet.surplus["model"]
    assert {left_out, *names(world.issuer.covered)} == {
        builders.report_body(number).instance for number in range(1, 6)
    }
    world.ms += 30_000
    world.must_beat()
    world.must_beat()
    assert (world.issuer.fleet.surplus, world.peers[PEERS[0]].hashes[REPORTS]) == ({}, {})
