"""A connection is opened to an IP address, and its certificate is checked against the host name."""

import asyncio
import socket
import ssl

import pytest

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.runtime.sync import redis_connection
from tests.support.tls import Authority, TlsServer
from tests.support.valkey import HOST

pytestmark = pytest.mark.redis


async def test_replies_arrive_in_the_order_of_the_commands(valkey):
    made = await redis_connection.open_connection(
        await redis_connection.connect_socket(HOST, valkey.port), None, ""
    )
    try:
        await made.log_in((), 3)
        commands = [("SET", "s", "v"), ("GET", "s"), ("ECHO", b"tag")]
        assert await made.ask(commands, 100) == ["OK", b"v", b"tag"]
    finally:
        made.abort()
    assert valkey.do("GET", "s") is None, "it was written to another database"


async def test_a_wrong_password_has_its_own_fault(make_valkey):
    port = make_valkey({"requirepass": "secret"}).port
    made = await redis_connection.open_connection(
        await redis_connection.connect_socket(HOST, port), None, ""
    )
    with pytest.raises(PeerError, match="compare them with the peer's ACL") as caught:
        await made.log_in(("guess",), 0)
    made.abort()
    assert caught.value.fault is PeerFault.DENIED


async def test_a_refused_login_says_what_to_change(make_valkey):
    server = make_valkey({})
    server.do("ACL", "SETUSER", "pod", "on", ">pw", "-@all", "+get")
    for login, db, says in (
        (("pod", "pw"), 3, "remove /3 from the url"),
        (("pod", "guess"), 3, "refused user name or password"),
        ((), 99, "no database with the number"),
        (("pw",), 0, "set username"),
    ):
        made = await redis_connection.open_connection(
            await redis_connection.connect_socket(HOST, server.port), None, ""
        )
        try:
            with pytest.raises(PeerError, match=says):
                await made.log_in(login, db)
        finally:
            made.abort()


async def test_the_certificate_must_contain_the_host_name(tmp_path):
    ca = Authority(tmp_path)
    cert, key = ca.issue("named", "peer.test")
    files = {"tls-cert-file": str(cert), "tls-key-file": str(key)}
    server = TlsServer(tmp_path / "peer", ca, files)
    server._ping = lambda port: socket.create_connection((HOST, port), 1).close() or b"+PONG"
    server.start()
    context = ssl.create_default_context(cafile=str(ca.file))
    try:
        sock = await redis_connection.connect_socket(HOST, server.port)
        made = await redis_connection.open_connection(sock, context, "peer.test")
        await made.log_in((), 1)
        made.abort()
        sock = await redis_connection.connect_socket(HOST, server.port)
        with pytest.raises(ssl.SSLCertVerificationError):
            await redis_connection.open_connection(sock, context, HOST)
    finally:
        server.stop()


async def test_the_event_loop_has_a_turn_after_each_large_piece(valkey):
    """A peer that sends without end must not keep the sidecar from its timers and requests."""
    valkey.do("SET", "s", b"x" * 2_000_000)
    made = await redis_connection.open_connection(
        await redis_connection.connect_socket(HOST, valkey.port), None, ""
    )
    feed, loop, pieces, longest = made._parser.feed, asyncio.get_running_loop(), [], []

    def note(data):
        valkey.do("PING")  # the server fills the socket meanwhile
        pieces.append(len(data) > redis_connection.TURN_BYTES)
        longest.append(sum(pieces))
        loop.call_soon(pieces.clear)
        feed(data)

    made._parser.feed = note
    await made.ask([("GET", "s")], 2_000_000)
    made.abort()
    assert max(longest) == 1


async def test_an_address_where_nothing_listens_is_an_error():
    with socket.socket() as unused:
        unused.bind((HOST, 0))
        with pytest.raises(ConnectionRefusedError):
            await redis_connection.connect_socket(HOST, unused.getsockname()[1])
