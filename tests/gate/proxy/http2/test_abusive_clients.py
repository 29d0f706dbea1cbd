"""The proxy ends the connection of a client that exceeds a limit, and frees what it held."""

import pytest
from h2.settings import SettingCodes

from sidecar.core.reason import Reason
from sidecar.gate.proxy.downstream import DownstreamConnection
from sidecar.gate.proxy.http2 import frames
from tests.gate.proxy.http2 import raw_frames as raw
from tests.gate.proxy.http2.peers import over, received, running_http2
from tests.gate.proxy.http2.raw_frames import MIB
from tests.gate.proxy.tls.secured import Files
from tests.gate.proxy.upstream.test_tls_connection import both_sides

REQUEST = raw.literals(raw.request_fields(path=b"/large"))
OPEN_WINDOWS = raw.settings(frames.INITIAL_WINDOW_SIZE, 1 << 30) + raw.window_update(0, 1 << 30)


async def large(request, writer):
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (16 * MIB, bytes(16 * MIB)))


async def larger_than_a_window(request, writer):
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (MIB, bytes(MIB)))


def requests(count):
    return b"".join(raw.headers(2 * number + 1, REQUEST, end=True) for number in range(count))


@pytest.mark.parametrize(
    ("sent", "code", "reason"),
    [
        (raw.PING * 2000, frames.ENHANCE_YOUR_CALM, Reason.CONNECTION_LIMIT),
        (raw.headers(2), frames.PROTOCOL_ERROR, Reason.REQUEST_MALFORMED),
    ],
    ids=["flood", "malformed frame"],
)
async def test_a_client_learns_why_it_is_closed_and_is_counted(sent, code, reason):
    async with running_http2(service=False) as (world, honest):
        client = await world.connect()
        client.send(raw.START + sent)
        assert raw.codes(raw.split_frames(await client.ended())[0], frames.GOAWAY) == [code]
        assert world.observer.malformed_requests == [reason]
        assert (await over(world, honest.request())).body == b"ok"


@pytest.mark.parametrize("has_tls", [False, True])
async def test_a_service_with_http1_waits_if_its_responses_fill_the_budget(has_tls, tmp_path):
    tls = both_sides(Files(tmp_path)) if has_tls else {}
    async with running_http2(service=False, stream_memory_bytes=4 * MIB, **tls) as (world, client):
        world.service.answer = larger_than_a_window
        client.gives_window = False
        streams = [client.request("/large") for _ in range(100)]
        await world.until(lambda: all(one.body or one.is_over for one in streams))
        client.h2.increment_flow_control_window(32 * MIB, streams[-1].id)
        client.flush()
        assert len((await over(world, streams[-1])).body) == MIB
        assert (client.is_closed, world.observer.malformed_requests) == (False, [])


async def test_clients_with_http1_wait_if_their_bodies_fill_the_budget():
    async with running_http2(stream_memory_bytes=4 * MIB) as (world, _):
        world.http2.settings[SettingCodes.INITIAL_WINDOW_SIZE] = 0
        clients = [await world.connect() for _ in range(60)]
        for count, client in enumerate(clients, 1):
            client.send(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % MIB)
            await received(world, count)
        for client in clients:
            client.send(bytes(MIB))
        sides = [one for one in world.server._connections if isinstance(one, DownstreamConnection)]
        ended = world.recorder.outcomes
        await world.until(lambda: ended or all(one._upstream_full for one in sides))
        assert (ended, world.server._context.http2_memory.used_bytes <= 4 * MIB) == ([], True)


async def test_what_an_ended_client_has_not_read_is_discarded():
    async with running_http2(service=False) as (world, honest):
        world.service.answer = large
        budget, client = world.server._context.http2_memory, await world.connect()
        client.writer.transport.pause_reading()
        client.send(raw.START + OPEN_WINDOWS + requests(1))
        await world.until(lambda: any(session.is_paused for session in budget.holders))
        client.send(raw.headers(2))
        await world.until(lambda: len(world.server._connections) == 1)
        assert not honest.is_closed
