"""Bytes of a request that wait because the upstream reads slowly. They may leave too late."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

from sidecar.core.reason import Reason
from sidecar.gate.proxy.upstream.connection import UpstreamConnection
from tests.gate.proxy.world import (
    HOUR_MS,
    OK,
    Client,
    World,
    decision_id,
    made_routes,
    request,
    running,
)

BODY = b"x" * 60_000  # several times the size of the small buffers below
EXPIRED = Reason.LEASE_EXPIRED


class Slow:
    """An upstream with a small buffer that reads only on demand."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock

    def take(self, most_bytes: int = 2**20) -> bytes:
        """Read what has arrived."""
        taken = b""
        while len(taken) < most_bytes:
            try:
                data = self.sock.recv(most_bytes - len(taken))
            except (BlockingIOError, ConnectionError):
                break
            if not data:
                break
            taken += data
        return taken

    async def take_until_end(self) -> bytes:
        """Read everything until the end."""
        taken, loop = b"", asyncio.get_running_loop()
        try:
            while data := await loop.sock_recv(self.sock, 2**20):
                taken += data
        except ConnectionError:
            pass
        return taken


@asynccontextmanager
async def waiting(world: World) -> AsyncIterator[tuple[Client, Slow, UpstreamConnection]]:
    """Yield an exchange whose request body was read from the client but waits for the upstream."""
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        listening.settimeout(0)
        world.lossy = True
        world.base = replace(world.base, routes=made_routes(listening.getsockname()[1]))
        world.open()
        client = await world.connect()
        client.send(request(headers=f"Content-Length: {len(BODY)}\r\n"))
        behind, _ = await asyncio.wait_for(loop.sock_accept(listening), 5)
        with behind:
            [connection] = world.server._connections
            await world.until(lambda: bool(connection._upstream and connection._upstream._busy))
            upstream = connection._upstream
            assert upstream is not None
            sock: Any = upstream._transport.get_extra_info("socket")
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
            client.send(BODY)
            await world.until(lambda: upstream.full)
            tick = world.server._tick_timer
            assert tick is not None
            tick.cancel()  # the tick would record when bytes have left
            yield client, Slow(behind), upstream


def left(upstream: UpstreamConnection) -> int:
    return upstream._transport.get_write_buffer_size()


async def test_bytes_sent_after_the_lease_are_recorded_as_late() -> None:
    async with running(warm_connections=0) as world, waiting(world) as (client, service, _):
        world.clock.move(HOUR_MS)
        await service.take_until_end()
        assert (await client.response()).reason == "EG102"
        assert world.recorder.outcomes == [(decision_id(0), "late", EXPIRED, True, 503)]
        assert world.observer.ends[-1][0] == "late"


async def test_bytes_sent_at_an_unknown_time_are_recorded_as_late() -> None:
    async with running(warm_connections=0) as world, waiting(world) as (_, service, upstream):
        before = left(upstream)
        world.clock.move(HOUR_MS)

        def some() -> bool:
            service.take(1024)
            return left(upstream) < before

        await world.until(some)
        assert upstream.full
        world.server._recheck_exchanges(world.gate.snapshot)
        assert world.recorder.outcomes == [(decision_id(0), "late", EXPIRED, True, 503)]


async def test_bytes_that_were_never_sent_are_not_late() -> None:
    async with running(warm_connections=0) as world, waiting(world):
        [connection] = world.server._connections
        connection.tick(world.clock())
        world.clock.move(HOUR_MS)
        world.server._recheck_exchanges(world.gate.snapshot)
        assert world.recorder.outcomes == [(decision_id(0), "abort", EXPIRED, True, 503)]


async def test_bytes_sent_in_time_are_not_late() -> None:
    async with running(warm_connections=0) as world, waiting(world) as (client, service, upstream):
        taken = b""

        def all_left() -> bool:
            nonlocal taken
            taken += service.take()
            return not upstream.full

        await world.until(all_left)
        world.clock.move(HOUR_MS)
        world.server._recheck_exchanges(world.gate.snapshot)
        assert (await client.response()).reason == "EG102"
        assert [end.kind for end in world.recorder.outcomes] == ["abort"]


async def test_buffered_bytes_are_dropped_when_the_gate_closes_after_the_response() -> None:
    async with running(warm_connections=0) as world, waiting(world) as (client, service, _):
        service.sock.send(OK)
        assert (await client.response()).status == 200
        world.hold()
        assert len(await service.take_until_end()) < len(BODY)
        assert [end.kind for end in world.recorder.outcomes] == ["permit"]
