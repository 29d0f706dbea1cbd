"""The side of the client in HTTP/2: one stream, which carries one exchange.

* The client gets window only for payload that was passed on, or buffered for the decision.
  What is buffered counts for the memory budget, but not against the window, so it can't stall.
* While payload waits for the client's window, the upstream gets no more window or is not read.
* A cut gRPC call ends with trailers that say why. Any other cut response is reset. After a last
  event, the reset follows a moment later, because browsers and curl drop what arrives with it.
* Trailers of a request are dropped, because no policy has seen them.
* After an early response, the rest of a small request is discarded for up to `timeouts.linger`. RFC
  9113 permits a reset at once, but curl 7.88 then reports an error in place of the response.
"""

import asyncio
from abc import abstractmethod
from typing import Final

from sidecar.core.decision.gate import Denial
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header, RequestHead
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy import local_reply, mirror
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.error_forms.caller import caller_of
from sidecar.gate.proxy.error_forms.failure import describe
from sidecar.gate.proxy.error_forms.forms import Caller
from sidecar.gate.proxy.exchange import Exchange
from sidecar.gate.proxy.grpc.exchange import GrpcExchange
from sidecar.gate.proxy.grpc.status import code_in, code_of, status_lines
from sidecar.gate.proxy.http1 import header_names, request_mark
from sidecar.gate.proxy.http1.response_parser import OK, ResponseHead
from sidecar.gate.proxy.http2 import frames, heads
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.stream import Listener, Stream
from sidecar.gate.proxy.min_data_rate import MinDataRate
from sidecar.gate.proxy.sides import ServiceSide
from sidecar.gate.proxy.upstream_http2.upstreams import Http2Upstreams
from sidecar.runtime.config.sections import Address as Destination

GRPC_TYPE: Final = b"content-type: application/grpc\r\n"
LAST_EVENT_S = 0.1
LINGER_BYTES_MAX: Final = 64 * 1024


class StreamOwner(Listener):
    """The connection, as its streams use it (`connection.py`).

    Attributes:
        caller: The name that the client's certificate proves, or "".
        destination: The original destination of a redirected connection, or None.
        http2_upstreams: Its HTTP/2 connections to upstreams.
        idle_upstreams: Its HTTP/1.1 connections to upstreams that no stream uses now.
    """

    __slots__ = ("caller", "destination", "http2_upstreams", "idle_upstreams", "transport")

    def __init__(
        self, context: ProxyContext, transport: asyncio.Transport, destination: Destination | None
    ) -> None:
        self.transport = transport
        self.destination = destination
        self.caller = context.verified_caller(transport)
        self.http2_upstreams = Http2Upstreams(context)
        self.idle_upstreams: list[ServiceSide] = []

    @abstractmethod
    def admit_stream(self) -> bool:
        """Return whether the connection limit leaves room for the streams that are open."""

    @abstractmethod
    def schedule_write(self) -> None:
        """Write the frames of the session soon."""

    @abstractmethod
    def on_payload_sent(self, size: int) -> None:
        """Write the frames of the session soon, or at once if they carry much payload."""

    @abstractmethod
    def forget(self, stream: Stream) -> None:
        """Forget a stream that has ended."""


class ClientStream(ClientSide):
    """One stream of a client."""

    __slots__ = (
        "_body_bytes",
        "_counted_bytes",
        "_data_rate",
        "_has_end",
        "_has_own_status",
        "_head",
        "_is_admitted",
        "_is_closed",
        "_is_grpc",
        "_is_last_piece",
        "_is_reset_due",
        "_length",
        "_linger_until",
        "_method",
        "_owner",
        "_pieces",
        "_resume_scheduled",
        "_stream",
        "_unconsumed",
    )

    def __init__(
        self, context: ProxyContext, owner: StreamOwner, stream: Stream, head: Head
    ) -> None:
        super().__init__(context)
        self.destination, self._http2_upstreams = owner.destination, owner.http2_upstreams
        self._owner = owner
        self._stream = stream
        self._head: Head | None = head  # until the exchange begins
        self._is_grpc = head.is_grpc and head.method == b"POST"
        self._has_own_status = False  # whether `grpc_code` is that of the gate
        self._method = head.method
        self._length = head.length
        self._pieces: list[bytes] = []  # of the present read
        self._is_last_piece = stream.has_received_all
        self._has_end = False  # whether `buffer` has the end of the body
        self._body_bytes = self._unconsumed = self._counted_bytes = 0
        self._linger_until = 0  # boot time
        self._data_rate: MinDataRate | None = None
        self._is_admitted = self._is_closed = self._resume_scheduled = self._is_reset_due = False

    # Called by the connection.

    @property
    def is_waiting(self) -> bool:
        """Whether the request was neither denied nor written to the upstream yet."""
        exchange = self._exchange
        return isinstance(exchange, Exchange) and not (self._ending or exchange.has_written)

    def add_payload(self, payload: bytes, *, ends: bool) -> None:
        """Keep payload until `advance` is called."""
        self._pieces.append(payload)
        self._is_last_piece = ends

    def advance(self) -> None:
        """Begin the exchange, or pass on the payload that a read has brought."""
        self.run_guarded(self._advance, None)

    def on_reset(self) -> None:
        """End the exchange, because the stream or the connection has ended."""
        self._ending = True
        if self._exchange is not None:
            self.grpc_code = None  # its trailers were still waiting, if there are any
            self.run_guarded(self._exchange.on_client_disconnect, self._context.clock())
        self._close(frames.CANCEL)

    def may_send(self) -> bool:
        """Return whether payload that had to wait may still be sent."""
        self.recheck(self._context.clock())
        return not self._is_closed

    def on_sent(self) -> None:
        """Go on if the client has taken all payload that had to wait."""
        if self._stream.waiting_bytes or self._is_closed:
            return
        self.write_full, self._data_rate = False, None
        if self._exchange is None:  # the end of a local reply
            self._finish(self._context.clock())
            return
        if self._upstream is not None:
            self._upstream.set_paused(paused=False)
        self.run_guarded(self._resume_request_body, "cut")
        self._set_reading()

    def tick(self, now: Now) -> None:
        """Check the timeouts of this stream. The server has called `recheck` before."""
        if 0 < self._linger_until <= now.boot:
            self._close(frames.NO_ERROR)
        if self._upstream is not None:
            self._upstream.tick(now)
        if self._exchange is not None and 0 < self.deadline <= now.boot:
            self.deadline = 0
            self.run_guarded(self._exchange.on_timeout, now)
        if self._data_rate is not None and 0 < self._data_rate.next_check <= now.boot:
            self.run_guarded(self._check_data_rate, now)

    def _check_data_rate(self, now: Now) -> None:
        if self._data_rate is None or self._data_rate.check(self._stream.waiting_bytes, now):
            return
        self._context.observer.on_malformed_request(Reason.ANSWER_UNREAD)
        self.reset()
        if self._exchange is not None:
            self._exchange.on_client_disconnect(now, Reason.ANSWER_UNREAD)

    # The request.

    def _advance(self, _: None) -> None:
        pieces, self._pieces, self._has_end = self._pieces, [], self._is_last_piece
        if self._ending:
            if self._linger_until:
                self._discard_payload()
            return
        if pieces:
            self.buffer = b"".join([self.buffer, *pieces] if self.buffer else pieces)
        exchange = self._exchange
        if self._head is not None:
            self._start_exchange(self._head)
        elif exchange is not None and exchange.wants_body and not self._upstream_full:
            exchange.request_data()
        self._set_reading()

    def _discard_payload(self) -> None:
        stream = self._stream
        self._body_bytes += stream.held
        stream.consume(stream.held)
        if stream.has_received_all or self._body_bytes > LINGER_BYTES_MAX:
            self._close(frames.NO_ERROR)
        self._owner.schedule_write()

    def _start_exchange(self, head: Head) -> None:
        context, owner = self._context, self._owner
        if not owner.admit_stream():
            raise ProtocolError(Reason.CONNECTION_LIMIT, "too many streams")
        self._is_admitted = True
        request = context.stream_reader.read(head, ends=self._has_end and not self.buffer)
        request.head.caller = owner.caller
        if context.inbound.is_mirror:
            mirror.mark(request)
        if context.needs_inspection:
            context.annotate(request, owner.transport)
        self._head, self.body_done = None, not request.head.has_body
        exchange = self._exchange = (
            GrpcExchange(context, self, request)
            if request.head.is_grpc
            else Exchange(context, self, request)
        )
        exchange.begin()

    def take_body(self, max_bytes: int = 0) -> bytes:
        """Return the payload that has arrived.

        Raises:
            ProtocolError: The body is too large.
        """
        payload = self.buffer
        if 0 < max_bytes < len(payload):
            payload, self.buffer = payload[:max_bytes], payload[max_bytes:]
        else:
            self.buffer = b""
        self._body_bytes += len(payload)
        self._unconsumed += len(payload)
        if 0 < self._context.limits.body_bytes < self._body_bytes:
            raise ProtocolError(Reason.REQUEST_BODY_TOO_LARGE, "payload")
        self.body_done = self._body_bytes == self._length or (self._has_end and not self.buffer)
        return payload

    def refuse_body(self) -> None:
        """Do nothing, because the stream ends with its exchange."""

    def resume_body(self) -> None:
        """Go on with a request body that waited for its temporary file."""
        self.run_guarded(self._resume, None)

    def _resume(self, _: None) -> None:
        self._resume_scheduled = False
        if self._exchange is not None and self._has_pending_body():
            self._exchange.request_data()
        self._set_reading()

    def _has_pending_body(self) -> bool:
        exchange = self._exchange
        if exchange is None or self._upstream_full:
            return False
        has_input = bool(self.buffer) or (self._has_end and not self.body_done)
        return exchange.has_buffered_body or (has_input and exchange.wants_body)

    def _set_reading(self) -> None:
        if self._is_closed:
            return
        if self.kept_bytes or self._counted_bytes:
            self._count_kept_bytes()
        if self._unconsumed and not self._upstream_full:
            self._stream.consume(self._unconsumed)
            self._unconsumed = 0
            if self._stream.session.has_output:
                self._owner.schedule_write()
        if not self._resume_scheduled and self._has_pending_body():
            self._resume_scheduled = True
            asyncio.get_running_loop().call_soon(self.resume_body)

    def _count_kept_bytes(self) -> None:
        """Tell the memory budget of payload for which the client has got window already."""
        size, upstream = 0 if self._exchange is None else self.kept_bytes, self._upstream
        if self._upstream_full and not (upstream is not None and upstream.is_http2):
            # It waits in a connection of HTTP/1.1 now, which the budget does not know.
            size = max(size, self._counted_bytes)
        if size != self._counted_bytes:
            self._stream.add_memory(size - self._counted_bytes)
            self._counted_bytes = size

    def upstream_for(
        self, address: Address, head: RequestHead, now: Now, *, is_exempt: bool
    ) -> ServiceSide | None:
        """Return a side of the service that stays within the memory budget, or None."""
        upstream = super().upstream_for(address, head, now, is_exempt=is_exempt)
        if upstream is not None and not upstream.is_http2:
            upstream.limit_reads(self._context.http2_memory.stream_window)
        return upstream

    def _acquire_http1(self, address: Address, method: bytes, now: Now) -> ServiceSide | None:
        idle = self._owner.idle_upstreams
        for index in range(len(idle) - 1, -1, -1):
            if idle[index].address == address:
                upstream = idle.pop(index)
                if upstream.can_send(now, method):
                    return upstream
                upstream.abort()
        return self._context.pool.acquire(address)

    # The response.

    def send_interim(self, head: ResponseHead) -> None:
        """Send an interim response."""
        self._stream.send_head(heads.response_block(head, b""), end=False)
        self._owner.schedule_write()

    def send_head(
        self, head: ResponseHead, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Send the response head and the first payload."""
        if done and self._is_grpc:
            self.grpc_code = code_in(head.headers)
        self._send(heads.response_block(head, own_headers), payload, done=done)

    def _send(self, block: bytes, payload: bytes, *, done: bool) -> None:
        self._stream.send_head(block, end=done and not payload)
        if payload:
            self.send_body(payload, done=done)
        else:
            self._owner.schedule_write()

    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Send payload of the response. What exceeds the client's window waits."""
        stream = self._stream
        self._owner.on_payload_sent(stream.send_data(payload, end=done))
        if self._data_rate is not None:
            self._data_rate.add(len(payload))
        elif stream.waiting_bytes:
            context, self.write_full = self._context, True
            self._data_rate = MinDataRate(context.limits.progress_bytes, context.timeouts.unread_ms)
            self._data_rate.begin(stream.waiting_bytes, context.clock())
            if self._upstream is not None:
                self._upstream.set_paused(paused=True)

    def send_trailers(self, trailers: tuple[Header, ...]) -> None:
        """End the response with trailers, after the payload that waits."""
        if self._is_grpc:
            self.grpc_code = code_in(trailers)
        self._stream.send_trailers(heads.trailer_block(trailers))
        self._owner.schedule_write()

    def send_reply(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:
        """Send a response of the proxy. For gRPC it has status 200, and the reason in its head."""
        context, failure = self._context, describe(why, now)
        lines = context.evidence_headers(why, decision_id, now)
        if self._is_grpc:
            self.grpc_code, self._has_own_status = code_of(failure, now), True
            lines += local_reply.denial_headers(failure, caller.form, decision_id)
            lines = GRPC_TYPE + status_lines(failure, decision_id, now) + lines
            self._send(heads.status_block(OK, lines), b"", done=True)
            return
        own_lines, body = local_reply.encode_parts(
            failure, caller, decision_id, now, has_body=self._method != b"OPTIONS"
        )
        block = heads.status_block(why.reason.status, own_lines + lines)
        self._send(block, b"" if self._method == b"HEAD" else body, done=True)

    def send_refusal(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:  # noqa: ARG002
        """Refuse the stream as well, so that the client knows that it can repeat the request."""
        self._close(frames.REFUSED_STREAM)

    def cut(self, why: Denial, decision_id: str | None, last_event: bytes, now: Now) -> None:
        """End a gRPC call with its status, and reset any other stream."""
        stream = self._stream
        stream.discard_waiting()
        if self._is_grpc:
            failure = describe(why, now)
            self.grpc_code, self._has_own_status = code_of(failure, now), True
            lines = status_lines(failure, decision_id, now)
            lines += f"x-epochgate-reason: {why.reason.code}\r\n".encode()
            stream.send_head(heads.encode_lines(lines), end=True)
            self._close(frames.NO_ERROR)
            return
        if not last_event:
            self.reset()
            return
        stream.send_data(last_event, end=False)
        self._owner.schedule_write()
        self._is_reset_due = True
        asyncio.get_running_loop().call_later(LAST_EVENT_S, self.reset)

    def reset(self) -> None:
        """Reset the stream, so that the client can't mistake a cut response for a whole one."""
        self.grpc_code = None
        self._close(frames.INTERNAL_ERROR)

    def has_unsent_data(self) -> bool:
        """Return whether a part of the response waits for the client's window."""
        return not self._stream.has_sent_all

    def on_exchange_end(self, now: Now, *, keep: bool) -> None:
        """Keep a connection to the upstream for the next stream, and end this one."""
        self._exchange, self._ending, self.buffer = None, True, b""
        upstream = self._upstream
        if keep and upstream is not None and not (upstream.is_http2 or self._is_closed):
            self._owner.idle_upstreams.append(upstream)
            self._upstream = None
        self.drop_upstream()
        if not self._stream.waiting_bytes:  # otherwise a local reply waits, and `on_sent` follows
            self._finish(now)

    def _finish(self, now: Now) -> None:
        stream, linger_ms = self._stream, self._context.timeouts.linger_ms
        if self._is_reset_due:
            return
        if not stream.has_sent_all:
            self._close(frames.INTERNAL_ERROR)
        elif stream.has_received_all or self._is_grpc or not (linger_ms and self._is_admitted):
            self._close(frames.NO_ERROR)
        else:
            self._linger_until = now.boot + linger_ms * NS_PER_MS
            self._discard_payload()

    def _deny_head(self, reason: Reason) -> None:
        head = self._head
        assert head is not None
        marks: request_mark.Annotations = mirror.MARK if self._context.inbound.is_mirror else ()
        if head.by_kind[header_names.TEST]:
            marks += request_mark.annotations(head.by_kind[header_names.TEST][0])
        told = RequestHead(head.method, b"", head.target.partition(b"?")[0], tuple(head.plain))
        recorded = RequestHead(b"", b"", b"", (), annotations=marks) if marks else None
        is_malformed = reason is Reason.REQUEST_MALFORMED and not head.is_too_large
        problem = heads.wrong_header(head) if is_malformed else None
        self._deny_unparsed(reason, recorded, caller_of(told, b"", b""), problem)

    def _close(self, code: int) -> None:
        if not self._is_closed:
            self._is_closed = self._ending = True
            self._stream.close(code)
            self._owner.forget(self._stream)
            self._owner.schedule_write()
            if self._is_grpc:
                self._context.observer.on_grpc_end(self.grpc_code, is_own=self._has_own_status)
