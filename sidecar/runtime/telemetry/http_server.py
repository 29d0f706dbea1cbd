"""The aiohttp server behind every HTTP port of Epochgate except those of a sidecar.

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

from aiohttp import web
from aiohttp.http_exceptions import BadHttpMessage, HttpProcessingError, LineTooLong

from sidecar.runtime.telemetry import status_port
from sidecar.runtime.telemetry.series import INVALID_REQUESTS

HEADER_BYTES = 8 * 1024  # of one header, unless a port has its own limit
HEADERS_MAX = 128
HEAD_BYTES = HEADERS_MAX * HEADER_BYTES  # of all headers, also on a port with its own limit
LARGER_HEADER_BYTES = web.AppKey("header_bytes", int)  # the limit of one application

_Handle = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]
_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_CLIENT_ERRORS = (HttpProcessingError, web.RequestPayloadError)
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


class _Site(web.BaseSite):
    """Serves the connections of one listening socket."""

    __slots__ = ("_header_bytes", "_sock")

    def __init__(
        self, runner: web.AppRunner, sock: socket.socket, tls: ssl.SSLContext | None
    ) -> None:
        super().__init__(runner, ssl_context=tls)
        self._sock = sock
        self._header_bytes = runner.app.get(LARGER_HEADER_BYTES, HEADER_BYTES)

    @property
    def name(self) -> str:
        """The address of the socket."""
        return str(self._sock.getsockname())

    async def start(self) -> None:
        """Accept connections."""
        await super().start()
        loop, server = asyncio.get_running_loop(), self._runner.server
        assert server is not None
        self._server = await loop.create_server(
            lambda: _RequestHandler(server, loop, self._header_bytes),
            sock=self._sock,
            ssl=self._ssl_context,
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
        return web.Response(status=response.status, body=response.body, headers=response.headers)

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
    app: web.Application, socks: Sequence[socket.socket], tls: ssl.SSLContext | None = None
) -> web.AppRunner:
    """Serve an application on sockets that listen already, with TLS if its settings are given.

    Returns:
        The runner. It knows the addresses, and its `cleanup()` closes the sockets.
    """
    if _name_server not in app.on_response_prepare:
        app.on_response_prepare.append(_name_server)
    runner = web.AppRunner(app, handle_signals=False, shutdown_timeout=1)
    await runner.setup()
    assert runner.server is not None
    runner.server.request_handler = partial(_check_expectation, runner.server.request_handler)
    for sock in socks:
        await _Site(runner, sock, tls).start()
    return runner
