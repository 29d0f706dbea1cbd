"""Closes connections that send no complete request, or that do not read their answer.

aiohttp sets no limit for them, so anybody who reaches the port could use up its file descriptors.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

from aiohttp import web

PERIOD_S = 0.5
IDLE_S = 30.0
IDLE_MAX = 256  # connections


class Connections:
    """Knows for how long each connection has had no request that is being answered."""

    def __init__(self) -> None:
        self._busy: set[web.RequestHandler] = set()
        self._idle_s: dict[web.RequestHandler, float] = {}

    @contextmanager
    def answering(self, request: web.Request) -> Iterator[None]:
        """Keep the connection of a request open while it is answered."""
        self._idle_s.pop(request.protocol, None)
        self._busy.add(request.protocol)
        try:
            yield
        finally:
            self._busy.discard(request.protocol)

    async def run(self, server: web.Server) -> None:
        """Close idle connections, the oldest first, until this task is cancelled."""
        while True:
            await asyncio.sleep(PERIOD_S)
            idle = self._idle_s = {
                connection: self._idle_s.get(connection, 0) + PERIOD_S
                for connection in server.connections
                if connection not in self._busy
            }
            for rank, connection in enumerate(sorted(idle, key=idle.__getitem__)):
                if connection.transport and (idle[connection] > IDLE_S or rank >= IDLE_MAX):
                    connection.transport.abort()
