"""Hints arrive on the connection of the batches, and no trouble with them fails a read."""

import asyncio
import shutil
from contextlib import suppress

import pytest

from sidecar.core.peers import redis_keys
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync import subscription
from sidecar.runtime.sync.redis_client import Peer, PeerError, PeerFault
from tests.support import valkey as servers

pytestmark = pytest.mark.redis

MAX_BYTES = 4 * 1024 * 1024
MESSAGE = b">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$0\r\n\r\n"


class Client:
    """A peer that listens to the channel `c`."""

    def __init__(self, server, address=None):
        self.server, self.tags = server, 0
        self.peer = Peer(address or server.address(), 5000)
        self.hints = []
        self.peer.listen("c", self.hints.append)

    async def read(self, strings=("s",), hashes=()):
        """Read, and then wait for the steps of the subscription that follow."""
        self.tags += 1
        values = await self.peer.read(strings, hashes, MAX_BYTES, b"%d" % self.tags)
        async with asyncio.timeout(10):
            while self.peer._pipeline._batches:
                await asyncio.sleep(0)
        return values

    @property
    def connections(self):
        return self.peer._pipeline.connections

    @property
    def is_subscribed(self):
        return self.server.do("PUBSUB", "NUMSUB", "c")[1] == 1


@pytest.fixture
async def client(valkey):
    made = Client(valkey)
    yield made
    made.peer.close()


@pytest.mark.parametrize("server", ["valkey", "redis-server"])
async def test_hints_and_batches_share_one_connection(server, make_valkey, monkeypatch):
    if server != "valkey":
        path = shutil.which(server) or pytest.skip("needs redis-server")
        monkeypatch.setattr(servers, "valkey_server", lambda: path)
    client = Client(make_valkey())
    await client.read()
    assert client.server.do("PUBLISH", "c", "content") == 1
    assert await client.read(("s",), ("h",)) == {"s": (), "h": ()}
    assert client.hints == [b"content"]
    assert b"version" in await client.peer.hello(b"hello")
    assert client.connections == 1
    client.server.do("CLIENT", "KILL", "TYPE", "pubsub")
    with pytest.raises(PeerError):
        await client.read()
    await client.read()
    assert (client.connections, client.is_subscribed) == (2, True)
    client.peer.close()


async def test_a_refused_subscription_is_tried_again_only_after_a_pause(client):
    client.server.do("ACL", "SETUSER", "default", "-subscribe")
    for _ in range(5):
        assert await client.read() == {"s": ()}
    assert client.server.do("INFO", "commandstats")["cmdstat_subscribe"]["rejected_calls"] == 1
    client.server.do("ACL", "SETUSER", "default", "+subscribe")
    client.peer._subscription._paused_until_s = 0
    await client.read()
    assert (client.connections, client.is_subscribed) == (1, True)


@pytest.mark.parametrize("refusal", [b"-NOPROTO unsupported protocol version\r\n", None])
async def test_a_server_without_version_3_is_only_polled(refusal):
    """Some proxies close the connection when they get a command that they don't know."""
    commands, talks = [], []

    async def talk(reader, writer):
        talks.append(asyncio.current_task())
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                commands.append((await reader.readuntil(b"ECHO\r\n")).split()[2])
                tag = await reader.readline() + await reader.readline()
                if commands[-1] == b"HELLO" and refusal is None:
                    break
                writer.write((refusal if commands[-1] == b"HELLO" else b"$-1\r\n") + tag)
        writer.close()

    async with await asyncio.start_server(talk, servers.HOST, 0) as server:
        client = Client(None, PeerAddress("p", *server.sockets[0].getsockname()))
        for _ in range(3):
            assert await client.read() == {"s": ()}
        client.peer.close()
        await asyncio.wait(talks)
    assert commands == [b"GET", b"HELLO", b"GET", b"GET"]


async def test_large_replies_are_read_although_subscribers_may_get_only_small_ones(client):
    """With the shipped limit, the peer would close the connection for a large policy."""
    client.server.do("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 256kb 10")
    blob, large = redis_keys.blob_key("d", "0"), b"x" * 1_100_000
    client.server.do("SET", blob, large)
    client.server.do("HSET", "h", "f", large)
    await client.read()
    assert await client.read((blob,)) == {blob: (large,)}
    assert (client.connections, client.is_subscribed) == (1, True)
    with pytest.raises(PeerError):  # nothing has told yet that there are so many orders
        await client.read((), ("h",))
    for _ in range(2):
        await client.read()
        assert await client.read((), ("h",)) == {"h": (large,)}
    assert (client.connections, client.is_subscribed) == (2, True)


async def test_a_peer_that_sends_too_many_hints_is_unsubscribed_and_still_read(client):
    await client.read()
    client.peer._pipeline._connection.data_received(MESSAGE * (subscription.HINTS_MAX + 1))
    assert await client.read() == {"s": ()}
    assert (client.connections, client.is_subscribed) == (1, False)
    client.peer._pipeline._connection.data_received(MESSAGE)
    with pytest.raises(PeerError, match="without a subscription"):
        await client.read()


async def test_a_flood_of_hints_closes_the_connection(client):
    await client.read()
    client.peer._pipeline._connection.data_received(MESSAGE * (subscription.FLOOD_HINTS + 1))
    await client.read()
    assert (client.connections, client.is_subscribed) == (2, False)


async def test_a_long_message_fails_one_read_and_pauses_the_subscription(client):
    await client.read()
    client.server.do("PUBLISH", "c", "x" * 5000)
    with pytest.raises(PeerError) as caught:
        await client.read()
    assert caught.value.fault is PeerFault.OVERSIZE
    await client.read()
    assert not client.is_subscribed
