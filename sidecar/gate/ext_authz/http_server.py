"""The server of `listen.authz.http`."""

import asyncio
import socket
from collections.abc import Sequence

from sidecar.gate.ext_authz.http_connection import HttpConnection
from sidecar.gate.ext_authz.server import AuthzServer
from sidecar.gate.proxy.connection_limit import Connections
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.listener import Listener
from sidecar.runtime.config.sections import Address, Proxy, UnixAddress


class HttpServer(AuthzServer):
    """Answers authorization requests over HTTP.

    Args:
        context: See `AuthzServer`.
        address: Where to listen.
        socks: Listening sockets from `sockets.open_sockets`; if empty, the server opens its own.
    """

    def __init__(
        self,
        context: ProxyContext,
        address: Address | UnixAddress,
        socks: Sequence[socket.socket] = (),
    ) -> None:
        super().__init__(context, address)
        self._listener = Listener(Proxy(inbound=address), socks)
        self._connections: Connections[HttpConnection] = Connections(context.limits.connections)

    @property
    def connections(self) -> int:
        """The number of open connections."""
        return len(self._connections)

    async def start(self) -> None:
        """Start to accept connections; see `AuthzServer`."""
        await self._listener.start(lambda: HttpConnection(self._context, self._connections))
        self.address = self._listener.address

    async def close(self) -> None:
        """Answer the requests that have begun, and close everything."""
        self._listener.close()
        await self._wait_answered()
        for connection in self._connections:
            connection.close()
        await self._listener.wait_closed()
        await asyncio.sleep(0)  # asyncio calls `connection_lost` in the next turn
