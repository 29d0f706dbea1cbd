"""An exchange passes its phases in order, and never goes on after its end."""

import pytest

from sidecar.gate.proxy.phase import CONNECTING, ENDED, RELAYING
from tests.gate.proxy.http2.peers import over, received, running_http2


async def test_an_exchange_connects_relays_and_stays_ended():
    async with running_http2() as (world, client):
        world.http2.is_corked = True
        stream = client.request()
        await world.until(lambda: world.http2.peers and world.server.in_flight)
        [connection] = world.server._connections
        exchange = connection._streams[stream.id]._exchange
        assert (exchange._phase, exchange.sent) == (CONNECTING, False)
        await world.until(lambda: hasattr(world.http2.peers[0], "transport"))
        world.http2.peers[0].is_corked = False
        world.http2.peers[0].flush()
        at_service = await received(world)
        assert (exchange._phase, exchange.sent) == (RELAYING, True)
        at_service.answer()
        await over(world, stream)
        assert (exchange._phase, exchange.sent) == (ENDED, False)
        with pytest.raises(RuntimeError, match="has ended"):
            exchange.on_upstream_connected()
        assert len(world.http2.requests) == 1
