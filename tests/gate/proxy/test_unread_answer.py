"""Responses whose last bytes wait for a client that doesn't read."""

import asyncio
from contextlib import suppress
from typing import Any

from sidecar.core.reason import Reason
from tests.gate.proxy.world import Client, Received, World, decision_id, request, running

HEAD = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
# So small that several of them fit between the low and the high limit of the buffer.
PIECE = b"8000\r\n" + b"x" * 0x8000 + b"\r\n"


async def stuck_client(world: World) -> Client:
    """Return a client that reads nothing while the end of its response waits in the proxy."""
    enough = asyncio.Event()

    async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
        writer.write(HEAD)
        while not enough.is_set():
            writer.write(PIECE)
            await asyncio.sleep(0.001)
        writer.write(b"0\r\n\r\n")

    world.service.answer = answer
    client = await world.connect()
    ours: Any = client.writer.transport
    ours.pause_reading()
    client.send(request())
    await world.until(lambda: bool(world.service.received))
    [connection] = world.server._connections
    await world.until(lambda: bool(connection._unsent_bytes))
    enough.set()
    await world.until(
        lambda: connection._exchange is not None and connection._exchange._response.done
    )
    assert connection._unsent_bytes, "nothing waits, so nothing is shown"
    return client


def reads(client: Client) -> None:
    ours: Any = client.writer.transport
    ours.resume_reading()


async def test_an_unread_response_is_cut_when_the_gate_closes() -> None:
    async with running() as world:
        client = await stuck_client(world)
        world.hold()
        assert world.recorder.outcomes == [(decision_id(0), "abort", Reason.QUORUM_LOST, True, 200)]
        reads(client)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            assert not (await client.response()).complete


async def test_the_connection_continues_after_a_late_read_of_the_response() -> None:
    async with running() as world:
        client = await stuck_client(world)
        assert world.recorder.outcomes == []
        reads(client)
        assert (await client.response()).complete
        client.send(request())
        assert (await client.response()).complete
        assert [end.kind for end in world.recorder.outcomes] == ["permit", "permit"]


async def test_a_client_that_disconnects_with_an_unread_response_is_recorded() -> None:
    async with running() as world:
        client = await stuck_client(world)
        client.reset()
        await world.until(lambda: bool(world.recorder.outcomes))
        assert world.recorder.outcomes == [(decision_id(0), "abort", None, True, 0)]
