"""The aiohttp server behind every HTTP port of Epochgate except those of a sidecar.

aiohttp logs each malformed request with a traceback and with what the client sent, and its response
repeats those bytes and names the versions of Python and aiohttp. Middleware can't change that,
because such a request never reaches the application. This server answers 400 and counts instead.
"""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from sidecar.telemetry import status_port
from sidecar.telemetry.series import INVALID_REQUESTS

_Handle = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]
_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_CLIENT_ERRORS = (HttpProcessingError, web.RequestPayloadError)
_BAD_REQUEST = (
    b"HTTP/1.1 400 Bad Request\r\nServer: epochgate\r\nContent-Type: text/plain\r\n"
    b"Content-Length: 12\r\nConnection: close\r\n\r\nBad Request\n"
)


class _RequestHandler(web.RequestHandler):
    """Serves one connection."""

    __slots__ = ()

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
        response = web.Response(status=400, text="Bad Request\n", headers={"Server": "epochgate"})
        response.force_close()
        return response

    def data_received(self, data: bytes) -> None:
        """Parse what the client has sent."""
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

    def _refuse(self) -> None:
        INVALID_REQUESTS.add()
        if self.transport is not None:
            self.transport.write(_BAD_REQUEST)
        self.force_close()

    def log_exception(self, *args: object, **kwargs: object) -> None:
        """Log an exception, unless the client caused it."""
        if not isinstance(kwargs.get("exc_info"), _CLIENT_ERRORS):
            super().log_exception(*args, **kwargs)


class _Site(web.BaseSite):
    """Serves the connections of one listening socket."""

    __slots__ = ("_sock",)

    def __init__(
        self, runner: web.AppRunner, sock: socket.socket, tls: ssl.SSLContext | None
    ) -> None:
        super().__init__(runner, ssl_context=tls)
        self._sock = sock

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
            lambda: _handler(server, loop), sock=self._sock, ssl=self._ssl_context
        )


def _handler(server: web.Server, loop: asyncio.AbstractEventLoop) -> _RequestHandler:
    # aiohttp documents None for "no access log", but its type forbids it.
    return _RequestHandler(server, loop=loop, access_log=None)  # type: ignore[arg-type]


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
