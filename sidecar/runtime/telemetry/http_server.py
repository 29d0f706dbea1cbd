"""The aiohttp server behind every HTTP port of Epochgate, except those where a gate decides.

aiohttp logs each malformed request with a traceback and with what the client sent, and its response
repeats those bytes and names the versions of Python and aiohttp. Middleware can't change that,
because such a request never reaches the application. This server answers 400 and counts instead,
or 431 if the headers are too large.
"""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from http import HTTPStatus
from typing import cast

from aiohttp import web
from aiohttp.http_exceptions import BadHttpMessage, HttpProcessingError, LineTooLong

from sidecar.runtime.telemetry import status_port
from sidecar.runtime.telemetry.series import INVALID_REQUESTS

HEADER_BYTES = 8 * 1024  # of one header, unless a port has its own limit
HEADERS_MAX = 128
HEAD_BYTES = HEADERS_MAX * HEADER_BYTES  # of all headers, also on a port with its own limit
LARGER_HEADER_BYTES = web.AppKey("header_bytes", int)  # the limit of one application
UNANSWERED_BYTES = 32 * 1024  # of all requests that wait on one connection to a sidecar

_Handle = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]
_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_CLIENT_ERRORS = (HttpProcessingError, web.RequestPayloadError)
_BACKLOG = 1024  # `create_server` would lower that of a listening socket to 100
_BAD_REQUEST = "Bad Request\n"
_TOO_LARGE = HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE


class _RequestHandler(web.RequestHandler):
    """Serves one connection."""

    __slots__ = ("_received_bytes",)

    def __init__(
        self, server: web.Server, loop: asyncio.AbstractEventLoop, header_bytes: int
    ) -> None:
        super().__init__(
            server,
            loop=loop,
            access_log=None,  # type: ignore[arg-type] # documented, but the type forbids it
            auto_decompress=False,  # a few bytes of zstd could take 128 MiB for each connection
            max_field_size=header_bytes,
            max_headers=HEADERS_MAX,
        )
        self._received_bytes = 0  # since the last response

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Return the response to a request that failed with an exception.

        Raises:
            ConnectionError: The client has gone. aiohttp then closes the connection silently.
        """
        if isinstance(exc, ConnectionError) and self.transport is None:
            raise exc
        if not isinstance(exc, _CLIENT_ERRORS):
            return super().handle_error(request, status, exc, message)
        INVALID_REQUESTS.add()
        is_large = self._is_about_size_of_headers(exc)
        status, text = (_TOO_LARGE, self._limits_text()) if is_large else (400, _BAD_REQUEST)
        response = web.Response(status=status, text=text, headers={"Server": "epochgate"})
        response.force_close()
        return response

    def _is_about_size_of_headers(self, error: BaseException) -> bool:
        if isinstance(error, LineTooLong):  # the request line has another limit
            return bool(error.args[1] == self.max_field_size)
        return isinstance(error, BadHttpMessage) and error.message == "Too many headers received"

    def _limits_text(self) -> str:
        return (
            f"The headers of this request are too large. A header may have "
            f"{self.max_field_size // 1024} KiB, and a request {HEADERS_MAX} headers with "
            f"{HEAD_BYTES // 1024} KiB in all. If cookies are the cause, delete those of this "
            "site, or let the proxy in front of it remove them.\n"
        )

    async def finish_response(
        self, request: web.BaseRequest, resp: web.StreamResponse, start_time: float | None
    ) -> tuple[web.StreamResponse, bool]:
        """Send the rest of a response."""
        self._received_bytes = 0
        return await super().finish_response(request, resp, start_time)

    def data_received(self, data: bytes) -> None:
        """Parse what the client has sent."""
        self._received_bytes += len(data)
        # aiohttp has no limit for the sum. Ports that accept larger headers get no large bodies.
        if self.max_field_size > HEADER_BYTES and self._received_bytes > HEAD_BYTES:
            self._refuse(_TOO_LARGE, self._limits_text())
            return
        try:
            super().data_received(data)
        except ValueError:  # the parser passes on what the library for URLs raises
            self._refuse()

    async def start(self) -> None:
        """Answer the requests of the connection."""
        try:
            await super().start()
        except ValueError:  # the host or the port of an absolute target is read only now
            self._refuse()

    def _refuse(
        self, status: HTTPStatus = HTTPStatus.BAD_REQUEST, text: str = _BAD_REQUEST
    ) -> None:
        INVALID_REQUESTS.add()
        if self.transport is not None:
            self.transport.write(
                f"HTTP/1.1 {status.value} {status.phrase}\r\nServer: epochgate\r\n"
                f"Content-Type: text/plain\r\nContent-Length: {len(text)}\r\n"
                f"Connection: close\r\n\r\n{text}".encode()
            )
        self.force_close()

    def log_exception(self, *args: object, **kwargs: object) -> None:
        """Log an exception, unless the client caused it."""
        if not isinstance(kwargs.get("exc_info"), _CLIENT_ERRORS):
            super().log_exception(*args, **kwargs)


class _BoundedHandler(_RequestHandler):
    """Serves one connection to the status port of a sidecar, whose gate needs the same resources.

    * A connection gets at most one answer in each turn of the event loop, so it cannot delay the
      gate.
    * When `connections_max` are open, a new connection replaces the one whose last request is the
      oldest, whatever it is doing. Other clients therefore cannot keep a probe out.
    * A client that sends more than `UNANSWERED_BYTES` ahead of the answers gets 400. The limits of
      aiohttp alone would let each connection hold 32 heads of 1 MiB.
    * A request that has a body is the last of its connection.

    Args:
        connections: All open connections of the port, starting with the next one to be replaced.
    """

    __slots__ = (
        "_answered",
        "_connections",
        "_connections_max",
        "_has_client_finished",
        "_unanswered_bytes",
    )

    def __init__(
        self,
        server: web.Server,
        loop: asyncio.AbstractEventLoop,
        connections: dict["_BoundedHandler", asyncio.Transport],
        connections_max: int,
    ) -> None:
        super().__init__(server, loop, UNANSWERED_BYTES)
        self._connections = connections
        self._connections_max = connections_max
        self._answered = 0
        self._unanswered_bytes = 0
        self._has_client_finished = False

    @property
    def _owes_answer(self) -> bool:
        return self._request_count > self._answered

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Serve the new connection. There is always room, because any other can be replaced."""
        if len(self._connections) >= self._connections_max:
            # `close` would keep the descriptor until the client has read its answers.
            self._connections.pop(next(iter(self._connections))).abort()
        self._connections[self] = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        super().connection_made(transport)

    def connection_lost(self, exc: BaseException | None) -> None:
        """Clean up after the connection has closed."""
        self._connections.pop(self, None)
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        """Parse what the client has sent, unless it is too much."""
        self._unanswered_bytes += len(data)
        if self._unanswered_bytes > UNANSWERED_BYTES:
            self._refuse()
        else:
            super().data_received(data)

    def eof_received(self) -> bool:  # type: ignore[override] # asyncio reads the result
        """Return whether to stay open. Probes such as `nc -N` close their side before they read."""
        self._has_client_finished = True
        return self._owes_answer

    def _is_about_size_of_headers(self, error: BaseException) -> bool:  # noqa: ARG002
        return False  # the text of 431 names the limits of the other ports

    async def finish_response(
        self, request: web.BaseRequest, resp: web.StreamResponse, start_time: float | None
    ) -> tuple[web.StreamResponse, bool]:
        """Send a response, and let the rest of the process run before the next one."""
        if self in self._connections:
            self._connections[self] = self._connections.pop(self)
        if request.body_exists:
            resp.force_close()
        result = await super().finish_response(request, resp, start_time)
        self._answered += 1
        if not self._owes_answer:
            self._unanswered_bytes = 0
        await asyncio.sleep(0)  # from Python 3.12 on, aiohttp answers a pipeline without a pause
        if self._has_client_finished and not self._owes_answer:
            self.close()
        return result


class _Site(web.BaseSite):
    """Serves the connections of one listening socket."""

    __slots__ = ("_make_handler", "_sock")

    def __init__(
        self,
        runner: web.AppRunner,
        sock: socket.socket,
        tls: ssl.SSLContext | None,
        make_handler: Callable[[], _RequestHandler],
    ) -> None:
        super().__init__(runner, ssl_context=tls)
        self._sock = sock
        self._make_handler = make_handler

    @property
    def name(self) -> str:
        """The address of the socket."""
        return str(self._sock.getsockname())

    async def start(self) -> None:
        """Accept connections."""
        await super().start()
        self._server = await asyncio.get_running_loop().create_server(
            self._make_handler, sock=self._sock, ssl=self._ssl_context, backlog=_BACKLOG
        )


async def _check_expectation(handle: _Handle, request: web.BaseRequest) -> web.StreamResponse:
    # aiohttp would repeat an unknown expectation in its response, and fail if that is not UTF-8.
    if request.headers.get("Expect", "").lower() not in ("", "100-continue"):
        raise HttpProcessingError
    return await handle(request)


async def _name_server(_: web.Request, response: web.StreamResponse) -> None:
    response.headers["Server"] = "epochgate"  # the default names the versions of aiohttp and Python


def status_application(routes: status_port.Routes) -> web.Application:
    """Return an application that serves the routes of a status port. A role can add others."""
    app = web.Application(middlewares=[_errors_as_json])
    for path, route in routes.items():
        app.router.add_get(path, handler_of(route))  # also serves HEAD
    app.on_response_prepare.append(_set_status_headers)
    return app


def handler_of(route: status_port.Route) -> _Handler:
    """Return the handler for one route of a status port."""

    async def handle(request: web.Request) -> web.Response:
        response = route(request.rel_url.raw_query_string, request.headers.get("Accept", ""))
        headers = {"Content-Type": response.content_type}
        return web.Response(status=response.status, body=response.body, headers=headers)

    return handle


@web.middleware
async def _errors_as_json(request: web.Request, handler: _Handler) -> web.StreamResponse:
    try:
        return await handler(request)
    except web.HTTPException as error:
        headers = {"Allow": error.headers["Allow"]} if "Allow" in error.headers else {}
        body = {"status": error.status, "error": error.reason}
        return web.json_response(body, status=error.status, headers=headers)


async def _set_status_headers(_: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(status_port.HEADERS)


async def serve(
    app: web.Application,
    socks: Sequence[socket.socket],
    tls: ssl.SSLContext | None = None,
    *,
    connections_max: int | None = None,
) -> web.AppRunner:
    """Serve an application on sockets that listen already, with TLS if its settings are given.

    A sidecar gives `connections_max` for all sockets together, and gets the limits of
    `_BoundedHandler` with it.

    Returns:
        The runner. It knows the addresses, and its `cleanup()` closes the sockets.
    """
    if _name_server not in app.on_response_prepare:
        app.on_response_prepare.append(_name_server)
    # Without cancellation, a closed connection waits 10 s for the rest of a body, beyond any limit.
    is_bounded = connections_max is not None
    runner = web.AppRunner(
        app, handle_signals=False, shutdown_timeout=1, handler_cancellation=is_bounded
    )
    await runner.setup()
    assert runner.server is not None
    runner.server.request_handler = partial(_check_expectation, runner.server.request_handler)
    loop = asyncio.get_running_loop()
    make_handler: Callable[[], _RequestHandler]
    if connections_max is None:
        header_bytes = app.get(LARGER_HEADER_BYTES, HEADER_BYTES)
        make_handler = partial(_RequestHandler, runner.server, loop, header_bytes)
    else:
        make_handler = partial(_BoundedHandler, runner.server, loop, {}, connections_max)
    for sock in socks:
        await _Site(runner, sock, tls, make_handler).start()
    return runner
