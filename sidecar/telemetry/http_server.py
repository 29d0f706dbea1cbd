"""The aiohttp server behind the status port and behind the public port of an authority.

aiohttp logs each malformed request with a traceback and with what the client sent, and its response
repeats those bytes and names the versions of Python and aiohttp. Middleware can't change that,
because such a request never reaches the application. This server answers 400 and counts instead.
"""

import asyncio
import socket
import ssl
from collections.abc import Sequence

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

from sidecar.telemetry.series import INVALID_REQUESTS

_CLIENT_ERRORS = (HttpProcessingError, web.RequestPayloadError)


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


async def serve(
    app: web.Application, socks: Sequence[socket.socket], tls: ssl.SSLContext | None = None
) -> web.AppRunner:
    """Serve an application on sockets that listen already, with TLS if its settings are given.

    Returns:
        The runner. It knows the addresses, and its `cleanup()` closes the sockets.
    """
    runner = web.AppRunner(app, handle_signals=False, shutdown_timeout=1)
    await runner.setup()
    for sock in socks:
        await _Site(runner, sock, tls).start()
    return runner
