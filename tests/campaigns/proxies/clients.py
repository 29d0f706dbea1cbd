"""Clients that send exactly the bytes that a test gives them."""

import contextlib
import http.client
import queue
import socket
import time
from dataclasses import dataclass

import grpc
from wsproto import ConnectionType, WSConnection, events

from sidecar.deployment.local_fleet.processes import HOST
from tests.campaigns.proxies.service import GRPC_SERVICE, WAIT_S

CHAT = "/v1/chat/completions"
GATE_TIMEOUT_S = 0.5


@dataclass
class Answer:
    """A response; the status is 0 if the proxy has closed the connection without one."""

    status: int
    headers: dict[str, str]
    body: bytes
    seconds: float


def message(method="POST", target=CHAT, headers=(), body=b"{}"):
    """Return a request. `headers` are lines, so that they can be repeated or malformed."""
    length = [f"Content-Length: {len(body)}"] if body and method != "GET" else []
    lines = [f"{method} {target} HTTP/1.1", "Host: model.example", *length, *headers, "", ""]
    return "\r\n".join(lines).encode("latin-1") + (body if length else b"")


def connect(port):
    return socket.create_connection((HOST, port), timeout=WAIT_S)


def response_of(connection, method="GET"):
    response = http.client.HTTPResponse(connection, method=method)
    try:
        response.begin()
    except BaseException:
        response.close()
        raise
    return response


def send_once(port, raw):
    began = time.monotonic()
    with connect(port) as connection:
        with contextlib.suppress(ConnectionError):  # a proxy may answer before it has read all
            connection.sendall(raw)
        try:
            with response_of(connection, raw.partition(b" ")[0].decode("latin-1")) as response:
                headers = {name.lower(): value for name, value in response.getheaders()}
                return Answer(response.status, headers, response.read(), time.monotonic() - began)
        except ConnectionError:
            return Answer(0, {}, b"", time.monotonic() - began)


def send(port, raw):
    """Send a request, and again if a busy machine has made the gate miss the proxy's timeout."""
    for _ in range(3):
        answer = send_once(port, raw)
        if answer.status < 500 or answer.seconds < GATE_TIMEOUT_S:
            break
    return answer


class WebSocket:
    """A WebSocket; `status` is that of the handshake."""

    def __init__(self, port, target="/v1/realtime"):
        self._connection = connect(port)
        self._frames = WSConnection(ConnectionType.CLIENT)
        event = self._exchange(events.Request(host="model.example", target=target))
        self.status = 101 if isinstance(event, events.AcceptConnection) else event.status_code

    def say(self, text):
        return self._exchange(events.TextMessage(text)).data

    def close(self):
        self._connection.close()

    def _exchange(self, event):
        self._connection.sendall(self._frames.send(event))
        while (answer := next(self._frames.events(), None)) is None:
            self._frames.receive_data(self._connection.recv(4096) or None)
        return answer


class GrpcClient:
    def __init__(self, port):
        self._channel = grpc.insecure_channel(f"{HOST}:{port}", [("grpc.enable_http_proxy", 0)])
        self._queues = []

    def call(self, method="Infer", metadata=()):
        call = self._channel.unary_unary(f"/{GRPC_SERVICE}/{method}")
        return call(b"hello", metadata=metadata, timeout=WAIT_S)

    def talk(self):
        """Open a stream in both directions, and return a function that sends and receives once."""
        outgoing = queue.SimpleQueue()
        self._queues.append(outgoing)
        call = self._channel.stream_stream(f"/{GRPC_SERVICE}/Talk")
        incoming = call(iter(outgoing.get, None), timeout=WAIT_S * 4)

        def say(text):
            outgoing.put(text)
            return next(incoming)

        return say

    def close(self):
        for outgoing in self._queues:
            outgoing.put(None)
        self._channel.close()
