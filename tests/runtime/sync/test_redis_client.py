"""The client for one Redis peer. An unexpected reply fails the batch and closes the connection."""

import asyncio
import shutil
import socket
import ssl
import struct
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import pytest

from sidecar.core.follower.events import ReadPeer, WriteCommand
from sidecar.core.lease.quorum import PeerId
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync import resolver
from sidecar.runtime.sync.redis_client import Peer, PeerError, PeerFault
from tests.conftest import ValkeyMaker
from tests.support.valkey import ValkeyServer

TIMEOUT_MS = 5_000  # far more than these tests need, except those of the limit itself
SHORT_MS = 100
MAX_BYTES = 1024

Talk = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
Serve = Callable[..., Awaitable[PeerAddress]]


@pytest.fixture
async def serve() -> AsyncIterator[Serve]:
    """Yield the address of a scripted server that runs `talk` for each connection."""
    servers: list[asyncio.Server] = []

    async def start(
        talk: Talk, tls: ssl.SSLContext | None = None, host: str = "127.0.0.1", port: int = 0
    ) -> PeerAddress:
        async def run(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                await talk(reader, writer)
            except ConnectionError:
                pass
            finally:
                writer.close()

        server = await asyncio.start_server(run, host, port, ssl=tls)
        servers.append(server)
        return PeerAddress("scripted", "127.0.0.1", server.sockets[0].getsockname()[1])

    yield start
    for server in servers:
        server.close()


def answering(*replies: bytes) -> Talk:
    """Reply to the n-th batch of a connection with the n-th reply, then wait for the end."""

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for reply in replies:
            await reader.read(65536)
            writer.write(reply)
            await writer.drain()
        await reader.read(65536)

    return talk


def asked(*writes: WriteCommand) -> ReadPeer:
    """A command that writes, and then reads a string, two fields of a hash, and a hash."""
    fields = (("proofs", "me"), ("proofs", "nobody"))
    return ReadPeer(PeerId("p"), 1, ("s",), ("reports",), MAX_BYTES, fields, writes)


async def fault_of(peer: Peer, tag: bytes = b"tag") -> PeerFault:
    """Return the fault of a failed read, and check that the connection was closed."""
    with pytest.raises(PeerError) as caught:
        await peer.read(("s",), ("h",), MAX_BYTES, tag)
    assert not peer.connected
    peer.close()  # the connection may wait for late replies
    return caught.value.fault


GOOD = b"$5\r\nvalue\r\n*1\r\n$1\r\nx\r\n$3\r\ntag\r\n"


# --- real servers


@pytest.mark.redis
async def test_reads_strings_and_hashes_of_a_real_server(valkey: ValkeyServer) -> None:
    valkey.do("SET", "there", b"\x00\xff\r\n")
    valkey.do("HSET", "many", "a", "1", "b", "2")
    peer = Peer(valkey.address(), TIMEOUT_MS)
    found = await peer.read(("there", "not"), ("many", "none"), MAX_BYTES, b"\r\n$3\r\n")
    assert sorted(found.pop("many")) == [b"1", b"2"]
    assert found == {"there": (b"\x00\xff\r\n",), "not": (), "none": ()}
    peer.close()


@pytest.mark.redis
async def test_writes_arrive_in_order_and_can_be_read_back(valkey: ValkeyServer) -> None:
    peer = Peer(valkey.address(), TIMEOUT_MS)
    big = b"b" * 100_000
    await peer.write(
        [
            ("SET", "s", big),
            ("HSET", "h", "f", b"1"),
            ("HSET", "h", "f", b"2"),
            ("PUBLISH", "c", ""),
        ],
        b"tag",
    )
    assert await peer.read(("s",), ("h",), 2 * len(big), b"t") == {"s": (big,), "h": (b"2",)}
    peer.close()


@pytest.mark.redis
async def test_one_connection_serves_many_batches(valkey: ValkeyServer) -> None:
    peer = Peer(valkey.address(), TIMEOUT_MS)
    before = _connections(valkey)
    for number in range(20):
        await peer.read(("s",), (), MAX_BYTES, b"%d" % number)
    assert _connections(valkey) - before == 2, "ours, and that of the second look"
    peer.close()


@pytest.mark.redis
async def test_a_key_of_the_wrong_type_has_its_own_fault(valkey: ValkeyServer) -> None:
    valkey.do("SET", "h", "not a hash")
    assert await fault_of(Peer(valkey.address(), TIMEOUT_MS)) is PeerFault.WRONG_TYPE


@pytest.mark.redis
async def test_wrong_password_is_denied_and_the_right_one_works(make_valkey: ValkeyMaker) -> None:
    server = make_valkey({"requirepass": "secret"})
    at = server.address()
    assert await fault_of(Peer(at, TIMEOUT_MS)) is PeerFault.DENIED
    wrong = PeerAddress("p", at.host, at.port, password="guess")
    assert await fault_of(Peer(wrong, TIMEOUT_MS)) is PeerFault.DENIED
    right = Peer(PeerAddress("p", at.host, at.port, password="secret", db=3), TIMEOUT_MS)
    assert await right.read(("s",), (), MAX_BYTES, b"t") == {"s": ()}
    right.close()


@pytest.mark.redis
async def test_the_documented_permissions_are_enough_to_read(valkey: ValkeyServer) -> None:
    valkey.do(
        "ACL",
        "SETUSER",
        "reader",
        "on",
        ">pw",
        "~eg:*",
        "-@all",
        "+get",
        "+hvals",
        "+echo",
        "+auth",
    )
    at = valkey.address()
    peer = Peer(PeerAddress("p", at.host, at.port, username="reader", password="pw"), TIMEOUT_MS)
    assert await peer.read(("eg:{d}:x",), ("eg:{d}:h",), MAX_BYTES, b"t") == {
        "eg:{d}:x": (),
        "eg:{d}:h": (),
    }
    with pytest.raises(PeerError) as caught:
        await peer.write([("SET", "eg:{d}:x", b"1")], b"t2")
    assert caught.value.fault is PeerFault.DENIED
    # Permissions that are withdrawn while connected apply from the next read on.
    await peer.read(("eg:{d}:x",), (), MAX_BYTES, b"t3")
    valkey.do("ACL", "SETUSER", "reader", "-get")
    with pytest.raises(PeerError) as caught:
        await peer.read(("eg:{d}:x",), (), MAX_BYTES, b"t4")
    assert caught.value.fault is PeerFault.DENIED


@pytest.mark.redis
async def test_a_batch_can_write_and_then_read_fields_of_hashes(valkey: ValkeyServer) -> None:
    valkey.do("HSET", "proofs", "me", "mine", "you", "yours")
    peer = Peer(valkey.address(), TIMEOUT_MS)
    want = asked(("SET", "s", b"new"), ("HSET", "reports", "me", b"report"))
    found, wrote = await peer.execute(want, b"tag")
    peer.close()
    assert (found, wrote) == (
        {"s": (b"new",), "proofs\nme": (b"mine",), "proofs\nnobody": (), "reports": (b"report",)},
        True,
    )


@pytest.mark.redis
async def test_a_denied_write_does_not_affect_the_read(valkey: ValkeyServer) -> None:
    """A peer can be full or read-only, but its halts still count."""
    valkey.do("SET", "s", "old")
    valkey.do("HSET", "proofs", "me", "mine")
    rights = ("+get", "+hget", "+hvals", "+echo", "+auth")
    valkey.do("ACL", "SETUSER", "quiet", "on", ">pw", "~*", "-@all", *rights)
    at = valkey.address()
    peer = Peer(PeerAddress("p", at.host, at.port, username="quiet", password="pw"), TIMEOUT_MS)
    want = asked(("HSET", "reports", "me", b"report"), ("SET", "s", b"new"))
    for number in range(3):
        found, wrote = await peer.execute(want, b"tag-%d" % number)
        assert not wrote
        assert (found["s"], found["proofs\nme"], found["reports"]) == ((b"old",), (b"mine",), ())
        assert peer.connected, "replies are still matched to requests"
    peer.close()


@pytest.mark.redis
async def test_one_denied_write_of_two_is_reported(valkey: ValkeyServer) -> None:
    rights = ("+get", "+hget", "+hvals", "+echo", "+auth", "+hset")
    valkey.do("ACL", "SETUSER", "half", "on", ">pw", "~*", "-@all", *rights)
    at = valkey.address()
    peer = Peer(PeerAddress("p", at.host, at.port, username="half", password="pw"), TIMEOUT_MS)
    want = asked(("HSET", "reports", "me", b"report"), ("SET", "s", b"new"))
    found, wrote = await peer.execute(want, b"tag")
    peer.close()
    assert (found["reports"], wrote) == ((b"report",), False)


@pytest.mark.redis
async def test_a_denied_read_is_an_error_even_if_the_write_was_accepted(
    valkey: ValkeyServer,
) -> None:
    valkey.do("SET", "proofs", "not a hash")
    peer = Peer(valkey.address(), TIMEOUT_MS)
    with pytest.raises(PeerError):
        await peer.execute(asked(("HSET", "reports", "me", b"report")), b"tag")
    assert not peer.connected


@pytest.mark.redis
async def test_a_full_server_refuses_writes(make_valkey: ValkeyMaker) -> None:
    server = make_valkey({"maxmemory": "1"})
    peer = Peer(server.address(), TIMEOUT_MS)
    with pytest.raises(PeerError) as caught:
        await peer.write([("SET", "k", b"v")], b"t")
    assert caught.value.fault is PeerFault.REFUSED


@pytest.mark.redis
async def test_the_late_reply_of_a_paused_server_is_never_used(
    valkey: ValkeyServer,
) -> None:
    valkey.do("SET", "one", "1")
    valkey.do("SET", "two", "2")
    peer = Peer(valkey.address(), 500)
    await peer.read(("one",), (), MAX_BYTES, b"t0")
    valkey.pause()
    with pytest.raises(PeerError) as caught:
        await peer.read(("one",), (), MAX_BYTES, b"t1")
    assert caught.value.fault is PeerFault.TIMEOUT
    valkey.resume()
    assert await peer.read(("two",), (), MAX_BYTES, b"t2") == {"two": (b"2",)}
    peer.close()


@pytest.mark.redis
async def test_late_replies_are_dropped_and_the_connection_is_reused(
    valkey: ValkeyServer,
) -> None:
    """Otherwise all clients of a server that was busy for a moment would log in again at once."""
    for field in range(50):
        valkey.do("HSET", "h", field, "1")
    valkey.do("SET", "s", "new")
    peer = Peer(valkey.address(), 200)
    await peer.read(("s",), (), MAX_BYTES, b"t0")
    before = _connections(valkey)
    for number in range(3):
        valkey.pause()
        with pytest.raises(PeerError) as caught:
            await peer.execute(asked(("HSET", "h", "f", b"1")), b"late-%d" % number)
        assert caught.value.fault is PeerFault.TIMEOUT
        valkey.resume()
        async with asyncio.timeout(5):
            while not peer.connected:
                with suppress(PeerError):
                    assert await peer.read(("s",), ("h",), MAX_BYTES, b"t") == {
                        "s": (b"new",), "h": (b"1",) * 51,
                    }  # fmt: skip
    assert _connections(valkey) - before == 1, "that of the second look"
    peer.close()


@pytest.mark.redis
async def test_a_server_is_used_again_after_its_restart(
    valkey: ValkeyServer,
) -> None:
    peer = Peer(valkey.address(), TIMEOUT_MS)
    await peer.read(("s",), (), MAX_BYTES, b"1")
    valkey.stop()
    assert await fault_of(peer) in {PeerFault.CLOSED, PeerFault.REFUSED}
    assert await fault_of(peer) is PeerFault.REFUSED
    valkey.start()
    assert await peer.read(("s",), (), MAX_BYTES, b"2") == {"s": ()}
    peer.close()


@pytest.mark.redis
async def test_value_above_the_limit_is_refused_and_one_at_the_limit_is_not(
    valkey: ValkeyServer,
) -> None:
    valkey.do("SET", "s", b"x" * MAX_BYTES)
    peer = Peer(valkey.address(), TIMEOUT_MS)
    assert await peer.read(("s",), (), MAX_BYTES, b"tag") == {"s": (b"x" * MAX_BYTES,)}
    with pytest.raises(PeerError) as caught:
        await peer.read(("s",), (), MAX_BYTES - 1, b"tag")
    assert caught.value.fault is PeerFault.OVERSIZE


@pytest.mark.redis
async def test_many_small_values_count_together_against_the_limit(valkey: ValkeyServer) -> None:
    for field in range(11):
        valkey.do("HSET", "h", field, b"x" * 100)
    assert await fault_of(Peer(valkey.address(), TIMEOUT_MS)) is PeerFault.OVERSIZE


@pytest.mark.redis
async def test_the_client_follows_a_moved_peer_even_if_the_old_server_still_answers(
    make_valkey: ValkeyMaker, serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a connected client would read old data until the next restart."""
    monkeypatch.setattr(resolver, "REFRESH_S", 0)
    old = make_valkey()
    old.do("SET", "s", "old")
    names = ["127.0.0.1"]
    at = PeerAddress("p", "peer.test", old.port)
    peer = Peer(at, TIMEOUT_MS, resolver=resolver.Resolver(at.host, at.port, lambda *_: [*names]))
    assert await peer.read(("s",), (), MAX_BYTES, b"0") == {"s": (b"old",)}
    reply = answering(b"$3\r\nnew\r\n$1\r\n1\r\n")
    await serve(reply, host="127.0.0.2", port=at.port)
    names[:] = ["127.0.0.2"]
    async with asyncio.timeout(10):
        while await peer.read(("s",), (), MAX_BYTES, b"1") != {"s": (b"new",)}:
            await asyncio.sleep(0)
    peer.close()


def _connections(server: ValkeyServer) -> int:
    stats = server.do("INFO", "stats")
    assert isinstance(stats, dict)
    return int(stats["total_connections_received"])


# --- scripted servers


async def test_a_correct_scripted_server_is_accepted(serve: Serve) -> None:
    peer = Peer(await serve(answering(GOOD)), TIMEOUT_MS)
    assert await peer.read(("s",), ("h",), MAX_BYTES, b"tag") == {"s": (b"value",), "h": (b"x",)}
    peer.close()


async def test_reply_that_arrives_byte_by_byte_is_read(serve: Serve) -> None:
    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(65536)
        for index in range(len(GOOD)):
            writer.write(GOOD[index : index + 1])
            await writer.drain()
            await asyncio.sleep(0)
        await reader.read(65536)

    peer = Peer(await serve(talk), TIMEOUT_MS)
    assert await peer.read(("s",), ("h",), MAX_BYTES, b"tag") == {"s": (b"value",), "h": (b"x",)}
    peer.close()


@pytest.mark.parametrize(
    ("reply", "fault"),
    [
        (GOOD.replace(b"tag", b"old"), PeerFault.PROTOCOL),
        (b"$3\r\ntag\r\n" + GOOD, PeerFault.PROTOCOL),
        (b"$536870912\r\n", PeerFault.OVERSIZE),
        (b"$5\r\nvalue\r\n*1\r\n$536870912\r\n", PeerFault.OVERSIZE),
        (b"$9999999999\r\n", PeerFault.OVERSIZE),
        (b"$99999999999999999999\r\n", PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n*1000000000\r\n", PeerFault.OVERSIZE),
        (b"$5\r\nvalue\r\n*1\r\n*1\r\n$1\r\nx\r\n$3\r\ntag\r\n", PeerFault.PROTOCOL),
        (b"*1\r\n" * 10_000, PeerFault.PROTOCOL),
        (b"x" * 200_000, PeerFault.OVERSIZE),
        (b"$-2\r\n", PeerFault.PROTOCOL),
        (b"$+5\r\nvalue\r\n", PeerFault.PROTOCOL),
        (b"$ 5\r\nvalue\r\n", PeerFault.PROTOCOL),
        (b"$05\r\nvalue\r\n", PeerFault.PROTOCOL),
        (b"$\r\n", PeerFault.PROTOCOL),
        (b"$4\r\nvalue\r\n", PeerFault.PROTOCOL),
        (b":1\r\n" + GOOD[11:], PeerFault.PROTOCOL),
        (b"+value\r\n" + GOOD[11:], PeerFault.PROTOCOL),
        (b":x\r\n", PeerFault.PROTOCOL),
        (b"%1\r\n", PeerFault.PROTOCOL),
        (b"\r\n", PeerFault.PROTOCOL),
        (b"HTTP/1.1 400 Bad Request\r\n", PeerFault.PROTOCOL),
        (b"*1\r\n$1\r\nx\r\n" + GOOD[11:], PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n$1\r\nx\r\n$3\r\ntag\r\n", PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n*-1\r\n$3\r\ntag\r\n", PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n*1\r\n$-1\r\n$3\r\ntag\r\n", PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n*1\r\n:1\r\n$3\r\ntag\r\n", PeerFault.PROTOCOL),
        (b"$5\r\nvalue\r\n*1\r\n-WRONGTYPE x\r\n$3\r\ntag\r\n", PeerFault.WRONG_TYPE),
        (b"-LOADING Redis is loading the dataset in memory\r\n", PeerFault.REFUSED),
        (b"-MASTERDOWN Link with MASTER is down\r\n", PeerFault.REFUSED),
        (b"-MOVED 1 127.0.0.1:7000\r\n", PeerFault.REFUSED),
        (b"-ERR max number of clients reached\r\n", PeerFault.REFUSED),
        (b"-NOAUTH Authentication required.\r\n", PeerFault.DENIED),
        (b"-NOPERM no permissions\r\n", PeerFault.DENIED),
        (b"-WRONGTYPE Operation against a key\r\n", PeerFault.WRONG_TYPE),
        (b"-\r\n", PeerFault.REFUSED),
        (b"-\xff\xfe\x00\r\n", PeerFault.REFUSED),
    ],
)
async def test_an_unexpected_reply_fails_the_batch(
    serve: Serve, reply: bytes, fault: PeerFault
) -> None:
    assert await fault_of(Peer(await serve(answering(reply)), TIMEOUT_MS)) is fault


@pytest.mark.parametrize("cut", [0, 1, 5, 10, len(GOOD) - 1])
async def test_a_truncated_reply_fails_the_batch(serve: Serve, cut: int) -> None:
    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(65536)
        writer.write(GOOD[:cut])

    assert await fault_of(Peer(await serve(talk), TIMEOUT_MS)) is PeerFault.CLOSED


async def test_an_idle_connection_that_was_reset_fails_only_one_batch(
    serve: Serve,
) -> None:
    """Writing to such a connection raises RuntimeError in uvloop, which used to end the sidecar."""

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(65536)
        writer.write(GOOD)
        await writer.drain()
        await reset.wait()
        sock: socket.socket = writer.get_extra_info("socket")
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        writer.transport.abort()

    reset = asyncio.Event()
    peer = Peer(await serve(talk), TIMEOUT_MS)
    await peer.read(("s",), ("h",), MAX_BYTES, b"tag")
    reset.set()
    assert peer._pipeline._connection is not None
    while not peer._pipeline._connection.is_closing:
        await asyncio.sleep(0.001)  # the client has no event for this
    assert await fault_of(peer) is PeerFault.CLOSED
    await peer.read(("s",), ("h",), MAX_BYTES, b"tag")
    peer.close()


@pytest.mark.parametrize("cut", [0, 10, len(GOOD) - 1])
async def test_half_a_reply_and_then_silence_is_a_timeout(serve: Serve, cut: int) -> None:
    assert await fault_of(Peer(await serve(answering(GOOD[:cut])), SHORT_MS)) is PeerFault.TIMEOUT


async def test_the_reply_to_a_cancelled_batch_is_never_used_for_the_next(
    serve: Serve,
) -> None:
    asked = asyncio.Event()
    release = asyncio.Event()
    connections = 0

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal connections
        connections += 1
        first = connections == 1
        await reader.read(65536)
        if first:
            asked.set()
            await release.wait()
        writer.write(b"$3\r\nold\r\n$2\r\nt1\r\n" if first else b"$3\r\nnew\r\n$2\r\nt2\r\n")
        await writer.drain()
        await reader.read(65536)

    peer = Peer(await serve(talk), TIMEOUT_MS)
    batch = asyncio.ensure_future(peer.read(("s",), (), MAX_BYTES, b"t1"))
    await asked.wait()
    batch.cancel()
    with pytest.raises(asyncio.CancelledError):
        await batch
    assert not peer.connected
    release.set()
    assert await peer.read(("s",), (), MAX_BYTES, b"t2") == {"s": (b"new",)}
    assert connections == 2
    peer.close()


async def test_a_second_batch_does_not_wait_for_the_first_one_or_its_timeout(serve: Serve) -> None:
    """Rounds, order checks and checkpoints share the connection."""
    late = asyncio.Event()

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"second")
        await late.wait()
        writer.write(b"$3\r\nold\r\n$5\r\nfirst\r\n$3\r\nnew\r\n$6\r\nsecond\r\n")
        await reader.read(65536)

    peer, loop = Peer(await serve(talk), TIMEOUT_MS), asyncio.get_running_loop()
    first, second = (
        loop.create_task(peer.read(("s",), (), MAX_BYTES, tag)) for tag in (b"first", b"second")
    )
    while not peer.connected:
        await asyncio.sleep(0)
    timer = peer._pipeline._timer
    timer.waiting[next(iter(timer.waiting))] = loop.time()
    timer._on_timer(loop)
    with pytest.raises(PeerError, match="no answer"):
        await first
    late.set()
    assert await second == {"s": (b"new",)}
    peer.close()


async def test_a_connection_whose_late_replies_never_come_is_replaced(serve: Serve) -> None:
    first = iter([answering(b"", b"")])

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # On a busy machine, the reply on the second connection can be late too.
        await next(first, answering(GOOD))(reader, writer)

    peer = Peer(await serve(talk), 50)
    reply = None
    async with asyncio.timeout(10):
        while reply is None:
            with suppress(PeerError):
                reply = await peer.exchange(ReadPeer(PeerId("p"), 1, ("s",), ("h",), 99), b"tag")
    assert reply.connection >= 2
    peer.close()


@pytest.mark.redis
async def test_a_refused_length_is_left_out_and_a_new_connection_has_a_new_number(
    valkey: ValkeyServer,
) -> None:
    valkey.do("HSET", "h", "a", "1", "b", "2")
    peer = Peer(valkey.address(), TIMEOUT_MS)
    check = ReadPeer(PeerId("p"), 0, ("s",), (), MAX_BYTES, lengths=("h", "none"))
    first = await peer.exchange(check, b"1")
    valkey.do("ACL", "SETUSER", "default", "-hlen")
    second = await peer.exchange(check, b"2")
    peer.close()
    third = await peer.exchange(check, b"3")
    peer.close()
    assert (first.lengths, second.lengths, second.values) == ({"h": 2, "none": 0}, {}, {"s": ()})
    assert [reply.connection for reply in (first, second, third)] == [1, 1, 2]


async def test_a_port_without_a_listener_is_refused() -> None:
    probe = await asyncio.start_server(answering(), "127.0.0.1", 0)
    port = probe.sockets[0].getsockname()[1]
    probe.close()
    await probe.wait_closed()
    assert (
        await fault_of(Peer(PeerAddress("p", "127.0.0.1", port), TIMEOUT_MS)) is PeerFault.REFUSED
    )


async def test_a_huge_length_is_refused_before_it_is_buffered(serve: Serve) -> None:
    """The peer sends 512 MB as fast as it can, but only what fits into socket buffers leaves it."""
    sent = 0

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal sent
        await reader.read(65536)
        writer.write(b"$536870912\r\n")
        while sent < 536_870_912:
            writer.write(b"x" * 65536)
            await writer.drain()
            sent += 65536

    assert await fault_of(Peer(await serve(talk), TIMEOUT_MS)) is PeerFault.OVERSIZE
    assert sent < 64 * 1024 * 1024


@pytest.mark.parametrize(
    "reply",
    [
        b"+QUEUED\r\n$3\r\ntag\r\n",
        b":1\r\n$3\r\ntag\r\n",
        b"$-1\r\n$3\r\ntag\r\n",
        b"-READONLY x\r\n",
    ],
)
async def test_a_write_succeeds_only_if_the_peer_confirms_it(serve: Serve, reply: bytes) -> None:
    peer = Peer(await serve(answering(reply)), TIMEOUT_MS)
    with pytest.raises(PeerError):
        await peer.write([("SET", "k", b"v")], b"tag")
    assert not peer.connected


# --- TLS


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a file with a self-signed certificate for 127.0.0.1 and its key."""
    openssl = shutil.which("openssl")
    if openssl is None:
        pytest.skip("needs the openssl command to make a certificate")
    path = tmp_path_factory.mktemp("tls") / "both.pem"
    made = subprocess.run(
        [openssl, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
         "-nodes", "-days", "2", "-subj", "/CN=peer", "-addext", "subjectAltName=IP:127.0.0.1",
         "-keyout", "-", "-out", "-"],
        capture_output=True, check=True,
    )  # fmt: skip
    path.write_bytes(made.stdout)
    return path


def _tls(at: PeerAddress, ca_file: Path | None) -> PeerAddress:
    return PeerAddress(at.id, at.host, at.port, tls=True, ca_file=ca_file)


async def test_a_tls_peer_needs_a_trusted_certificate(serve: Serve, certificate: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    at = await serve(answering(GOOD), tls=context)
    peer = Peer(_tls(at, certificate), TIMEOUT_MS)
    assert (await peer.read(("s",), ("h",), MAX_BYTES, b"tag"))["s"] == (b"value",)
    peer.close()
    assert await fault_of(Peer(_tls(at, None), TIMEOUT_MS)) is PeerFault.REFUSED
    plain = await serve(answering(GOOD))
    assert await fault_of(Peer(_tls(plain, certificate), TIMEOUT_MS)) is PeerFault.REFUSED


async def test_tls_peer_under_another_name_is_refused(serve: Serve, certificate: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    at = await serve(answering(GOOD), tls=context)
    other = PeerAddress("p", "localhost", at.port, tls=True, ca_file=certificate)
    assert await fault_of(Peer(other, TIMEOUT_MS)) is PeerFault.REFUSED
