"""What a subscriber hears when an order is published, with real servers."""

from functools import partial

import pytest
import redis

from sidecar.authority.signing import order_delivery
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.peer_failures import OK
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders

pytestmark = pytest.mark.redis

TRUST = builders.make_trust()
HALT = builders.make_order(TRUST)
CHANNEL, ORDERS = redis_keys.push_channel(TRUST.domain), redis_keys.halts_key(TRUST.domain)


async def publish(server, order):
    """Return the result of the peer, and all hints that it has sent."""
    address = server.address("p")
    peer = Peer(address, 5000)
    with redis.Redis(address.host, address.port) as client, client.pubsub() as subscriber:
        subscriber.subscribe(CHANNEL)
        assert subscriber.get_message(timeout=5)["type"] == "subscribe"
        results = await order_delivery.publish_order([peer], TRUST, order)
        peer.close()
        client.publish(CHANNEL, b"end")
        read = partial(subscriber.get_message, timeout=5)
        return results["p"], list(iter(lambda: read()["data"], b"end"))


async def test_the_hint_for_a_halt_contains_it(valkey):
    assert await publish(valkey, HALT) == (OK, [HALT.raw])
    assert valkey.do("HVALS", ORDERS) == [HALT.raw]


async def test_the_hint_for_a_clear_is_empty(valkey):
    clear = builders.make_order(TRUST, number=2, clears=HALT.body.halt_id)
    assert await publish(valkey, clear) == (OK, [b""])


async def test_a_halt_that_is_too_long_for_a_hint_gets_an_empty_one(valkey, monkeypatch):
    monkeypatch.setattr(order_delivery, "HINTED_MAX_BYTES", len(HALT.raw) - 1)
    assert await publish(valkey, HALT) == (OK, [b""])


async def test_a_halt_that_the_peer_refuses_reaches_no_sidecar(valkey):
    valkey.do("SET", ORDERS, "no hash")
    result, hints = await publish(valkey, HALT)
    assert (result != OK, hints) == (True, [])


async def test_a_halt_counts_as_stored_if_only_its_hint_is_refused(valkey):
    valkey.do("ACL", "SETUSER", "default", "-publish")
    peer = Peer(valkey.address("p"), 5000)
    assert await order_delivery.publish_order([peer], TRUST, HALT) == {"p": OK}
    peer.close()


def test_the_longest_hint_fits_the_limit_of_the_first_release():
    channel = redis_keys.push_channel("d" * 63)
    assert len("message") + len(channel) + order_delivery.HINTED_MAX_BYTES <= 4096
