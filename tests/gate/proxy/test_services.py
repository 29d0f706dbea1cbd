"""Upstreams that close idle connections early, serve one at a time, or limit their number."""

import asyncio
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from tests.gate.proxy.world import Client, RealClock, World, made_routes, request, running
from tests.support.paths import ROOT

pytestmark = pytest.mark.campaign

UVICORN = ("uvicorn", "tests.gate.proxy.services:asgi", "--log-level", "warning", "--fd")
GUNICORN = ("gunicorn", "tests.gate.proxy.services:wsgi", "--workers", "1", "--bind")
ONE_BY_ONE = ("tests.gate.proxy.services",)
GET, POST = request("GET"), request(body=b"{}")


@asynccontextmanager
async def proxy_for(*command: str, **changes: object) -> AsyncIterator[World]:
    """Yield a proxy in front of a server. The last argument of the server is its socket."""
    with socket.create_server(("127.0.0.1", 0)) as sock:
        number = str(sock.fileno())
        last = f"fd://{number}" if command[0] == "gunicorn" else number
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", *command, last, cwd=ROOT, pass_fds=[sock.fileno()]
        )
        port = sock.getsockname()[1]
        try:
            await wait_for_response(port)
            async with running(time=RealClock(), **changes) as world:
                world.lossy = True  # the usual upstream of the world gets no request
                world.base = replace(world.base, routes=made_routes(port))
                world.open()
                world.service.port = port
                yield world
        finally:
            process.terminate()
            await process.wait()


async def wait_for_response(port: int) -> None:
    """Wait until an upstream responds to a direct connection."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"GET /health HTTP/1.0\r\nHost: a\r\n\r\n")
    assert b" 200 " in await asyncio.wait_for(reader.readline(), 20)
    writer.close()


async def ask(client: Client, data: bytes) -> int:
    client.send(data)
    return (await client.response()).status


@pytest.mark.slow
async def test_no_request_fails_because_the_upstream_closes_idle_connections() -> None:
    """Clients wait between requests for as long as the upstream keeps idle connections."""
    async with proxy_for(*UVICORN[:-1], "--timeout-keep-alive", "1", "--fd") as world:

        async def asks(number: int) -> list[int]:
            data = (GET, POST)[number % 2]
            client = await world.connect()
            statuses = []
            for _ in range(4):
                statuses.append(await ask(client, data))
                await asyncio.sleep(0.98 + number / 1000)
            return statuses

        found = await asyncio.gather(*map(asks, range(40)))
        assert found == [[200] * 4] * 40


async def test_an_upstream_with_a_connection_limit_serves_one_more_client() -> None:
    async with proxy_for(*UVICORN[:-1], "--limit-concurrency", "4", "--fd") as world:
        for _ in range(3):
            assert await ask(await world.connect(), POST) == 200
        await world.until(lambda: bool(world.server._pool.idle))
        await asyncio.sleep(0.5)
        for _ in range(2):
            assert await ask(await world.connect(), GET) == 200


@pytest.mark.parametrize("command", [GUNICORN, ONE_BY_ONE], ids=["gunicorn", "http.server"])
async def test_an_upstream_with_one_connection_at_a_time_serves_a_second_client(
    command: tuple[str, ...],
) -> None:
    async with proxy_for(*command) as world:
        assert await ask(await world.connect(), GET) == 200
        assert await ask(await world.connect(), GET) == 200


async def test_an_idle_proxy_releases_the_only_connection_of_an_upstream() -> None:
    async with proxy_for(*ONE_BY_ONE, upstream_keep_alive_ms=500) as world:
        assert await ask(await world.connect(), GET) == 200
        await wait_for_response(world.service.port)
