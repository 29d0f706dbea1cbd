"""No message makes the gRPC library answer with an error.

tests/campaigns/proxies asks with a real Envoy.
"""

import asyncio

import pytest

from sidecar.gate.ext_authz import check, grpc_server
from sidecar.gate.ext_authz.grpc_messages import CheckRequest, HealthCheckResponse
from sidecar.gate.ext_authz.grpc_server import GrpcServer
from sidecar.runtime.config.sections import UnixAddress
from tests.gate.ext_authz.adapters import JSON, Request, answering
from tests.gate.ext_authz.test_check import make_strict, read_models
from tests.gate.proxy.test_model import GOOD

pytestmark = pytest.mark.campaign


async def test_large_and_invalid_messages_are_answered():
    async with answering() as servers:
        for message, verdict in (
            (b"\xff\xff", "EG001"),
            (b"", "EG001"),
            (Request(headers=((b"x-large", b"a" * 5 * 2**20),)).envoy_grpc(), "EG003"),
            (Request(target=b"/secret", body=b"\xff" * 5 * 2**20).envoy_grpc(raw=False), "EG204"),
            (Request(headers=((b"x-note", b"\xff"),)).envoy_grpc(raw=False), "permit"),
        ):
            assert (await servers.call(message)).verdict == verdict
        metadata = [("tracestate", "a" * 100_000)]
        assert (await servers.call(Request().envoy_grpc(), metadata=metadata)).verdict == "permit"


@pytest.mark.parametrize("raw", [True, False])
async def test_a_body_counts_only_if_it_has_the_length_that_the_client_announced(raw):
    """Envoy calls a body whole if the buffer is exactly full, although more may follow."""
    async with answering() as servers:
        read_models(servers.world)
        for body, length, verdict in (
            (GOOD, 17, "permit"),
            (GOOD, 18, "EG204"),
            (b"", 0, "permit"),
        ):
            request = Request(headers=(*JSON, (b"content-length", b"%d" % length)), body=body)
            assert (await servers.call(request.envoy_grpc(raw=raw))).verdict == verdict


async def test_a_query_in_its_own_field_belongs_to_the_target():
    message = CheckRequest.FromString(Request(b"GET", b"/health").envoy_grpc())
    message.attributes.request.http.query = b"a=b"
    async with answering() as servers:
        servers.world.hold()
        assert (await servers.call(message.SerializeToString())).verdict == "EG801"


async def test_the_address_that_envoy_reports_is_recorded_if_configured():
    async with answering(records_clients=True) as servers:
        await servers.ask("envoy-grpc")
        assert ("client-address", "192.0.2.7") in servers.world.recorder.decisions[0][1].annotations


async def test_a_permit_whose_call_was_cancelled_is_recorded_as_not_sent(monkeypatch):
    monkeypatch.setattr(check, "DEADLINE_MS", 20_000)
    async with answering() as servers:
        recorder = servers.world.recorder
        make_strict(servers.world)
        asking = asyncio.ensure_future(servers.ask("envoy-grpc"))
        await servers.world.until(lambda: recorder.awaited)
        asking.cancel()
        await servers.settled()
        recorder.awaited[0]()
    assert [(one.kind, one.sent) for one in recorder.outcomes] == [("abort", False)]


async def test_a_closed_gate_is_healthy_until_the_sidecar_drains():
    async with answering() as servers:
        health = servers.channel.unary_unary(
            "/grpc.health.v1.Health/Check", response_deserializer=HealthCheckResponse.FromString
        )
        servers.world.hold()
        assert (await health(b"")).status == grpc_server.SERVING
        servers.grpc.begin_drain()
        assert (await health(b"")).status == grpc_server.NOT_SERVING
        assert (await servers.ask("envoy-grpc")).verdict == "EG801"


async def test_the_address_of_a_running_server_is_not_taken_over(tmp_path):
    async with answering() as servers:
        context = servers.grpc._context
        with pytest.raises(OSError, match="in use"):
            await GrpcServer(context, servers.grpc.address, records_clients=False).start()
        where = UnixAddress(tmp_path / "s")
        first = GrpcServer(context, where, records_clients=False)
        await first.start()
        try:
            assert where.path.stat().st_mode & 0o777 == 0o660
            with pytest.raises(OSError, match="another process listens"):
                await GrpcServer(context, where, records_clients=False).start()
        finally:
            await first.close()
