"""An exchange that begins with a WebSocket handshake.

Until the upstream answers with a valid 101, this is an ordinary exchange, and what the client sends
after its handshake waits in the buffer of its connection. After any other answer, both connections
are closed. After the 101, frames pass in both directions:

* The permit is checked before each piece in either direction, and after each piece for the
  upstream. Timers and drains are those of any other exchange.
* A side that reads slowly stops the reading from the other side, as with bodies.
* If the gate ends the exchange, the client gets a close frame with the reason. In the middle of a
  frame, or if the client does not read, its connection is reset. The upstream gets nothing more.
* The exchange is complete if a close frame of either side comes before the end of its connection.
"""

from typing import Final

from sidecar.core.decision.explanation import explain
from sidecar.core.decision.gate import Denial
from sidecar.core.decision.outcome import Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import Now
from sidecar.core.reason import Reason
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.exchange import Exchange
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import SWITCHING, ResponseHead
from sidecar.gate.proxy.websocket.frames import FrameTracker, close_frame

TURN_FRAMES: Final = (
    256  # frames of a client in one turn of the event loop, so that others get a turn
)
IDLE: Final = Problem(
    "", hint="neither side has sent anything for too long"
)  # no fault of the upstream


class WebSocketExchange(Exchange):
    """A WebSocket handshake, and the frames that follow it."""

    __slots__ = ("_from_client", "_from_upstream")

    def __init__(self, context: ProxyContext, client: ClientSide, request: ParsedRequest) -> None:
        super().__init__(context, client, request)
        self._from_client = FrameTracker(masked=True)
        self._from_upstream = FrameTracker(masked=False)

    @property
    def wants_body(self) -> bool:
        """Whether bytes of the client are read as soon as they arrive."""
        return self._has_switched and not self._response.done

    @property
    def _has_switched(self) -> bool:
        head = self._response.head
        return head is not None and head.status == SWITCHING

    def request_data(self, end: Outcome = "cut") -> None:
        """Forward frames of the client, after it sent some or the upstream read some."""
        if not self.wants_body:
            super().request_data(end)
            return
        client, now = self._client, self._context.clock()
        if not self.recheck(now, end):
            return
        data, client.buffer = self._from_client.feed(client.buffer, TURN_FRAMES)
        if data:
            self._send_body(data, done=False)
        if not self._has_ended():
            self._check_frames(now)

    def on_response_head(self, head: ResponseHead, payload: bytes, *, done: bool) -> None:
        """Relay the answer to the handshake, and the frames that have arrived with it."""
        if head.status != SWITCHING:
            super().on_response_head(head, payload, done=done)
            return
        super().on_response_head(head, b"", done=False)
        if not self._has_ended():
            self.on_response_body(payload, done=False)
        if not self._has_ended():
            self._client.resume_body()  # for bytes that the client sent before the 101

    def on_response_body(self, payload: bytes, *, done: bool) -> None:
        """Relay frames of the upstream, or the body of a refusal."""
        if not self._has_switched:
            super().on_response_body(payload, done=done)
            return
        now = self._context.clock()
        if self.recheck(now):
            self._client.send_body(self._from_upstream.feed(payload)[0], done=False)
            self._check_frames(now)

    def on_upstream_closed(self, now: Now, *, clean: bool) -> None:
        """End the exchange, because the upstream has closed its connection."""
        if not self._has_switched:
            super().on_upstream_closed(now, clean=clean)
        elif not self.recheck(now):
            return
        elif self._is_closing():
            self._finish(now)
        else:
            self._fail_with("the upstream closed a WebSocket without a close frame", now)

    def on_client_disconnect(self, now: Now, reason: Reason | None = None) -> None:
        """End the exchange, because the client has disconnected or was disconnected."""
        if not self._has_switched:
            super().on_client_disconnect(now, reason)
            return
        self._client.close_upstream()
        outcome: Outcome = "permit" if reason is None and self._is_closing() else "gone"
        self._end(outcome, reason, SWITCHING, now, keep=False)

    def _is_closing(self) -> bool:
        return self._from_client.is_closed or self._from_upstream.is_closed

    def _check_frames(self, now: Now) -> None:
        """End the exchange after an invalid frame or both close frames, or restart its timeout."""
        client, upstream = self._from_client, self._from_upstream
        is_sent = self._upstream is None or not self._upstream.full
        if client.fault:
            self._context.observer.on_malformed_request(Reason.REQUEST_MALFORMED)
            problem = Problem(client.fault, hint=client.fault)
            self._fail(Reason.REQUEST_MALFORMED, now, "cut", b"", problem)
        elif upstream.fault:
            self._fail_with(upstream.fault, now)
        elif client.is_closed and upstream.is_closed and is_sent:
            self._finish(now)
        else:
            self.restart_timeout(now)

    def _finish(self, now: Now) -> None:
        self._response.done = True
        self._client.close_upstream()
        self._finish_if_sent(now)

    def _fail_with(self, detail: str, now: Now) -> None:
        address = "" if self._upstream is None else self._upstream.address.text
        self._fail_upstream(Reason.UPSTREAM_INVALID, Problem(detail, address), now)

    def _fail(
        self,
        reason: Reason,
        now: Now,
        end: Outcome = "failed",
        last: bytes = b"",
        problem: Problem | None = None,
    ) -> None:
        if not self._has_switched:
            super()._fail(reason, now, end, last, problem)
            return
        client, frames = self._client, self._from_upstream
        client.drop_upstream()
        if reason is Reason.UPSTREAM_TIMEOUT and not 0 < self._total_deadline <= now.boot:
            problem = IDLE
        why = Denial(reason, self._context.gate.snapshot, problem=problem)
        if client.write_full or not frames.at_frame_end:
            client.reset()
        elif not frames.is_closed:
            client.send_body(close_frame(explain(why, now)), done=False)
        self._end(end, reason, SWITCHING, now, keep=False)
        self._report_failure(why, now)

    def _traffic(self) -> str | None:
        if not self._has_switched:
            return None
        sent, received = self._from_client.passed_bytes, self._from_upstream.passed_bytes
        return f"bytes_from_client={sent} bytes_from_service={received}"
