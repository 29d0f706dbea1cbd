"""How an exchange ends: the client gets a reply, the outcome is recorded, and it is counted.

* Each decision is recorded before it takes effect, and each permit gets exactly one outcome.
* A client can detect that a response was cut, because the last chunk or some of the announced
  length is missing. A client that reads an event stream gets a last event with the reason.
"""

import asyncio  # noqa: TC003 (the compiled class needs it)

from sidecar.core.decision.gate import Denial, Exempt, Permit
from sidecar.core.decision.problem import REROUTED, Problem
from sidecar.core.instant import Now
from sidecar.core.reason import Reason
from sidecar.gate.proxy import local_reply, mirror
from sidecar.gate.proxy.context import RECORDED_OUTCOMES, Connection, Outcome, ProxyContext
from sidecar.gate.proxy.error_forms.failure import UPSTREAM_REASONS, describe
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.request_body import RequestBody
from sidecar.gate.proxy.response import Response
from sidecar.gate.proxy.upstream.connection import UpstreamConnection  # noqa: TC001 (the compiled class needs it)


class RecordedExchange:
    """The end of an exchange. The subclass `Exchange` has the steps that lead there.

    Args:
        context: Shared by all connections.
        connection: The client connection.
        request: The parsed request head.

    Attributes:
        sent: Whether bytes of the request were sent on the current upstream connection.
    """

    __slots__ = (
        "_connect_attempts", "_connecting", "_connection", "_context", "_decision", "_decision_id",
        "_drain_deadline", "_first_byte_ns", "_has_ended", "_overhead_ns", "_request",
        "_request_body", "_response", "_started_ns", "_total_deadline", "_unsent_body", "_upstream",
        "_was_resent", "sent",
    )  # fmt: skip

    def __init__(
        self, context: ProxyContext, connection: Connection, request: ParsedRequest
    ) -> None:
        self._context = context
        self._connection = connection
        self._request = request
        self._request_body = RequestBody(request, context.request_body_limits)
        self._decision: Permit | Exempt | None = None
        self._decision_id: str | None = None
        self._upstream: UpstreamConnection | None = None
        self._response = Response(request, context.response_parser, context.response_body_limits)
        self._started_ns = 0
        self._overhead_ns = 0
        self._first_byte_ns = 0
        self._has_ended = False
        self._connect_attempts = 0
        self._connecting: asyncio.Task[None] | None = None  # the attempt that is running
        self._total_deadline = 0
        self._drain_deadline = 0  # boot time at which a drain ends; 0 while no drain is running
        self._unsent_body = b""  # read for an upstream connection that closed before the first byte
        self._was_resent = False  # bytes of the request were sent on an earlier connection as well
        self.sent = False
        context.in_flight += 1

    @property
    def awaits_response(self) -> bool:
        """Whether the response is not complete yet."""
        return not self._response.done

    def on_client_disconnect(self, now: Now, reason: Reason | None = None) -> None:
        """End the exchange, because the client has disconnected or was disconnected."""
        self._connection.drop_upstream()
        self._end("gone", reason, 0, now, keep=False)

    def stop(self, now: Now) -> None:
        """End the exchange, because the process stops."""
        if self._decision is None:
            self._deny(Denial(Reason.DRAINING, self._context.gate.snapshot), now)
        else:
            self._cut(Reason.DRAINING, now, "cut")

    def on_internal_error(self, now: Now) -> None:
        """End the exchange after an unexpected exception. Nothing more is forwarded."""
        context = self._context
        if self._has_ended:  # the exception came from `_end`
            self._connection.reset()
            self._connection.on_exchange_end(now, keep=False)
            return
        if self._decision_id is None and self._response.head is None:
            self._connection.drop_upstream()
            self._deny(Denial(Reason.INTERNAL_ERROR, context.gate.snapshot), now)
            return
        self._fail(Reason.INTERNAL_ERROR, now, "deny")

    def abandon(self) -> None:
        """End the exchange without a reply. A permit stays without an outcome."""
        self._context.in_flight -= not self._has_ended
        self._has_ended = True

    def _cut(self, reason: Reason, now: Now, end: Outcome) -> None:
        context = self._context
        context.observer.on_stream_cut(reason)
        upstream = self._upstream
        if reason is Reason.LEASE_EXPIRED and upstream and upstream.has_unobserved_writes:
            end = "late"  # some bytes may have left after the lease had expired
        snapshot, path = context.gate.snapshot, self._request.head.path
        is_rerouted = reason is Reason.ROUTE_UNKNOWN and snapshot.routes.match(path) is not None
        problem = REROUTED if is_rerouted else None
        last = self._last_event(Denial(reason, snapshot, None, None, problem), now)
        self._fail(reason, now, end, last, problem)

    def _last_event(self, why: Denial, now: Now) -> bytes:
        """Return the chunk that tells the client of a stream why it ends, or b"" if none can."""
        head = self._response.head
        if head is None or self._connection.write_full:
            return b""
        caller = self._request_body.caller(in_stream=True)
        event = local_reply.encode_last_event(
            describe(why, now), caller, self._decision_id, now, as_line=not head.events
        )
        return self._response.encode_error_event(event) or b""

    def _fail(
        self,
        reason: Reason,
        now: Now,
        end: Outcome = "failed",
        last: bytes = b"",
        problem: Problem | None = None,
    ) -> None:
        self._connection.drop_upstream()
        head = self._response.head
        why = Denial(reason, self._context.gate.snapshot, None, None, problem)
        if head is None:
            self._send_local_reply(why, now, end)
            return
        if reason in UPSTREAM_REASONS:
            last = self._last_event(why, now)
        if last:
            self._connection.write(last)
        else:
            self._connection.reset()
        self._end(end, reason, head.status, now, keep=False)
        self._report_failure(why, now)

    def _fail_upstream(self, reason: Reason, problem: Problem, now: Now) -> None:
        self._fail(reason, now, "failed", b"", problem)

    def _report_failure(self, why: Denial, now: Now) -> None:
        is_permit = type(self._decision) is Permit
        self._context.report_failure(why, self._decision_id, now, is_permit=is_permit)

    def _deny(self, decision: Denial, now: Now, outcome: Outcome = "deny") -> None:
        # With a decision ID, the reply is the outcome of the recorded decision.
        if self._decision_id is None and not mirror.is_exempt(decision):
            head, trace = self._request.head, self._request.trace
            self._decision_id = self._context.recorder.record_decision(decision, head, trace, now)
        self._send_local_reply(decision, now, outcome)

    def _send_local_reply(self, why: Denial, now: Now, outcome: Outcome) -> None:
        if self._has_ended:
            return  # a recorder that fails closes the gate, which has already cut this exchange
        context, method = self._context, self._request.head.method
        # The connection can stay open if the whole body has arrived, because it is discarded here.
        stays = self._request.keep_alive and not context.draining
        keep = self._request_body.discard(self._connection) and stays
        caller = self._request_body.caller()
        self._connection.write(
            context.encode_local_reply(
                why, self._decision_id, now, method, keep=keep, caller=caller
            )
        )
        counted_as: Outcome = "mirrored" if context.inbound.is_mirror else outcome
        self._end(counted_as, why.reason, why.reason.status, now, keep=keep)
        self._report_failure(why, now)

    def _traffic(self) -> str | None:
        """Return the counts of bytes for the record of the outcome. Only a WebSocket has them."""
        return None

    def _end(
        self, outcome: Outcome, reason: Reason | None, status: int, now: Now, *, keep: bool
    ) -> None:
        if self._has_ended:
            return
        self._has_ended = True
        if self._connecting is not None:
            self._context.pool.abandon(self._connecting)
        if not self._response.done:  # otherwise `_complete` has closed the body
            self._request_body.close()
        context, took_ns = self._context, now.boot - self._started_ns if self._started_ns else 0
        context.in_flight -= 1
        observed = None
        if type(self._decision) is Permit and self._decision_id is not None:
            observed = self._decision.observed
            context.recorder.record_outcome(
                self._decision_id, RECORDED_OUTCOMES[outcome], reason, now,
                dur_ns=took_ns, sent=self.sent or self._was_resent, status=status,
                traffic=self._traffic(),
            )  # fmt: skip
        context.observer.on_request_end(
            outcome, reason, status, took_ns, self._overhead_ns, self._first_byte_ns,
            observed=observed,
        )  # fmt: skip
        self._connection.on_exchange_end(now, keep=keep)
