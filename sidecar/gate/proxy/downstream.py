"""One downstream (client) connection with HTTP/1.1. It runs one exchange at a time.

* If the client begins with the preface of HTTP/2, or has chosen it by ALPN, the connection goes
  to `downstream_http2/connection.py`.
* A request is decided when it is forwarded, not when it arrives. Pipelined requests wait in a
  bounded buffer; when the buffer is full, the connection pauses reading.
* After a local reply that leaves request bytes unread, no further request is parsed on this
  connection.
* A body of many tiny chunks is read in several turns of the event loop (`http1/body_decoder.py`).
* To close a connection, the proxy closes its own side first and discards what the client still
  sends. If it closed both sides at once, the kernel would reset the connection, and the client
  could lose the end of the response.
* An unread response keeps the connection open as long as the client reads at the minimum data rate.
* If there are too many connections, a new one gets a reply with the reason, or is closed without
  one (`connection_limit.py`).

Source: RFC 9112 section 9.
"""

import asyncio
import select
from typing import Any, Final, cast

from sidecar.core.decision.gate import Denial
from sidecar.core.instant import Now
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header, RequestHead
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy import mirror, send_queue
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.connection_limit import Admission, Connections
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.downstream_http2.connection import Http2ClientConnection
from sidecar.gate.proxy.error_forms.caller import caller_of_refused
from sidecar.gate.proxy.error_forms.forms import Caller
from sidecar.gate.proxy.exchange import Exchange
from sidecar.gate.proxy.http1 import request_mark, request_parser, serializer
from sidecar.gate.proxy.http1.body_decoder import BROKEN, NOTHING, BodyDecoder, choose_decoder
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import ResponseHead
from sidecar.gate.proxy.http1.response_writer import ResponseWriter
from sidecar.gate.proxy.min_data_rate import MinDataRate
from sidecar.gate.proxy.open_connection import OpenConnection
from sidecar.gate.proxy.sides import ServiceSide
from sidecar.gate.proxy.upstream.attempt import Attempt
from sidecar.gate.proxy.upstream_http2.upstreams import Waiter
from sidecar.gate.proxy.websocket.exchange import WebSocketExchange

DISCARD_MAX_BYTES: Final = 64 * 1024
PREFACE_START: Final = (
    b"PRI * HTTP/2.0\r\n\r\n"  # as much of the preface as looks like a request head
)

_CLOSED_BY_CLIENT: int = getattr(select, "POLLRDHUP", select.POLLHUP)  # Linux, or macOS


class DownstreamConnection(ClientSide):
    """One downstream connection, and its asyncio protocol.

    Args:
        context: Shared by all connections.
        connections: All open connections. This one adds itself and removes itself.

    Attributes:
        eof: Whether the client has closed its side.
    """

    __slots__ = (
        "_advancing",
        "_body",
        "_caller",
        "_connections",
        "_data_rate",
        "_discarded",
        "_idle_since",
        "_inbound",
        "_is_new",
        "_observer",
        "_reading",
        "_request",
        "_resume_scheduled",
        "_searched_bytes",
        "_transport",
        "_writer",
        "eof",
    )

    def __init__(self, context: ProxyContext, connections: Connections[OpenConnection]) -> None:
        super().__init__(context)
        self._inbound = context.inbound
        self._observer = context.observer
        self._transport: asyncio.Transport
        self._discarded = 0
        self._data_rate = MinDataRate(context.limits.progress_bytes, context.timeouts.unread_ms)
        self.eof = False
        self._connections = connections
        self._request: ParsedRequest | None = None  # of the running exchange
        self._body: BodyDecoder = NOTHING
        self._writer = ResponseWriter()
        self._advancing = False  # whether `_process_pipeline` is running
        self._resume_scheduled = False  # `_resume` will run in a later turn of the event loop
        self._reading = True
        self._searched_bytes = 0
        self._idle_since = 0
        self._is_new = True  # until the first request head is complete
        self._caller = ""

    @property
    def is_idle(self) -> bool:
        """Whether there is no exchange and no part of a request."""
        return self._exchange is None and not self.buffer

    @property
    def waiting_since(self) -> int:
        """Boot time since when the connection waits for a request head, or 0 if it is busy."""
        busy = self._exchange is not None or self._ending or self._unsent_bytes
        return 0 if busy else self._idle_since

    # Called by asyncio.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Serve the new connection, or refuse it if there are too many."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        self._transport.set_write_buffer_limits(high=self._context.limits.buffer_bytes)
        self.destination = self._inbound.destination(transport)
        self._caller = self._context.verified_caller(transport)
        admission = self._connections.add(self)
        step = self._start_idle if admission is Admission.SERVED else self._refuse
        self.run_guarded(step, admission)

    def data_received(self, data: bytes) -> None:
        """Process bytes from the client."""
        if self._http2_upstreams is None:
            self.run_guarded(self._handle_data, data)
            return
        # The loop can read many times in one turn. Only a write shows that the upstream is full.
        self._context.writes.begin()
        self.run_guarded(self._handle_data, data)
        self._context.writes.end()

    def eof_received(self) -> bool:
        """Abort the exchange when the client closes its side, unless `halfClose` is set."""
        self.eof = True
        exchange = self._exchange
        if exchange is None:
            if not self._unsent_bytes:
                return False
            if not self._ending:  # closing sets the timeout for a client that doesn't read
                self.run_guarded(self._close_gracefully, self._context.clock())
            return True
        if exchange.wants_body:  # the rest of the body will never arrive
            if exchange.sent:
                self._transport.abort()
                return False
            self.run_guarded(lambda _: exchange.request_data(), None)
        elif exchange.awaits_response and not self._context.half_close:
            self.run_guarded(self._abandon_exchange, self._context.clock())
        return True

    def connection_lost(self, error: Exception | None) -> None:  # noqa: ARG002 (asyncio's)
        """Clean up after the connection has closed."""
        self._connections.discard(self)
        self._ending = True
        self.buffer = b""
        self.run_guarded(self._on_disconnect, None)

    def pause_writing(self) -> None:
        """Pause the response, because the client reads too slowly."""
        self.write_full = True
        self._data_rate.begin(self._undelivered_bytes(), self._context.clock())
        if self._upstream is not None:
            self._upstream.set_paused(paused=True)

    def resume_writing(self) -> None:
        """Resume the response, because the client has read what was buffered."""
        self.write_full = False
        self._transport.set_write_buffer_limits(high=self._context.limits.buffer_bytes)
        if self._upstream is not None:
            self._upstream.set_paused(paused=False)
        self.run_guarded(self._resume_request_body, "cut")
        self.run_guarded(self._resume, None)

    # Called by the exchange.

    def take_body(self, max_bytes: int = 0) -> bytes:
        """Return the payload in the buffer. What follows the body belongs to the next request.

        Raises:
            ProtocolError: The body is malformed, or the client closed its side before the end.
        """
        received, upstream = self.buffer, self._upstream
        if not max_bytes and upstream is not None and upstream.is_http2:
            max_bytes = self._context.http2_memory.stream_window()  # it may have to wait there
        data = received[:max_bytes] if 0 < max_bytes < len(received) else received
        payload, taken, self.body_done = self._body.feed(data, 0)
        self.buffer = received[taken:] if taken < len(received) else b""
        if self.eof and not self.body_done and not self.buffer:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "the client closed its side too early")
        return payload

    def refuse_body(self) -> None:
        """Refuse all further bytes, because the body is malformed."""
        self._body = BROKEN

    def send_interim(self, head: ResponseHead) -> None:
        """Send an interim response."""
        self._write(serializer.response_head(head, b"", b""))

    def send_head(
        self, head: ResponseHead, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Send the response head and the first payload in one write."""
        request, writer = self._request, self._writer
        assert request is not None
        keep = self._can_keep(request) and not self.eof
        encoded = writer.head(head, own_headers, request.minor, keep=keep)
        self._write(encoded + writer.body(payload, done=done))

    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Send payload of the response."""
        data = self._writer.body(payload, done=done)
        if data:
            self._write(data)

    def send_chunk(self, chunk: bytes, begin: int) -> None:
        """Send a whole chunk as it is, or only its payload if the client gets no chunks."""
        self._write(chunk if self._writer.is_chunked else chunk[begin:-2])

    def send_trailers(self, trailers: tuple[Header, ...]) -> None:  # noqa: ARG002
        """End the response. Trailers are not relayed over HTTP/1.1."""
        self.send_body(b"", done=True)

    def send_reply(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:
        """Send a response of the proxy. The connection can stay open if the body was complete."""
        request = self._request
        method = None if request is None else request.head.method
        keep = self._writer.keep = request is not None and self._can_keep(request)
        if request is None and request_parser.is_no_http(self.buffer):
            # This may be a damaged preface, and a client of HTTP/2 would read a reply as a frame.
            return
        self._write(
            self._context.encode_local_reply(
                why, decision_id, now, method, keep=keep, caller=caller
            )
        )

    def send_refusal(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:
        """Reply as to any failure, because HTTP/1.1 has no other way to refuse a request."""
        self.send_reply(why, decision_id, caller, now)

    def cut(self, why: Denial, decision_id: str | None, last_event: bytes, now: Now) -> None:  # noqa: ARG002
        """Send the last event without the last chunk, or reset the connection."""
        if last_event and self._writer.is_chunked:
            self.send_body(last_event, done=False)
            transport: Any = self._transport
            if transport.get_extra_info("alpn") is not None:
                transport.withhold_close_notify()
        else:
            self.reset()

    def connect(
        self, address: Address, head: RequestHead, waiter: Waiter, *, is_exempt: bool
    ) -> Attempt | None:
        """Open a side of the service for `waiter`. Return the attempt if nobody else needs it."""
        self._close_http2_upstreams()
        return super().connect(address, head, waiter, is_exempt=is_exempt)

    def _acquire_http1(self, address: Address, method: bytes, now: Now) -> ServiceSide | None:
        self._close_http2_upstreams()
        return super()._acquire_http1(address, method, now)

    def _close_http2_upstreams(self) -> None:
        # `fd_limit.py` counts one connection to an upstream for each client.
        if self._http2_upstreams is not None:
            self._http2_upstreams.close_idle()

    def _can_keep(self, request: ParsedRequest) -> bool:
        # After an early response, the rest of the request could still arrive.
        return request.keep_alive and self.body_done and not self._context.draining

    def resume_body(self) -> None:
        """Go on with a request body that waited for its temporary file."""
        self.run_guarded(self._resume, None)

    def on_exchange_end(self, now: Now, *, keep: bool) -> None:
        """Continue with the next request, or close the connection."""
        self._exchange = self._request = None
        self._upstream_full = False  # the next request never gets a connection that is still full
        if keep and self._writer.keep and not (self._ending or self.eof or self._context.stopping):
            self._start_idle(now)
            if self.buffer:
                # The caller would take an error of the next request for one of its own exchange.
                self.run_guarded(self._process_pipeline, None)
                self._set_reading()
            elif not self._reading:
                self._set_reading()
        else:
            self._close_gracefully(now)

    # Called by the server.

    def stop(self, now: Now, reason: Reason = Reason.DRAINING) -> None:
        """Cut the running exchange. No request that was sent in advance may follow it."""
        if self._exchange is not None:
            self.buffer = b""
        super().stop(now, reason)

    def recheck_ended(self) -> None:
        """Discard the bytes of ended exchanges, because the gate is closed or has changed."""
        if self._http2_upstreams is not None:
            self._http2_upstreams.recheck()

    def tick(self, now: Now) -> None:
        """Check all timeouts of this connection. The server has called `recheck` before."""
        if self._upstream is not None:
            self._upstream.tick(now)
        if self._http2_upstreams is not None:
            self._http2_upstreams.tick(now)
        # asyncio reports a disconnect only while the connection is being read.
        unnoticed = self._exchange is not None and (self.eof or not self._reading)
        if unnoticed and self._is_client_gone():
            self.run_guarded(self._abandon_exchange, now)
        if self.deadline and now.boot >= self.deadline:
            self.deadline = 0
            self.run_guarded(self._on_timeout, now)
        if self._data_rate.next_check and now.boot >= self._data_rate.next_check:
            self.run_guarded(self._check_data_rate, now)

    def drain(self) -> None:
        """Close unless a request is in progress."""
        if self.is_idle and not self._ending:
            self._transport.close()

    def _handle_data(self, data: bytes) -> None:
        if self._ending:
            self._discard(len(data))
            return
        self.buffer = self.buffer + data if self.buffer else data
        if self._is_new and self._wants_http2():
            self._switch_to_http2()
            return
        exchange = self._exchange
        if exchange is None:
            self._process_pipeline(None)
        elif exchange.wants_body:
            exchange.request_data()
        self._set_reading()

    def _wants_http2(self) -> bool:
        chosen = self._transport.get_extra_info("alpn")
        return bool(chosen == "h2") if chosen else self.buffer.startswith(PREFACE_START)

    def _switch_to_http2(self) -> None:
        connections, transport = self._connections, self._transport
        received, self.buffer, self._ending = self.buffer, b"", True
        successor = Http2ClientConnection(self._context, connections, transport, self.destination)
        connections.replace(self, successor)
        transport.set_protocol(cast("asyncio.Protocol", successor))
        successor.data_received(received)

    def _resume(self, _: None) -> None:
        self._resume_scheduled = False
        if self._exchange is not None and self._has_pending_body():
            self._exchange.request_data()
        else:
            self._process_pipeline(None)
        self._set_reading()

    def _schedule_resume(self) -> None:
        if not self._resume_scheduled:
            self._resume_scheduled = True
            asyncio.get_running_loop().call_soon(self.run_guarded, self._resume, None)

    def _process_pipeline(self, _: None) -> None:
        """Start the requests in the buffer, one after the other, until one has to wait."""
        if self._advancing:
            return
        self._advancing = True
        try:
            for _turn in range(self._context.limits.pipeline_depth):
                busy = self._exchange is not None or self._ending or self.write_full
                if busy or not self.buffer or not self._start_exchange():
                    return
            self._schedule_resume()
        finally:
            self._advancing = False

    def _start_exchange(self) -> bool:
        """Start the next exchange if the buffer holds a complete request head."""
        context, buffer = self._context, self.buffer
        start, end = request_parser.find_head(buffer, self._searched_bytes, context.limits)
        if not end:
            if not self._searched_bytes:
                self._set_deadline(context.clock(), context.timeouts.head_ms)
            self._searched_bytes = len(buffer)
            return False
        self._searched_bytes, self._is_new = 0, False
        request = context.request_parser.parse(buffer[start:end])
        request.head.caller = self._caller
        if context.needs_inspection:
            self._inspect_request(request)
        self.buffer = buffer[end:]
        self._request, self.body_done = request, not request.head.has_body
        if not self.body_done:
            limits = context.request_body_limits
            self._body = choose_decoder(request.length, limits, chunked=request.chunked)
        exchange: Exchange
        if request.head.is_websocket:
            exchange = WebSocketExchange(context, self, request)
        else:
            exchange = Exchange(context, self, request)
        self._exchange = exchange
        exchange.begin()
        return True

    def _set_reading(self) -> None:
        """Pause reading while the buffer holds enough, and resume it afterwards."""
        exchange, pending = self._exchange, self.buffer or self._upstream_full
        if self._reading and not pending and (exchange is None or not exchange.has_buffered_body):
            return  # the common case, kept cheap
        limits = self._context.limits
        if has_pending_body := self._has_pending_body():
            self._schedule_resume()
        # Without an exchange, the buffer holds a part of one head, and `find_head` limits it.
        waits = self._exchange is not None or self.write_full or self._resume_scheduled
        has_enough = waits and (
            len(self.buffer) > limits.head_bytes
            or self.buffer.count(b"\r\n\r\n") >= limits.pipeline_depth
        )
        reading = self._ending or not (has_enough or has_pending_body or self._upstream_full)
        if reading != self._reading and not self._transport.is_closing():
            self._reading = reading
            if reading:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()

    def _on_timeout(self, now: Now) -> None:
        if self._ending:
            self._linger_again_or_close(now)
        elif self._exchange is not None:
            self._exchange.on_timeout(now)
        elif self.buffer:
            self._on_protocol_error(Reason.REQUEST_TIMEOUT)
        elif self._unsent_bytes:
            self._close_gracefully(now)
        else:
            self._transport.close()

    def _check_data_rate(self, now: Now) -> None:
        kept = self._data_rate.check(self._undelivered_bytes(), now)
        if not kept and (self.write_full or self._ending):
            self._observer.on_malformed_request(Reason.ANSWER_UNREAD)
            self.reset()
            if self._exchange is not None:
                self._exchange.on_client_disconnect(now, Reason.ANSWER_UNREAD)

    def _start_idle(self, now: object) -> None:
        now = now if isinstance(now, Now) else self._context.clock()
        self._idle_since = now.boot
        self._set_deadline(now, self._context.timeouts.idle_ms)

    def _abandon_exchange(self, now: Now) -> None:
        """Reset the connection of a client that no longer waits for its response."""
        if self._exchange is not None and self._exchange.awaits_response:
            self.reset()
            self._exchange.on_client_disconnect(now)

    def _on_disconnect(self, _: None) -> None:
        if self._exchange is not None:
            self._exchange.on_client_disconnect(self._context.clock())
        self.drop_upstream()
        if self._http2_upstreams is not None:
            self._http2_upstreams.close()

    # Writing and closing.

    @property
    def is_ending(self) -> bool:
        """Whether the proxy's side is closed, but the client may still read the response."""
        return self._ending and not self._transport.is_closing()

    def _write(self, data: bytes) -> None:
        if self.write_full:
            self._data_rate.add(len(data))
        self._transport.write(data)

    def _inspect_request(self, request: ParsedRequest) -> None:
        """Do what only some configurations need: check the HTTP version, add annotations.

        Raises:
            ProtocolError: The connection can't carry responses to HTTP/1.0 requests.
        """
        if request.minor == 0 and not self._inbound.can_reset:
            raise ProtocolError(Reason.VERSION_UNSUPPORTED, "the client could not detect a cut")
        self._context.annotate(request, self._transport)

    def has_unsent_data(self) -> bool:
        """Return whether response bytes wait here. `resume_writing` is called when all are sent."""
        if not self._unsent_bytes:
            return False
        self._transport.set_write_buffer_limits(high=0)
        return True

    def abort(self) -> None:
        """Close the connection at once."""
        self._transport.abort()

    def reset(self) -> None:
        """Reset the connection, so that the client can't mistake a cut response for a whole one."""
        self._ending = True
        sock: Any = self._transport.get_extra_info("socket")
        if sock is not None:
            send_queue.set_linger(sock, send_queue.RESET_ON_CLOSE)
        self._transport.abort()

    def evict(self) -> None:
        """Close this connection, which waits for a request, to make room for a new client."""
        self._ending = True
        self._observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        self._transport.abort()

    @property
    def _unsent_bytes(self) -> int:
        """Response bytes that the kernel has not accepted yet."""
        return self._transport.get_write_buffer_size()

    def _undelivered_bytes(self) -> int:
        """Return how many bytes wait for the client, both here and in the kernel."""
        sock: Any = self._transport.get_extra_info("socket")
        return self._unsent_bytes + (send_queue.queued_bytes(sock) or 0)

    def _is_client_gone(self) -> bool:
        """Ask the kernel whether the client has closed the connection."""
        sock: Any = self._transport.get_extra_info("socket")
        if sock is None or sock.fileno() < 0:
            return True
        poll = select.poll()
        poll.register(sock.fileno(), 0 if self._context.half_close else _CLOSED_BY_CLIENT)
        return bool(poll.poll(0))  # poll always reports errors and the end of both sides

    def _refuse(self, admission: Admission) -> None:
        """Close a connection that exceeds the limit, with a reply if there are not too many."""
        self._observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        if admission is Admission.DENIED:
            self._deny_head(Reason.CONNECTION_LIMIT)
        else:
            self._ending = True
            self._transport.abort()

    def _deny_head(self, reason: Reason) -> None:
        """Reply without an exchange: to a malformed request head, or to one connection too many."""
        self._request = None
        marks = mirror.MARK if self._inbound.is_mirror else ()
        head = request_mark.refused_head(self.buffer, marks)
        self._deny_unparsed(reason, head, caller_of_refused(self.buffer))

    def _close_gracefully(self, now: Now) -> None:
        """Close the proxy's side, and give the client time to read the rest and close its own."""
        self._ending = True
        self.buffer = b""
        self.drop_upstream()
        self._set_reading()
        if self._transport.is_closing():
            return
        if self.eof and not self._unsent_bytes:
            self._transport.close()
            return
        try:
            self._transport.write_eof()
        except OSError:  # the client has reset the connection, which asyncio has not reported yet
            self._transport.abort()
            return
        self._data_rate.begin(self._undelivered_bytes() if self._unsent_bytes else 0, now)
        self._set_deadline(now, self._context.timeouts.linger_ms)

    def _discard(self, size: int) -> None:
        if self._inbound.is_mirror:
            # A mirror answers each request before its body has arrived. After a reset, the proxy
            # that sends the copies would take the mirror for failed. `timeouts.linger` still holds.
            return
        self._discarded += size
        if self._discarded > DISCARD_MAX_BYTES and not self._unsent_bytes:
            self._transport.abort()

    def _linger_again_or_close(self, now: Now) -> None:
        if self._unsent_bytes:
            self._set_deadline(now, self._context.timeouts.linger_ms)
        else:
            self._transport.abort()
