"""The server: draining, counting and stopping."""

import asyncio

from tests.gate.proxy.world import HOUR_MS, OK, Received, request, running


async def test_a_stopping_server_finishes_running_exchanges_and_accepts_no_connections() -> None:
    async with running() as world:
        go_on = asyncio.Event()

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await go_on.wait()
            writer.write(OK)

        world.service.answer = answer
        idle, busy = await world.connect(), await world.connect()
        busy.send(request("GET"))
        await world.until(lambda: bool(world.service.received))
        world.server.stop_accepting()
        assert await idle.ended() == b""
        assert not await world.server.wait_idle(20)
        go_on.set()
        response = await busy.response()
        assert (response.status, response.headers[b"connection"]) == (200, b"close")
        assert await world.server.wait_idle(5000)
        try:
            await world.connect()
        except ConnectionRefusedError:
            return
        raise AssertionError("a draining server took a connection")


async def test_a_draining_server_still_serves_but_closes_connections() -> None:
    async with running() as world:
        kept = await world.connect()
        kept.send(request("GET"))
        assert b"connection" not in (await kept.response()).headers
        world.server.begin_drain()
        for client in (kept, await world.connect()):
            client.send(request("GET"))
            response = await client.response()
            assert (response.status, response.headers[b"connection"]) == (200, b"close")
            assert await client.ended() == b""


async def test_a_draining_server_closes_connections_after_denials() -> None:
    async with running() as world:
        client = await world.connect()
        world.server.begin_drain()
        client.send(request("GET", "/secret"))
        response = await client.response()
        assert (response.status, response.headers[b"connection"]) == (403, b"close")
        assert await client.ended() == b""


async def test_a_connection_stays_open_for_one_request_if_its_response_began_before_the_drain() -> (
    None
):
    """The client could have sent its next request already, because nothing told it not to."""
    async with running() as world:
        go_on = asyncio.Event()

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.write(OK[:-1])
            await go_on.wait()
            writer.write(OK[-1:])

        world.service.answer = answer
        client = await world.connect()
        client.send(request("GET"))
        status, headers = await client.head()
        assert (status, b"connection" in headers) == (200, False)
        world.server.begin_drain()
        go_on.set()
        assert await client.reader.readexactly(2) == b"ok"
        client.send(request("GET"))
        response = await client.response()
        assert (response.status, response.headers[b"connection"]) == (200, b"close")


async def test_running_exchanges_and_open_connections_are_counted() -> None:
    async with running(warm_connections=1) as world:
        assert (world.server.connections, world.server.in_flight) == (0, 0)
        await world.ask(request("GET"))
        assert (world.server.connections, world.server.in_flight) == (1, 0)
        # One of them is a warm connection.
        await world.until(lambda: world.server.upstream_connections == 2)


async def test_close_cuts_the_remaining_exchanges() -> None:
    async with running() as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await asyncio.Event().wait()

        world.service.answer = answer
        client = await world.connect()
        client.send(request("GET"))
        await world.until(lambda: bool(world.service.received))
        await world.server.close()
        assert b"EG904" in await client.ended()


async def test_a_silent_stream_is_cut_when_the_lease_expires() -> None:
    async with running() as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n: a\n\n")

        world.service.answer = answer
        client = await world.connect()
        client.send(request("GET"))
        await client.head()
        await client.chunk()
        world.clock.move(HOUR_MS)
        world.server._on_lease_expiry()  # the event loop calls it when the lease expires
        assert b"EG102" in await client.chunk()


async def test_a_snapshot_from_before_the_start_is_used() -> None:
    async with running() as world:
        world.hold()
        assert (await world.ask(request("GET"))).status == 503


async def test_timers_run_only_while_a_client_is_connected() -> None:
    async with running() as world:
        server = world.server
        for _ in range(2):
            assert (server._tick_timer, server._expiry_timer) == (None, None)
            client = await world.connect()
            await world.until(lambda: server.connections == 1)
            assert None not in (server._tick_timer, server._expiry_timer)
            await client.close()
            await world.until(lambda: server.connections == 0)
            server._on_tick()
