"""One gate that can be asked in four ways: in the path, and through each adapter."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import grpc

from sidecar.gate.ext_authz import grpc_server
from sidecar.gate.ext_authz.grpc_messages import CheckRequest, CheckResponse
from sidecar.gate.ext_authz.grpc_server import GrpcServer
from sidecar.gate.ext_authz.http_server import HttpServer
from sidecar.gate.proxy.server import make_context
from sidecar.runtime.config.sections import Address
from tests.gate.proxy.world import WAIT_S, Client, running

ADAPTERS = ("envoy-http", "envoy-grpc", "forwarded")
JSON = ((b"content-type", b"application/json"),)
ANY_PORT = Address("127.0.0.1", 0)
CHECK = f"/{grpc_server.AUTHORIZATION}/Check"


@dataclass
class Request:
    """A client's request. `sends` says how much of its body the proxy passes on."""

    method: bytes = b"POST"
    target: bytes = b"/v1/chat"
    headers: tuple = ()
    body: bytes = b""
    host: bytes = b"model.example"
    sends: str = "whole"  # or "part", "nothing"

    @property
    def sent_body(self):
        return b"" if self.sends == "nothing" else self.body

    @property
    def envoy_headers(self):
        mark = (b"x-envoy-auth-partial-body", b"true" if self.sends == "part" else b"false")
        return (*self.headers, mark) if self.sent_body else self.headers

    def in_path(self):
        return _http(self.method, self.target, self.host, self.headers, self.body)

    def envoy_http(self):
        target = b"/authz/envoy" + self.target
        return _http(self.method, target, self.host, self.envoy_headers, self.sent_body)

    def forwarded(self):
        values = {b"method": self.method, b"uri": self.target, b"host": self.host}
        own = [(b"X-Forwarded-" + name.title(), value) for name, value in values.items()]
        return _http(b"GET", b"/authz/forwarded", b"gate", (*own, *self.headers), self.sent_body)

    def envoy_grpc(self, *, raw=True):
        message = CheckRequest()
        message.attributes.source.address.socket_address.address = b"::ffff:192.0.2.7"
        http = message.attributes.request.http
        http.method, http.path, http.host = self.method, self.target, self.host
        pseudo = ((b":method", self.method), (b":path", self.target), (b":authority", self.host))
        for name, value in (*pseudo, *self.envoy_headers):
            if raw:
                http.header_map.headers.add(key=name, raw_value=value)
            else:
                http.headers.add(key=name, value=value)
        setattr(http, "raw_body" if raw else "body", self.sent_body)
        return message.SerializeToString()


def _http(method, target, host, headers, body):
    lines = [(b"Host", host), *headers, (b"Content-Length", b"%d" % len(body))]
    text = b"".join(b"%b: %b\r\n" % line for line in lines)
    return b"%b %b HTTP/1.1\r\n%b\r\n%b" % (method, target, text, body)


@dataclass
class Reply:
    """An answer. For a permit over gRPC, `headers` are those for the service."""

    status: int
    headers: dict
    body: bytes = b""
    to_remove: list = field(default_factory=list)
    for_client: dict = field(default_factory=dict)

    @property
    def verdict(self):
        """`permit`, `exempt`, or the reason code of a denial."""
        said = self.headers[b"x-epochgate-decision"].decode()
        assert self.status == (403 if said == "deny" else 200)
        return self.headers[b"x-epochgate-reason"].decode() if said == "deny" else said

    @property
    def problem(self):
        return json.loads(self.body)


def decode(raw):
    response = CheckResponse.FromString(raw)

    def by_name(options):
        assert all(one.HasField("append") and not one.append.value for one in options)
        return {one.header.key: one.header.value for one in options}

    assert response.HasField("ok_response") != response.HasField("denied_response")
    if response.HasField("ok_response"):
        assert response.status.code == 0
        ok = response.ok_response
        for_client = by_name(ok.response_headers_to_add)
        return Reply(200, by_name(ok.headers), b"", list(ok.headers_to_remove), for_client)
    assert response.status.code == grpc.StatusCode.PERMISSION_DENIED.value[0]
    denied = response.denied_response
    return Reply(denied.status.code, by_name(denied.headers), denied.body)


async def read_reply(client: Client, method="GET"):
    response = await client.response(method)
    assert response.complete
    listed = response.headers.get(b"x-envoy-auth-headers-to-remove", b"")
    return Reply(response.status, response.headers, response.body, listed.split(b","))


class Servers:
    """The servers of both protocols beside the proxy of a `World`."""

    def __init__(self, world, changes):
        def context():
            return make_context(
                world.settings, world.gate, world.clock, world.recorder, world.observer,
                changes.get("fence"), tokens=changes.get("tokens"),
            )  # fmt: skip

        self.world = world
        self.http = HttpServer(context(), ANY_PORT)
        self.grpc = GrpcServer(
            context(), ANY_PORT, records_clients=changes.get("records_clients", False)
        )
        self.channel = None

    async def connect(self) -> Client:
        inbound, self.world.where = self.world.where, (ANY_PORT.host, self.http.address.port)
        try:
            return await self.world.connect()
        finally:
            self.world.where = inbound

    async def send(self, data, method="GET") -> Reply:
        client = await self.connect()
        client.send(data)
        return await read_reply(client, method)

    async def call(self, message, **options) -> Reply:
        return decode(await self.channel.unary_unary(CHECK)(message, timeout=WAIT_S, **options))

    async def ask(self, adapter, request=None) -> Reply:
        request = request or Request()
        if adapter == "envoy-grpc":
            return await self.call(request.envoy_grpc())
        if adapter == "forwarded":
            return await self.send(request.forwarded())
        return await self.send(request.envoy_http(), request.method.decode("latin-1"))

    async def settled(self):
        """Wait until each answered request has its outcome."""
        await self.world.until(lambda: not self.http.in_flight + self.grpc.in_flight)


@asynccontextmanager
async def answering(**changes) -> AsyncIterator[Servers]:
    """Yield running servers. At the end, each permit must have exactly one outcome."""
    async with running(**changes) as world:
        world.lossy = True  # the upstream gets nothing of a request that another proxy carries
        servers = Servers(world, changes)
        await servers.http.start()
        await servers.grpc.start()
        options = [("grpc.enable_http_proxy", 0)]
        try:
            async with grpc.aio.insecure_channel(
                str(servers.grpc.address), options
            ) as servers.channel:
                yield servers
        finally:
            await servers.http.close()
            await servers.grpc.close()
        assert servers.http.in_flight == servers.grpc.in_flight == servers.http.connections == 0
