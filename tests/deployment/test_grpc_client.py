"""Calls without the gRPC library, against a server of that library."""

import asyncio
import threading
from contextlib import closing

import grpc
import pytest

from sidecar.core.grpc_code import GrpcCode
from sidecar.deployment import http2_client
from sidecar.deployment.grpc_client import CallError, Channel
from tests.deployment.scaffold.scripted_service import scripted_service
from tests.support.grpc_service import INFER, grpc_service

LARGE = bytes(range(256)) * 12_000  # several windows


async def test_large_messages_and_metadata_pass_in_both_directions():
    with (
        grpc_service({INFER: LARGE}, headers=[("x-from", "server")]) as service,
        closing(Channel(f"http://{service.address}")) as channel,
    ):
        reply = await channel.call(INFER, LARGE[::-1], {"x-from": "client"})
    assert (reply.code, reply.metadata["x-from"]) == (GrpcCode.OK, "server")
    assert reply.body[5:] == LARGE
    [(_, message, metadata)] = service.seen
    assert (message, metadata["x-from"]) == (LARGE[::-1], "client")


async def test_a_status_is_read_from_trailers_and_from_a_lone_head():
    with (
        grpc_service({INFER: grpc.StatusCode.NOT_FOUND}) as service,
        closing(Channel(f"http://{service.address}")) as channel,
    ):
        failed, unknown = await channel.call(INFER), await channel.call("/a.B/C")
    assert (failed.code, failed.message) == (GrpcCode.NOT_FOUND, "as the test wants")
    assert unknown.code is GrpcCode.UNIMPLEMENTED


async def test_calls_beyond_the_limit_of_streams_get_further_connections():
    with (
        grpc_service({INFER: b"x"}, options=[("grpc.max_concurrent_streams", 2)]) as service,
        closing(Channel(f"http://{service.address}")) as channel,
    ):
        service.barrier = threading.Barrier(4, timeout=30)  # no call ends before all have begun
        replies = await asyncio.gather(*(channel.call(INFER) for _ in range(4)))
    assert [reply.code for reply in replies] == [GrpcCode.OK] * 4


async def test_an_answer_that_is_too_long_is_an_error(monkeypatch):
    monkeypatch.setattr(http2_client, "RESPONSE_MAX_BYTES", 1000)
    with (
        grpc_service({INFER: LARGE}) as service,
        closing(Channel(f"http://{service.address}")) as channel,
        pytest.raises(CallError, match="longer"),
    ):
        await channel.call(INFER)


async def test_a_server_for_http_1_is_named_as_such():
    with (
        scripted_service({}) as service,
        closing(Channel(f"http://{service.address}")) as channel,
        pytest.raises(CallError, match="does not speak HTTP/2"),
    ):
        await channel.call(INFER)
