"""Halts, clears and drills for two regions, of which one is not reached or has missed something."""

import json

import pytest

from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.cli.operator_session import NEW
from tests.cli.regions.two_regions import HALTS, HEAD, INCOMPLETE, assert_unreached

pytestmark = pytest.mark.redis


def halt_id(result):
    return result.stdout.split()[1]


@pytest.mark.parametrize("fault", ["cut_off", "read_only"])
def test_a_halt_that_misses_a_region_fails_and_its_advice_completes_it(both, fault):
    with getattr(both.west, fault)():
        result = both.halt("model:big")
    assert_unreached(result, both.west)
    assert "only in the regions that were reached" in result.stdout
    assert (both.east.in_force(), both.west.in_force()) == (["big"], [])
    both.complete(result)
    assert both.west.in_force() == ["big"]
    assert both.on_peers("HLEN", HALTS) == [1] * 6


def test_json_names_the_peers_of_a_configuration_with_two_regions(both):
    config = both.write_config()
    for server in both.west.servers[:2]:
        server.stop()
    words = ("halt", "--config", config, "--reason", "x", *both.fleet.keys(Role.HALT, 1))
    result = both.fleet.run(*words, "-o", "json")
    shown = json.loads(result.stdout)
    assert (result.exit_code, shown["unreached"]) == (INCOMPLETE, ["p3", "p4"])
    assert shown["complete_with"] == f"epochgate peers repair --config {config}"


def test_one_peer_that_is_down_is_no_region(both):
    both.servers[0].stop()
    for operator in (both, both.east):
        halted = operator.halt()
        assert halted.exit_code == operator.clear(halt_id(halted)).exit_code == 0


def test_a_halt_brings_the_trust_document_that_names_its_key(both):
    both.east.rotate(Role.HALT)
    assert both.halt("model:big", keys=NEW[:1]).exit_code == 0
    assert all(both.on_peers("GET", redis_keys.trust_key("test", 2)))
    assert both.west.in_force() == ["big"]


def test_a_region_with_an_old_route_table_cannot_refuse_a_halt_alone(both):
    both.issue()
    with both.west.cut_off():
        assert_unreached(both.halt("route:only-in-the-west"), both.west)


def test_a_clear_that_misses_a_region_fails_and_its_advice_completes_it(both):
    halted = halt_id(both.halt("model:big"))
    with both.west.cut_off():
        unnamed, result = both.clear(), both.clear(halted)
    assert (unnamed.exit_code, "may form a region" in unnamed.stderr) == (69, True)
    assert_unreached(result, both.west)
    assert (both.east.in_force(), both.west.in_force()) == ([], ["big"])
    both.complete(result)
    assert both.west.in_force() == []


def test_a_clear_brings_its_halt_and_the_other_halts_and_epochs_that_a_region_lacks(both):
    both.issue()
    ended = halt_id(both.east.halt("model:ended"))
    both.east.halt("model:stays")
    both.east.issue()
    assert both.clear(ended).exit_code == 0
    assert both.west.in_force() == ["stays"]
    assert both.on_peers("HLEN", HALTS) == [3] * 6
    assert len(set(both.on_peers("GET", HEAD))) == 1


def test_halts_does_not_speak_for_a_region_that_is_unread_or_lacks_a_halt(both):
    both.east.halt("model:big")
    with both.west.cut_off():
        unread = both.run("halts")
    assert (unread.exit_code, "in force" in unread.stdout) == (INCOMPLETE, True)
    assert all(name in unread.stderr for name in both.west.names)
    assert_unreached(lacking := both.run("halts"), both.west)
    both.complete(lacking)
    assert both.in_force() == ["big"]


def test_a_drill_that_misses_a_region_is_not_ok(both):
    words = ("halt-check", "--timeout", "200ms", *both.fleet.keys(Role.HALT, 1), "-o", "json")
    with both.west.read_only():
        result = both.run(*words)
    assert_unreached(result, both.west)
    shown = json.loads(result.stdout)
    assert (shown["ok"], shown["unreached"]) == (False, both.west.names)
    assert shown["complete_with"].startswith("epochgate halt-check ")


def test_a_repair_that_misses_a_peer_says_so(both):
    both.east.halt()
    both.servers[-1].stop()
    result = both.run("peers", "repair")
    assert (result.exit_code, both.names[-1] in result.stderr) == (INCOMPLETE, True)
    assert both.only(both.servers[:-1]).on_peers("HLEN", HALTS) == [1] * 5


def test_a_region_that_missed_a_clear_and_its_compaction_catches_up(both):
    for scope in ("model:one", "model:two"):
        both.east.clear(halt_id(both.halt(scope)))
    assert both.east.clear("--compact").exit_code == 0
    assert sorted(both.west.in_force()) == ["one", "two"]
    assert both.run("peers", "repair").exit_code == 0
    assert both.east.in_force() == both.west.in_force() == []
    assert both.run("check", "--only", "regions").exit_code == 0
