"""Peers that are nearly full take no new policy, and still take what keeps the fleet running."""

import json

import pytest

from sidecar.core import canonical
from sidecar.core.objects.trust import Role
from tests.authority.growth.test_peer_usage import fill_memory
from tests.cli.fleet import make_fleet
from tests.support import builders

pytestmark = pytest.mark.redis


def test_a_new_policy_is_refused_but_not_a_renewal_or_a_rollback(tmp_path, valkeys):
    fleet, policy = make_fleet(tmp_path, valkeys), tmp_path / "policy.json"
    signed = (*fleet.peers(), *fleet.keys(Role.EPOCH, 1, 2), "--yes")
    issue = ("epoch", "issue", *signed, "--policy", policy, "--routes", tmp_path / "routes.json")
    fleet.json(*issue)
    fill_memory(valkeys, 3.7)
    assert fleet.json(*issue)["epoch"] == 2
    policy.write_bytes(canonical.encode(json.loads(builders.POLICY) | {"rules": []}))
    for command in (issue, ("policy", "publish", policy, *fleet.peers())):
        refused = fleet.run(*command)
        assert (refused.exit_code, "raise `maxmemory`" in refused.output) == (65, True)
    assert fleet.json("epoch", "renew", *signed)["epoch"] == 3
    assert "warning: peer" in fleet.run(*issue, "--force").output
    assert fleet.json("epoch", "rollback", *signed)["epoch"] == 5
