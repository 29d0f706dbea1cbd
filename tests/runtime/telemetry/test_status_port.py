"""The responses of the status port, with the limits of a sidecar and without them."""

import logging
import socket

import aiohttp
import pytest

from sidecar.core.reason import Reason
from sidecar.runtime.telemetry import http_server, status_port


class Process:
    """What a process tells its status port."""

    def __init__(self):
        self.reason = Reason.STARTING
        self.state = {"state": "starting"}


@pytest.fixture
def process():
    return Process()


@pytest.fixture(params=[4, None], ids=["sidecar", "other roles"])
async def client(request, process):
    routes = status_port.build(
        not_ready=lambda: process.reason,
        state=lambda: process.state,
        metrics=lambda accept: (b"x 1\n", "text/plain; version=0.0.4; charset=utf-8"),
    )
    sock = socket.create_server(("127.0.0.1", 0))
    app = http_server.status_application(routes)
    runner = await http_server.serve(app, [sock], connections_max=request.param)
    async with aiohttp.ClientSession(f"http://127.0.0.1:{sock.getsockname()[1]}") as session:
        yield session
    await runner.cleanup()


async def test_a_sidecar_that_never_had_a_lease_is_alive_but_not_ready(client):
    livez = await client.get("/livez")
    assert (livez.status, await livez.json()) == (200, {"status": "ok"})
    readyz = await client.get("/readyz")
    assert readyz.status == 503
    assert (await readyz.json())["reason"] == "EG905"


async def test_a_process_without_a_reason_against_it_is_ready(client, process):
    process.reason = None
    readyz = await client.get("/readyz")
    assert (readyz.status, await readyz.json()) == (200, {"status": "ok"})
    verbose = await client.get("/readyz?verbose")
    assert (await verbose.json())["state"] == {"state": "starting"}


async def test_state_and_metrics_are_served(client):
    state = await client.get("/v1/state")
    assert await state.json() == {"state": "starting"}
    assert state.headers["Cache-Control"] == "no-store"
    assert state.headers["Server"] == "epochgate"
    metrics = await client.get("/metrics")
    assert await metrics.text() == "x 1\n"
    assert metrics.headers["Content-Type"].startswith("text/plain; version=0.0.4")


@pytest.mark.parametrize("method", ["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "PURGE"])
async def test_only_get_and_head_are_allowed(method, client):
    response = await client.request(method, "/v1/state")
    assert response.status == 405
    assert response.headers["Allow"] == "GET,HEAD"
    assert response.content_type == "application/json"
    assert "Access-Control-Allow-Origin" not in response.headers


@pytest.mark.parametrize("path", ["/livez", "/readyz", "/readyz?verbose", "/metrics", "/v1/state"])
async def test_head_returns_the_headers_of_get_without_a_body(path, client):
    """Some uptime checks and load balancers send HEAD."""
    get, head = await client.get(path), await client.head(path)
    assert head.status == get.status
    assert await head.read() == b""
    assert {**head.headers, "Date": "", "date": ""} == {**get.headers, "Date": "", "date": ""}


@pytest.mark.parametrize("path", ["/", "/livez/", "/v1/State", "/debug", "/v1"])
async def test_other_paths_get_404_as_json(path, client):
    response = await client.get(path, allow_redirects=False)
    assert response.status == 404
    assert (await response.json())["status"] == 404


@pytest.mark.parametrize("host", ["evil.example", "", "fd00::1", "evil%2Fsocket"])
async def test_the_host_header_is_ignored(host, client):
    response = await client.get("/livez", headers={"Host": host})
    assert response.status == 200
    assert "evil" not in await response.text()


async def test_the_port_serves_on_after_an_internal_error(client, process, caplog):
    process.state = {"state": object()}  # JSON can't hold this
    with caplog.at_level(logging.CRITICAL, "aiohttp.server"):
        response = await client.get("/v1/state")
    assert response.status == 500
    assert "object" not in await response.text()
    assert (await client.get("/livez")).status == 200
