"""Which HTTP/2 connections to upstreams a client has, and which request gets which."""

from dataclasses import replace

from h2.settings import SettingCodes

from sidecar.core import canonical
from sidecar.core.rules import routes
from sidecar.gate.proxy.http2 import frames
from tests.gate.proxy.http2.peers import over, received, running_http2
from tests.gate.proxy.http2.raw_frames import frame
from tests.gate.proxy.upstream_http2.test_connection import fill_the_socket
from tests.gate.proxy.world import request


async def connection_that_awaits_settings(world, client):
    """Send a request, and return its response and the service, which withholds its settings."""
    world.http2.is_corked = True
    call = client.request()
    await world.until(lambda: world.server.upstream_connections and world.http2.peers)
    [peer] = world.http2.peers
    await world.until(lambda: hasattr(peer, "transport"))
    world.http2.is_corked = peer.is_corked = False
    return call, peer


async def test_a_later_request_does_not_take_the_connection_that_another_waits_for():
    async with running_http2() as (world, client):
        world.http2.settings[SettingCodes.MAX_CONCURRENT_STREAMS] = 1
        first, peer = await connection_that_awaits_settings(world, client)
        peer.flush()
        second = client.request()  # arrives in the same turn as the settings
        await world.until(lambda: len(world.http2.requests) == 2 or first.is_over)
        for served in world.http2.requests:
            served.answer()
        assert [(await over(world, one)).body for one in (first, second)] == [b"ok"] * 2


async def test_a_request_gets_another_connection_if_the_new_one_begins_with_goaway():
    """Services end their connections like this when they reload, or after a maximum age."""
    async with running_http2() as (world, client):
        call, peer = await connection_that_awaits_settings(world, client)
        peer.transport.write(frame(frames.SETTINGS) + frame(frames.GOAWAY, payload=bytes(8)))
        await world.until(lambda: world.http2.requests or call.is_over)
        [served] = world.http2.requests
        served.answer()
        assert (await over(world, call)).body == b"ok"
        assert world.server.upstream_connections == 1


async def test_a_request_fails_if_two_new_connections_accept_no_stream():
    async with running_http2() as (world, client):
        world.http2.settings[SettingCodes.MAX_CONCURRENT_STREAMS] = 0
        call = await over(world, client.request())
        assert (call.headers["x-epochgate-reason"], len(world.http2.peers)) == ("EG020", 2)


async def test_a_client_with_http_1_1_has_one_connection_to_an_upstream_at_a_time():
    async with running_http2() as (world, _):
        table = routes.RouteTableBody(
            type=routes.TYPE,
            name="r",
            upstreams={
                "one": routes.UpstreamBody(host="127.0.0.1", port=world.service.port),
                "two": routes.UpstreamBody(
                    host="127.0.0.1", port=world.http2.port, protocol="http2"
                ),
            },
            routes=tuple(
                routes.RouteBody(name=name, paths=(f"/{name}",), upstream=name)
                for name in ("one", "two")
            ),
            exempt=(routes.ExemptBody(target="/health", upstream="two"),),
        )
        world.base = replace(world.base, routes=routes.parse(canonical.dump(table)))
        world.open()
        client, counts = await world.connect(), []
        for index, path in enumerate(("/two", "/health", "/two", "/one"), 1):
            client.send(request("GET", path))
            if path != "/one":
                (await received(world, index)).answer()
            assert (await client.response()).body == b"ok"
            counts.append(world.server.upstream_connections)
        assert counts == [1] * 4


async def test_a_stalled_connection_without_requests_is_closed_before_another_is_opened():
    async with running_http2() as (world, client):
        call, _, wire = await fill_the_socket(world, client)
        call.cancel()
        client.request()
        await received(world, 2)
        assert (wire.is_closed, world.server.upstream_connections) == (True, 1)
