"""The pool of upstream connections."""

import asyncio

from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.upstream.connection import UpstreamConnection  # noqa: TC001
from tests.gate.proxy.kept import open_upstream, served_client
from tests.gate.proxy.world import request, running


async def test_a_warm_connection_is_used_once_and_replaced() -> None:
    async with running(warm_connections=2) as world:
        pool, address, upstream = await open_upstream(world)
        await world.until(lambda: len(pool._warm[address]) == 2)
        one, other = pool.acquire(address), pool.acquire(address)
        assert one is not None
        assert other is not None
        assert len({id(one), id(other), id(upstream)}) == 3
        for item in (one, other, upstream):
            item.abort()
        await world.until(lambda: pool.count == 2)


async def test_new_routes_close_warm_connections() -> None:
    async with running(warm_connections=2) as world:
        pool, address, upstream = await open_upstream(world)
        upstream.abort()
        await world.until(lambda: pool.count == 2)
        pool.clear()
        assert pool.acquire(address) is None
        await world.until(lambda: pool.count == 0)


async def test_a_failed_connection_attempt_passes_none_to_the_waiter() -> None:
    async with running() as world:
        await world.service.close()
        made: asyncio.Future[UpstreamConnection | None] = asyncio.get_running_loop().create_future()
        world.server._pool.connect(
            Address("local", "127.0.0.1", world.service.port), made.set_result
        )
        assert await made is None


async def test_idle_connections_are_evicted_for_another_client() -> None:
    """An upstream may serve only a few connections at a time."""
    async with running() as world:
        _, upstream = await served_client(world)
        world.clock.move(250)
        await world.until(lambda: bool(world.server._pool.idle))
        assert not upstream.lost
        assert (await world.ask(request("GET"))).status == 200
        assert upstream.lost
        assert world.server.upstream_connections == 1


async def test_a_connection_that_was_just_used_is_not_evicted() -> None:
    async with running() as world:
        _, upstream = await served_client(world)
        world.clock.move(249)
        world.server._on_tick()
        assert (await world.ask(request("GET"))).status == 200
        assert not upstream.lost


async def test_a_connection_is_not_kept_if_its_request_was_denied_meanwhile() -> None:
    async with running() as world:
        client = await world.connect()
        await world.until(lambda: world.server.connections == 1)
        [connection] = world.server._connections
        connection.data_received(request("GET"))
        world.hold()  # while the upstream connection is opened
        assert (await client.response()).status == 503
        await world.until(lambda: world.server.upstream_connections == 0)
        assert world.service.total_bytes == 0
