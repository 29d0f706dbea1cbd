"""A real sidecar with a client that is only ever denied."""

import asyncio
import json

import pytest

from tests.campaigns.upgrade import releases
from tests.support.valkey import HOST, free_port
from tests.system.integration.harness import LIMIT_S
from tests.system.integration.test_audit_space import command

SMALL = {"segmentSize": "64KiB", "diskBudget": "768KiB"}
FLOOD = 800  # with a record for each, these denials need more than the budget
LONG = "x" * 500


async def send(port, request):
    reader, writer = await asyncio.open_connection(HOST, port)
    writer.write(request.encode())
    head = await reader.readuntil(b"\r\n\r\n")
    writer.close()
    await writer.wait_closed()
    return head.decode()


async def flood(port, header=""):
    """Send requests with ever new paths; return the number of responses with a decision ID."""
    request = "GET /admin/{}/{} HTTP/1.1\r\nhost: a\r\n{}\r\n"
    async with asyncio.timeout(2 * LIMIT_S):
        heads = [await send(port, request.format(one, LONG, header)) for one in range(FLOOD)]
    assert all("x-epochgate-decision: deny" in head and "EG708" not in head for head in heads)
    return sum("x-epochgate-decision-id" in head for head in heads)


def denials(world):
    """Return how many denials have a record, and how many were counted."""
    records = world.sidecar.records()
    gaps = [one["detail"] for one in records if one["type"] == "gap"]
    counted = sum(count for gap in gaps for count in gap["denied"].values())
    return sum(one.get("decision") == "deny" for one in records), counted


@pytest.mark.sidecar(audit=SMALL)
async def test_denials_beyond_their_share_are_counted_also_after_a_restart(world, tmp_path):
    await world.open()
    before, _ = denials(world)
    with_id = await flood(world.sidecar.inbound)
    assert 50 < with_id < FLOOD / 4
    assert (await world.ask())[0] == 200
    assert world.sidecar.end() == 0
    assert denials(world) == (before + with_id, FLOOD - with_id)

    await world.open()
    assert await flood(world.sidecar.inbound, "no colon\r\n") < 5
    assert (await world.ask())[0] == 200
    assert world.sidecar.end() == 0
    recorded, counted = denials(world)
    stats = json.loads(await command(world, "audit", "stats", "state/audit", "-o", "json"))
    assert (stats["ended"]["deny"], stats["counted_denials"]) == (recorded + counted, counted)
    first = releases.released(releases.FIRST, tmp_path)
    await command(world, "audit", "verify", "state/audit", release=first)


@pytest.mark.sidecar(audit=SMALL, workers=2)
async def test_a_flood_during_a_halt_does_not_keep_the_workers_closed(world):
    await world.open()
    order = world.hand.order()
    world.hand.put_order(order)
    await world.until(503, "EG901")
    assert await flood(world.sidecar.inbound) + await flood(world.sidecar.inbound) < FLOOD
    audit = (await world.state())["audit"]
    assert (audit["low_space_logs"], audit["full_logs"]) == (0, 0)


@pytest.mark.sidecar(audit=SMALL, listen={"authz": {"http": f"{HOST}:{free_port()}"}})
async def test_denials_through_external_authorization_have_the_same_share(world):
    await world.open()
    port = int((await world.state())["authz"]["http"].rpartition(":")[2])
    assert await flood(port) < FLOOD / 2
    assert (await world.ask())[0] == 200
