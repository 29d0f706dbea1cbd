"""TLS to the upstream, with HTTP/1.1 and with HTTP/2."""

import asyncio
import os
import random
import socket
from contextlib import asynccontextmanager

import pytest
import trustme

from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.runtime.config.credential_files import ServerTls, TlsFiles, UpstreamTls
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.http2.peers import GRPC, over, received, route_to, running_http2
from tests.gate.proxy.kept import open_upstream
from tests.gate.proxy.tls.secured import AGENT, NAME, V12, V13, Files, secured
from tests.gate.proxy.upstream_http2.test_connection import fill_the_socket
from tests.gate.proxy.world import HOUR_MS, OK, request, running


@pytest.fixture
def files(tmp_path):
    return Files(tmp_path)


def both_sides(files, *, name=NAME, mutual=False, certificate=None, version=V13, alpn=None):
    """Return the arguments of `running` for a service with TLS, and for the gate before it."""
    client_ca = files.ca_file if mutual else None
    context = ServerTls(files.server, None, client_ca, alpn=alpn or ("h2", "http/1.1")).load()
    context.maximum_version = version
    gate = UpstreamTls(name, TlsFiles(files.ca_file, certificate))
    return {"service_tls": context, "upstream_tls": gate}


def wire_of(world):
    [connection] = world.server._connections
    return connection._upstream._wire


def problem(world):
    return world.observer.upstream_failures[-1][1].detail


@pytest.mark.parametrize("version", [V12, V13], ids=["1.2", "1.3"])
async def test_one_connection_with_mutual_tls_carries_large_requests(files, version):
    body = random.Random(1).randbytes(6_000_000)
    sides = both_sides(files, mutual=True, certificate=files.issue(AGENT), version=version)
    async with running(**sides) as world:
        client = await world.connect()
        for _ in range(2):
            client.send(request(body=body))
            assert (await client.response()).body == b"ok"
        [writer] = world.service.writers
        assert writer.get_extra_info("peercert")["subjectAltName"] == (("URI", AGENT),)
        assert writer.get_extra_info("ssl_object").selected_alpn_protocol() == "http/1.1"
        assert [one.body == body for one in world.service.received] == [True, True]
    assert [(end.kind, end.sent) for end in world.recorder.outcomes] == [("permit", True)] * 2


async def test_unread_session_tickets_do_not_cost_a_connection(files):
    async with running(**both_sides(files)) as world:
        for count in range(1, 6):
            assert (await world.ask(request())).status == 200
            assert world.service.connections == count


async def test_other_ports_get_no_tls(files):
    async with running(upstream_tls=UpstreamTls(NAME, TlsFiles(files.ca_file), ((1, 1),))) as world:
        assert (await world.ask(request())).status == 200


async def test_a_connection_with_bytes_of_no_response_is_not_used_again(files):
    async with running(**both_sides(files)) as world:
        client = await world.connect()
        client.send(request())
        await client.response()
        wire_of(world).transport.pause_reading()  # as if the event loop had not noticed them yet
        world.service.writers[0].write(OK.replace(b"200", b"500"))
        client.send(request())
        assert ((await client.response()).status, world.service.connections) == (200, 2)


@pytest.mark.parametrize("has_close_notify", [True, False])
async def test_a_response_without_a_length_needs_close_notify(files, has_close_notify):
    async def answer(_, writer):
        writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nall")
        if has_close_notify:
            writer.close()
        else:
            with socket.socket(fileno=os.dup(writer.get_extra_info("socket").fileno())) as sock:
                sock.shutdown(socket.SHUT_WR)

    async with running(**both_sides(files)) as world:
        world.service.answer = answer
        assert (await world.ask(request())).complete is has_close_notify
        assert has_close_notify or "without the close_notify" in problem(world)


@asynccontextmanager
async def failing(protocol, **sides):
    """Yield the problem of a request that has failed before the upstream could read it."""
    async with running_http2(service=protocol == "h2", **sides) as (world, client):
        world.lossy = True
        assert (await over(world, client.request())).headers[":status"] == "502"
        assert not world.service.received + world.http2.requests
        yield problem(world)


@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
@pytest.mark.parametrize(
    ("fault", "says"),
    [
        ("name", "check upstreamTls.serverName"),
        ("CA", "check upstreamTls.caFile"),
        ("plain", "does not speak TLS|during the TLS handshake|no TLS handshake within"),
    ],
)
async def test_a_failed_handshake_is_explained(files, protocol, fault, says):
    sides = both_sides(files, name="other.test" if fault == "name" else NAME)
    if fault == "CA":
        trustme.CA().cert_pem.write_to_path(files.ca_file)
    if fault == "plain":
        sides |= {"service_tls": None, "head_ms": 200}
    async with failing(protocol, **sides) as text:
        assert any(part in text for part in says.split("|")), text


async def test_http2_needs_alpn(files):
    async with failing("h2", **both_sides(files, alpn=("http/1.1",))) as text:
        assert "(ALPN)" in text


async def fill(world):
    """Send a body that the upstream does not read, and return the client and the full wire."""
    world.service.take_no_body()
    client = await world.connect()
    client.send(request(body=bytes(30_000_000)))
    await world.until(lambda: world.service.received)
    world.service.writers[0].transport.pause_reading()
    wire = wire_of(world)
    await world.until(lambda: wire.is_full)
    return client, wire


async def test_no_waiting_byte_is_written_after_the_deadline_with_http1(files):
    async with running(**both_sides(files)) as world:
        client, wire = await fill(world)
        written = wire.written_bytes
        world.clock.move(HOUR_MS)
        world.server._stop_timers()  # only the wire can notice now
        await drain(world.service.writers[0].get_extra_info("socket"), wire)
        assert wire.written_bytes == written
        assert [end.reason.code for end in world.recorder.outcomes] == ["EG102"]
        await client.ended()


async def drain(sock, wire):
    """Take the bytes from the upstream's socket until the gate has closed its wire."""
    with socket.socket(fileno=os.dup(sock.fileno())) as copy:
        while not wire.is_closed:
            try:
                copy.recv(1 << 20, socket.MSG_DONTWAIT)
            except BlockingIOError:
                await asyncio.sleep(0.001)


async def test_no_waiting_byte_is_written_after_the_deadline_with_http2(files):
    async with running_http2(**both_sides(files)) as (world, client):
        call, _, wire = await fill_the_socket(world, client)
        written = wire.written_bytes
        world.clock.move(HOUR_MS)
        world.server._stop_timers()
        await drain(world.http2.peers[0].transport.get_extra_info("socket"), wire)
        assert (await over(world, call)).headers["grpc-status"] == "14"
        assert (wire.written_bytes, wire.tls.alpn) == (written, "h2")


async def test_a_write_that_ends_after_the_deadline_is_late(files, monkeypatch):
    async with running(**both_sides(files)) as world:
        client = await world.connect()
        client.send(request())
        await client.response()
        write, wire, world.lossy = os.write, wire_of(world), True

        def slow(fd, data):
            world.clock.move(HOUR_MS if fd == wire._fd else 0)
            return write(fd, data)

        monkeypatch.setattr(os, "write", slow)
        client.send(request())
        assert (await client.response()).reason == "EG102"
    assert [(end.kind, end.sent) for end in world.recorder.outcomes[1:]] == [("late", True)]


async def test_a_grpc_call_has_the_scheme_https(files):
    sides = both_sides(files, mutual=True, certificate=files.issue(AGENT))
    async with running_http2(**sides) as (world, client):
        call = client.request("/a.B/C", GRPC)
        served = await received(world)
        served.answer()
        assert (served.headers[":scheme"], (await over(world, call)).body) == ("https", b"ok")


@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
@pytest.mark.parametrize("version", [V12, V13], ids=["1.2", "1.3"])
async def test_an_upstream_that_needs_a_certificate_is_explained(files, protocol, version):
    # Unlike the servers of asyncio, the gate sends an alert when it refuses a client.
    async with secured(files.settings(mutual=True)) as upstream:
        upstream.server._tls._tls.stop()
        await upstream.server._tls._tls._files.current()
        upstream.server._tls._tls.context.maximum_version = version
        gate = UpstreamTls(NAME, TlsFiles(files.ca_file))
        async with running_http2(upstream_tls=gate) as (world, client):
            route_to(world, upstream.where[1], **{"protocol": "http2"} if protocol == "h2" else {})
            assert (await over(world, client.request())).headers[":status"] == "502"
            assert "upstreamTls.certFile" in problem(world)


async def test_the_handshake_of_a_warm_connection_is_no_beginning_of_a_request(files):
    async with running(**both_sides(files)) as world:
        _, _, upstream = await open_upstream(world)
        upstream.prepare(RequestParser(Limits()).parse(request()), b"", b"", done=True)
        assert (upstream._wire.written_bytes > 0, upstream._has_begun_request()) == (True, False)
        upstream.abort()
