"""The side of the client in an exchange: a connection of HTTP/1.1, or a stream of HTTP/2.

This base class has what both protocols do alike. It holds the running exchange and its side of the
service, and `run_guarded` turns every exception in this package into a denial.
"""

import logging
from abc import abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from sidecar.core.decision.gate import Denial
from sidecar.core.decision.outcome import Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header, RequestHead
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.error_forms.forms import Caller
from sidecar.gate.proxy.http1.response_parser import ResponseHead
from sidecar.gate.proxy.sides import ExchangeEvents, Owner, ServiceSide
from sidecar.gate.proxy.upstream.attempt import Attempt
from sidecar.gate.proxy.upstream_http2.upstreams import Http2Upstreams, Waiter
from sidecar.runtime.config.sections import Address as Destination  # noqa: TC001 (compiled)

if TYPE_CHECKING:
    from sidecar.core.grpc_code import GrpcCode

log = logging.getLogger(__name__)


def _needs_http2(address: Address, head: RequestHead) -> bool:
    return head.is_grpc or (address.is_http2 and not head.is_websocket)


class ClientSide(Owner):
    """The side of the client.

    Attributes:
        body_done: Whether `take_body` has returned the whole request body.
        buffer: Bytes that were received but not taken yet.
        deadline: Boot time of the next timeout, or 0.
        destination: The original destination of a redirected connection, or None.
        grpc_code: The status with which a gRPC call has ended for the client, or None.
        kept_bytes: Payload that was taken, but that the exchange still keeps in memory.
        write_full: Whether the response has to wait, because the client reads too slowly.
    """

    __slots__ = (
        "_context",
        "_ending",
        "_exchange",
        "_http2_upstreams",
        "_upstream",
        "_upstream_full",
        "body_done",
        "buffer",
        "deadline",
        "destination",
        "grpc_code",
        "kept_bytes",
        "write_full",
    )

    def __init__(self, context: ProxyContext) -> None:
        self._context = context
        self._ending = False  # no more requests are read; what still arrives is discarded
        self._exchange: ExchangeEvents | None = None
        self._upstream: ServiceSide | None = None
        self._upstream_full = False
        self._http2_upstreams: Http2Upstreams | None = None
        self.body_done = True
        self.buffer = b""
        self.deadline = 0
        self.destination: Destination | None = None
        self.grpc_code: GrpcCode | None = None
        self.kept_bytes = 0
        self.write_full = False

    # The request.

    @abstractmethod
    def take_body(self, max_bytes: int = 0) -> bytes:
        """Return the payload that has arrived, from at most `max_bytes` bytes unless that is 0.

        Raises:
            ProtocolError: The body is malformed or too large.
        """

    @abstractmethod
    def refuse_body(self) -> None:
        """Take no more of a body that is malformed."""

    @abstractmethod
    def resume_body(self) -> None:
        """Go on with a request body that waited for its temporary file."""

    # The response.

    @abstractmethod
    def send_interim(self, head: ResponseHead) -> None:
        """Send an interim response."""

    @abstractmethod
    def send_head(
        self, head: ResponseHead, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Send the response head with the header lines of the proxy, and the first payload."""

    @abstractmethod
    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Send payload of the response."""

    def send_chunk(self, chunk: bytes, begin: int) -> None:
        """Send the payload of a whole chunk of HTTP/1.1, which begins at `begin`."""
        self.send_body(chunk[begin:-2], done=False)

    @abstractmethod
    def send_trailers(self, trailers: tuple[Header, ...]) -> None:
        """End the response with trailers, or without them if the protocol does not relay any."""

    @abstractmethod
    def send_reply(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:
        """Send a complete response of the proxy itself."""

    @abstractmethod
    def send_refusal(self, why: Denial, decision_id: str | None, caller: Caller, now: Now) -> None:
        """Tell the client that the upstream has not processed the request."""

    @abstractmethod
    def cut(self, why: Denial, decision_id: str | None, last_event: bytes, now: Now) -> None:
        """End a response that has begun, so that the client can't take it for complete.

        `last_event` is payload that tells the reason, or b"" if the response has no place for it.
        """

    @abstractmethod
    def reset(self) -> None:
        """End the response at once, without a reason."""

    @abstractmethod
    def has_unsent_data(self) -> bool:
        """Return whether response bytes wait here. When all are sent, the exchange continues."""

    @abstractmethod
    def on_exchange_end(self, now: Now, *, keep: bool) -> None:
        """Go on after an exchange. Without `keep`, no further request may follow here."""

    # The side of the service.

    def upstream_for(
        self, address: Address, head: RequestHead, now: Now, *, is_exempt: bool
    ) -> ServiceSide | None:
        """Return a side of the service that can carry the request now, or None."""
        upstream, is_http2 = self._upstream, _needs_http2(address, head)
        if upstream is not None:
            same = upstream.address is address or upstream.address == address
            fits = same and upstream.is_http2 == is_http2
            if fits and upstream.can_send(now, head.method, is_exempt=is_exempt):
                return upstream
            upstream.abort()
        if not is_http2:
            upstream = self._acquire_http1(address, head.method, now)
        elif self._http2_upstreams is not None:
            upstream = self._http2_upstreams.acquire(address, is_exempt=is_exempt)
        else:
            upstream = None
        self._upstream = upstream
        return upstream

    def _acquire_http1(self, address: Address, method: bytes, now: Now) -> ServiceSide | None:  # noqa: ARG002
        return self._context.pool.acquire(address)

    def connect(
        self, address: Address, head: RequestHead, waiter: Waiter, *, is_exempt: bool
    ) -> Attempt | None:
        """Open a side of the service for `waiter`. Return the attempt if nobody else needs it."""
        if not _needs_http2(address, head):
            return self._context.pool.connect(address, waiter)
        if self._http2_upstreams is None:
            self._http2_upstreams = Http2Upstreams(self._context)
        self._http2_upstreams.connect(address, waiter, is_exempt=is_exempt)
        return None

    def on_upstream_connected(self, upstream: ServiceSide | None) -> None:
        """Go on with the exchange that waits for an upstream connection; None if it failed."""
        self._upstream = upstream
        exchange = self._exchange
        if exchange is not None:
            step = exchange.on_upstream_connected if upstream else exchange.on_connect_failure
            self.run_guarded(lambda _: step(), None)
        if upstream is not None and not upstream.requests and self._upstream is upstream:
            self._upstream = None  # the exchange was denied and did not use the connection
            upstream.give_back()
        self._set_reading()  # the exchange may have consumed the buffer

    def on_upstream_closed(self, *, clean: bool) -> None:
        """End or abort the exchange, because the upstream has closed its connection."""
        self._upstream = None
        exchange, clock = self._exchange, self._context.clock
        if exchange is not None:
            self.run_guarded(lambda _: exchange.on_upstream_closed(clock(), clean=clean), None)

    def on_upstream_full(self, *, full: bool) -> None:
        """Pause or resume the request, because the upstream's write buffer is full or empty."""
        self._upstream_full = full
        is_reported = self._upstream is not None and self._upstream.reports_writes
        if not full:  # unless the write is reported by itself, the bytes were sent just now
            self.run_guarded(self._resume_request_body, "cut" if is_reported else "late")
        elif is_reported and self._exchange is not None:
            self._exchange.restart_timeout(self._context.clock())
        self._set_reading()

    def finish_upstream(self, now: Now) -> None:
        """Keep or close the side of the service after a complete request and response."""
        if self._upstream is None or not self._upstream.finish(now):
            self._upstream = None
            self._upstream_full = False

    def close_upstream(self) -> None:
        """Close the side of the service after a normal end."""
        if self._upstream is not None:
            self._upstream.close()
            self._upstream = None
        self._upstream_full = False

    def drop_upstream(self, *, is_cut: bool = False) -> None:
        """Abort the side of the service. `is_cut` says that the request is no longer permitted."""
        upstream, self._upstream = self._upstream, None
        self._upstream_full = False
        if upstream is None:
            return
        if is_cut:
            upstream.abort()
        else:
            upstream.leave()

    # Called by the server.

    def recheck(self, now: Now) -> None:
        """Cut the running exchange if it is no longer permitted."""
        if self._exchange is not None:
            self.run_guarded(self._exchange.recheck, now)

    def stop(self, now: Now, reason: Reason = Reason.DRAINING) -> None:
        """Cut the running exchange and tell the client, because its connection has to end."""
        exchange = self._exchange
        if exchange is not None:
            self.run_guarded(lambda _: exchange.stop(now, reason), None)

    # Errors.

    def run_guarded(self, step: Callable[[Any], object], argument: object) -> None:
        """Call `step(argument)`, and turn any exception into a denial."""
        try:
            step(argument)
        except ProtocolError as error:
            self._on_protocol_error(error.reason)
        except Exception:
            log.exception("a request was denied because of an internal error")
            self._on_internal_error()

    def _on_protocol_error(self, reason: Reason) -> None:
        if self._exchange is not None:
            self.run_guarded(self._exchange.on_malformed_request, reason)
        elif not self._ending:
            self._context.observer.on_malformed_request(reason)
            self.run_guarded(self._deny_head, reason)

    def _on_internal_error(self) -> None:
        # The state of the exchange is unknown, so this side forwards nothing more.
        exchange = self._exchange
        try:
            if exchange is not None:
                exchange.on_internal_error(self._context.clock())
            elif not self._ending:
                self._deny_head(Reason.INTERNAL_ERROR)
        except Exception:
            log.exception("the connection was reset: the reply to an internal error failed as well")
            self._exchange = None
            if exchange is not None:
                exchange.abandon()
            self.drop_upstream(is_cut=True)
            self.reset()

    @abstractmethod
    def _deny_head(self, reason: Reason) -> None:
        """Deny a request for which there is no exchange; see `_deny_unparsed`."""

    def _deny_unparsed(
        self,
        reason: Reason,
        head: RequestHead | None,
        caller: Caller,
        problem: Problem | None = None,
    ) -> None:
        """Record a denial and reply. `head` has only the annotations of the request."""
        context = self._context
        now = context.clock()
        denial = Denial(reason, context.gate.snapshot, problem=problem)
        decision_id = context.recorder.record_decision(denial, head, None, now)
        self.send_reply(denial, decision_id, caller, now)
        outcome: Outcome = "mirrored" if context.inbound.is_mirror else "deny"
        context.observer.on_request_end(outcome, reason, reason.status, 0, 0, 0)
        self.on_exchange_end(now, keep=False)

    @abstractmethod
    def _set_reading(self) -> None:
        """Let the client send more, or make it wait."""

    def _has_pending_body(self) -> bool:
        """Whether a part of the request body is left for a later turn of the event loop."""
        exchange = self._exchange
        if exchange is None or self._upstream_full:
            return False
        return exchange.has_buffered_body or (bool(self.buffer) and exchange.wants_body)

    def _resume_request_body(self, end: Outcome) -> None:
        exchange = self._exchange
        if exchange is not None and exchange.sent and not self._upstream_full:
            exchange.request_data(end)  # also restarts the timeouts

    def _set_deadline(self, now: Now, left_ms: int) -> None:
        self.deadline = now.boot + left_ms * NS_PER_MS if left_ms else 0
