"""The HTTP/2 connections to upstreams that belong to one client connection.

A request takes a stream of the first connection that has room. If none has, another connection is
opened, and all requests that come meanwhile wait for that one. They get its streams first.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

from sidecar.core.instant import Now
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.sides import ServiceSide
from sidecar.gate.proxy.upstream_http2.connection import Http2Connection
from sidecar.gate.proxy.upstream_http2.stream import ServiceStream

Waiter = Callable[[ServiceSide | None], None]
_Key = tuple[Address, bool]  # and whether the requests are exempt

NO_STREAM: Final = "the upstream accepts no stream on a new HTTP/2 connection"


class Http2Upstreams:
    """Opens and keeps the HTTP/2 connections of one client."""

    __slots__ = ("_attempts", "_context", "_opening", "_waiters", "connections")

    def __init__(self, context: ProxyContext) -> None:
        self._context = context
        self._waiters: dict[_Key, deque[Waiter]] = {}
        self._attempts: dict[_Key, asyncio.Task[None]] = {}
        self._opening: dict[_Key, Http2Connection] = {}  # only their waiters may use these
        self.connections: list[Http2Connection] = []

    def acquire(self, address: Address, *, is_exempt: bool) -> ServiceStream | None:
        """Return a stream that can be written at once, or None if no connection has room."""
        for connection in self.connections:
            same = connection.address is address or connection.address == address
            if same and connection.is_exempt == is_exempt and connection.can_open():
                return ServiceStream(connection)
        return None

    def connect(self, address: Address, waiter: Waiter, *, is_exempt: bool) -> None:
        """Pass `waiter` a stream of a new connection; None if there is none."""
        key = (address, is_exempt)
        self._waiters.setdefault(key, deque()).append(waiter)
        if key not in self._attempts:
            for connection in self.connections:
                is_same = (connection.address, connection.is_exempt) == key
                if is_same and connection.is_idle and not connection.can_open():
                    connection.abort()
            self._attempts[key] = self._context.pool.spawn(self._serve_waiters(key))

    def close_idle(self) -> None:
        """Close the connections that carry no request."""
        for connection in self.connections:
            if connection.is_idle:
                connection.abort()

    def recheck(self) -> None:
        """Discard the bytes of ended exchanges, because the gate is closed or has changed."""
        for connection in self.connections:
            connection.recheck()

    def tick(self, now: Now) -> None:
        """Close connections that have no more use."""
        for connection in self.connections:
            connection.tick(now)
        self.connections = [one for one in self.connections if not one.is_closed]

    def close(self) -> None:
        """Close all connections, because the client's connection has ended."""
        for attempt in self._attempts.values():
            attempt.cancel()
        for connection in self.connections + list(self._opening.values()):
            connection.abort()
        self._attempts, self._waiters, self._opening, self.connections = {}, {}, {}, []

    async def _serve_waiters(self, key: _Key) -> None:
        address = key[0]
        waiters, pool = self._waiters[key], self._context.pool
        while waiters:
            connection, problem = await self._attempt(key)
            if problem == NO_STREAM:  # a service that reloads may send GOAWAY with its settings
                connection, problem = await self._attempt(key)
            pool.note_attempt(address, problem)
            if problem:
                # The exchanges that fail here may let new ones begin, which get their own attempt.
                for _ in range(len(waiters)):
                    waiters.popleft()(None)
            while waiters and connection.can_open():
                waiters.popleft()(ServiceStream(connection))
        self._waiters.pop(key, None)
        self._attempts.pop(key, None)

    async def _attempt(self, key: _Key) -> tuple[Http2Connection, str]:
        """Return a new connection, and the reason if it has failed."""
        address, is_exempt = key
        connection = Http2Connection(self._context, address, is_exempt=is_exempt)
        self._opening[key] = connection
        problem = await self._open(connection)
        self.connections.append(self._opening.pop(key))
        if problem:
            connection.abort()
        return connection, problem

    async def _open(self, connection: Http2Connection) -> str:
        """Connect, and wait for the upstream's settings. Return why that failed, or ""."""
        problem = await self._context.pool.open_wire(connection.address, connection)
        if problem:
            return problem
        # A busy service accepts the connection in time, but may take longer to read from it.
        timeout_ms = self._context.timeouts.head_ms
        await asyncio.wait([connection.ready], timeout=timeout_ms / 1000 if timeout_ms else None)
        if not connection.ready.done():
            return f"the upstream sent no HTTP/2 settings within timeouts.head ({timeout_ms} ms)"
        return connection.ready.result() or ("" if connection.can_open() else NO_STREAM)
