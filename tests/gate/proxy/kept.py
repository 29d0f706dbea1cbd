"""Helpers for upstream connections that have carried a request and are kept open."""

import asyncio
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.upstream.connection import UpstreamConnection
from sidecar.gate.proxy.upstream.pool import UpstreamPool
from tests.gate.proxy.world import Client, World, request


async def open_upstream(world: World) -> tuple[UpstreamPool, Address, UpstreamConnection]:
    pool = world.server._pool
    address = Address("local", "127.0.0.1", world.service.port)
    made: asyncio.Future[UpstreamConnection | None] = asyncio.get_running_loop().create_future()
    pool.connect(address, made.set_result)
    upstream = await made
    assert upstream is not None
    return pool, address, upstream


async def served_client(world: World) -> tuple[Client, UpstreamConnection]:
    """Return a client that has got a response, and its upstream connection."""
    client = await world.connect()
    client.send(request("GET"))
    assert (await client.response()).status == 200
    [upstream] = [one._upstream for one in world.server._connections if one._upstream]
    return client, upstream


@contextmanager
def upstream_socket(world: World) -> Iterator[socket.socket]:
    """Yield the upstream's socket of the newest connection. The event loop stands still."""
    shown = world.service.writers[-1].get_extra_info("socket")
    with socket.socket(fileno=os.dup(shown.fileno())) as sock:
        yield sock
