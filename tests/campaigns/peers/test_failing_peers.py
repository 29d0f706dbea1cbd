"""No request is denied while one of three peers fails, or while all peers change their password.

`python -m tests.campaigns.peers` runs all ways of failing; these tests run some of them side by
side.
"""

import asyncio

import pytest

from tests.campaigns.peers import ways
from tests.campaigns.peers.fleet import Fleet
from tests.campaigns.peers.run import LEASES, run
from tests.support.valkey import HOST, ValkeyServer
from tests.system.integration.harness import Service

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

TTL_MS = 4_000  # that of the other fleets
# Each way with whether its peers use TLS.
SOME_WAYS = (
    (ways.unreachable, True),
    (ways.name_hangs, True),
    (ways.closing, True),
    (ways.password, False),
)


async def test_a_failing_peer_costs_no_request(tmp_path):
    results = await run(tmp_path, SOME_WAYS)
    assert [result for result in results if not result.served] == []
    assert all(result.beats >= LEASES for result in results)


async def test_a_rotated_password_costs_no_request(tmp_path):
    """Add the new password, replace the file, remove the old one, and close all connections."""
    servers = [
        ValkeyServer(tmp_path / f"peer-{number}", {"requirepass": "old"}) for number in range(3)
    ]
    secret = tmp_path / "password"
    secret.write_text("old")
    service = Service()
    await service.start()
    fleet = None
    try:
        peers = []
        for number, server in enumerate(servers):
            server.client_arguments = lambda: {"password": "old"}
            server.start()
            url = f"redis://{HOST}:{server.port}/0"
            peers.append({"id": f"p{number}", "url": url, "passwordFile": str(secret)})
        (tmp_path / "fleet").mkdir()
        fleet = Fleet(tmp_path / "fleet", "rotation", peers, service.port, ttl_ms=TTL_MS)
        await fleet.start()
        async with asyncio.TaskGroup() as tasks:
            asking = tasks.create_task(fleet.ask(LEASES * TTL_MS / 1000))
            for server in servers:
                server.do("ACL", "SETUSER", "default", ">new")
            (tmp_path / "next").write_text("new")
            (tmp_path / "next").replace(secret)
            for server in servers:
                server.client_arguments = lambda: {"password": "new"}
                server.do("ACL", "SETUSER", "default", "<old")
                server.do("CLIENT", "KILL", "TYPE", "normal")
                server.do("CLIENT", "KILL", "TYPE", "pubsub")
        assert set(asking.result()) == {"200"}
        shown = (await fleet.state())["peers"]
        assert [peer["result"] for peer in shown.values()] == ["ok"] * 3
    finally:
        if fleet is not None:
            fleet.stop()
        for server in servers:
            server.stop()
        await service.close()
