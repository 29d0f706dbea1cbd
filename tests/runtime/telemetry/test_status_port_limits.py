"""The status port of a sidecar, with unusual and hostile clients on real sockets.

`test_status_port.py` has the ordinary requests.
"""

import asyncio
import socket

import pytest

from sidecar.runtime.telemetry import http_server
from sidecar.runtime.telemetry.series import INVALID_REQUESTS
from sidecar.runtime.telemetry.status_port import Response

LIVEZ = b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n"
LARGE = b"GET /large HTTP/1.1\r\nHost: a\r\n\r\n"
CONNECTIONS = 4
LIMIT_S = 5


class Port:
    """A server with a small and a large response, and the paths that it has answered."""

    def __init__(self):
        self.answered = []
        self.writers = []
        self.sock = socket.create_server(("127.0.0.1", 0))
        self.app = http_server.status_application({"/livez": self._livez, "/large": self._large})

    def _livez(self, query, accept):
        self.answered.append(query or "livez")
        return Response(200, "text/plain", accept.encode(errors="surrogateescape") + b"ok.")

    def _large(self, _query, _accept):
        self.answered.append("large")
        return Response(200, "text/plain", bytes(2**20))

    async def send(self, data):
        reader, writer = await asyncio.open_connection(*self.sock.getsockname())
        self.writers.append(writer)
        writer.write(data)
        return reader, writer

    async def last_response(self, data):
        reader, _ = await self.send(data)
        return await asyncio.wait_for(reader.read(), LIMIT_S)

    async def probe(self):
        reader, writer = await self.send(LIVEZ)
        await asyncio.wait_for(reader.readuntil(b"ok."), LIMIT_S)
        return reader, writer


@pytest.fixture
async def port():
    made = Port()
    runner = await http_server.serve(made.app, [made.sock], connections_max=CONNECTIONS)
    yield made
    for writer in made.writers:
        writer.transport.abort()
    await runner.cleanup()


MALFORMED = {
    "control character": b"GET /\x1b-secret HTTP/1.1\r\n\r\n",
    "TLS": b"\x16\x03\x01\x02secret",
    "header": b"GET / HTTP/1.1\r\nHost: a\r\nAuthorization: secret\x01\r\n\r\n",
    "host": b"GET /livez HTTP/1.1\r\nHost: secret\x01\r\n\r\n",
    "long target": b"GET /" + b"secret" * 2000 + b" HTTP/1.1\r\n\r\n",
    "endless head": b"GET / HTTP/1.1\r\n" + b"A: secret\r\n" * 4000,
    "many headers": b"GET / HTTP/1.1\r\n" + b"A: secret\r\n" * 200 + b"\r\n",
    "large headers": LIVEZ[:-2] + (b"A: " + b"secret" * 1000 + b"\r\n") * 6,
    "address": b"GET http://[secret/ HTTP/1.1\r\nHost: a\r\n\r\n",
    "expectation": b"GET /livez HTTP/1.1\r\nHost: a\r\nExpect: \xffsecret\r\n\r\n",
}


@pytest.mark.parametrize("fault", MALFORMED)
async def test_a_malformed_request_gets_a_plain_400_and_is_counted_but_not_logged(
    fault, port, caplog
):
    before = INVALID_REQUESTS.values[()]
    head, _, body = (await port.last_response(MALFORMED[fault])).partition(b"\r\n\r\n")
    assert head.split()[1] == b"400"
    assert (body, b"secret" in head) == (b"Bad Request\n", False)
    assert caplog.records == []
    assert INVALID_REQUESTS.values[()] == before + 1


async def test_a_request_in_a_body_is_not_answered(port):
    head = b"POST /livez HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % len(LIVEZ)
    assert (await port.last_response(head + LIVEZ)).startswith(b"HTTP/1.1 405 ")
    assert port.answered == []


async def test_a_health_check_with_http_1_0_needs_no_host_and_is_closed(port):
    response = await port.last_response(b"GET /livez HTTP/1.0\r\nACCEPT: \xe4\r\n\r\n")
    assert response.startswith(b"HTTP/1.0 200 ")
    assert response.endswith(b"\r\n\r\n\xe4ok.")


async def test_a_request_may_arrive_in_pieces(port):
    reader, writer = await port.send(LIVEZ[:-1])
    await port.probe()  # the server has read the first piece by now
    writer.write(LIVEZ[-1:] + b"GET /livez HTTP/1.0\r\n\r\n")
    assert (await asyncio.wait_for(reader.read(), LIMIT_S)).count(b"ok.") == 2


async def test_pipelined_requests_are_all_answered_and_let_a_probe_go_first(port):
    (reader, flood), (_, probe) = await port.probe(), await port.probe()
    port.answered.clear()
    flood.write(LIVEZ * 200)
    flood.write_eof()
    probe.write(LIVEZ.replace(b"livez", b"livez?probe"))
    assert (await asyncio.wait_for(reader.read(), LIMIT_S)).count(b"ok.") == 200
    assert port.answered.index("probe") < 10


async def test_a_client_that_does_not_read_gets_no_further_answers(port):
    await port.send(LARGE * 100)
    reader, writer = await port.probe()
    for _ in range(100):
        writer.write(LIVEZ)
        await reader.readuntil(b"ok.")
    assert port.answered.count("large") < 30  # what the buffers of the kernel hold


@pytest.mark.parametrize("sent", [b"", LIVEZ[:-1], LARGE * 20], ids=["idle", "slow", "unread"])
async def test_a_probe_is_served_while_other_clients_hold_all_connections(sent, port):
    oldest, _ = await port.probe()
    for _ in range(2 * CONNECTIONS):
        await port.send(sent)
    await port.probe()
    assert await asyncio.wait_for(oldest.read(), LIMIT_S) == b""


async def test_the_connection_with_the_oldest_request_is_replaced(port):
    (reader, writer), (second, _), *_ = [await port.probe() for _ in range(CONNECTIONS)]
    for _ in range(2):
        writer.write(LIVEZ)
        await asyncio.wait_for(reader.readuntil(b"ok."), LIMIT_S)
        await port.probe()
    assert await asyncio.wait_for(second.read(), LIMIT_S) == b""


async def test_the_limit_on_bytes_starts_again_after_each_answer(port):
    reader, writer = await port.probe()
    for _ in range(5):
        writer.write(LIVEZ[:-2] + b"Cookie: " + b"a" * 20_000 + b"\r\n\r\n")
        await asyncio.wait_for(reader.readuntil(b"ok."), LIMIT_S)


async def test_a_closed_connection_does_not_wait_for_the_rest_of_its_body(port):
    before = asyncio.all_tasks()
    reader, writer = await port.send(LIVEZ[:-2] + b"Content-Length: 9\r\n\r\na")
    await asyncio.wait_for(reader.readuntil(b"ok."), LIMIT_S)
    tasks = asyncio.all_tasks() - before
    writer.close()
    _, pending = await asyncio.wait(tasks, timeout=LIMIT_S)
    assert not pending
