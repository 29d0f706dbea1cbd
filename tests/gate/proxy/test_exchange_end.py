"""Exchanges that are cut because the process stops."""

import asyncio

import pytest

from sidecar.core.reason import Reason
from tests.gate.proxy.streams import CHAT, STREAM_HEAD, streaming
from tests.gate.proxy.world import Received, request, running


async def test_an_event_stream_cut_at_shutdown_ends_with_an_event_that_says_why() -> None:
    async with running() as world:
        client, _ = await streaming(world)
        assert await client.chunk() == b"data: 1\n\n"
        closing = asyncio.create_task(world.server.close())
        event = await client.chunk()
        assert b"event: error\n" in event
        assert b"EG904" in event
        assert await client.ended() == b""  # without a last chunk
        await client.close()
        await closing
        [end] = world.recorder.outcomes
        assert (end.kind, end.reason, end.status) == ("abort", Reason.DRAINING, 200)
        assert world.observer.cuts == [Reason.DRAINING]


@pytest.mark.parametrize("version", ["1.0", "1.1"])
async def test_another_response_cut_at_shutdown_is_reset(version: str) -> None:
    """Without a length, a normal close would look like the end of the body."""
    async with running() as world:
        plain = version == "1.1"
        head = b"HTTP/1.1 200 OK\r\n\r\n" if plain else STREAM_HEAD
        asking = CHAT.replace(b"HTTP/1.1", b"HTTP/" + version.encode())
        client, _ = await streaming(world, head, asking=asking)
        await client.reader.readuntil(b"\n\n")
        closing = asyncio.create_task(world.server.close())
        with pytest.raises(ConnectionResetError):
            await client.reader.read()
        await closing
        [end] = world.recorder.outcomes
        assert (end.kind, end.reason) == ("abort", Reason.DRAINING)


async def test_a_request_without_a_response_at_shutdown_is_denied_with_the_reason() -> None:
    async with running() as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await asyncio.Event().wait()

        world.service.answer = answer
        client = await world.connect()
        client.send(request("GET"))
        await world.until(lambda: bool(world.service.received))
        closing = asyncio.create_task(world.server.close())
        response = await client.response()
        assert (response.status, response.reason) == (503, "EG904")
        await client.close()
        await closing
        assert world.recorder.outcomes[-1].reason is Reason.DRAINING
