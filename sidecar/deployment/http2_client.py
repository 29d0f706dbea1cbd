"""Sends requests over HTTP/2 with the frame layer of the gate. aiohttp has only HTTP/1.1."""

import asyncio
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import cast
from urllib.parse import urlsplit

from sidecar.gate.proxy.http2 import frames, hpack
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.http2.session import Session
from sidecar.gate.proxy.http2.stream import Listener, Stream
from sidecar.runtime.config.sections import Limits

RESPONSE_MAX_BYTES = 64 * 1024 * 1024
_MEMORY_BYTES = 1 << 40  # responses are taken at once, so windows need no limit
_UNIX = "unix:"


class CallError(Exception):
    """A call got no complete response. The message is a clause that says why."""


class RefusedError(CallError):
    """The server has not begun the call, so it can be repeated."""


@dataclass(slots=True)
class Response:
    """A response, as far as it has arrived. `headers` also has the trailers."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)


class _Call(Listener):
    def __init__(self, on_head: Callable[[Response], None] | None) -> None:
        self.ended: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        self._reply, self._on_head = Response(), on_head

    def on_head(self, stream: Stream, head: Head) -> None:
        self._reply.status = head.status
        self._take_fields(head)
        if self._on_head is not None:
            try:
                self._on_head(self._reply)
            except Exception as error:  # noqa: BLE001 (the caller of `request` gets it)
                self._fail(error)
        self._end_if_complete(stream)

    def on_data(self, stream: Stream, data: bytes) -> None:
        stream.consume(len(data))
        self._reply.body += data
        if len(self._reply.body) > RESPONSE_MAX_BYTES:
            self._fail(CallError("an answer is longer than 64 MiB"))
        self._end_if_complete(stream)

    def on_trailers(self, stream: Stream, trailers: Head) -> None:
        self._take_fields(trailers)
        self._end_if_complete(stream)

    def on_reset(self, stream: Stream, code: int) -> None:  # noqa: ARG002
        kind = RefusedError if code == frames.REFUSED_STREAM else CallError
        self._fail(kind(f"the call was cut off with the HTTP/2 error code {code}"))

    def _take_fields(self, head: Head) -> None:
        for name, value in (*head.plain, *head.removed):
            self._reply.headers[name.decode("latin-1")] = value.decode("latin-1")

    def _end_if_complete(self, stream: Stream) -> None:
        if stream.has_received_all and not self.ended.done():
            self.ended.set_result(self._reply)

    def _fail(self, error: Exception) -> None:
        if not self.ended.done():
            self.ended.set_exception(error)


class _Connection(asyncio.Protocol):
    def __init__(self) -> None:
        self.session = Session(None, Limits(), MemoryBudget(_MEMORY_BYTES))
        self.has_answered = asyncio.Event()  # with its settings, or by ending the connection
        self._transport: asyncio.Transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.flush()

    def data_received(self, data: bytes) -> None:
        self.session.receive(data)
        self.flush()
        if self.session.has_failed:
            self.close()
        elif self.session.has_settings:
            self.has_answered.set()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        self.session.close()
        self.has_answered.set()

    def flush(self) -> None:
        if (output := self.session.take_output()) and not self._transport.is_closing():
            self._transport.write(output)

    def close(self) -> None:
        self._transport.abort()


class Http2Client:
    """The connections to one server. It opens another one when the server permits no more streams.

    Args:
        url: `http://HOST:PORT`, `https://HOST:PORT` or `unix:PATH`.
        context: For `https`; it must offer `h2`. None trusts the certificates of the system.
    """

    def __init__(self, url: str, context: ssl.SSLContext | None = None) -> None:
        self._context = context
        self._url, self._parts = url, urlsplit("http://localhost" if url.startswith(_UNIX) else url)
        self._connections: list[_Connection] = []
        self._connecting = asyncio.Lock()

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections:
            connection.close()

    async def request(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes = b"",
        on_head: Callable[[Response], None] | None = None,
    ) -> Response:
        """Return the complete response to a request. The caller limits the time.

        `on_head` gets the response as soon as it has its headers; its body grows afterwards.

        Raises:
            CallError: the server does not speak HTTP/2, or has not completed its response.
            OSError: no connection could be made.
        """
        fields = {
            ":method": method,
            ":scheme": self._parts.scheme,
            ":path": path,
            ":authority": self._parts.netloc,
            **headers,
        }
        head = b"".join(hpack.encode(name.encode(), text.encode()) for name, text in fields.items())
        connection, call = await self._free_connection(), _Call(on_head)
        stream = connection.session.open(call)
        try:
            stream.send_head(head, end=not body)
            stream.send_data(body, end=True)
            connection.flush()
            return await call.ended
        finally:
            stream.close(frames.CANCEL)
            connection.flush()

    async def _free_connection(self) -> _Connection:
        async with self._connecting:
            for connection in self._connections:
                if connection.session.can_open():
                    return connection
            self._connections.append(connection := await self._connect())
            await connection.has_answered.wait()
            if not connection.session.can_open():
                raise CallError("the server there does not speak HTTP/2")
            return connection

    async def _connect(self) -> _Connection:
        loop, parts = asyncio.get_running_loop(), self._parts
        if self._url.startswith(_UNIX):
            _, made = await loop.create_unix_connection(_Connection, self._url.removeprefix(_UNIX))
            return made
        context = self._context
        if parts.scheme == "https" and context is None:
            context = ssl.create_default_context()
            context.set_alpn_protocols(["h2"])
        port = parts.port or (80 if context is None else 443)
        _, made = await loop.create_connection(_Connection, parts.hostname or "", port, ssl=context)
        return made
