"""`epochgate check` with the peers of two regions."""

import json

import pytest

from tests.cli.regions.two_regions import Regions

pytestmark = pytest.mark.redis


@pytest.fixture
def both(make_valkey, tmp_path):
    return Regions(tmp_path, [make_valkey() for _ in range(6)])


def findings(result):
    return [(one["check"], one["result"]) for one in json.loads(result.stdout)["findings"]]


def test_check_is_not_ok_while_a_region_is_unread_or_behind(both):
    both.issue()
    words = ("check", "--only", "epoch", "-o", "json")
    assert findings(both.run(*words)) == [("epoch", "ok")]
    with both.west.cut_off():
        assert findings(both.run(*words)) == [("regions", "failed"), ("epoch", "skipped")]
        assert findings(both.run("check", "--only", "quorum", "-o", "json")) == [
            ("quorum", "failed")
        ]
    both.east.issue()
    behind = both.run(*words)
    assert (behind.exit_code, "no epoch 2" in behind.stdout) == (1, True)
    both.run("peers", "repair")
    assert findings(both.run("check", "--only", "regions", "-o", "json")) == [("regions", "ok")]
