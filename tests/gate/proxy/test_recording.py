"""Strict recording and receipts, as clients see them."""

import asyncio
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.reason import Reason
from sidecar.core.rules import audit_policy, policy
from sidecar.core.rules.profile import BASELINE
from tests.gate.proxy.streams import CHAT
from tests.gate.proxy.world import Client, Received, World, answer_ok, made_policy, request, running

EXEMPT = ("exempt", None, 200)
RECEIPT = b"epochgate/test/pod-1 0 bGVhZg=="


def publish_recording(world: World, **audit: Any) -> None:
    """Publish a policy with these recording settings."""
    body = canonical.load(made_policy().raw, policy.PolicyBody, policy.MAX_BYTES)
    said = msgspec.structs.replace(body, audit=audit_policy.AuditPolicyBody(**audit))
    world.base = replace(world.base, policy=policy.parse(canonical.dump(said)))
    world.open()


async def client_with_response(world: World) -> Client:
    """Return a client whose response from the upstream has reached the proxy's kernel.

    Another client is served meanwhile, so that the proxy had time to relay the response.
    """
    done = asyncio.Event()

    async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
        await answer_ok(received, writer)
        await writer.drain()
        done.set()

    world.service.answer = answer
    client = await world.connect()
    client.send(CHAT)
    await done.wait()
    assert (await world.ask(request("GET", "/health"))).status == 200
    return client


async def test_under_strict_recording_the_response_waits_for_the_disk() -> None:
    async with running() as world:
        publish_recording(world, durability="strict")
        client = await client_with_response(world)
        assert world.observer.ends == [EXEMPT]
        [let_go] = world.recorder.awaited
        let_go()
        response = await client.response()
        assert (response.status, response.body, response.complete) == (200, b"ok", True)
        assert world.observer.ends == [EXEMPT, ("permit", None, 200)]


async def test_a_profile_can_demand_strict_recording() -> None:
    async with running() as world:
        publish_recording(world, durability="group")
        world.base = replace(world.base, profile=replace(BASELINE, strict=True))
        world.open()
        client = await client_with_response(world)
        [let_go] = world.recorder.awaited
        let_go()
        assert (await client.response()).complete


async def test_a_client_that_reads_again_does_not_resume_a_response_that_waits_for_the_disk() -> (
    None
):
    async with running() as world:
        publish_recording(world, durability="strict")
        client = await client_with_response(world)
        for connection in world.server._connections:
            connection.resume_writing()
        assert (await world.ask(request("GET", "/health"))).status == 200
        assert world.observer.ends == [EXEMPT, EXEMPT]
        world.recorder.awaited[0]()
        assert (await client.response()).status == 200


async def test_a_response_that_waits_for_the_disk_is_replaced_if_the_gate_closes() -> None:
    """The same happens if the disk fails. Nothing of the upstream's response is relayed."""
    async with running() as world:
        publish_recording(world, durability="strict")
        client = await client_with_response(world)
        world.hold(Reason.AUDIT_UNWRITABLE)
        response = await client.response()
        assert response.headers[b"x-epochgate-reason"] == b"EG702"
        world.recorder.awaited[0]()  # too late, and without an effect
        assert world.observer.ends == [EXEMPT, ("cut", Reason.AUDIT_UNWRITABLE, 503)]


async def test_without_strict_recording_nothing_waits_for_the_disk() -> None:
    async with running() as world:
        publish_recording(world, durability="group")
        assert (await world.ask(CHAT)).status == 200
        assert world.recorder.awaited == []


@pytest.mark.parametrize("path", ["/v1/chat", "/secret"])
async def test_a_response_has_a_receipt_if_the_policy_demands_it(path: str) -> None:
    async with running() as world:
        publish_recording(world, receipts=True)
        world.recorder.receipts["0123456789abcdef-0"] = RECEIPT
        response = await world.ask(request("GET", path))
        assert response.headers[b"x-epochgate-receipt"] == RECEIPT
        assert response.status == (200 if path == "/v1/chat" else 403)


async def test_a_response_without_a_receipt_has_no_such_header() -> None:
    async with running() as world:
        publish_recording(world, receipts=True)
        for path in ("/v1/chat", "/secret"):
            response = await world.ask(request("GET", path))
            assert b"x-epochgate-receipt" not in response.headers
