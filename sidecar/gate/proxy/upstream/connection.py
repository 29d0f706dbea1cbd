"""A connection to an upstream, with HTTP/1.1. Each one belongs to a single client connection.

* `send` is the only way to begin a request, and it demands a permit or an exemption.
* The connection is aborted instead of reused if anything is unclear, for example after bytes that
  belong to no response.
* If the kernel's send buffer is full, bytes wait here and no more are accepted. So the owner learns
  when they left, and can compare that time with the lease.
* If the policy demands strict recording, the response is read only after the decision is on disk.
* Before the connection is reused, `can_send` asks the kernel whether the upstream has closed it or
  sent something. The event loop may not have reported that yet.
* The socket is set to discard its send queue when it is closed, so the upstream gets nothing more
  after a cut, or after the process was killed. Only an empty queue lets it close without a reset.
* If an exchange ends normally while bytes still wait in the kernel, `close` keeps the socket in the
  pool until the upstream has taken them, so that a later cut can still discard them.
"""

import asyncio
import select
from collections.abc import Callable
from typing import Any, Final, Protocol, cast

from sidecar.core.decision.gate import Exempt, Permit
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy import send_queue
from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_reader import ResponseReader
from sidecar.gate.proxy.sides import ExchangeEvents, Owner, ServiceSide
from sidecar.gate.proxy.upstream import failures
from sidecar.gate.proxy.upstream.keep_alive import KeepAlive
from sidecar.gate.proxy.upstream.limited_reads import LimitedReads
from sidecar.runtime.host.clock import Clock

# On an idle connection. macOS has no POLLRDHUP, and reports the end of the stream as POLLIN.
UNEXPECTED_EVENTS: int = select.POLLIN | getattr(select, "POLLRDHUP", 0)
IDLE_NS: Final = (
    250 * NS_PER_MS
)  # after this time, the connection can be evicted for another client


class OwningPool(Protocol):
    """The pool that has opened the connection (`pool.py`).

    Attributes:
        clock: Reads the boot-time clock and the wall clock.
        count: Number of open connections.
        idle: Connections without a request for at least `IDLE_NS`.
    """

    clock: Clock
    count: int
    idle: "dict[Address, list[UpstreamConnection]]"

    def release(self, upstream: "UpstreamConnection") -> None:
        """Take back a connection that has carried no request."""

    def note_attempt(self, address: Address, problem: str) -> None:
        """Keep why an attempt to connect has failed."""

    def forget(self, upstream: "UpstreamConnection") -> None:
        """Remove a connection that has closed."""

    def keep_until_delivered(self, upstream: "UpstreamConnection") -> None:
        """Take a connection whose exchange has ended while bytes wait in the kernel."""


class UpstreamConnection(ServiceSide):
    """A connection to an upstream, and its asyncio protocol."""

    __slots__ = (
        "_backlog_bytes",
        "_busy",
        "_exchange",
        "_has_body",
        "_has_limited_reads",
        "_idle_since",
        "_is_chunked",
        "_is_counted",
        "_is_delivering",
        "_keep_alive",
        "_owner",
        "_poll",
        "_pool",
        "_prepared",
        "_reader",
        "_response_paused",
        "_socket",
        "_transport",
    )

    def __init__(
        self, address: Address, pool: OwningPool, keep_alive: KeepAlive, reader: ResponseReader
    ) -> None:
        super().__init__(address)
        self._pool = pool
        self._keep_alive = keep_alive
        self._reader = reader
        self._poll = select.poll()
        self._idle_since = 0
        self._backlog_bytes = 0  # size of the write buffer at the last `record_backlog`
        self._owner: Owner | None = None
        self._exchange: ExchangeEvents | None = None
        self._prepared = b""
        self._has_body = self._is_chunked = False  # of the request
        self._busy = False
        self._is_counted = self._has_limited_reads = False
        self._is_delivering = False  # whether the pool keeps it after `close`
        self._response_paused = False
        self._socket: Any = None
        self._transport: asyncio.Transport

    @property
    def ready(self) -> bool:
        """Whether a request can be sent: open, not in use, and with an empty write buffer."""
        return (
            not self._busy
            and not self.lost
            and not self._transport.is_closing()
            and not self._transport.get_write_buffer_size()
        )

    def can_send(self, now: Now, method: bytes, *, is_exempt: bool = False) -> bool:  # noqa: ARG002
        """Return whether the next request can be sent here, if it has this method."""
        if not self.ready:
            return False
        idle_ns, keep_alive = now.boot - self._idle_since, self._keep_alive
        if idle_ns >= keep_alive.safe_ns and self.requests:
            # The upstream may be about to close the connection. Only some requests can be resent.
            can_resend = method in failures.RESENDABLE_METHODS
            if not can_resend or idle_ns >= keep_alive.keep_ns:
                return False
        events = self._poll.poll(0)
        if events and events[0][1] & ~select.POLLIN:
            self._record_idle_close()
        return not events

    def tick(self, now: Now) -> None:
        """Note how many bytes wait, and close the connection if it has been idle for too long."""
        if self.full:
            self.record_backlog()
        if self._busy or self.lost:
            return
        idle_ns = now.boot - self._idle_since
        if idle_ns >= self._keep_alive.keep_ns:
            self.abort()
            return
        self._keep_alive.on_survived(idle_ns)
        if idle_ns >= IDLE_NS:
            self._pool.idle.setdefault(self.address, []).append(self)

    def evict(self) -> None:
        """Close the connection, unless it is in use again."""
        if not self._busy:
            self.abort()

    @property
    def has_unobserved_writes(self) -> bool:
        """Whether buffered bytes have left since the last `record_backlog`.

        asyncio reports only when the whole buffer has left.
        """
        return self.full and self._transport.get_write_buffer_size() < self._backlog_bytes

    @property
    def has_queued_bytes(self) -> bool:
        """Whether bytes wait in the kernel that the upstream can still get."""
        if not send_queue.queued_bytes(self._socket):
            return False
        return not any(events & select.POLLERR for _, events in self._poll.poll(0))

    def prepare(
        self, request: ParsedRequest, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Encode the request head and the first payload."""
        self._has_body, self._is_chunked = request.head.has_body, request.chunked
        if request.chunked:
            payload = serializer.chunks(payload, done=done)
        self._prepared = serializer.request_head(request, own_headers, self.address) + payload
        self._reader.expect(request.head.method, request.accept)

    def send(self, decision: Permit | Exempt, exchange: ExchangeEvents, owner: Owner) -> bool:
        """Write what was prepared, and return whether any byte was sent."""
        self.check_permit(decision)
        if self._busy or self.lost or self._transport.get_write_buffer_size():
            raise RuntimeError("this connection must not carry that request")
        self._busy = True
        self._owner, self._exchange = owner, exchange
        self.answered = False
        self.requests += 1
        data, self._prepared = self._prepared, b""
        self._transport.write(data)
        # It had closed before, or this write has failed.
        if self._transport.is_closing() and not self._has_begun_request():
            self.abort()
            return False
        return True

    def _has_begun_request(self) -> bool:
        """Return whether bytes have left although the write has closed the connection."""
        return False

    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Write more of the request body."""
        if not self._busy:
            raise RuntimeError("no request was sent on this connection")
        self._transport.write(
            serializer.chunks(payload, done=done) if self._is_chunked else payload
        )
        if self.full:
            self.record_backlog()

    def record_backlog(self) -> None:
        """Record that all bytes that have left until now left in time."""
        self._backlog_bytes = self._transport.get_write_buffer_size()

    def give_back(self) -> None:
        """Offer the pool this connection, which has carried no request."""
        self._prepared = b""
        self._pool.release(self)

    def finish(self, now: Now) -> bool:
        """Keep the connection for the next request, or close it. Return whether it is kept."""
        head = self._reader.head
        if head is None or self.lost or self.full:
            self.abort()
            return False
        is_early = self._has_body and self.has_queued_bytes
        if self._reader.has_surplus or not head.keep_alive or is_early:
            self.close()
            return False
        if head.idle_s is not None:
            self._keep_alive.on_announced(head.idle_s)
        self._busy = False
        self._owner = self._exchange = None
        self._idle_since = now.boot
        if self._keep_alive.keep_ns:
            self._transport.resume_reading()
        else:
            self.abort()
        return True

    def abort(self) -> None:
        """Close the connection at once and discard what waits. The owner gets no callback."""
        self._owner = self._exchange = None
        self._busy = False
        self.lost = True
        if not self._transport.is_closing() and send_queue.has_delivered_all(self._socket):
            # Nothing is left to discard, and many servers log a reset as an error.
            send_queue.set_linger(self._socket, send_queue.SEND_ON_CLOSE)
        self._transport.abort()

    def close(self) -> None:
        """Close the connection after a normal end. The owner gets no callback."""
        if self.lost or self.full or self._transport.is_closing() or not self.has_queued_bytes:
            self.abort()
            return
        self._owner = self._exchange = None
        self._busy = False
        self.lost = self._is_delivering = True
        try:
            self._transport.write_eof()
        except OSError:  # the upstream has just reset the connection
            self.abort()
            return
        self._transport.resume_reading()  # the upstream may read only after it has written
        self._pool.keep_until_delivered(self)

    def cancel(self) -> None:
        """Close the connection while it is being opened, or right after.

        The event loop may have connected already when the attempt is cancelled. uvloop then closes
        the socket without calling `connection_lost`, so the connection is uncounted here.
        """
        self.lost = True
        if self._is_counted:
            self.abort()
            self._uncount()

    def limit_reads(self, max_bytes: Callable[[], int]) -> None:
        """Read at most this much at a time from now on. No request may be running."""
        if not (self._has_limited_reads or self._transport.is_closing()):
            self._has_limited_reads = True
            LimitedReads(self._reading_transport(), max_bytes)

    def _reading_transport(self) -> asyncio.Transport:
        return self._transport

    def pause_response(self) -> None:
        """Stop reading the response until `resume_response` is called."""
        self._response_paused = True
        self.set_paused(paused=True)

    def resume_response(self) -> None:
        """Continue after `pause_response`."""
        self._response_paused = False
        self.set_paused(paused=False)

    def set_paused(self, *, paused: bool) -> None:
        """Pause or resume reading, depending on how fast the client reads the response."""
        if self.lost or self._transport.is_closing():
            return
        if paused or self._response_paused:
            self._transport.pause_reading()
        else:
            self._transport.resume_reading()

    # Called by asyncio.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up the connection. The limit of 0 makes asyncio report each buffered byte."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        self._transport.set_write_buffer_limits(high=0)
        self._socket = transport.get_extra_info("socket")
        send_queue.set_linger(self._socket, send_queue.RESET_ON_CLOSE)
        self._poll.register(self._socket.fileno(), UNEXPECTED_EVENTS)
        self._idle_since = self._pool.clock().boot
        self._is_counted = True
        self._pool.count += 1
        if self.lost:
            self.abort()

    def data_received(self, data: bytes) -> None:
        """Read bytes of the response, or abort the connection if no response is expected."""
        self.answered = True
        if self._owner is not None:
            self._owner.run_guarded(self._read, data)
        elif not self._is_delivering:
            self.abort()

    def eof_received(self) -> bool:
        """Handle the upstream's FIN, which also ends a response without a length.

        Returns:
            Whether the socket stays open, because the upstream may still read.
        """
        if self._is_delivering and self.has_queued_bytes:
            return True
        self._on_end(clean=True)
        self.abort()  # asyncio would first send the write buffer, which no cut could stop
        return False

    def connection_lost(self, error: Exception | None) -> None:
        """Handle the end of the connection, which is an error unless a FIN came before."""
        self._uncount()
        self._pool.forget(self)
        self._on_end(clean=error is None and not self._busy)

    def pause_writing(self) -> None:
        """Tell the owner that the upstream reads the request too slowly."""
        self.full = True
        self.record_backlog()
        if self._owner is not None:
            self._owner.on_upstream_full(full=True)

    def resume_writing(self) -> None:
        """Tell the owner that all buffered bytes were sent."""
        self.full = False
        if self._owner is not None:
            self._owner.on_upstream_full(full=False)

    def _read(self, data: bytes) -> None:
        reader, exchange = self._reader, self._exchange
        assert exchange is not None
        begin = reader.take_whole_chunk(data)
        if begin:
            exchange.on_response_chunk(data, begin)
            return
        is_first = reader.head is None
        try:
            if is_first and not self._read_heads(data, exchange):
                return
            payload = reader.read_body(b"" if is_first else data)
        except ProtocolError as error:
            exchange.on_upstream_failure(failures.invalid(self, error))
            return
        if is_first and reader.head is not None:
            exchange.on_response_head(reader.head, payload, done=reader.done)
        else:
            exchange.on_response_body(payload, done=reader.done)

    def _read_heads(self, data: bytes, exchange: ExchangeEvents) -> bool:
        """Pass on interim responses, and return whether the final head is complete."""
        reader = self._reader
        head = reader.read_head(data)
        while head is not None and reader.head is None:
            exchange.on_interim(head)
            if self._exchange is not exchange:
                return False
            head = reader.read_head(b"")
        return head is not None

    def _uncount(self) -> None:
        if self._is_counted:
            self._pool.count -= 1
        self._is_counted = False

    def _record_idle_close(self) -> None:
        if self.requests:
            now = self._pool.clock()
            self._keep_alive.on_closed(now.boot - self._idle_since, now)

    def _on_end(self, *, clean: bool) -> None:
        owner, exchange = self._owner, self._exchange
        self._owner = self._exchange = None
        if not (self._busy or self.lost):
            self._record_idle_close()
        self.answered = self.answered or self._response_paused  # bytes may have come unread
        self.lost = True
        if owner is None or exchange is None:
            return
        if clean and self._reader.ends_with_connection:
            owner.run_guarded(lambda _: exchange.on_response_body(b"", done=True), None)
        else:
            owner.on_upstream_closed(clean=clean)
