"""A whole sidecar, seen from outside: restarts, exempt targets, streams and epochs."""

import asyncio
import signal

import aiohttp
import msgspec
import pytest

from sidecar.core.objects.epoch import Activation
from sidecar.core.peers import high_water_marks
from tests.support import builders
from tests.system.integration.harness import World


@pytest.mark.short_lease
async def test_exempt_targets_pass_while_contained_and_across_a_restart(world: World) -> None:
    """Otherwise, Kubernetes would restart GPU pods when the authority is down."""
    await world.open()
    await world.hand.stop()
    await world.until(503, "EG102")
    url = world.sidecar.url + "/health"
    async with world.session.get(url) as response:
        assert (response.status, response.headers["x-epochgate-decision"]) == (200, "exempt")
    world.sidecar.end(signal.SIGKILL)
    await world.sidecar.start()
    async with world.session.get(world.sidecar.url + "/health") as response:
        assert response.status == 200
    async with world.session.get(world.sidecar.url + "/health?x=1") as response:
        assert response.status == 503
    assert world.service.exempt == 2


async def test_a_restart_needs_a_beat_newer_than_the_stored_mark(world: World) -> None:
    await world.open()
    await world.hand.stop()
    issuer = builders.signer(builders.Role.BEAT, 1).key_id
    path = world.sidecar.folder / "state" / "marks.json"
    async with asyncio.timeout(10):
        while (
            high_water_marks.decode(path.read_bytes(), "test").beats[issuer].seq != world.hand.seq
        ):
            await asyncio.sleep(0.01)
    world.sidecar.end(signal.SIGKILL)
    await world.sidecar.start()
    async with asyncio.timeout(10):
        while (await world.state())["reason"] == "EG905":
            await asyncio.sleep(0.01)
    assert (await world.ask())[:2] == (503, "EG101")
    world.hand.start()
    await world.until(200)


async def test_unreadable_marks_close_the_gate_without_a_crash(world: World) -> None:
    """Another build wrote them, with a form of the route table that this build does not know."""
    await world.open()
    world.sidecar.end()
    path = world.sidecar.folder / "state" / "marks.json"
    kept = high_water_marks.decode(path.read_bytes(), world.hand.trust.domain)
    path.write_bytes(high_water_marks.encode(msgspec.structs.replace(kept, routes="{}")))
    await world.sidecar.start()
    assert (await world.ask())[:2] == (503, "EG405")


async def test_a_trust_document_older_than_the_marks_keeps_the_gate_closed(
    world: World,
) -> None:
    """Otherwise, rolling back a deployment would undo a revocation without a signature."""
    await world.open()
    world.sidecar.end()
    path = world.sidecar.folder / "state" / "marks.json"
    kept = high_water_marks.decode(path.read_bytes(), world.hand.trust.domain)
    newer = msgspec.structs.replace(kept.trust, version=kept.trust.version + 1)
    path.write_bytes(high_water_marks.encode(msgspec.structs.replace(kept, trust=newer)))
    await world.sidecar.start()
    assert (await world.ask())[:2] == (503, "EG607")


@pytest.mark.short_lease
async def test_a_running_stream_is_cut_at_the_deadline_with_an_error_event(world: World) -> None:
    await world.open()
    body = {"model": "m", "stream": True, "max_tokens": 1000}
    async with world.session.post(world.sidecar.url + "/v1/chat/completions", json=body) as answer:
        await answer.content.readline()
        await world.hand.stop()
        rest = b""
        with pytest.raises(aiohttp.ClientPayloadError):
            while True:
                rest += await answer.content.readany()
    assert b"event: error" in rest
    assert b"EG102" in rest
    assert b"[DONE]" not in rest


async def test_a_new_epoch_changes_the_policy_under_load(world: World) -> None:
    await world.open()
    nothing = builders.canonical.encode(
        {"_type": builders.policy.TYPE, "name": "none", "rules": []}
    )
    world.hand.put_epoch(
        policy=nothing, routes=world.routes,
        activation=Activation(mode="immediate", supersedes=True),
    )  # fmt: skip
    await world.until(403, "EG204")
    assert (await world.state())["epoch"]["seq"] == 2
