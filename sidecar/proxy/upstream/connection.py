"""A connection to an upstream. Each one belongs to a single client connection.

* `send` is the only way to begin a request, and it demands a permit or an exemption.
* The connection is aborted instead of reused if anything is unclear, for example after bytes that
  belong to no response.
* If the kernel's send buffer is full, bytes wait here and no more are accepted. So the owner learns
  when they left, and can compare that time with the lease.
* If the policy demands strict recording, the response is read only after the decision is on disk.
* Before the connection is reused, `can_send` asks the kernel whether the upstream has closed it or
  sent something. The event loop may not have reported that yet.
"""

import asyncio
import select
from typing import Protocol, cast

from sidecar.clock import Clock
from sidecar.core.decision.gate import Exempt, Permit
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.proxy.upstream.keep_alive import KeepAlive

RESENDABLE_METHODS = frozenset({b"GET", b"HEAD"})  # they have no body and no side effects
# On an idle connection. macOS has no POLLRDHUP, and reports the end of the stream as POLLIN.
UNEXPECTED_EVENTS: int = select.POLLIN | getattr(select, "POLLRDHUP", 0)
IDLE_NS = 250 * NS_PER_MS  # after this time, the connection can be evicted for another client


class Owner(Protocol):
    """The client connection that uses an upstream connection."""

    def on_upstream_data(self, data: bytes) -> None:
        """Take bytes of the response."""

    def on_upstream_closed(self, *, clean: bool) -> None:
        """Note that the upstream connection has closed; `clean`: without an error."""

    def on_upstream_full(self, *, full: bool) -> None:
        """Note that bytes wait in the write buffer (`full`), or that all were sent."""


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

    def forget(self, upstream: "UpstreamConnection") -> None:
        """Remove a connection that has closed."""


class UpstreamConnection(asyncio.Protocol):
    """A connection to an upstream.

    Attributes:
        address: The address of the upstream.
        answered: Whether bytes may have arrived since the last request was sent.
        full: Whether bytes of the request wait here, because the upstream reads too slowly.
        lost: Whether the connection has closed or will be closed.
        requests: Number of requests that were sent.
    """

    __slots__ = (
        "_backlog_bytes", "_busy", "_idle_since", "_is_counted", "_keep_alive", "_owner", "_poll",
        "_pool", "_response_paused", "_transport", "address", "answered", "full", "lost",
        "requests",
    )  # fmt: skip

    def __init__(self, address: Address, pool: OwningPool, keep_alive: KeepAlive) -> None:
        self.address = address
        self._pool = pool
        self._keep_alive = keep_alive
        self._poll = select.poll()
        self._idle_since = 0
        self.answered = False
        self.requests = 0
        self._backlog_bytes = 0  # size of the write buffer at the last `record_backlog`
        self._owner: Owner | None = None
        self._busy = False
        self._is_counted = False
        self._response_paused = False
        self.full = False
        self.lost = False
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

    def can_send(self, now: Now, method: bytes) -> bool:
        """Return whether the next request can be sent here, if it has this method."""
        if not self.ready:
            return False
        idle_ns, keep_alive = now.boot - self._idle_since, self._keep_alive
        if idle_ns >= keep_alive.safe_ns and self.requests:
            # The upstream may be about to close the connection. Only some requests can be resent.
            can_resend = method in RESENDABLE_METHODS
            if not can_resend or idle_ns >= keep_alive.keep_ns:
                return False
        events = self._poll.poll(0)
        if events and events[0][1] & ~select.POLLIN:
            self._record_idle_close()
        return not events

    def check_idle(self, now: Now) -> None:
        """Close the connection if it has been idle for too long; called at each tick."""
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

    def send(self, decision: Permit | Exempt, data: bytes, owner: Owner) -> bool:
        """Send the beginning of a request.

        Args:
            decision: Permits the request. Its upstream must be that of this connection.
            data: The request head, and the part of the body that has arrived.
            owner: Gets the response.

        Returns:
            Whether any byte was sent. If not, the upstream had closed the connection, and the owner
            gets no callback.

        Raises:
            RuntimeError: There is no permit for this upstream, or the connection is not ready.
        """
        if type(decision) is Permit:
            address = decision.route.upstream
        elif type(decision) is Exempt:
            address = decision.upstream
        else:
            raise RuntimeError("nothing is sent without a permit or an exemption")
        taken = self._busy or self.lost or self._transport.get_write_buffer_size()
        if (address is not self.address and address != self.address) or taken:
            raise RuntimeError("this connection must not carry that request")
        self._busy = True
        self._owner = owner
        self.answered = False
        self.requests += 1
        self._transport.write(data)
        if self._transport.is_closing():  # it had closed before, or this write has failed
            self.abort()
            return False
        return True

    def send_body(self, data: bytes) -> None:
        """Send more of the request body."""
        if not self._busy:
            raise RuntimeError("no request was sent on this connection")
        self._transport.write(data)
        if self.full:
            self.record_backlog()

    def record_backlog(self) -> None:
        """Record that all bytes that have left until now left in time."""
        self._backlog_bytes = self._transport.get_write_buffer_size()

    def release(self, now: Now, idle_s: int | None) -> None:
        """Make the connection ready for the next request, after a complete exchange.

        Args:
            now: The current time.
            idle_s: The `timeout` of the upstream's `Keep-Alive` header in seconds, or None.
        """
        if idle_s is not None:
            self._keep_alive.on_announced(idle_s)
        self._busy = False
        self._owner = None
        self._idle_since = now.boot
        if self._keep_alive.keep_ns:
            self._transport.resume_reading()
        else:
            self.abort()

    def abort(self) -> None:
        """Close the connection at once, without a callback to the owner."""
        self._owner = None
        self._busy = False
        self.lost = True
        self._transport.abort()

    def cancel(self) -> None:
        """Close the connection while it is being opened, or right after.

        The event loop may have connected already when the attempt is cancelled. uvloop then closes
        the socket without calling `connection_lost`, so the connection is uncounted here.
        """
        self.lost = True
        if self._is_counted:
            self._transport.abort()
            self._uncount()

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
        self._poll.register(transport.get_extra_info("socket").fileno(), UNEXPECTED_EVENTS)
        self._idle_since = self._pool.clock().boot
        self._is_counted = True
        self._pool.count += 1
        if self.lost:
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        """Pass bytes to the owner, or abort the connection if no response is expected."""
        self.answered = True
        if self._owner is None:
            self.abort()
        else:
            self._owner.on_upstream_data(data)

    def eof_received(self) -> None:
        """Handle the upstream's FIN, which also ends a response without a length."""
        self._on_end(clean=True)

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

    def _uncount(self) -> None:
        self._pool.count -= self._is_counted
        self._is_counted = False

    def _record_idle_close(self) -> None:
        if self.requests:
            now = self._pool.clock()
            self._keep_alive.on_closed(now.boot - self._idle_since, now)

    def _on_end(self, *, clean: bool) -> None:
        owner, self._owner = self._owner, None
        if not (self._busy or self.lost):
            self._record_idle_close()
        self.answered = self.answered or self._response_paused  # bytes may have come unread
        self.lost = True
        if owner is not None:
            owner.on_upstream_closed(clean=clean)
