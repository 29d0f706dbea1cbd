"""The server of the status port and the public port, with malformed requests from a real socket."""

import asyncio
import gzip
import re
import socket
from types import SimpleNamespace

import pytest
from aiohttp import web

from sidecar.audit.store.log_store_metrics import LogStoreMetrics
from sidecar.console.server.metrics import ConsoleMetrics
from sidecar.runtime.telemetry import exposition, http_server
from sidecar.runtime.telemetry.series import INVALID_REQUESTS
from tests.support.paths import ROOT


async def _size(request):
    return web.Response(text=str(len(await request.read())))


async def _fail(_):
    raise ValueError("a bug")


@pytest.fixture
async def connection():
    """The reader and the writer of a connection to the server."""
    app = web.Application()
    app.add_routes([web.post("/size", _size), web.get("/fail", _fail)])
    runner = await http_server.serve(app, [socket.create_server(("127.0.0.1", 0))])
    reader, writer = await asyncio.open_connection(*runner.addresses[0])
    yield reader, writer
    writer.close()
    await runner.cleanup()


UPLOAD = b"POST /size HTTP/1.1\r\nHost: a\r\n"


@pytest.mark.parametrize(
    "request_bytes",
    [
        b"GET /\x1b-secret HTTP/1.1\r\n\r\n",
        b"\x16\x03\x01\x02secret\r\n\r\n",
        b"GET / HTTP/1.1\r\nAuthorization: secret\x01\r\n\r\n",
        b"GET /" + b"secret" * 2000 + b" HTTP/1.1\r\n\r\n",
        UPLOAD + b"Transfer-Encoding: chunked\r\n\r\nsecret\r\n",
        b"GET http://[secret/ HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET http://a:secret/ HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET http://xn--secret-/ HTTP/1.1\r\nHost: a\r\n\r\n",
        b"CONNECT a:secret HTTP/1.1\r\nHost: a\r\n\r\n",
        UPLOAD + b"Expect: secret\r\n\r\n",
        b"GET /absent HTTP/1.1\r\nHost: a\r\nExpect: \xffsecret\r\n\r\n",
    ],
    ids=[
        "control character", "TLS", "header", "long target", "chunk size",
        "address", "port", "host name", "tunnel", "expectation", "expectation that is no text",
    ],
)  # fmt: skip
async def test_a_malformed_request_gets_a_plain_400_and_is_counted_but_not_logged(
    request_bytes, connection, caplog
):
    reader, writer = connection
    before = INVALID_REQUESTS.values[()]
    writer.write(request_bytes)
    head, _, body = (await asyncio.wait_for(reader.read(), 5)).partition(b"\r\n\r\n")
    assert head.split(b" ", 1)[1].startswith(b"400 Bad Request\r\n")
    assert body == b"Bad Request\n"
    assert b"\r\nServer: epochgate\r\n" in head
    assert b"secret" not in head
    assert caplog.records == []
    assert INVALID_REQUESTS.values[()] == before + 1


async def test_a_body_is_never_decompressed(connection):
    reader, writer = connection
    body = gzip.compress(bytes(100_000))
    writer.write(UPLOAD + b"Content-Encoding: gzip\r\nConnection: close\r\n")
    writer.write(b"Content-Length: %d\r\n\r\n%b" % (len(body), body))
    assert (await asyncio.wait_for(reader.read(), 5)).endswith(b"\r\n\r\n%d" % len(body))


async def test_a_client_that_disconnects_during_its_upload_is_not_logged(connection, caplog):
    reader, writer = connection
    writer.write(UPLOAD + b"Expect: 100-continue\r\nContent-Length: 6\r\n\r\n")
    await reader.readuntil(b"100 Continue\r\n\r\n")  # the application reads the body from here on
    writer.write(b"sec")
    writer.write_eof()
    assert await reader.read() == b""
    assert caplog.records == []


async def test_an_exception_in_the_application_is_logged(connection, caplog):
    reader, writer = connection
    writer.write(b"GET /fail HTTP/1.1\r\nHost: a\r\n\r\n")
    assert (await reader.readline()).startswith(b"HTTP/1.1 500 ")
    assert "a bug" in caplog.text


@pytest.mark.parametrize("target", [b"/absent", b"/fail"])
async def test_no_response_names_a_version(target, connection):
    reader, writer = connection
    writer.write(b"GET %s HTTP/1.1\r\nHost: a\r\n\r\n" % target)
    assert b"\r\nServer: epochgate\r\n" in await reader.readuntil(b"\r\n\r\n")


def test_every_port_of_a_role_uses_this_server():
    own_server = re.compile(r"\b(AppRunner|ServerRunner|TCPSite|SockSite|run_app|web\.Server)\(")
    found = {
        str(path.relative_to(ROOT))
        for path in (ROOT / "sidecar").rglob("*.py")
        if own_server.search(path.read_text())
    }
    stand_in_for_a_model = "sidecar/deployment/local_fleet/upstream.py"
    assert found == {"sidecar/runtime/telemetry/http_server.py", stand_in_for_a_model}


def test_the_console_and_the_log_store_show_the_count():
    """The tests of the other roles' metrics list it among all their series."""
    peers = SimpleNamespace(statuses=(), has_quorum=False)
    store = SimpleNamespace(
        records=0,
        logs=0,
        used_bytes=0,
        deleted_bytes=0,
        set_aside=0,
        free_bytes=0,
        service_bytes={},
    )
    requests = SimpleNamespace(refused={}, shared_token_requests=0)
    for metrics in (ConsoleMetrics(peers, lambda: 0, {}), LogStoreMetrics(store, requests)):
        assert b"\nepochgate_port_invalid_requests_total " in exposition.render(metrics, "")[0]
