"""A required sink, on a real sidecar with one process and with several."""

import asyncio
import json
import socket
from collections.abc import AsyncIterator
from typing import Any

import pytest

from sidecar.core.reason import Reason
from tests.audit.sinks.parts import Receiver
from tests.support.valkey import HOST
from tests.system.integration.harness import LIMIT_S, World
from tests.system.integration.reasons import produces

URL = "http://127.0.0.1:1/logs"  # the fixture `opa` replaces it
SINK = {"name": "opa", "kind": "http", "url": URL, "required": True, "maxLag": "3s"}
OUT = {"name": "out", "kind": "stdout"}
FAST = {"checkpointPeriod": "50ms", "sinks": [SINK, OUT]}


@pytest.fixture
async def opa(world: World) -> AsyncIterator[Receiver]:
    """Run the sink. While it is stopped, a bound socket keeps other tests from getting its port."""
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind((HOST, 0))
        made = Receiver()
        made.port = reservation.getsockname()[1]
        settings = world.sidecar.folder / "sidecar.yaml"
        settings.write_text(settings.read_text().replace(URL, made.url))
        await made.start()
        yield made
        await made.stop()


def received(opa: Receiver) -> list[dict[str, Any]]:
    return [event for raw in opa.bodies for event in json.loads(raw)]


async def until_copied(opa: Receiver, logs: int) -> None:
    """Wait until the sink has records of so many logs."""
    async with asyncio.timeout(LIMIT_S):
        while len({event["labels"]["origin"] for event in received(opa)}) < logs:
            await asyncio.sleep(0.005)


async def complete(world: World, opa: Receiver) -> None:
    """Expect that the sink received each log completely and in order, once the sidecar ended."""
    by_log: dict[str, list[dict[str, Any]]] = {}
    for event in received(opa):
        by_log.setdefault(event["labels"]["origin"], []).append(event["epochgate"])
    written = world.sidecar.records()
    assert {records[0]["inst"] for records in by_log.values()} == {one["inst"] for one in written}
    for records in by_log.values():
        seen = {record["seq"]: record for record in records}
        assert sorted(seen) == list(range(len(seen)))
        assert [seen[seq] for seq in sorted(seen)] == [
            record for record in written if record["inst"] == records[0]["inst"]
        ]


@produces(Reason.AUDIT_BACKPRESSURE)
@pytest.mark.sidecar(audit=FAST)
async def test_a_required_sink_that_is_down_denies_until_it_caught_up(
    world: World, opa: Receiver
) -> None:
    await world.open()
    # A connection that arrives while the receiver stops would stay open without an answer.
    await until_copied(opa, logs=1)
    await opa.stop()
    await world.until(503, "EG703")
    state = await world.state()
    assert state["sinks"]["opa"]["behind"]
    assert state["sinks"]["opa"]["why"].startswith("cannot be reached")
    assert not state["sinks"]["out"]["why"]
    await opa.start()
    await world.until(200)
    assert await asyncio.to_thread(world.sidecar.end) == 0  # the receiver has to answer meanwhile
    await complete(world, opa)
    lines = [fact for fact in world.sidecar.facts() if fact["event"] == "audit"]
    assert [line["record"] for line in lines] == world.sidecar.records()
    said = [fact["what"] for fact in world.sidecar.facts() if fact["event"] == "sink"]
    # Once more each, where the receiver's first answer came late.
    assert list(dict.fromkeys(said)) == ["failing", "behind", "sending", "caught up"]


@pytest.mark.sidecar(audit=FAST, workers=2)
async def test_a_required_sink_copies_and_holds_every_worker(world: World, opa: Receiver) -> None:
    await world.open()
    # One worker is enough for a permit, so the other may not have opened its log yet.
    await until_copied(opa, logs=3)
    await opa.stop()
    await world.until(503, "EG703")
    async with asyncio.timeout(LIMIT_S):
        while [one.get("reason") for one in (await world.state())["workers"]] != ["EG703"] * 2:
            await asyncio.sleep(0.01)
    await opa.start()
    await world.until(200)
    assert await asyncio.to_thread(world.sidecar.end) == 0  # the receiver has to answer meanwhile
    await complete(world, opa)
    assert len({event["labels"]["origin"] for event in received(opa)}) == 3
