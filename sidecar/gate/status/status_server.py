"""Serves the status port of a sidecar with the parser and the listener of the proxy.

The other roles use aiohttp (`runtime/telemetry/http_server.py`), which would cost each pod 10 MiB.

* A connection gets one answer in each turn of the event loop, so it cannot delay the gate.
* When `CONNECTIONS_MAX` are open, a new connection replaces those whose last request is the oldest,
  whatever they are doing. Other clients therefore cannot keep a probe out.
* No body is read. A request that has one is the last of its connection.
* A malformed request gets 400 and is counted. Nothing of it is logged or repeated.
"""

import asyncio
import logging
import re
import socket
from collections.abc import Sequence
from typing import cast

from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate import fd_limit
from sidecar.gate.proxy.connection_limit import Connections
from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.answering_connection import AnsweringConnection
from sidecar.gate.proxy.http1.request_parser import ParsedRequest, RequestParser, find_head
from sidecar.gate.proxy.listener import Listener
from sidecar.gate.proxy.local_reply import date_header
from sidecar.runtime.config.sections import Address, Limits, Proxy
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import status_port
from sidecar.runtime.telemetry.series import INVALID_REQUESTS
from sidecar.runtime.telemetry.status_port import Response, Routes

CONNECTIONS_MAX = fd_limit.STATUS_MAX  # fewer if the process has few file descriptors
LIMITS = Limits(head_fields=128)

_TEXT = "text/plain; charset=utf-8"
_BAD_REQUEST = Response(400, _TEXT, b"Bad Request\n")
_INTERNAL_ERROR = Response(500, _TEXT, b"Internal Server Error\n")
_HOST_LINE = re.compile(rb"\r\nhost:[\t -~]*(?=\r\n)", re.IGNORECASE)


class StatusServer:
    """Answers the requests on sockets that listen already.

    Args:
        routes: From `status_port.build`.
        socks: From `sockets.open_sockets`.
    """

    def __init__(self, routes: Routes, socks: Sequence[socket.socket]) -> None:
        self._routes = routes
        self._parser = RequestParser(LIMITS)
        self._listener = Listener(Proxy(inbound=Address(*socks[0].getsockname()[:2])), socks)
        limit = min(CONNECTIONS_MAX, fd_limit.fit_status_connections())
        self._connections: Connections[_Connection] = Connections(limit)

    async def start(self) -> None:
        """Start to accept connections."""
        await self._listener.start(
            lambda: _Connection(self._routes, self._parser, self._connections)
        )

    async def close(self) -> None:
        """Close the sockets and all connections."""
        self._listener.close()
        for connection in self._connections:
            connection.close()
        await asyncio.sleep(0)  # asyncio calls `connection_lost` in the next turn


class _Connection(AnsweringConnection):
    """One connection to the status port.

    Attributes:
        waiting_since: Boot time of its last request, or of its start.
    """

    __slots__ = ("_connections", "_parser", "_routes", "_searched", "waiting_since")

    def __init__(
        self, routes: Routes, parser: RequestParser, connections: "Connections[_Connection]"
    ) -> None:
        super().__init__()
        self._routes = routes
        self._parser = parser
        self._connections = connections
        self._searched = 0
        self.waiting_since: int = clock.now().boot

    def evict(self) -> None:
        """Close this connection to make room for a new one."""
        self.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Serve the new connection. There is always room, because any other can be evicted."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        self._connections.add(self)

    def connection_lost(self, error: Exception | None) -> None:
        """Clean up after the connection has closed."""
        super().connection_lost(error)
        self._connections.discard(self)

    def _advance(self) -> None:
        if self._buffer and not (self._is_waiting or self._write_full):
            if not self._answer_next():
                return
            if self._buffer:
                self._let_others_go_first()
        if self._buffer:
            self._transport.pause_reading()

    def _answer_next(self) -> bool:
        """Answer the first request in the buffer. Return False if its head is incomplete."""
        try:
            start, end = find_head(self._buffer, self._searched, LIMITS)
            if not end:
                self._searched = len(self._buffer)
                return False
            request = self._parser.parse(_with_any_host(self._buffer[start:end]))
        except ProtocolError as error:
            if error.reason in (Reason.METHOD_NOT_ALLOWED, Reason.METHOD_UNKNOWN):
                self._send(status_port.error_response(405), None)
            else:
                INVALID_REQUESTS.add()
                self._send(_BAD_REQUEST, None)
            return True
        self._buffer, self._searched = self._buffer[end:], 0
        self.waiting_since = clock.now().boot
        self._send(self._response_to(request), request)
        return True

    def _response_to(self, request: ParsedRequest) -> Response:
        head = request.head
        route = self._routes.get(head.path.decode())
        if route is None:
            return status_port.error_response(404)
        if head.method not in (b"GET", b"HEAD"):
            return status_port.error_response(405)
        accept = next((value for name, value in head.headers if name == b"accept"), b"")
        try:
            return route(head.target.partition(b"?")[2].decode(), accept.decode("latin-1"))
        except Exception:
            logging.getLogger("status port").exception("cannot answer %s", head.path.decode())
            return _INTERNAL_ERROR

    def _send(self, response: Response, request: ParsedRequest | None) -> None:
        """Write a response. `request` is None if the request could not be parsed."""
        if request is None or not request.keep_alive or request.head.has_body:
            persistence = serializer.CLOSE
        else:
            persistence = b"" if request.minor else serializer.KEEP_ALIVE
        headers = {**response.headers, "Content-Length": len(response.body), **status_port.HEADERS}
        lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()]).encode()
        date = date_header(clock.now().wall // 1000)
        body = b"" if request is not None and request.head.method == b"HEAD" else response.body
        self._transport.write(
            b"%b%b%b%b\r\n%b"
            % (serializer.status_line(response.status), lines, date, persistence, body)
        )
        if persistence == serializer.CLOSE:
            self._end()


def _with_any_host(head: bytes) -> bytes:
    """Return the head with a valid Host, because probes may send any text there."""
    if not head.startswith((b"GET /", b"HEAD /")):
        return head
    return _HOST_LINE.sub(b"\r\nhost: any", head, count=1)
