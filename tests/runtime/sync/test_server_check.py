"""A peer that is too old, a replica or a part of a cluster is named at the first connection."""

import asyncio
from contextlib import closing

import pytest

from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync import server_check
from sidecar.runtime.sync.redis_client import Peer
from tests.support.valkey import HOST

# Redis 8 lists its modules in arrays that are nested more deeply than any other reply.
MODULES = b"$7\r\nmodules\r\n*1\r\n*2\r\n$4\r\nargs\r\n*0\r\n"


def hello(**fields):
    words = [word.encode() for pair in fields.items() for word in pair]
    values = b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    return b"*%d\r\n" % (len(words) + 2) + values + MODULES


@pytest.mark.parametrize(
    ("reply", "says"),
    [
        (hello(version="7.0.0", mode="standalone", role="master"), None),
        (hello(version="10.1.0"), None),
        (hello(version="6.2.14"), "version '6.2.14'; use Redis 7.0 or newer"),
        (hello(version="8.0.1", mode="cluster"), "mode 'cluster'"),
        (hello(version="8.0.1", role="replica"), "replica"),
        (b"-ERR unknown command `HELLO`\r\n", "use Redis 7.0 or newer"),
    ],
)
async def test_an_unsupported_server_is_named(reply, says):
    async def talk(reader, writer):
        await reader.readuntil(b"tag\r\n")
        writer.write(reply + b"$3\r\ntag\r\n")
        writer.close()

    async with await asyncio.start_server(talk, HOST, 0) as server:
        address = PeerAddress("p", HOST, server.sockets[0].getsockname()[1])
        with closing(Peer(address, 5000)) as peer:
            problem = server_check.find_problem(await peer.hello(b"tag"))
    assert problem is None if says is None else says in problem


@pytest.mark.redis
async def test_an_account_without_permissions_learns_that_a_peer_is_a_replica(
    make_valkey, monkeypatch
):
    monkeypatch.setattr(server_check, "PAUSE_S", 0.001)
    server, primary = make_valkey({}), make_valkey({})
    server.do("ACL", "SETUSER", "pod", "on", ">pw", "-@all", "+echo")
    peer = Peer(PeerAddress("p", HOST, server.port, username="pod", password="pw"), 5000)
    warnings = []
    await peer.write([], b"tag")
    await server_check.check_server(peer, warnings.append)
    assert warnings == []
    server.do("REPLICAOF", HOST, primary.port)
    await server_check.check_server(peer, warnings.append)
    peer.close()
    assert warnings == ["the peer is a replica of another server; use independent servers"]
