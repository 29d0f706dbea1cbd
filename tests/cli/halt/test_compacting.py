"""`epochgate clear --compact`, and drills that leave room for halts, against real peers."""

import pytest

from sidecar import __version__
from sidecar.cli.halt import compacting
from sidecar.core.objects import compaction, halt
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA, INCOMPLETE, UNAVAILABLE, USAGE
from tests.cli.fleet import make_fleet
from tests.support import builders

pytestmark = pytest.mark.redis

HALTS = redis_keys.halts_key("test")


@pytest.fixture
def fleet(valkeys, tmp_path):
    return make_fleet(tmp_path, valkeys)


def stop(fleet, *more):
    return fleet.run("halt", *fleet.peers(), *fleet.keys(Role.HALT, 1), "--reason", "x", *more)


def clear(fleet, *more):
    return fleet.run("clear", *fleet.peers(), *fleet.keys(Role.RESUME, 1, 2), *more)


def held(fleet):
    return halt.NO_HALTS.union(map(halt.parse_unverified, fleet.servers[0].do("HVALS", HALTS)))


def report(fleet, build):
    raw = builders.report_bytes(1, build=build)
    for server in fleet.servers:
        server.do("HSET", redis_keys.reports_key("test"), builders.report_body(1).instance, raw)


def fill(fleet, count):
    for server in fleet.servers:
        server.do("HSET", HALTS, *(part for number in range(count) for part in (f"f{number}", "x")))


def end_a_halt(fleet):
    assert (stop(fleet).exit_code, clear(fleet).exit_code) == (0, 0)


def test_a_compaction_keeps_the_halt_in_force_and_the_list_says_where_the_others_are(fleet):
    end_a_halt(fleet)
    stop(fleet, "--scope", "model:big")
    done = clear(fleet, "--compact")
    (active,) = held(fleet).active
    assert (done.exit_code, len(held(fleet).orders)) == (0, 2)
    assert "replaced: 2" in done.stdout
    assert active.body.halt_id in done.stdout
    listed = fleet.run("halts", *fleet.peers())
    assert listed.stdout.count("in force") == 1
    assert "--governance" in listed.stderr


def test_nothing_is_signed_while_a_sidecar_is_too_old_unless_it_is_forced(fleet):
    end_a_halt(fleet)
    report(fleet, "0.3.0")
    refused = clear(fleet, "--compact")
    assert (refused.exit_code, held(fleet).compacted_by) == (BAD_DATA, None)
    assert builders.report_body(1).instance in refused.stderr
    assert clear(fleet, "--compact", "--force").exit_code == 0


def test_nothing_is_signed_without_a_read_quorum_or_an_ended_halt(fleet):
    assert clear(fleet, "--compact").exit_code == BAD_DATA
    end_a_halt(fleet)
    for server in fleet.servers[1:]:
        server.stop()
    assert (clear(fleet, "--compact").exit_code, held(fleet).compacted_by) == (UNAVAILABLE, None)


@pytest.mark.parametrize(
    "words", [("--compact", "0" * 32), ("--compact", "--quarantine"), ("--force",)]
)
def test_options_that_do_not_fit_together_are_refused(fleet, words):
    assert clear(fleet, *words).exit_code == USAGE


def test_orders_that_stay_on_the_peers_are_reported(fleet, monkeypatch):
    monkeypatch.setattr(compacting, "DELETION_S", 0.1)
    for _ in range(halt.DRILLS_KEPT // 2 + 1):
        end_a_halt(fleet)
    done = clear(fleet, "--compact")
    assert done.exit_code == INCOMPLETE
    assert "epochgate peers accounts" in done.stderr


@pytest.mark.parametrize(("build", "is_counted"), [(__version__, False), ("0.3.0", True)])
def test_a_drill_is_transient_only_if_each_sidecar_can_read_that(fleet, build, is_counted):
    report(fleet, build)
    assert stop(fleet, "--scope", "drill").exit_code == 0
    assert (len(held(fleet).orders), len(held(fleet).with_drills)) == (is_counted, 1)


def test_a_drill_of_the_halt_command_is_refused_near_the_limit_and_a_halt_is_not(fleet):
    fill(fleet, halt.ORDERS_MAX)
    assert (stop(fleet, "--scope", "drill").exit_code, stop(fleet).exit_code) == (BAD_DATA, 0)
    assert fleet.servers[0].do("HLEN", HALTS) == halt.ORDERS_MAX + 1


@pytest.mark.parametrize(("build", "is_compacted"), [(__version__, True), ("0.3.0", False)])
def test_a_clear_compacts_when_that_is_due_and_all_can_read_it(
    fleet, monkeypatch, build, is_compacted
):
    monkeypatch.setattr(compaction, "DUE_AT", 2)
    report(fleet, build)
    for _ in range(2):
        end_a_halt(fleet)
    assert held(fleet).compacted_by is None
    end_a_halt(fleet)
    assert len(held(fleet).orders) == (1 if is_compacted else 6)
