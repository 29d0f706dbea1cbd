"""Trust documents for two regions, of which one is not reached or has missed something."""

import pytest

from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.cli.regions.two_regions import HALTS, HEAD, Regions, assert_unreached

pytestmark = pytest.mark.redis


@pytest.fixture
def both(make_valkey, tmp_path):
    return Regions(tmp_path, [make_valkey() for _ in range(6)])


def signed_draft(operator, name, *words):
    file = operator.folder / name
    drafted = operator.run("trust", "renew", "--out", file, *words)
    previous = ("--previous", operator.folder / "trust.json", *operator.fleet.peers()[2:])
    signed = operator.fleet.run(
        "trust", "sign", file, *previous, *operator.fleet.keys(Role.ROOT, 1, 2)
    )
    assert drafted.exit_code == signed.exit_code == 0, drafted.output + signed.output
    return file


def documents(operator, version):
    return operator.on_peers("GET", redis_keys.trust_key("test", version))


def test_a_document_brings_the_earlier_versions_and_what_its_floors_name(both):
    both.issue()
    both.east.run("trust", "publish", signed_draft(both.east, "2.json"))
    both.east.issue()
    both.east.halt("model:big")
    assert both.run("trust", "publish", signed_draft(both, "3.json")).exit_code == 0
    assert all(documents(both, 2))
    assert len(set(both.on_peers("GET", HEAD))) == 1
    assert both.on_peers("HLEN", HALTS) == [1] * 6


def test_a_new_version_needs_force_while_a_region_is_not_read(both):
    both.issue()
    file = signed_draft(both, "2.json")
    with both.west.cut_off():
        refused = both.run("trust", "publish", file)
        assert (refused.exit_code, documents(both.east, 2)) == (69, [None] * 3)
        forced = both.run("trust", "publish", file, "--force")
    assert_unreached(forced, both.west)
    both.complete(forced)
    assert all(documents(both, 2))


def test_a_draft_says_that_a_region_was_not_read(both):
    both.issue()
    with both.west.cut_off():
        shown = both.json("trust", "renew", "--out", both.folder / "2.json")
    assert any("may form a region" in warning for warning in shown["warnings"])


def test_another_document_with_the_same_version_in_one_region_is_not_overwritten(both):
    both.issue()
    east, west = signed_draft(both, "east.json"), signed_draft(both, "west.json", "--expires", "9d")
    both.east.run("trust", "publish", east)
    both.west.run("trust", "publish", west)
    (both.folder / "trust.json").write_bytes(east.read_bytes())
    for result in (both.run("trust", "publish", east), both.issue()):
        assert (result.exit_code, "has another trust version 2" in result.stderr) == (65, True)
    assert documents(both.west, 2) == [west.read_bytes()] * 3
