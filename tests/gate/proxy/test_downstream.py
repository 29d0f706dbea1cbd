"""Client connections: keep-alive, pipelining and limits.

`tests/system/http` has malformed requests.
"""

import asyncio

import pytest

from sidecar.core.reason import Reason
from tests.gate.proxy.world import OK, WAIT_S, Received, World, request, running
from tests.system.http.requests import ROWS

GOOD = request(body=b"abc")


def get(headers: str = "Host: a\r\n", line: str = "GET /v1/x HTTP/1.1") -> bytes:
    return f"{line}\r\n{headers}\r\n".encode("latin-1")


def post(headers: str, body: str = "") -> bytes:
    return f"POST /v1/x HTTP/1.1\r\nHost: a\r\n{headers}\r\n{body}".encode("latin-1")


def chunked(body: str) -> bytes:
    return post("Transfer-Encoding: chunked\r\n", body)


async def test_a_405_lists_the_permitted_methods() -> None:
    async with running() as world:
        response = await world.ask(get(line="TRACE / HTTP/1.1"))
        assert b"GET" in response.headers[b"allow"]


# Keep-alive and pipelining.


async def test_pipelined_requests_get_their_own_decisions_in_order() -> None:
    async with running() as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            if received.value(b"x-n") == b"1":
                world.hold()  # it closes between the first and the second
            writer.write(OK)

        world.service.answer = answer
        client = await world.connect()
        client.send(
            request("GET", headers="X-N: 0\r\n")
            + request("GET", "/health")
            + request("GET", headers="X-N: 1\r\n")
            + request("GET", headers="X-N: 2\r\n")
        )
        seen = [await client.response() for _ in range(4)]
        assert [item.status for item in seen] == [200, 200, 503, 503]
        assert len(world.service.received) == 3


async def test_many_denied_pipelined_requests_all_get_a_reply() -> None:
    async with running() as world:
        world.hold()
        client = await world.connect()
        client.send(request("GET") * 500)
        for _ in range(500):
            assert (await client.response()).status == 503
        assert len(world.recorder.denials) == 500


async def test_reading_pauses_if_a_client_pipelines_too_much() -> None:
    async with running(pipeline_depth=4) as world:
        go_on = asyncio.Event()

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await go_on.wait()
            writer.write(OK)

        world.service.answer = answer
        client = await world.connect()
        for _ in range(20):
            client.send(request("GET"))
            await asyncio.sleep(0)
        [connection] = world.server._connections
        await world.until(lambda: not connection._transport.is_reading())
        go_on.set()
        for _ in range(20):
            assert (await client.response()).status == 200


@pytest.mark.campaign
async def test_reading_pauses_if_a_client_sends_requests_but_reads_no_response() -> None:
    async with running() as world:
        world.hold()
        client = await world.connect()
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        [connection] = await opened(world)
        each = 10_000
        client.send(request("GET") * each)
        await world.until(lambda: connection.write_full)
        client.send(request("GET") * each)
        most = 0
        for _ in range(20):
            await asyncio.sleep(0.005)
            most = max(most, len(connection.buffer))
        assert not connection._transport.is_reading()
        assert most < world.settings.limits.head_bytes + 512 * 1024  # the limit, and one read
        client.writer.transport.resume_reading()  # type: ignore[attr-defined]
        answered = 0
        while answered < 2 * each:  # the client has lost nothing, and reading continues
            await asyncio.wait_for(client.reader.readuntil(b"HTTP/1.1 503 "), WAIT_S)
            answered += 1


async def test_one_upstream_connection_serves_one_client_connection() -> None:
    async with running(warm_connections=0) as world:
        one, other = await world.connect(), await world.connect()
        for client in (one, other, one, other, one):
            client.send(GOOD)
            assert (await client.response()).status == 200
        assert world.service.connections == 2


# Limits and timeouts.


async def test_a_connection_over_the_limit_gets_a_reply_with_the_reason() -> None:
    async with running(connections=1) as world:

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            await asyncio.Event().wait()

        world.service.answer = answer
        busy = await world.connect()
        busy.send(GOOD)
        await world.until(lambda: bool(world.service.received))
        extra = await world.connect()
        response = await extra.response()
        assert (response.status, response.reason) == (503, "EG012")
        assert await extra.ended() == b""
        assert world.recorder.denials == [Reason.CONNECTION_LIMIT]
        assert world.observer.malformed_requests == [Reason.CONNECTION_LIMIT]


async def test_an_idle_connection_is_evicted_for_a_new_one() -> None:
    async with running(connections=2) as world:
        old = await world.connect()
        old.send(b"GET / HTTP/1.1\r\nHost: never ends")
        await world.until(lambda: world.server.connections == 1)
        world.clock.move(1)
        young = await world.connect()
        await world.until(lambda: world.server.connections == 2)
        assert (await world.ask(GOOD)).status == 200
        assert await old.ended() == b""
        young.send(GOOD)
        assert (await young.response()).status == 200
        assert world.observer.malformed_requests == [Reason.CONNECTION_LIMIT]


@pytest.mark.parametrize(
    "data",
    [
        post("Content-Length: 11\r\n", "a" * 11),
        chunked("6\r\naaaaaa\r\n5\r\naaaaa\r\n0\r\n\r\n"),
    ],
)
async def test_a_body_over_the_limit_is_413(data: bytes) -> None:
    async with running(body_bytes=10) as world:
        response = await world.ask(data)
        assert (response.status, response.reason) == (413, "EG004")
        assert world.service.total_bytes == 0


async def test_after_an_error_the_connection_lingers_only_briefly() -> None:
    async with running(linger_ms=1000) as world:
        client = await world.connect()
        client.send(b"\x00")
        assert (await client.response()).status == 400
        assert await client.ended() == b""
        assert world.server.connections == 1
        world.clock.move(1000)
        await world.until(lambda: world.server.connections == 0)


@pytest.mark.parametrize("line", [b"INVALID CONNECTION PREFACE", b"PRI * HTTP2"])
async def test_a_line_of_neither_protocol_is_recorded_and_gets_no_reply(line: bytes) -> None:
    async with running() as world:
        client = await world.connect()
        client.send(line + b"\r\n\r\n")
        assert await client.ended() == b""
        assert world.recorder.denials == [Reason.REQUEST_MALFORMED]


@pytest.mark.parametrize("line", [b"GET a b", b"TRACE a b", b"A /a b", b"A a HTTP/1", b"A b"])
async def test_a_line_that_could_be_a_damaged_request_gets_a_reply(line: bytes) -> None:
    async with running() as world:
        assert (await world.ask(line + b"\r\n\r\n")).reason == "EG001"


async def test_a_flood_after_an_error_ends_the_connection() -> None:
    async with running() as world:
        client = await world.connect()
        client.send(b"\x00")
        assert (await client.response()).status == 400
        client.send(b"a" * 100_000)
        await world.until(lambda: world.server.connections == 0)


async def opened(world: World):  # type: ignore[no-untyped-def]
    await world.until(lambda: world.server.connections == 1)
    return list(world.server._connections)


# Slow clients and slow upstreams.

LARGE = 32 * 1024 * 1024


async def test_a_slow_client_pauses_the_upstream_and_memory_stays_limited() -> None:
    async with running(buffer_bytes=64 * 1024) as world:
        written = [0]

        async def answer(received: Received, writer: asyncio.StreamWriter) -> None:
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % LARGE)
            for _ in range(LARGE // 65536):
                writer.write(b"a" * 65536)
                await writer.drain()
                written[0] += 65536

        world.service.answer = answer
        client = await world.connect()
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        client.send(GOOD)
        [connection] = await opened(world)
        await world.until(lambda: connection.write_full)
        most = connection._transport.get_write_buffer_size()
        for _ in range(20):
            await asyncio.sleep(0.005)
            most = max(most, connection._transport.get_write_buffer_size())
        assert most < 64 * 1024 + 512 * 1024  # the limit, and one read
        assert written[0] < LARGE
        client.writer.transport.resume_reading()  # type: ignore[attr-defined]
        assert len((await client.response()).body) == LARGE


async def test_a_slow_upstream_pauses_the_client_and_memory_stays_limited() -> None:
    async with running(buffer_bytes=64 * 1024) as world:
        go_on = world.service.take_no_body()
        client = await world.connect()
        client.send(request(headers=f"Content-Length: {LARGE}\r\n") + b"a" * LARGE)
        [connection] = await opened(world)
        await world.until(lambda: connection._upstream_full)
        assert not connection._transport.is_reading()
        upstream = connection._upstream
        assert upstream is not None
        assert upstream._transport.get_write_buffer_size() < 64 * 1024 + 512 * 1024
        go_on.set()
        assert (await client.response()).status == 200
        assert len(world.service.received[0].body) == LARGE


async def test_the_client_can_continue_after_an_early_response_of_a_slow_upstream() -> None:
    """The proxy has read the whole request, but the upstream responds before it has."""
    async with running(buffer_bytes=64 * 1024) as world:
        read_on = world.service.take_no_body()
        world.service.early = True
        answer = asyncio.Event()

        async def late(received: Received, writer: asyncio.StreamWriter) -> None:
            await answer.wait()
            writer.write(OK)

        world.service.answer = late
        client = await world.connect()
        client.send(request(headers="Transfer-Encoding: chunked\r\n"))
        [connection] = await opened(world)
        piece = b"10000\r\n" + b"a" * 65536 + b"\r\n"
        await world.until(lambda: connection._exchange is not None and connection._exchange.sent)
        exchange = connection._exchange
        assert exchange is not None
        upstream = connection._upstream
        assert upstream is not None
        # One turn reads the end of the body and fills the buffer for the upstream.
        while not upstream._transport.get_write_buffer_size():
            client.send(piece)
            await asyncio.sleep(0.001)
        connection._handle_data(piece * 4 + b"0\r\n\r\n")
        assert not exchange.wants_body
        assert connection._upstream_full
        answer.set()
        assert (await client.response()).status == 200
        client.send(GOOD)
        assert (await client.response()).status == 200
        read_on.set()


async def test_every_reason_of_the_exchange_is_produced_by_a_test() -> None:
    """These and `tests/system/http` produce EG001 to EG012, and other tests the rest."""
    answers = [answer for row in ROWS for answer in row.answers]
    codes = {answer[4:] for answer in answers} | {"EG004", "EG005", "EG012"}
    ours = {reason.code for reason in Reason if reason.validation == 0}
    assert ours - codes == {"EG013", "EG014", "EG020", "EG021", "EG022"}
