"""Commands that only read do not speak for a region that they could not read."""

import json

import pytest

from sidecar.cli.cluster import first_epoch
from sidecar.core.objects.trust import Mark
from sidecar.terminal import CliError
from tests.cli.regions.two_regions import INCOMPLETE, assert_unreached

pytestmark = pytest.mark.redis


@pytest.mark.campaign
def test_wait_names_the_region_whose_reports_it_cannot_read(both):
    both.issue()
    both.east.report(epoch=Mark(seq=1, sha256=both.newest()["sha256"]))
    with both.west.cut_off():
        result = both.run("wait", "--epoch", 1, "--timeout", "200ms")
    assert result.exit_code == 124
    assert f"{', '.join(both.west.names)} may form a region that was not read" in result.stderr


def test_the_status_of_the_fleet_is_incomplete_without_a_region(both):
    words = ("status", "--fleet", "--config", both.write_config())
    with both.west.cut_off():
        result = both.fleet.run(*words, "-o", "json")
    shown = json.loads(result.stdout)
    assert (result.exit_code, shown["complete"]) == (INCOMPLETE, False)
    assert shown["unreached"] == ["p3", "p4", "p5"]
    both.east.halt()
    assert "p3 and p4 and p5: no halt" in str(both.fleet.json(*words)["problems"])


def test_an_installation_does_not_go_on_without_a_region(both):
    both.east.issue()
    with both.west.cut_off(), pytest.raises(CliError, match="may form a region"):
        first_epoch.exists(both.write_config())


def test_a_log_is_not_judged_without_its_region(both):
    with both.west.cut_off():
        result = both.run("governance", "recover")
    assert (result.exit_code, "may form a region" in result.stderr) == (69, True)


@pytest.mark.campaign
def test_a_log_that_a_region_refuses_fails_and_the_advice_completes_it(both, monkeypatch):
    monkeypatch.setattr("sidecar.cli.governance.recover.WAIT_MS", 0)
    both.issue()
    with both.east.running_authority():
        pass
    with both.west.read_only():
        result = both.run("governance", "recover")
    assert_unreached(result, both.west)
    assert "restored" in both.complete(result).stdout
    assert "intact" in both.west.run("governance", "recover").stdout
