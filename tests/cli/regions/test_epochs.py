"""Epochs and files for two regions, of which one is not reached or has missed something."""

import json

import pytest

from sidecar.authority.signing import epoch_checks
from sidecar.core import canonical
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.cli.regions.two_regions import HEAD, INCOMPLETE, assert_unreached
from tests.support import builders

pytestmark = [pytest.mark.redis, pytest.mark.campaign]


def heads(operator):
    return set(operator.on_peers("GET", HEAD))


def lose_epoch(operator, sha256):
    operator.on_peers("DEL", redis_keys.epoch_key("test", sha256))


def rejoin(both):
    """Follow the manual: make the newest epoch of the east the floor of both regions."""
    draft, roots = both.folder / "next.json", both.fleet.keys(Role.ROOT, 1, 2)
    for done in (
        both.east.run("trust", "renew", "--out", draft),
        both.fleet.run("trust", "sign", draft, "--previous", both.folder / "trust.json", *roots),
        both.run("trust", "publish", draft),
    ):
        assert done.exit_code == 0, done.output


def test_a_region_that_missed_an_epoch_follows_the_next_one(both):
    both.issue()
    routes = builders.routes_bytes(9001)
    (both.folder / "missed.json").write_bytes(routes)
    with both.west.running_authority() as wait_for_epoch:
        both.east.epoch("issue", "--routes", both.folder / "missed.json")
        assert both.issue().exit_code == 0
        wait_for_epoch(3)
    blob = redis_keys.blob_key("test", canonical.digest(routes))
    assert both.west.on_peers("GET", blob) == [routes] * 3


def test_a_gap_below_the_head_is_filled(both):
    """Earlier versions wrote only the new epoch."""
    both.issue()
    both.issue()
    missed = both.newest()["sha256"]
    both.issue()
    lose_epoch(both.west, missed)
    assert both.epoch("renew").exit_code == 0
    assert all(both.on_peers("GET", redis_keys.epoch_key("test", missed)))


def test_an_epoch_brings_the_trust_document_that_it_names(both):
    both.issue()
    both.east.rotate(Role.HALT)
    assert both.issue().exit_code == 0
    assert all(both.on_peers("GET", redis_keys.trust_key("test", 2)))


@pytest.mark.parametrize("words", [("issue", "--keep"), ("renew",), ("rollback", "--to", 1)])
def test_an_epoch_that_a_region_refuses_fails_and_its_advice_completes_it(both, words):
    both.issue()
    both.issue()
    with both.west.read_only():
        result = both.epoch(*words, "-o", "json")
    assert_unreached(result, both.west)
    assert json.loads(result.stdout)["unreached"] == both.west.names
    assert len(heads(both)) == 2
    both.complete(result)
    assert (both.west.newest()["seq"], len(heads(both))) == (3, 1)


def test_one_peer_that_is_down_is_no_region(both):
    both.servers[0].stop()
    assert both.issue().exit_code == both.east.issue().exit_code == 0


def test_two_regions_that_are_reached_in_turn_do_not_get_two_epochs_with_one_number(both):
    both.issue()
    for region in (both.west, both.east):
        with region.cut_off():
            result = both.issue("--reason", region.names[0])
        assert (result.exit_code, "--force" in result.stderr) == (69, True)
        assert all(name in result.stderr for name in region.names)
    assert (both.newest()["seq"], len(heads(both))) == (1, 1)


def test_a_region_that_is_lost_during_the_signing_prevents_the_epoch(both, monkeypatch):
    def lose_region(*_arguments):
        for server in both.west.servers:
            server.stop()
        return claim(*_arguments)

    claim = epoch_checks.claim_successor
    monkeypatch.setattr(epoch_checks, "claim_successor", lose_region)
    assert (both.issue().exit_code, heads(both.east)) == (69, {None})


def test_two_commands_that_have_claimed_one_region_each_do_not_both_sign(both):
    both.issue()
    both.west.on_peers("SET", redis_keys.successor_key("test", both.newest()["sha256"]), "other")
    assert "another command is signing" in both.issue().stderr


def test_with_force_an_epoch_is_signed_for_the_region_that_answers(both):
    both.issue()
    with both.west.cut_off():
        result = both.issue("--force")
    assert_unreached(result, both.west)
    assert (both.east.newest()["seq"], both.west.newest()["seq"]) == (2, 1)
    both.complete(result)
    assert both.west.newest()["seq"] == 2


@pytest.mark.parametrize("east_count", [1, 2])
def test_two_histories_are_explained_and_a_floor_joins_them(both, east_count):
    both.issue()
    both.west.issue("--reason", "west")
    for _ in range(east_count):
        both.east.issue("--reason", "east")
    before = heads(both)
    with both.west.running_authority() as wait_for_epoch:
        for result, status in ((both.issue(), 65), (both.run("peers", "repair"), INCOMPLETE)):
            assert (result.exit_code, "docs/reference/profiles.md" in result.stderr) == (
                status,
                True,
            )
        assert heads(both) == before
        rejoin(both)
        assert both.issue().exit_code == 0
        wait_for_epoch(east_count + 2)


def test_a_region_whose_missing_epoch_no_peer_has_is_named_until_a_floor_skips_it(both):
    both.issue()
    both.east.issue()
    lost = both.newest()["sha256"]
    both.east.issue()
    lose_epoch(both, lost)
    result = both.issue()
    assert_unreached(result, both.west)
    assert "cannot follow: is at epoch 1, and no peer has epoch 2" in result.stdout
    assert both.run("peers", "repair").exit_code == INCOMPLETE
    rejoin(both)
    assert both.west.newest()["seq"] == 4


def test_a_peer_that_gets_no_epoch_because_of_two_histories_is_not_called_ok(both):
    both.issue()
    behind = both.only(both.servers[:1])
    both.west.issue("--reason", "west")
    with behind.read_only():
        both.east.issue("--reason", "east")
        both.east.issue()
    peers = json.loads(both.run("peers", "repair", "-o", "json").stdout)["peers"]
    assert "two histories" in peers[behind.names[0]]


def test_one_peer_with_a_foreign_trust_document_does_not_prevent_an_epoch(both):
    both.issue()
    both.servers[0].do("SET", redis_keys.trust_key("test", 1), builders.trust_bytes())
    result = both.issue()
    assert (result.exit_code, "has another trust version 1" in result.stdout) == (0, True)


def test_files_that_miss_a_region_fail_and_the_advice_completes_them(both):
    with both.west.cut_off():
        result = both.run("policy", "publish", both.folder / "policy.json")
    assert_unreached(result, both.west)
    both.complete(result)
    assert all(both.on_peers("GET", redis_keys.blob_key("test", canonical.digest(builders.POLICY))))
