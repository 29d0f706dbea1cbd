"""The side of the service in HTTP/2: one stream, which carries one request.

* A request becomes frames only when its connection writes. If the exchange ends before that, the
  upstream never learns of it.
* What one read has brought is passed on together. Under strict recording it waits here, because the
  socket also carries other responses and cannot be paused.
* The upstream gets window only while the client reads the response.
"""

from abc import abstractmethod

from sidecar.core.decision.gate import Exempt, Permit
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import Now
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http2 import frames, heads
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.stream import Listener, Stream
from sidecar.gate.proxy.sides import ExchangeEvents, Owner, ServiceSide
from sidecar.gate.proxy.upstream import failures
from sidecar.runtime.config.sections import Limits


class Carrier(Listener):
    """The connection, as its streams use it (`connection.py`).

    Attributes:
        is_exempt: Whether it carries exempt requests. They have connections of their own, because
            a cut can end a whole connection.
    """

    __slots__ = ("address", "is_exempt", "limits", "scheme")

    def __init__(self, address: Address, limits: Limits, *, is_exempt: bool) -> None:
        self.address = address
        self.limits = limits
        self.is_exempt = is_exempt
        self.scheme = b"http"

    @abstractmethod
    def can_open(self) -> bool:
        """Return whether another request can be written without waiting."""

    @abstractmethod
    def add_request(self, side: "ServiceStream") -> None:
        """Take a stream that has something to send."""

    @abstractmethod
    def remove(self, side: "ServiceStream", *, is_cut: bool) -> None:
        """Forget a stream. With `is_cut`, none of its bytes may reach the upstream any more."""

    @abstractmethod
    def schedule_write(self) -> None:
        """Write the frames of the session soon."""


class ServiceStream(ServiceSide):
    """One stream to an upstream.

    Attributes:
        stream: The stream of the session, from the first write on.
        position: How many bytes the connection had written after the last bytes of this request.
    """

    __slots__ = (
        "_block",
        "_carrier",
        "_ends",
        "_exchange",
        "_has_end",
        "_head",
        "_interims",
        "_is_held",
        "_is_paused",
        "_is_refused",
        "_method",
        "_owner",
        "_payload",
        "_problem",
        "_received",
        "_trailers",
        "_unconsumed",
        "position",
        "stream",
    )

    def __init__(self, carrier: Carrier) -> None:
        super().__init__(carrier.address)
        self.is_http2 = self.reports_writes = True
        self._carrier = carrier
        self._exchange: ExchangeEvents | None = None
        self._owner: Owner | None = None
        self.stream: Stream | None = None
        self.position = 0
        # The request, until the connection writes.
        self._block = self._method = self._payload = b""
        self._ends = False
        # The response, until it is passed on.
        self._interims: tuple[Head, ...] = ()
        self._head: Head | None = None
        self._received: list[bytes] = []
        self._trailers: Head | None = None
        self._problem: Problem | None = None
        self._has_end = self._is_refused = self._is_held = self._is_paused = False
        self._unconsumed = 0

    # Called by the exchange and the side of the client.

    def can_send(self, now: Now, method: bytes, *, is_exempt: bool = False) -> bool:  # noqa: ARG002
        """Return whether this stream is unused, and its connection still has room for it."""
        is_unused = not (self.requests or self.lost)
        return is_unused and is_exempt == self._carrier.is_exempt and self._carrier.can_open()

    def prepare(
        self, request: ParsedRequest, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Encode the request head, and keep the first payload."""
        self._block = heads.request_block(request, own_headers, self.address, self._carrier.scheme)
        self._method, self._payload, self._ends = request.head.method, payload, done

    def send(self, decision: Permit | Exempt, exchange: ExchangeEvents, owner: Owner) -> bool:
        """Add the request to the next write of the connection."""
        self.check_permit(decision)
        if self.requests or self.lost or (type(decision) is Exempt) != self._carrier.is_exempt:
            raise RuntimeError("this stream must not carry that request")
        self.requests = 1
        self._exchange, self._owner = exchange, owner
        self._carrier.add_request(self)
        return True

    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Add payload to the next write of the connection."""
        if not self.requests:
            raise RuntimeError("no request was sent on this stream")
        if not self.lost:
            self._payload, self._ends = self._payload + payload, done
            self._carrier.add_request(self)

    def set_paused(self, *, paused: bool) -> None:
        """Withhold window from the upstream, or give it."""
        self._is_paused = paused
        self._give_window()

    def pause_response(self) -> None:
        """Keep what arrives until `resume_response` is called."""
        self._is_held = True

    def resume_response(self) -> None:
        """Pass on what has arrived meanwhile."""
        self._is_held = False
        self.deliver()

    def tick(self, now: Now) -> None:
        """Do nothing, because the connection has the timers."""

    def give_back(self) -> None:
        """Do nothing, because an unused stream holds nothing of its connection."""

    def finish(self, now: Now) -> bool:  # noqa: ARG002
        """End the stream. No other request can follow on it."""
        self._end(is_cut=False)
        return False

    def close(self) -> None:
        """End the stream."""
        self._end(is_cut=False)

    def leave(self) -> None:
        """Reset the stream."""
        self._end(is_cut=False)

    def abort(self) -> None:
        """Reset the stream, or the connection if bytes of this request are still on their way."""
        self._end(is_cut=True)

    def _end(self, *, is_cut: bool) -> None:
        if not self.lost:
            self.lost = True
            self._exchange = self._owner = None
            self._payload, self._received = b"", []
            if self.requests:
                self._carrier.remove(self, is_cut=is_cut)

    # Called by the connection: the request.

    def put_frames(self, stream: Stream) -> bool:
        """Turn what was sent into frames, as far as the windows permit. Return whether any were."""
        block, payload = self._block, self._payload
        self.stream, self._block, self._payload = stream, b"", b""
        if block:
            stream.send_head(block, end=self._ends and not payload)
            if not payload:
                return True
        return stream.send_data(payload, end=self._ends) > 0 or bool(block) or stream.has_sent_all

    def update_full(self) -> None:
        """Tell the side of the client if payload has begun or ceased to wait."""
        full = self.stream is not None and self.stream.waiting_bytes > 0
        if full != self.full and self._owner is not None:
            self.full = full
            self._owner.on_upstream_full(full=full)

    def check_permit_now(self, now: Now) -> None:
        """Let the exchange abort this stream, unless its bytes may be written now."""
        if self._exchange is not None and self._owner is not None:
            self._owner.run_guarded(self._exchange.may_write, now)

    def report_write(self, now: Now) -> None:
        """Tell the exchange that bytes of its request were written."""
        if self._exchange is not None and self._owner is not None:
            self._owner.run_guarded(self._exchange.on_written, now)

    def report_late_head(self, now: Now) -> None:
        """Tell the exchange that a late write may have had its head, unless it is answered."""
        if self._exchange is not None and self._owner is not None and not self.answered:
            self._owner.run_guarded(self._exchange.on_late_head, now)

    # Called by the connection: the response. `deliver` follows these.

    def add_interim(self, head: Head) -> None:
        """Keep an interim response."""
        self._interims += (head,)

    def add_head(self, head: Head, *, ends: bool) -> None:
        """Keep the response head."""
        self._head, self._has_end, self.answered = head, ends, True

    def add_payload(self, payload: bytes, *, ends: bool) -> None:
        """Keep payload."""
        self._received.append(payload)
        self._has_end = ends

    def add_trailers(self, trailers: Head) -> None:
        """Keep the trailers."""
        self._trailers, self._has_end = trailers, True

    def add_reset(self, code: int, problem: Problem) -> None:
        """Note that the stream has ended. This changes nothing about a complete response."""
        self._is_refused = code == frames.REFUSED_STREAM and not self.answered
        self._problem = problem

    def deliver(self) -> None:
        """Pass on what has arrived."""
        if self._is_held:
            self._received = [b"".join(self._received)]  # each piece costs an object
        elif self._owner is not None:
            self._owner.run_guarded(self._deliver, None)

    def _deliver(self, _: None) -> None:
        exchange = self._exchange
        assert exchange is not None
        try:
            self._deliver_response(exchange)
        except ProtocolError as error:
            exchange.on_upstream_failure(failures.invalid(self, error))
        if self.lost:
            return
        if self._problem is None:
            self._give_window()
        elif self._is_refused:
            exchange.on_refused()
        else:
            exchange.on_upstream_failure(self._problem)

    def _deliver_response(self, exchange: ExchangeEvents) -> None:
        method, limits = self._method, self._carrier.limits
        interims, head, payload = self._interims, self._head, b"".join(self._received)
        self._interims, self._head, self._received = (), None, []
        self._unconsumed += len(payload)
        for interim in interims:
            exchange.on_interim(heads.read_response(interim, method, limits))
        done = self._has_end and self._trailers is None
        if head is not None:
            exchange.on_response_head(heads.read_response(head, method, limits), payload, done=done)
        elif payload or done:
            exchange.on_response_body(payload, done=done)
        if self._trailers is not None:
            exchange.on_trailers(heads.trailer_lines(self._trailers))

    def _give_window(self) -> None:
        stream = self.stream
        if self._unconsumed and not self._is_paused and not self.lost and stream is not None:
            stream.consume(self._unconsumed)
            self._unconsumed = 0
            if stream.session.has_output:
                self._carrier.schedule_write()
