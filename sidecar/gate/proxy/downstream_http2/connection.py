"""One downstream (client) connection with HTTP/2. Each of its streams runs its own exchange.

* Exchanges begin and go on after all frames of a read were processed. So a head is decided with the
  payload that came with it, and a request that was reset in the same read costs no decision.
* Each stream after the first counts as a connection for `limits.connections`, and so does each
  connection to an upstream that is kept, because all of them can need a file descriptor.
* During a drain, GOAWAY tells the client to connect elsewhere, and running streams go on.
* To close, the proxy closes its own side first, so that the client can read the last frames.

Source: RFC 9113 sections 3.4, 6.8 and 9.1.
"""

import asyncio
import logging
from typing import Final

from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import Reason
from sidecar.gate.proxy import send_queue
from sidecar.gate.proxy.connection_limit import Connections
from sidecar.gate.proxy.context import Observer, ProxyContext
from sidecar.gate.proxy.downstream_http2.stream import ClientStream, StreamOwner
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.session import Owner, Session
from sidecar.gate.proxy.http2.stream import Listener, Stream
from sidecar.gate.proxy.open_connection import OpenConnection
from sidecar.runtime.config.sections import Address as Destination

log = logging.getLogger(__name__)

SECOND_NS: Final = 1000 * NS_PER_MS
UNWRITTEN_BYTES_MAX: Final = 64 * 1024


class _Acceptor(Owner):
    """Gives all streams to one listener, and counts what the session refuses."""

    __slots__ = ("_listener", "_observer")

    def __init__(self, listener: Listener, observer: Observer) -> None:
        self._listener = listener
        self._observer = observer

    def accept(self) -> Listener:
        return self._listener

    def on_malformed_request(self) -> None:
        self._observer.on_malformed_request(Reason.REQUEST_MALFORMED)

    def on_too_many_streams(self) -> None:
        self._observer.on_malformed_request(Reason.CONNECTION_LIMIT)

    def on_abuse(self, detail: str) -> None:
        log.debug("an HTTP/2 connection was closed: %s", detail)
        self._observer.on_malformed_request(Reason.CONNECTION_LIMIT)


class Http2ClientConnection(StreamOwner):
    """A downstream connection after its switch to HTTP/2, and its asyncio protocol.

    Args:
        context: Shared by all connections.
        connections: All open connections. This one removes itself.
        transport: The open connection.
        destination: The original destination of a redirected connection, or None.
    """

    __slots__ = (
        "_arrived",
        "_closed_at",
        "_connections",
        "_context",
        "_counted",
        "_idle_since",
        "_is_scheduled",
        "_new_streams",
        "_next_second",
        "_session",
        "_streams",
        "_unwritten_bytes",
    )

    def __init__(
        self,
        context: ProxyContext,
        connections: Connections[OpenConnection],
        transport: asyncio.Transport,
        destination: Destination | None,
    ) -> None:
        super().__init__(context, transport, destination)
        self._context = context
        self._connections = connections
        self._streams: dict[int, ClientStream] = {}
        self._arrived: dict[ClientStream, None] = {}  # an ordered set
        self._counted = 0  # what this connection has added to `Connections.stream_count`
        self._new_streams = 0  # of the present read, whose exchanges have not begun
        self._unwritten_bytes = 0  # payload in the frames of the session
        self._is_scheduled = False
        self._idle_since = context.clock().boot
        self._next_second = 0
        self._closed_at = 0  # boot time at which the proxy has closed its side
        acceptor = _Acceptor(self, context.observer)
        self._session = Session(acceptor, context.limits, context.http2_memory)
        self._session.on_evicted = self.schedule_write
        context.http2_memory.call_soon = asyncio.get_running_loop().call_soon
        # With this limit, payload waits in its stream, where a cut can discard it.
        transport.set_write_buffer_limits(high=0)

    @property
    def waiting_since(self) -> int:
        """Boot time since when the connection waits for a request, or 0 if it is busy."""
        is_busy = self._streams or self._closed_at or self.transport.get_write_buffer_size()
        return 0 if is_busy else self._idle_since

    @property
    def is_ending(self) -> bool:
        """Whether the proxy's side is closed, but the client may still read the last frames."""
        return self._session.is_ending and not self.transport.is_closing()

    @property
    def has_waiting_stream(self) -> bool:
        """Whether a request waits for its first message, or for a connection to the upstream."""
        return any(stream.is_waiting for stream in self._streams.values())

    # Called by asyncio.

    def data_received(self, data: bytes) -> None:
        """Read frames, and let the exchanges go on."""
        session, writes = self._session, self._context.writes
        writes.begin()
        try:
            session.receive(data)
            arrived, self._arrived = self._arrived, {}
            for stream in arrived:
                stream.advance()
            if arrived and self._context.draining:
                session.go_away()
            if session.has_output or session.is_ending:
                self.schedule_write()
        finally:
            self._new_streams = 0
            writes.end()

    def eof_received(self) -> bool:
        """End all streams, because HTTP/2 has no use for half a connection."""
        self._close()
        if self.transport.get_write_buffer_size() > self._context.limits.buffer_bytes:
            self._discard_unread()
        else:
            self.transport.close()
        return True

    def connection_lost(self, error: Exception | None) -> None:  # noqa: ARG002 (asyncio's)
        """Clean up after the connection has closed."""
        self._connections.discard(self)
        self._close()

    def pause_writing(self) -> None:
        """Let payload wait in its streams, because the client reads too slowly."""
        self._session.is_paused = True

    def resume_writing(self) -> None:
        """Send the payload that has waited."""
        self._session.on_writable()
        self.schedule_write()

    # Called by the session.

    def on_head(self, stream: Stream, head: Head) -> None:
        """Keep a new request until the read is processed."""
        side = self._streams[stream.id] = ClientStream(self._context, self, stream, head)
        self._new_streams += 1
        self._arrived[side] = None

    def on_data(self, stream: Stream, data: bytes) -> None:
        """Keep payload until the read is processed."""
        side = self._streams[stream.id]
        side.add_payload(data, ends=stream.has_received_all)
        self._arrived[side] = None

    def on_trailers(self, stream: Stream, trailers: Head) -> None:  # noqa: ARG002
        """End the request, without its trailers."""
        self.on_data(stream, b"")

    def on_reset(self, stream: Stream, code: int) -> None:  # noqa: ARG002
        """End the exchange of a stream that has ended early."""
        self._streams[stream.id].on_reset()

    def may_send(self, stream: Stream) -> bool:
        """Return whether payload that had to wait may still be sent."""
        return self._streams[stream.id].may_send()

    def on_sent(self, stream: Stream, size: int) -> None:  # noqa: ARG002
        """Note that payload that had to wait was sent."""
        self._streams[stream.id].on_sent()

    # Called by the streams.

    def admit_stream(self) -> bool:
        """Return whether the connection limit leaves room for the streams that are open."""
        self._count()
        self._new_streams -= 1
        return len(self._streams) <= 1 or self._connections.admit_stream()

    def forget(self, stream: Stream) -> None:
        """Forget a stream that has ended."""
        del self._streams[stream.id]
        if not self._streams:
            self._idle_since = self._context.clock().boot
        self._count()

    def on_payload_sent(self, size: int) -> None:
        """Write the frames of the session soon, or at once if they carry much payload.

        Only a write shows that the client does not read. Until then, each upstream would go on
        filling the frames, which the budget does not count.
        """
        self._unwritten_bytes += size
        if self._unwritten_bytes > UNWRITTEN_BYTES_MAX and not self.transport.is_closing():
            self._write()
        self.schedule_write()

    def schedule_write(self) -> None:
        """Write the frames of the session soon."""
        if not self._is_scheduled:
            self._is_scheduled = True
            self._context.writes.add(self._flush_guarded)

    # Called by the server.

    def recheck(self, now: Now) -> None:
        """Cut the exchanges that are no longer permitted."""
        for stream in list(self._streams.values()):
            stream.recheck(now)

    def recheck_ended(self) -> None:
        """Discard the bytes of ended exchanges, because the gate is closed or has changed."""
        self.http2_upstreams.recheck()

    def tick(self, now: Now) -> None:
        """Check all timeouts of this connection. The server has called `recheck` before."""
        if self._closed_at:
            self._linger(now)
            return
        for stream in list(self._streams.values()):
            stream.tick(now)
        for upstream in self.idle_upstreams:
            upstream.tick(now)
        self.idle_upstreams = [one for one in self.idle_upstreams if not one.lost]
        self.http2_upstreams.tick(now)
        self._count()
        session, timeouts = self._session, self._context.timeouts
        idle_ms = timeouts.idle_ms if session.has_settings else timeouts.head_ms
        if not self._streams and 0 < idle_ms * NS_PER_MS <= now.boot - self._idle_since:
            session.go_away(at_once=True)
        if now.boot >= self._next_second:
            self._next_second = now.boot + SECOND_NS
            session.on_tick()
        if session.has_output:
            self.schedule_write()

    def drain(self) -> None:
        """Tell the client to open no more streams, and close after the running ones."""
        self._session.go_away(at_once=True)
        self.schedule_write()

    def stop(self, now: Now, reason: Reason = Reason.DRAINING) -> None:
        """Cut the running exchanges and tell the client, because the connection has to end."""
        for stream in list(self._streams.values()):
            stream.stop(now, reason)

    def abort(self) -> None:
        """Close the connection at once."""
        self.transport.abort()

    def evict(self) -> None:
        """Close this connection, which waits for a request, to make room for a new client."""
        self._context.observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        self._session.go_away(at_once=True)
        self._flush_guarded()
        self.transport.abort()

    # Writing and closing.

    def _flush_guarded(self) -> None:
        self._is_scheduled = False
        try:
            self._flush()
        except Exception:
            log.exception("a connection was reset because of an internal error")
            self.transport.abort()

    def _flush(self) -> None:
        session, transport = self._session, self.transport
        if self._closed_at or transport.is_closing():
            return
        self._write()
        while session.has_next_round and not transport.is_closing():
            session.resume()
            self._write()
        if session.has_failed and transport.get_write_buffer_size():
            self._close()
            self._discard_unread()
        elif session.is_ending and not self._streams:
            self._close()
            try:
                transport.write_eof()
            except (OSError, RuntimeError):  # the write has found the connection reset
                transport.abort()

    def _write(self) -> None:
        self._unwritten_bytes = 0
        if self._session.has_output:
            self.transport.write(self._session.take_output())

    def _close(self) -> None:
        if self._closed_at:
            return
        self._closed_at = self._context.clock().boot
        self._session.close()
        for stream in list(self._streams.values()):
            stream.on_reset()
        self.http2_upstreams.close()
        for upstream in self.idle_upstreams:
            upstream.abort()
        self.idle_upstreams = []
        self._count()

    def _discard_unread(self) -> None:
        """Reset the connection, because the budget no longer counts what waits for the client."""
        sock = self.transport.get_extra_info("socket")
        if sock is not None:
            send_queue.set_linger(sock, send_queue.RESET_ON_CLOSE)
        self.transport.abort()

    def _linger(self, now: Now) -> None:
        timeouts = self._context.timeouts
        is_unread = self.transport.get_write_buffer_size() > 0
        left_ms = timeouts.unread_ms if is_unread else timeouts.linger_ms
        if 0 < left_ms * NS_PER_MS <= now.boot - self._closed_at:
            self.transport.abort()

    def _count(self) -> None:
        idle = max(len(self.idle_upstreams) - self._new_streams, 0)  # new streams will take these
        kept = idle + len(self.http2_upstreams.connections)
        count = max(len(self._streams) + kept - 1, 0)
        self._connections.stream_count += count - self._counted
        self._counted = count
