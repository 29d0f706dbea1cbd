"""TLS connections to real servers: which are accepted, and the messages about others."""

import asyncio
import ssl
import threading
from dataclasses import replace

import pytest

from sidecar.runtime.sync.redis_client import Peer, PeerError, PeerFault
from tests.campaigns.peers import ways
from tests.campaigns.peers.ways import Scene
from tests.support.tls import Authority

pytestmark = pytest.mark.redis

SAYS = {
    ways.unknown_authority: (
        PeerFault.REFUSED,
        "unknown authority; put that authority's certificate",
    ),
    ways.other_name: (PeerFault.REFUSED, "for another name"),
    ways.expired: (PeerFault.REFUSED, "has expired; renew it"),
    ways.client_certificate: (PeerFault.CLOSED, "requires? (a|another) client certificate"),
    ways.no_tls: (PeerFault.TIMEOUT, "check that this is its TLS port"),
    ways.password: (PeerFault.DENIED, "set passwordFile"),
    ways.loading: (PeerFault.REFUSED, "still loading"),
}


@pytest.fixture
async def scene(tmp_path):
    found = await Scene(tmp_path, Authority(tmp_path), tls=True).open()
    yield found
    await found.close()
    await asyncio.sleep(0)


def address(scene):
    return replace(scene.server.address("p3"), host="127.0.0.1", port=scene.front.port)


@pytest.mark.parametrize("way", SAYS, ids=lambda way: way.__name__)
async def test_each_tls_failure_has_advice(scene, way):
    peer = Peer(address(scene), 2_000)
    assert await peer.read(("s",), (), 100, b"0") == {"s": ()}
    await way(scene)
    with pytest.raises(PeerError):  # the previous connection
        await peer.read(("s",), (), 100, b"1")
    fault, says = SAYS[way]
    with pytest.raises(PeerError, match=says) as caught:
        await peer.read(("s",), (), 100, b"2")
    assert caught.value.fault is fault
    await scene.front.fail("pass", scene.server.port)
    async with asyncio.timeout(5):
        while not peer.connected:
            try:
                await peer.read(("s",), (), 100, b"3")
            except PeerError:
                await asyncio.sleep(0.01)
    peer.close()


async def test_a_client_certificate_is_sent_to_a_peer_that_requires_one(scene, tmp_path):
    await ways.client_certificate(scene)
    cert, key = scene.ca.issue("client", "client.test")
    peer = Peer(replace(address(scene), cert_file=cert, key_file=key), 2_000)
    assert await peer.read(("s",), (), 100, b"0") == {"s": ()}
    peer.close()


async def test_repeated_tls_connections_do_not_block_the_event_loop(scene, monkeypatch):
    """A new TLS context takes 32 ms, so making one in the loop would block all other peers."""
    threads, new_context = [], ssl.SSLContext.__new__

    def note_thread(*arguments, **options):
        threads.append(threading.current_thread())
        return new_context(*arguments, **options)

    monkeypatch.setattr(ssl.SSLContext, "__new__", staticmethod(note_thread))
    peer = Peer(address(scene), 2_000)
    for number in range(10):
        assert await peer.read(("s",), (), 100, b"%d" % number) == {"s": ()}
        peer.close()
    assert len(threads) == 1
    assert threading.current_thread() not in threads
