"""What a stream keeps of its request for the decision counts for `limits.streamMemory`."""

import json
import socket
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from socket import AF_INET, SOCK_STREAM

import pytest

from sidecar.core.reason import Reason
from sidecar.core.request.source_body import ModelBody, SourceBody
from sidecar.gate.proxy.http2 import frames
from tests.gate.proxy.http2.peers import GRPC, over, received, running_http2
from tests.gate.proxy.http2.raw_frames import KIB, MIB
from tests.gate.proxy.world import made_policy
from tests.support.protobuf_wire import field, framed

SOURCES = (SourceBody(body="model"), SourceBody(grpc="/a.S/Infer", field="1"))
SIZE = 900 * KIB
# The model comes last, so that the whole body is buffered.
AS_JSON = (
    "/v1/chat",
    (("content-type", "application/json"),),
    json.dumps({"text": "a" * SIZE, "model": "small"}).encode(),
)
AS_GRPC = ("/a.S/Infer", GRPC, framed(field(7, bytes(SIZE)) + field(1, b"small")))
either_kind = pytest.mark.parametrize("kind", [AS_JSON, AS_GRPC], ids=["JSON", "gRPC"])


def read_models(world):
    """Let the policy buffer bodies, and return the budget."""
    policy = made_policy(model=ModelBody(max_bytes=MIB, sources=SOURCES))
    world.base = replace(world.base, policy=policy)
    world.open()
    return world.server._context.http2_memory


@either_kind
async def test_a_connection_whose_streams_buffer_too_much_is_closed(kind):
    path, headers, body = kind
    async with running_http2(stream_memory_bytes=4 * MIB) as (world, client):
        read_models(world)
        for _ in range(6):
            client.request(path, headers, body[:SIZE], end=False)
        await world.until(lambda: world.observer.malformed_requests)
        assert world.observer.malformed_requests == [Reason.CONNECTION_LIMIT]
        await world.until(lambda: client.is_closed)
        assert set(client.go_aways) <= {frames.ENHANCE_YOUR_CALM}
        assert world.http2.requests == []


@either_kind
async def test_large_requests_pass_while_memory_is_short_and_then_count_no_longer(kind):
    path, headers, body = kind
    async with running_http2(stream_memory_bytes=4 * MIB) as (world, client):
        budget = read_models(world)
        streams = [client.request(path, headers, body[:SIZE], end=False) for _ in range(3)]
        await world.until(lambda: budget.used_bytes >= 3 * SIZE and not client.unsent)
        assert budget.is_short()
        for count, stream in enumerate(streams, 1):
            stream.send(body[SIZE:], end=True)
            assert (await over(world, await received(world, count))).body == body
        await world.until(lambda: budget.used_bytes < SIZE // 2)
        assert world.server.in_flight == 3


def keep_send_buffer_small(port):
    """Fix the send buffers of this process towards a port. Linux would grow them to hold a body."""
    for name in Path("/proc/self/fd").iterdir():
        with suppress(OSError), socket.fromfd(int(name.name), AF_INET, SOCK_STREAM) as sock:
            if sock.getpeername() == ("127.0.0.1", port):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 * KIB)


async def test_a_buffered_body_counts_until_a_service_with_http1_has_taken_it():
    path, headers, body = AS_JSON
    async with running_http2(service=False) as (world, client):
        budget = read_models(world)
        listener = world.service._server.sockets[0]
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * KIB)
        await over(world, client.request(path, headers, b'{"model": "small"}'))
        keep_send_buffer_small(world.service.port)
        go_on = world.service.take_no_body()
        stream = client.request(path, headers, body[:SIZE], end=False)
        await world.until(lambda: budget.used_bytes >= SIZE and not client.unsent)
        stream.send(body[SIZE:], end=True)
        await world.until(lambda: len(world.service.received) == 2)
        assert world.service.connections == 1
        assert budget.used_bytes >= SIZE
        go_on.set()
        assert (await over(world, stream)).body == b"ok"
        assert budget.used_bytes < SIZE // 2
