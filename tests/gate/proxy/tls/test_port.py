"""Who gets a connection, under which name, and for how long."""

import asyncio
import ssl

import pytest
import trustme

from sidecar.core.reason import Reason
from sidecar.gate.proxy.tls import client_certificate
from sidecar.gate.proxy.tls.filter import TlsFilter
from sidecar.runtime.process import tls_renewal
from tests.gate.proxy.http2.peers import Peer
from tests.gate.proxy.tls.secured import (
    AGENT,
    NAME,
    V12,
    V13,
    blocking_socket,
    connect,
    exchange,
    problems,
    read_to_end,
    secured,
)
from tests.gate.proxy.world import request

LAST_REQUEST = request(headers="Connection: close\r\n")
each_version = pytest.mark.parametrize("version", [V12, V13], ids=["1.2", "1.3"])


def spy_on_callers(world):
    callers, record = [], world.recorder.record_decision

    def spy(decision, head, *more):
        callers.append(head.caller)
        return record(decision, head, *more)

    world.recorder.record_decision = spy
    return callers


def port_of(world):
    return world.server._listener._tls


@each_version
async def test_a_request_has_the_name_that_its_client_has_proved(files, version):
    settings = files.settings(mutual=True, requires_client_cert=False, trust_domain="example.org")
    names = [AGENT, "agent.test", "spiffe://other.org/agent"]
    below = files.ca.create_child_ca()
    async with secured(settings) as world:
        callers = spy_on_callers(world)
        for certificate in (*(files.issue(name, ca=below) for name in names), None):
            received, _ = await exchange(world, files.client(certificate, version), LAST_REQUEST)
            assert received.startswith(b"HTTP/1.1 200")
    assert callers == [AGENT, "agent.test", "", ""]


@each_version
@pytest.mark.parametrize(
    ("issued", "alert", "problem"),
    [
        (None, "CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE", "the client sent no certificate"),
        ({"ca": trustme.CA()}, "UNKNOWN_CA", "unable to get local issuer certificate"),
        ({"seconds_left": -1}, "CERTIFICATE_EXPIRED", "certificate has expired"),
    ],
    ids=["none", "other CA", "expired"],
)
async def test_both_sides_learn_why_a_client_is_refused(files, version, issued, alert, problem):
    context = files.client(issued and files.issue(AGENT, **issued), version)
    async with secured(files.settings(mutual=True)) as world:
        with pytest.raises(ssl.SSLError, match=alert):
            await exchange(world, context, request())
        [(reason, text)] = world.observer.tls_failures
        assert (reason, problem in text) == (Reason.REQUEST_MALFORMED, True)
        assert world.service.connections == 0


@pytest.mark.parametrize(
    ("offered", "chosen"),
    [(["http/1.1", "h2"], "h2"), (["http/1.1"], "http/1.1"), (["other"], None), ([], None)],
)
async def test_http2_is_preferred(files, offered, chosen):
    async with secured(files.settings()) as world:
        client = await connect(world, files.client(alpn=offered))
        assert client.writer.get_extra_info("ssl_object").selected_alpn_protocol() == chosen


async def begin_response(_, writer):
    writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\na")


async def streaming(world, context):
    world.service.answer = begin_response
    client = await connect(world, context)
    client.send(request())
    await client.head()
    return client


async def test_a_connection_is_drained_before_its_certificate_expires_and_then_cut(files):
    context = files.client(files.issue(AGENT, seconds_left=200))
    async with secured(files.settings(mutual=True), idle_ms=0) as world:
        idle, busy = await connect(world, context), await streaming(world, context)
        world.clock.move(150_000)
        assert await idle.ended() == b""
        assert (world.server.in_flight, problems(world)) == (1, [])
        world.clock.move(50_000)
        await busy.ended()
        await world.service_ended()
        assert problems(world) == ["the client's certificate has expired"]


@pytest.mark.parametrize("is_http2", [False, True])
@pytest.mark.parametrize("way", ["file emptied", "own key is wrong", "own certificate expired"])
async def test_a_ca_loses_its_trust_whatever_the_other_files_are(files, way, is_http2):
    context = files.client(files.issue(AGENT), alpn=["h2"] * is_http2)
    async with secured(files.settings(mutual=True)) as world:
        if is_http2:
            world.service.answer = begin_response
            _, client = await asyncio.get_running_loop().create_connection(
                lambda: Peer(is_client=True), *world.where, ssl=context, server_hostname=NAME
            )
            stream = client.request()
            await world.until(lambda: stream.body)
        else:
            await streaming(world, context)
        await port_of(world)._tls._files.current()
        if way == "own key is wrong":
            key = trustme.CA().private_key_pem.bytes()
            files.server.write_bytes(key + files.ca.issue_cert(NAME).cert_chain_pems[0].bytes())
        elif way == "own certificate expired":
            files.issue(NAME, seconds_left=-1).replace(files.server)
        files.client_ca_file.write_bytes(trustme.CA().cert_pem.bytes() * (way != "file emptied"))
        await world.until(lambda: world.server.in_flight == 0)
        [end] = world.recorder.outcomes
        assert (end.kind, end.reason, end.status) == ("abort", Reason.CERTIFICATE_ENDED, 200)
        assert port_of(world)._tls.problem
        with pytest.raises(ssl.SSLError, match="UNKNOWN_CA"):
            await exchange(world, context, request())


async def test_a_request_that_was_sent_in_advance_does_not_follow_a_cut_one(files):
    async with secured(files.settings(mutual=True), warm_connections=2) as world:
        world.service.answer = lambda *_: asyncio.sleep(0)
        client = await connect(world, files.client(files.issue(AGENT)))
        client.send(request() * 2)
        await world.until(lambda: world.service.received)
        await world.until(lambda: world.server._context.pool.count > 1)  # the next could go at once
        trustme.CA().cert_pem.write_to_path(files.client_ca_file)
        await client.ended()
        assert len(world.recorder.decisions) == 1


async def test_only_connections_of_a_removed_ca_are_cut(files):
    other = trustme.CA()
    files.client_ca_file.write_bytes(files.ca.cert_pem.bytes() + other.cert_pem.bytes())
    revoked = files.client(files.issue(AGENT, ca=other))
    async with secured(files.settings(mutual=True)) as world:
        await streaming(world, files.client(files.issue(AGENT)))
        removed = await streaming(world, revoked)
        files.ca.cert_pem.write_to_path(files.client_ca_file)
        await removed.ended()
        await world.until(lambda: world.server.in_flight == 1)
        [problem] = problems(world)
        assert "removed from tls.clientCaFile" in problem
        with pytest.raises(ssl.SSLError, match="UNKNOWN_CA"):
            await exchange(world, revoked, request())


async def test_a_new_certificate_is_served_and_open_connections_stay(files):
    other = trustme.CA()
    trusting = ssl.create_default_context(cadata=other.cert_pem.bytes().decode())
    async with secured(files.settings()) as world:
        client = await connect(world, files.client())
        files.issue(NAME, ca=other).replace(files.server)
        await world.until(lambda: accepts(port_of(world)._tls.context, trusting))
        for one in (client, await connect(world, trusting)):
            one.send(request())
            assert (await one.response()).status == 200


def accepts(server_context, client_context):
    client, server = TlsFilter(client_context, NAME), TlsFilter(server_context, None)
    client.decrypt(b"")
    server.decrypt(client.encrypt(b""))
    try:
        client.decrypt(server.encrypt(b""))
    except ssl.SSLCertVerificationError:
        return False
    return True


async def visit(world, context, session=None):
    """Return the session of one connection, whether it was resumed, and the response."""

    def run():
        with blocking_socket(world, context, session) as sock:
            sock.sendall(LAST_REQUEST)
            received, _ = read_to_end(sock)
            return sock.session, sock.session_reused, received

    return await asyncio.to_thread(run)


@each_version
@pytest.mark.parametrize("mutual", [False, True])
async def test_tickets_are_issued_only_without_client_certificates(files, version, mutual):
    async with secured(files.settings(mutual=mutual)) as world:
        session, _, _ = await visit(world, files.client(files.issue(AGENT), version))
    assert session.has_ticket is not mutual


@pytest.mark.parametrize("later", ["valid", "expired", "forgotten"])
async def test_a_resumed_session_counts_only_as_long_as_its_certificate(files, monkeypatch, later):
    context = files.client(files.issue(AGENT, seconds_left=200), V12)
    if later == "forgotten":
        monkeypatch.setattr(client_certificate, "KNOWN_MAX", 0)
    async with secured(files.settings(mutual=True)) as world:
        await port_of(world)._tls._files.current()  # the context stays the same from here on
        callers = spy_on_callers(world)
        session, _, _ = await visit(world, context)
        world.clock.move(200_000 if later == "expired" else 0)
        _, is_resumed, _ = await visit(world, context, session)
    assert is_resumed
    assert ["has expired" in problem for problem in problems(world)] == {
        "valid": [], "expired": [True], "forgotten": [False],
    }[later]  # fmt: skip
    assert callers == [AGENT] * (2 if later == "valid" else 1)


async def test_the_sessions_of_old_clients_do_not_pile_up(files, monkeypatch):
    context = files.client(files.issue(AGENT), V12)
    async with secured(files.settings(mutual=True)) as world:
        tls = port_of(world)._tls
        await tls._files.current()
        for _ in range(3):
            await visit(world, context)
        assert tls.context.session_stats()["number"] == 3
        monkeypatch.setattr(tls_renewal, "SESSIONS_MAX", 2)
        await world.until(lambda: tls.context.session_stats()["number"] == 0)


async def test_a_client_of_http2_gets_goaway_before_its_certificate_expires(files):
    context = files.client(files.issue(AGENT, seconds_left=200), alpn=["h2"])
    async with secured(files.settings(mutual=True), idle_ms=0) as world:
        world.service.answer = begin_response
        _, client = await asyncio.get_running_loop().create_connection(
            lambda: Peer(is_client=True), *world.where, ssl=context, server_hostname=NAME
        )
        call = client.request()
        await world.until(lambda: call.body)
        world.clock.move(150_000)
        await world.until(lambda: client.go_aways)
        assert not call.is_over
        world.clock.move(50_000)
        await world.until(lambda: client.is_closed)
        assert (client.go_aways, call.ended) == ([0], False)


async def test_a_transparent_listener_still_asks_where_a_client_connected_to(files):
    async with secured(files.settings(), transparent=True) as world:
        client = await connect(world, files.client())
        client.send(request())
        assert (await client.response()).reason == Reason.NOT_REDIRECTED.code
