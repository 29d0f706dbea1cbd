"""Clients that don't read their response, and connections over the limit."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest

from sidecar.core.reason import Reason
from sidecar.gate.proxy.connection_limit import DENIALS_MAX
from tests.gate.proxy.world import WAIT_S, Client, Received, World, request, running

UNREAD_MS = 10_000
BUFFER_BYTES = 64 * 1024
PROGRESS_BYTES = 8 * 1024
PIECE_BYTES = 256 * 1024  # the size of one read from the upstream
STEP_BYTES = 512 * 1024  # more than the client's kernel buffers before it acknowledges bytes
BIG_BYTES = 8 * 1024 * 1024  # far more than the kernel buffers on both sides of a connection
SETTINGS = {"unread_ms": UNREAD_MS, "buffer_bytes": BUFFER_BYTES, "progress_bytes": PROGRESS_BYTES}


async def big(received: Received, writer: asyncio.StreamWriter) -> None:
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % BIG_BYTES)
    for _ in range(BIG_BYTES // 65536):
        writer.write(b"x" * 65536)
        await writer.drain()


async def small(received: Received, writer: asyncio.StreamWriter) -> None:
    size = BUFFER_BYTES // 2
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (size, b"x" * size))


class PausedClient:
    """A client that reads only on demand."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.received = 0

    async def send(self, data: bytes) -> None:
        await asyncio.get_running_loop().sock_sendall(self.sock, data)

    async def read(self, size: int) -> None:
        """Read this number of bytes, or all until the end."""
        loop = asyncio.get_running_loop()
        until = self.received + size
        while self.received < until:
            data = await asyncio.wait_for(loop.sock_recv(self.sock, until - self.received), WAIT_S)
            if not data:
                return
            self.received += len(data)


@asynccontextmanager
async def paused_client(world: World) -> AsyncIterator[PausedClient]:
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
        sock.settimeout(0)
        await asyncio.get_running_loop().sock_connect(sock, world.where)
        yield PausedClient(sock)
    await world.until(lambda: world.server.connections == 0)


def unsent_bytes(world: World) -> int:
    """Return the number of response bytes that wait in the process."""
    return sum(one._unsent_bytes for one in world.server._connections)


async def wait_until_stuck(world: World) -> None:
    """Wait until the client's kernel takes no more of the response, and begin a new period."""
    await world.until(lambda: any(one.write_full for one in world.server._connections))
    [connection] = world.server._connections
    before, left = -1, connection._undelivered_bytes()
    while left != before:  # bytes that the kernel still takes would count as read
        await asyncio.sleep(0.05)
        before, left = left, connection._undelivered_bytes()
    connection._data_rate.begin(left, world.clock())


async def advance(world: World, ms: int) -> None:
    """Advance the clock and run the server's tick."""
    world.clock.move(ms)
    for one in world.server._connections:
        one.tick(world.clock())
    await asyncio.sleep(0)


async def test_a_client_that_reads_nothing_is_cut_and_not_counted_as_an_upstream_error() -> None:
    async with (
        running(**SETTINGS, stream_ms=UNREAD_MS // 2) as world,
        paused_client(world) as client,
    ):
        world.service.answer = big
        await client.send(request("GET"))
        await wait_until_stuck(world)
        assert unsent_bytes(world) < BUFFER_BYTES + PIECE_BYTES
        await advance(world, UNREAD_MS - 1)
        assert world.server.connections == 1
        await advance(world, 1)
        await world.until(lambda: world.server.connections == 0)
        assert world.observer.ends == [("gone", Reason.ANSWER_UNREAD, 0)]
        assert world.observer.malformed_requests == [Reason.ANSWER_UNREAD]
        with suppress(ConnectionResetError):
            await client.read(BIG_BYTES)
        assert client.received < BIG_BYTES
        await world.service_ended()


async def test_a_client_that_reads_at_the_minimum_rate_gets_the_whole_response() -> None:
    async with (
        running(**SETTINGS, stream_ms=UNREAD_MS // 2) as world,
        paused_client(world) as client,
    ):
        world.service.answer = big
        await client.send(request("GET"))
        for _ in range(4):
            await wait_until_stuck(world)
            await advance(world, UNREAD_MS - 1)
            await client.read(STEP_BYTES)
        await client.read(BIG_BYTES - 4 * STEP_BYTES)
        await world.until(lambda: world.server.in_flight == 0)
        assert [end[0] for end in world.observer.ends] == ["permit"]


@pytest.mark.parametrize("half_closed", [False, True])
async def test_an_unread_response_does_not_keep_its_connection_open(*, half_closed: bool) -> None:
    """The exchange has ended, but the end of its response is still in the write buffer."""
    settings = {**SETTINGS, "idle_ms": 5000, "linger_ms": 1000}
    async with running(**settings) as world, paused_client(world) as client:
        world.service.answer = small
        while not unsent_bytes(
            world
        ):  # responses, until one doesn't fit into the buffers of the kernel
            done = len(world.observer.ends)
            await client.send(request("GET"))
            while len(world.observer.ends) == done and not unsent_bytes(world):
                await asyncio.sleep(0.001)
        if half_closed:
            client.sock.shutdown(socket.SHUT_WR)
            await world.until(lambda: all(one.eof for one in world.server._connections))
        # The timeout for idle connections, and then the one for unread responses.
        for _ in range(5 + UNREAD_MS // 1000 + 1):
            await advance(world, 1000)
        await world.until(lambda: world.server.connections == 0)


async def test_connections_beyond_the_maximum_of_denials_are_closed_without_a_record() -> None:
    async with running(connections=1) as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await asyncio.Event().wait()

        world.service.answer = answer
        (await world.connect()).send(request("GET"))
        await world.until(lambda: bool(world.service.received))
        count = DENIALS_MAX + 50
        extra: list[Client] = [await world.connect() for _ in range(count)]
        told = [b"EG012" in await client.ended() for client in extra]
        assert sum(told) == DENIALS_MAX
        assert world.recorder.denials == [Reason.CONNECTION_LIMIT] * DENIALS_MAX
        assert world.observer.malformed_requests == [Reason.CONNECTION_LIMIT] * count
