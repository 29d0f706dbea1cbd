"""The process that follows the peers: what it logs, records and shows."""

import asyncio

import pytest

from tests.system.integration.harness import HOST, LIMIT_S, World


@pytest.mark.short_lease
async def test_state_changes_are_logged_and_recorded_once(world: World) -> None:
    await world.open()
    await world.hand.stop()
    await world.until(503, "EG102")
    async with asyncio.timeout(10):
        while not any(fact.get("to") == "contained" for fact in world.sidecar.facts()):
            await asyncio.sleep(0.01)
    world.sidecar.end()
    logged = [
        (fact["from"], fact["to"])
        for fact in world.sidecar.facts()
        if fact["event"] == "gate_state"
    ]
    recorded = [
        (line["detail"]["from"], line["detail"]["to"])
        for line in world.sidecar.records()
        if line["type"] == "transition"
    ]
    assert ("running", "contained") in logged
    assert ("running", "contained") in recorded
    assert recorded[-1] == ("contained", "draining")
    assert [line["type"] for line in world.sidecar.records()][-1] == "stop"


async def scrape(world: World) -> dict[str, str]:
    url = f"http://{HOST}:{world.sidecar.status}/metrics"
    async with world.session.get(url) as response:
        lines = (await response.text()).splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


async def test_metrics_count_what_happened(world: World) -> None:
    await world.open()
    await world.ask()
    await world.ask("/admin")
    permitted = 'epochgate_decisions_total{decision="permit",reason="none"}'
    values = await scrape(world)
    async with asyncio.timeout(LIMIT_S):  # a request is counted when it has ended
        while float(values[permitted]) != sum(world.sidecar.permits().values()):
            await asyncio.sleep(0.05)
            values = await scrape(world)
    assert float(values['epochgate_decisions_total{decision="deny",reason="EG302"}']) == 1
    assert float(values['epochgate_gate_state{state="running"}']) == 1
    assert float(values["epochgate_epoch_number"]) == 1
    assert float(values['epochgate_peer_up{peer="p1"}']) == 1
