"""Attempts to connect: their timeouts, addresses and backoff."""

import asyncio
import contextlib

import pytest

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync import redis_connector
from sidecar.runtime.sync.redis_connector import BACKOFF_MS, Connector
from sidecar.runtime.sync.resolver import Resolver
from tests.support.valkey import HOST

NOWHERE = "127.0.0.9"
LIMIT_MS = 50  # the timeout of a batch


class Server:
    """A server that accepts connections and replies to logins only on demand."""

    def __init__(self):
        self.accepted = 0
        self.tasks = []
        self.asked, self.answering = asyncio.Event(), asyncio.Event()

    async def talk(self, reader, writer):
        self.accepted += 1
        self.tasks.append(asyncio.current_task())
        with contextlib.suppress(OSError):
            await reader.read(100)
            self.asked.set()
            await self.answering.wait()
            writer.write(b"+OK\r\n")
            await reader.read(1)
        writer.transport.abort()


@pytest.fixture
async def server():
    found = Server()
    listening = await asyncio.start_server(found.talk, HOST, 0)
    found.port = listening.sockets[0].getsockname()[1]
    yield found
    found.answering.set()
    listening.close()
    await asyncio.gather(*found.tasks)
    await asyncio.sleep(0)  # the event loop closes aborted connections in its next turn


def made(port, *addresses, jitter=0.0):
    at = PeerAddress("p", "peer.test", port, password="secret")
    resolver = Resolver(at.host, port, lambda _host, _port: addresses or (HOST,))
    return Connector(at, LIMIT_MS, lambda: jitter, resolver)


async def give_up(peer, server):
    """Wait for a connection and give up when the server has got the login, as a batch would."""
    batch = asyncio.get_running_loop().create_task(peer.connect())
    await server.asked.wait()
    batch.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await batch


async def test_an_attempt_continues_after_the_batch_has_timed_out(server):
    """Over TLS, connecting can take longer than the 100 ms that an authority gives a batch."""
    peer = made(server.port)
    await give_up(peer, server)
    assert (peer.timeout_error().fault, server.accepted) == (PeerFault.TIMEOUT, 1)
    assert "does not answer the login" in peer.timeout_error().detail
    server.answering.set()
    async with asyncio.timeout(20):
        while True:
            with contextlib.suppress(PeerError):
                found = await peer.connect()
                break
            await asyncio.sleep(0)
    assert server.accepted == 1
    found.abort()


async def test_a_batch_does_not_wait_for_an_attempt_older_than_its_timeout(server):
    peer = made(server.port)
    await give_up(peer, server)
    peer._started_s -= 1  # several batches later
    for _ in range(10):
        with pytest.raises(PeerError, match="does not answer the login"):
            async with asyncio.timeout(0):  # one real wait would exceed this
                await peer.connect()
    peer.close()


async def test_all_addresses_of_a_name_are_tried_and_the_one_that_worked_comes_first(server):
    server.answering.set()
    peer = made(server.port, NOWHERE, HOST)
    (await peer.connect()).abort()
    assert await peer._resolver.addresses() == [HOST, NOWHERE]


async def test_the_error_is_that_of_the_most_advanced_address(server, monkeypatch):
    monkeypatch.setattr(redis_connector, "LOGIN_MS", LIMIT_MS)
    with pytest.raises(PeerError, match="does not answer the login"):
        await made(server.port, NOWHERE, HOST, NOWHERE).open()


async def test_the_time_for_a_tls_handshake_grows_until_a_batch_succeeds(server, monkeypatch):
    """An overloaded peer would otherwise work only on handshakes that clients have given up."""
    monkeypatch.setattr(redis_connector, "LOGIN_MS", 20)
    monkeypatch.setattr(redis_connector, "TLS_LOGIN_MAX_MS", 170)
    peer = Connector(PeerAddress("p", HOST, server.port, tls=True), 1, lambda: 0.0)
    for limit_s in (0.02, 0.16):
        peer._next_attempt_s = 0
        with pytest.raises(PeerError, match="TLS handshake"):
            await peer.connect()
        assert peer._attempt._login_s == limit_s
    assert (peer.recovery_ms, made(server.port).recovery_ms) == (170, LIMIT_MS)
    peer.on_success()
    assert peer._new_attempt()._login_s == 0.02


@pytest.mark.parametrize(("jitter", "part"), [(0.0, 1.0), (1.0, 0.5)])
def test_the_backoff_grows_to_half_a_second_with_jitter(jitter, part):
    peer = made(1, jitter=jitter)
    pauses = []
    for _ in range(10):
        peer.on_failure(PeerError(PeerFault.REFUSED, "no"))
        pauses.append(round(peer._next_attempt_s * 1000))
    assert pauses == [round(part * ms) for ms in (0, 50, 100, 200, 400, 500, 500, 500, 500, 500)]
    peer.on_success()
    peer.on_failure(PeerError(PeerFault.REFUSED, "no"))
    assert peer._next_attempt_s == 0, "the first attempt after a success starts at once"


async def test_during_the_backoff_the_last_error_is_raised_at_once(server):
    peer = made(server.port)
    for _ in BACKOFF_MS:
        peer.on_failure(PeerError(PeerFault.DENIED, "no password"))
    peer._next_attempt_s = asyncio.get_running_loop().time() + 10
    with pytest.raises(PeerError, match="no password") as caught:
        peer.connect().send(None)  # this would return if the call waited for anything
    assert caught.value.fault is PeerFault.DENIED
    assert server.accepted == 0


async def test_a_returning_peer_is_used_again_within_the_longest_backoff(server):
    server.answering.set()
    peer = made(server.port)
    peer._started_s = asyncio.get_running_loop().time()
    for _ in range(100):
        peer.on_failure(PeerError(PeerFault.REFUSED, "no"))
    assert peer._next_attempt_s - peer._started_s <= BACKOFF_MS[-1] / 1000
    async with asyncio.timeout(20):
        while True:
            with contextlib.suppress(PeerError):
                (await peer.connect()).abort()
                return
            await asyncio.sleep(0.001)


async def test_an_unused_connection_is_closed_with_the_connector(server):
    server.answering.set()
    peer = made(server.port)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0):
            await peer.connect()
    task = peer._task
    if task is not None:
        await asyncio.wait([task])
        peer.close()
        assert task.result().is_closing
