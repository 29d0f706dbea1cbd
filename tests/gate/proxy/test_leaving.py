"""Clients that disconnect before they get a response: the upstream request is aborted."""

import asyncio
import os
import socket

import pytest

from sidecar.core.reason import Reason
from tests.gate.proxy.kept import served_client
from tests.gate.proxy.streams import CHAT, streaming
from tests.gate.proxy.world import OK, Received, World, request, running

BIG = b"x" * 24_000_000  # more than the kernel buffers for an upstream that reads nothing


async def no_answer(received: Received, writer: asyncio.StreamWriter) -> None:
    await asyncio.Event().wait()


async def wait_until_closed(world: World) -> None:
    """Wait until both connections are closed, and check that there is one outcome."""
    await world.until(lambda: not world.server.connections + world.server.upstream_connections)
    assert world.observer.ends[-1] == ("gone", None, 0)
    assert [end.kind for end in world.recorder.outcomes][-1:] == ["abort"]


async def test_a_half_closed_client_counts_as_disconnected_while_it_waits() -> None:
    async with running() as world:
        world.service.answer = no_answer
        client = await world.connect()
        client.send(CHAT)
        await world.until(lambda: bool(world.service.received))
        client.writer.write_eof()
        await wait_until_closed(world)


async def test_a_half_closed_client_counts_as_disconnected_during_a_stream() -> None:
    async with running() as world:
        client, _ = await streaming(world)
        await client.chunk()
        client.writer.write_eof()
        with pytest.raises(ConnectionResetError):
            await client.reader.read()
        await wait_until_closed(world)


async def test_a_request_of_a_client_that_disconnects_at_once_never_reaches_the_upstream() -> None:
    async with running() as world:
        client = await world.connect()
        client.send(CHAT)
        client.writer.write_eof()
        await world.until(lambda: bool(world.observer.ends))
        assert world.observer.ends == [("gone", None, 0)]
        await world.until(lambda: world.server.connections == 0)
        assert world.service.total_bytes == 0
        assert world.recorder.decisions == []


async def test_a_half_closed_client_still_gets_a_denial() -> None:
    async with running() as world:
        client = await world.connect()
        client.send(request("GET", "/secret"))
        client.writer.write_eof()
        assert (await client.response()).status == 403


async def test_a_disconnect_is_noticed_while_pipelined_requests_wait() -> None:
    async with running() as world:
        world.service.answer = no_answer
        client = await world.connect()
        client.send(CHAT * 100)
        await world.until(lambda: bool(world.service.received))
        [connection] = world.server._connections
        await world.until(lambda: not connection._transport.is_reading())
        client.writer.write_eof()
        await wait_until_closed(world)


async def test_a_disconnect_is_noticed_while_the_upstream_does_not_read_the_body() -> None:
    async with running() as world:
        world.lossy = True
        world.service.take_no_body()
        client = await world.connect()
        client.send(request(body=BIG))
        [connection] = world.server._connections
        await world.until(lambda: connection._upstream_full)
        client.reset()
        await world.until(lambda: world.server.connections == 0)
        assert world.observer.ends == [("gone", None, 0)]
        assert world.server.upstream_connections == 0


async def test_with_half_close_a_half_closed_client_gets_its_response() -> None:
    async with running(half_close=True) as world:
        go_on = asyncio.Event()

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await go_on.wait()
            writer.write(OK)

        world.service.answer = answer
        client = await world.connect()
        client.send(CHAT)
        client.writer.write_eof()
        [connection] = world.server._connections
        await world.until(lambda: connection.eof)
        world.server._on_tick()
        go_on.set()
        assert (await client.response()).status == 200


async def test_with_half_close_a_full_disconnect_is_still_noticed() -> None:
    async with running(half_close=True) as world:
        world.service.answer = no_answer
        client = await world.connect()
        client.send(CHAT)
        await world.until(lambda: bool(world.service.received))
        [connection] = world.server._connections
        client.writer.write_eof()
        await world.until(lambda: connection.eof)
        client.reset()
        await wait_until_closed(world)


async def test_a_disconnect_during_a_second_attempt_has_one_outcome() -> None:
    async with running() as world:
        client, upstream = await served_client(world)
        [connection] = world.server._connections

        def leaves() -> None:
            world.recorder.before = lambda: None
            shown = upstream._transport.get_extra_info("socket")
            with socket.socket(fileno=os.dup(shown.fileno())) as sock:
                sock.shutdown(socket.SHUT_RDWR)
            asyncio.get_running_loop().call_soon(connection.eof_received)

        world.recorder.before = leaves
        client.send(CHAT)
        await world.until(lambda: len(world.recorder.outcomes) == 2)
        end = world.recorder.outcomes[-1]
        assert (end.kind, end.reason, end.sent) == ("abort", None, False)
        assert Reason.INTERNAL_ERROR not in [reason for _, reason, _ in world.observer.ends]
