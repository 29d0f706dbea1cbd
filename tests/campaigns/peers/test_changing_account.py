"""A real sidecar keeps its lease by nonce while its account changes on one peer after the other."""

import json
import urllib.request
from pathlib import Path
from typing import Any

import pytest

from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet, running
from sidecar.deployment.local_fleet.sidecar import Sidecar
from sidecar.deployment.scaffold import accounts

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

DOMAIN, SERVICE = "changing", configuration.SERVICE
POD, SHARED = "pod-keys", "shared-keys"
BEATS = 6  # leases to wait for in each step


def read_state(sidecar: Sidecar) -> dict[str, Any]:
    with urllib.request.urlopen(f"{sidecar.status_url}/v1/state", timeout=5) as response:
        return json.load(response)


def wait_for_leases(sidecar: Sidecar, *ways: str) -> None:
    """Wait until the sidecar writes in these ways, and gets several new leases that way."""
    beats: set[str] = set()

    def is_done() -> bool:
        state = read_state(sidecar)
        shown = tuple(peer.get("writes") for _, peer in sorted(state["peers"].items()))
        if state["lease"] and shown == ways:
            beats.add(json.dumps(state["lease"]["beat"]))
        return len(beats) >= BEATS

    sidecar.wait_for(f"leases with {ways}", is_done)


def test_the_gate_stays_open_while_the_account_changes_peer_by_peer(tmp_path: Path) -> None:
    timing = Timing(ttl=4000, skew=250, interval=200, publish=100, poll=100, timeout=300)
    fleet = Fleet(tmp_path, DOMAIN, timing, has_accounts=True)
    changes = {"workers": 2, "sync": {"freshness": "nonce"}, "audit": {"checkpointPeriod": "200ms"}}
    sidecar = fleet.add_sidecar("pod", changes)
    fleet.prepare()
    with running(fleet):
        fleet.start()
        fleet.wait_for_beat()
        sidecar.start()
        sidecar.wait_until_listening()
        wait_for_leases(sidecar, POD, POD, POD)
        first = fleet.peers[0]
        sidecar.wait_for("three logs", lambda: len(first.client.keys("*:pod:*:log:[012]")) == 3)

        name = accounts.service_username(DOMAIN, SERVICE)
        password = accounts.read_password(tmp_path / accounts.service_password_file(SERVICE))
        for ways, rule in (
            ((SHARED, POD), accounts.account_rule(DOMAIN, accounts.READER, password, name)),
            ((POD, SHARED), accounts.service_rule(DOMAIN, SERVICE, password)),
        ):
            for count, peer in enumerate(fleet.peers, 1):
                peer.set_account(rule)
                if count == 2:  # as `ACL LOAD` does in Redis 7.0
                    peer.client.client_kill_filter(user=name)
                wait_for_leases(sidecar, *[ways[0]] * count, *[ways[1]] * (3 - count))
        assert len(first.hash(redis_keys.heads_key(DOMAIN))) == 3

        facts = [fact for fact in sidecar.facts() if "worker" not in fact]
        states = [fact["to"] for fact in facts if fact.get("event") == "gate_state"]
        assert states[-1] == "running"
        assert states.count("running") == 1
        assert not any("EG50" in line or "checkpoint_replaced" in line for line in sidecar.lines())
