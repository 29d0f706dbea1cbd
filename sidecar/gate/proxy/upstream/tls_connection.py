"""A connection to an upstream, with HTTP/1.1 over TLS.

It is an `UpstreamConnection` whose bytes pass a `Wire`. So the exchange checks its permit directly
before and after each write to the socket, including those of bytes that had to wait.

A response that ends with the connection is complete only after close_notify.

Source: RFC 9112 section 9.8; RFC 8446 section 4.6.1.
"""

import asyncio
import select
from collections.abc import Callable
from typing import Any

from sidecar.core.decision.problem import Problem
from sidecar.core.instant import Now
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_reader import ResponseReader
from sidecar.gate.proxy.upstream import failures
from sidecar.gate.proxy.upstream.connection import OwningPool, UpstreamConnection
from sidecar.gate.proxy.upstream.keep_alive import KeepAlive
from sidecar.gate.proxy.upstream.wire import Wire


class _WireTransport:
    """A wire with the methods of a transport. `after_write` is called after each `write`."""

    def __init__(self, wire: Wire, after_write: Callable[[], None]) -> None:
        assert wire.transport is not None
        self._wire = wire
        self._raw = wire.transport
        self._after_write = after_write

    def write(self, data: bytes) -> None:
        self._wire.write(data)
        self._after_write()

    def get_write_buffer_size(self) -> int:
        return self._wire.unsent_bytes

    def set_write_buffer_limits(self, high: int) -> None:
        """Do nothing, because a wire is full as soon as one byte waits."""

    def is_closing(self) -> bool:
        return self._wire.is_closed or self._raw.is_closing()

    def abort(self) -> None:
        self._wire.abort()

    def write_eof(self) -> None:
        self._raw.write_eof()

    def pause_reading(self) -> None:
        self._raw.pause_reading()

    def resume_reading(self) -> None:
        if not self.is_closing():
            self._raw.resume_reading()

    def get_extra_info(self, name: str) -> object:
        return self._raw.get_extra_info(name)


class TlsUpstreamConnection(UpstreamConnection):
    """A connection to an upstream, and the user of its wire."""

    __slots__ = ("_is_permitted", "_request_position", "_wire")

    def __init__(
        self, address: Address, pool: OwningPool, keep_alive: KeepAlive, reader: ResponseReader
    ) -> None:
        super().__init__(address, pool, keep_alive, reader)
        self.reports_writes = True
        self._wire: Wire | None = None
        self._is_permitted = False
        self._request_position = 0  # how many bytes were written before the present request

    @property
    def has_unobserved_writes(self) -> bool:
        """False, because each write is reported."""
        return False

    def can_send(self, now: Now, method: bytes, *, is_exempt: bool = False) -> bool:
        """Return whether the next request can be sent here, if it has this method."""
        wire = self._wire
        assert wire is not None
        if self.ready:
            # Only TLS can tell whether unread bytes are harmless, as session tickets are.
            wire.read_now()
            if wire.is_closed:
                self._record_idle_close()
        if wire.problem:
            self._pool.note_attempt(self.address, wire.problem)
        return super().can_send(now, method, is_exempt=is_exempt)

    def prepare(
        self, request: ParsedRequest, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Encode the request, and note where it begins."""
        assert self._wire is not None
        self._request_position = self._wire.written_bytes
        super().prepare(request, own_headers, payload, done=done)

    def _has_begun_request(self) -> bool:
        return self._wire is not None and self._wire.written_bytes > self._request_position

    def _reading_transport(self) -> asyncio.Transport:
        assert self._wire is not None
        assert self._wire.transport is not None
        return self._wire.transport

    # Called by the wire.

    def on_wire_open(self, wire: Wire) -> None:
        """Begin to use the wire."""
        self._wire = wire
        transport: Any = _WireTransport(wire, self._update_full)
        self.connection_made(transport)
        self._poll.modify(self._socket.fileno(), getattr(select, "POLLRDHUP", 0))

    def may_write(self) -> bool:
        """Let the exchange check its permit. Without one, only TLS itself has anything to write."""
        if self._owner is None:
            return not self.lost
        self._is_permitted = False
        self._owner.run_guarded(self._check_permit, self._pool.clock())
        return self._is_permitted

    def on_written(self) -> None:
        """Let the exchange check that the write was in time."""
        if self._owner is not None and self._exchange is not None:
            self._owner.run_guarded(self._exchange.on_written, self._pool.clock())
        self._update_full()

    def on_wire_closed(self, *, clean: bool) -> None:
        """End the exchange, with the cause if TLS has failed."""
        owner, exchange = self._owner, self._exchange
        problem = "" if self._wire is None else self._wire.problem
        if not (clean or problem) and self._reader.ends_with_connection:
            problem = failures.NO_CLOSE_NOTIFY
        self._uncount()
        self._pool.forget(self)
        if problem and owner is not None and exchange is not None:
            self.abort()
            owner.run_guarded(exchange.on_upstream_failure, Problem(problem, self.address.text))
        else:
            self._on_end(clean=clean)

    def _check_permit(self, now: Now) -> None:
        self._is_permitted = self._exchange is not None and self._exchange.may_write(now)

    def _update_full(self) -> None:
        wire = self._wire
        if wire is None or wire.is_closed or wire.is_full == self.full:
            return
        if wire.is_full:
            self.pause_writing()
        else:
            self.resume_writing()
