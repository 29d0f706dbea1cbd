"""One request and its response, between the side of the client and the side of the service.

A permitted request takes these steps in one callback, without an await:

1. Decide, and record the decision in the audit log.
2. Read the clocks. If the lease has expired, deny.
3. Write the request to the upstream.
4. Read the clocks again. If the lease has expired meanwhile, the write may have been late: abort
   the upstream connection, relay nothing of the response, and record the outcome `late`.

Step 3 sends the bytes at once, because the upstream connection is open and its write buffer is
empty. If the policy reads a model or a tool from the body, the body was read before step 1. With
HTTP/2, one write at the end of the callback carries the requests of many exchanges. The side of the
service then calls `may_write` and `on_written` of each, for steps 2 and 4.

* `recheck` checks the permit again before each piece of the request or response is relayed, and
  after each piece of the request.
* A request is sent again only if no byte of it was sent, or if it is a GET or HEAD and no byte of
  the response has arrived. It keeps its decision, which is checked again before each attempt.
* An exchange lasts until the kernel has the whole response, or with HTTP/2 until all of it has
  become frames. Until then it can be cut.
* If a response begins before its request has ended, both connections are closed after it.
* Each decision is recorded before it takes effect, and each permit gets exactly one outcome.
* A client can detect that a response was cut, because the last chunk or some of the announced
  length is missing. A client that reads an event stream gets a last event with the reason.
"""

from sidecar.core.decision.gate import (
    Denial,
    Exempt,
    Permit,
    closed_reason,
    drain_deadline,
    recheck,
)
from sidecar.core.decision.outcome import RECORDED_OUTCOMES, Outcome
from sidecar.core.decision.problem import REROUTED, Problem
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.log.record import GRPC_STATUS_TEXTS
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy import local_reply, mirror
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.context import CONNECT_ATTEMPTS_MAX, ProxyContext
from sidecar.gate.proxy.error_forms.failure import UPSTREAM_REASONS, describe
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import ResponseHead
from sidecar.gate.proxy.phase import CONNECTING, ENDED, NEW, READING, RELAYING, WRITING, Phase
from sidecar.gate.proxy.request_body import RequestBody
from sidecar.gate.proxy.response import Response
from sidecar.gate.proxy.sides import ExchangeEvents, ServiceSide
from sidecar.gate.proxy.upstream import failures
from sidecar.gate.proxy.upstream.attempt import Attempt  # noqa: TC001 (compiled)


def _address_of(decision: Permit | Exempt) -> Address:
    return decision.upstream if isinstance(decision, Exempt) else decision.route.upstream


class Exchange(ExchangeEvents):
    """One request and its response.

    Attributes:
        has_written: Whether any side of the service has got bytes of the request.
    """

    __slots__ = (
        "_client",
        "_connect_attempts",
        "_connecting",
        "_context",
        "_decided_ns",
        "_decision",
        "_decision_id",
        "_drain_deadline",
        "_first_byte_ns",
        "_overhead_ns",
        "_phase",
        "_request",
        "_request_body",
        "_response",
        "_started_ns",
        "_total_deadline",
        "_unsent_body",
        "_upstream",
        "has_written",
    )

    def __init__(self, context: ProxyContext, client: ClientSide, request: ParsedRequest) -> None:
        self._context = context
        self._client = client
        self._request = request
        self._request_body = RequestBody(request)
        self._decision: Permit | Exempt | None = None
        self._decision_id: str | None = None
        self._upstream: ServiceSide | None = None
        self._response = Response()
        self._started_ns = 0
        self._decided_ns = 0
        self._overhead_ns = 0
        self._first_byte_ns = 0
        self._phase = NEW
        self._connect_attempts = 0
        self._connecting: Attempt | None = None  # the attempt that is running
        self._total_deadline = 0
        self._drain_deadline = 0  # boot time at which a drain ends; 0 while no drain is running
        self._unsent_body = b""  # read for an upstream connection that closed before the first byte
        self.has_written = False
        context.in_flight += 1

    @property
    def sent(self) -> bool:
        """Whether the present side of the service has the request."""
        return self._phase is RELAYING or self._phase is WRITING

    @property
    def awaits_response(self) -> bool:
        """Whether the response is not complete yet."""
        return not self._response.done

    @property
    def wants_body(self) -> bool:
        """Whether more of the request body is read as soon as it arrives."""
        body = self._request_body
        return (self.sent or body.preread_limit > 0) and not (body.done or body.paused)

    @property
    def has_buffered_body(self) -> bool:
        """Whether buffered bytes of the request body can be searched or sent now."""
        body = self._request_body
        return body.has_backlog or (body.paused and self.sent and body.has_buffered_body)

    # The request.

    def begin(self) -> None:
        """Decide, and forward the request as soon as there is an upstream connection."""
        context = self._context
        now = context.clock()
        if self._phase is NEW:
            self._start_clocks(now)
        if (
            (not self._request_body.done or self._request_body.has_backlog)
            and self._request.head.invocation is None
            and not self._read_invocation(now)
        ):
            return
        self._client.deadline = self._total_deadline  # `pool.py` limits the time to connect
        decision = context.decide(self._request.head, self._client.destination, now)
        if isinstance(decision, Denial):
            self._deny(decision, now)
            return
        upstream = self._upstream_for(decision, now)
        if upstream is not None:
            self._forward(decision, upstream, now)
        else:
            self._connect(decision)

    def _has_ended(self) -> bool:
        # mypyc would assume that an attribute is unchanged after calls that can end the exchange.
        return self._phase is ENDED

    def _enter(self, phase: Phase) -> None:
        if self._has_ended():
            raise RuntimeError("an exchange that has ended cannot go on")
        self._phase = phase

    def _start_clocks(self, now: Now) -> None:
        self._phase, self._started_ns = READING, now.boot
        total_ms = self._context.timeouts.total_ms
        if total_ms:
            self._total_deadline = now.boot + total_ms * NS_PER_MS

    def _upstream_for(self, decision: Permit | Exempt, now: Now) -> ServiceSide | None:
        client, head = self._client, self._request.head
        if isinstance(decision, Exempt):
            return client.upstream_for(decision.upstream, head, now, is_exempt=True)
        return client.upstream_for(decision.route.upstream, head, now, is_exempt=False)

    def _connect(self, decision: Permit | Exempt) -> None:
        self._enter(CONNECTING)
        if self._connect_attempts < CONNECT_ATTEMPTS_MAX:
            self._connect_attempts += 1
            self._connecting = self._client.connect(
                _address_of(decision),
                self._request.head,
                self._on_connected,
                is_exempt=isinstance(decision, Exempt),
            )
        else:
            self.on_connect_failure()

    def on_upstream_connected(self) -> None:
        """Continue with the new upstream connection."""
        decision = self._decision
        if decision is None:
            self._enter(READING)
            self.begin()
            return
        now = self._context.clock()
        upstream = self._upstream_for(decision, now)
        if upstream is None:
            self._connect(decision)
            return
        # The headers for the upstream name the lease of the decision, so that lease must be valid.
        reason = closed_reason(decision.snapshot, now) if isinstance(decision, Permit) else None
        if reason is not None:
            self._send_local_reply(Denial(reason, self._context.gate.snapshot), now, "abort")
            return
        body, self._unsent_body = self._unsent_body, b""
        self._send(decision, upstream, body, now)

    def _read_invocation(self, now: Now) -> bool:
        """Return whether the policy needs no more of the request body."""
        head, body = self._request.head, self._request_body
        sources = self._context.gate.snapshot.policy.sources
        if not (body.preread_limit or sources.max_bytes):
            return True
        if self._deny_early(now):
            return False
        head.invocation = body.read_invocation(self._client, sources, self._context.body_files)
        if head.invocation is None:
            self.restart_timeout(now)
        return head.invocation is not None

    def _deny_early(self, now: Now) -> bool:
        """Deny the request if no body could make it permitted. Return whether it was denied."""
        denied = self._context.deny_early(self._request.head, now)
        if denied is not None:
            self._deny(denied, now)
        return denied is not None

    def on_connect_failure(self) -> None:
        """Reply that the upstream is unreachable, or why the gate has closed meanwhile."""
        context = self._context
        now = context.clock()
        head, destination = self._request.head, self._client.destination
        decision = self._decision or context.decide(head, destination, now)
        if isinstance(decision, Denial):
            self._deny(decision, now)
            return
        problem = context.pool.problem(_address_of(decision))
        why = Denial(Reason.UPSTREAM_UNREACHABLE, context.gate.snapshot, problem=problem)
        if self._decision is None and isinstance(decision, Permit):
            self._deny(why, now, "failed")
        else:
            self._send_local_reply(why, now, "failed")

    def request_data(self, end: Outcome = "cut") -> None:
        """Forward more of the request body, after the client sent or the upstream read some."""
        if self._request_body.preread_limit:
            self.begin()
            return
        now = self._context.clock()
        if not self.recheck(now, end):
            return
        body = self._request_body
        was_taken = body.is_taken
        payload = body.read(self._client)
        if payload or body.is_taken != was_taken:
            self._send_body(payload, done=body.is_taken)
        if not self._has_ended():
            self._finish_if_sent(now)

    def _send_body(self, payload: bytes, *, done: bool) -> None:
        upstream = self._upstream
        if upstream is not None:
            upstream.send_body(payload, done=done)
            if not upstream.reports_writes:  # the upstream may start to work at the last piece
                self.on_written(self._context.clock())

    def on_malformed_request(self, reason: Reason) -> None:
        """End the exchange, because the request body is malformed or took too long."""
        context, now = self._context, self._context.clock()
        context.observer.on_malformed_request(reason)
        self._client.refuse_body()
        if self.sent:
            self._fail(reason, now, "deny")
        else:
            self._deny(Denial(reason, context.gate.snapshot), now)

    def _on_connected(self, upstream: ServiceSide | None) -> None:
        self._connecting = None
        if not self._has_ended():
            self._client.on_upstream_connected(upstream)
        elif upstream is not None:
            upstream.give_back()

    def _forward(self, decision: Permit | Exempt, upstream: ServiceSide, now: Now) -> None:
        """Record the permit and send the request."""
        body = self._request_body.read(self._client)
        if isinstance(decision, Permit):
            head, trace = self._request.head, self._request.trace
            self._decision_id = self._context.recorder.record_decision(decision, head, trace, now)
            if self._decision_id is None:
                self._send_local_reply(
                    Denial(Reason.AUDIT_UNWRITABLE, self._context.gate.snapshot), now, "deny"
                )
                return
        self._decision = decision
        self._send(decision, upstream, body, now)

    def _send(
        self, decision: Permit | Exempt, upstream: ServiceSide, body: bytes, now: Now
    ) -> None:
        """Send the head and the available part of the body."""
        context, request, done = self._context, self._request, self._request_body.is_taken
        self._enter(WRITING)
        self._decided_ns = now.boot
        if isinstance(decision, Exempt):
            upstream.prepare(request, b"", body, done=done)
        else:
            assert self._decision_id is not None
            own_headers = context.request_headers(decision, request.head, self._decision_id, now)
            upstream.prepare(request, own_headers, body, done=done)
            # Nothing slow may happen between this reading of the clocks and the write.
            if not self.may_write(context.clock()):
                return
        self._upstream = upstream
        is_sent = upstream.send(decision, self, self._client)
        if self._has_ended():
            return
        if not is_sent:  # the connection had closed before the first byte, so take another one
            self._unsent_body = body
            self._connect(decision)
            return
        if isinstance(decision, Permit):
            context.release_response(decision, upstream)
        if not upstream.reports_writes:
            now = context.clock()
            self.on_written(now)
        if not self._has_ended():
            self.restart_timeout(now)

    def may_write(self, now: Now) -> bool:
        """Return whether bytes of the request may be written now; if not, end the exchange."""
        decision = self._decision
        if self._phase is not WRITING or not isinstance(decision, Permit):
            return self.recheck(now)
        # A request that has not begun must not drain.
        snapshot = self._context.gate.snapshot
        reason = recheck(snapshot, decision, self._request.head, now)
        if reason is None and snapshot is not decision.snapshot:
            reason = closed_reason(decision.snapshot, now)  # the lease that its headers name
        if reason is None:
            return True
        if self._upstream is not None and self._upstream.reports_writes:
            self._client.drop_upstream(is_cut=True)
        self._send_local_reply(Denial(reason, snapshot), now, "abort")
        return False

    def on_written(self, now: Now) -> None:
        """Check that bytes of the request were written in time. `now` was read afterwards."""
        self.has_written = True
        if self._phase is not WRITING:
            self.recheck(now, "late")
            return
        self._phase, decision = RELAYING, self._decision
        if isinstance(decision, Permit):
            self._overhead_ns = now.boot - self._decided_ns
            if closed_reason(decision.snapshot, now) is not None:
                self.on_late_head(now)

    def on_late_head(self, now: Now) -> None:
        """End the exchange without a drain, because its head may have been written too late."""
        # Abort first, so that nothing of the upstream's response can reach the client.
        self._client.drop_upstream(is_cut=True)
        why = Denial(Reason.LEASE_EXPIRED, self._context.gate.snapshot)
        self._send_local_reply(why, now, "late")

    def restart_timeout(self, now: Now) -> None:
        """Set the deadline for the side that the exchange is waiting for."""
        timeouts = self._context.timeouts
        since: int = now.boot
        if self._waits_for_client():
            left_ms = timeouts.body_ms
            # After the response has begun, the client may wait for it before it sends more.
            restart, progress = self._response.head is not None, self._context.limits.progress_bytes
            since = self._request_body.client_wait_start(now, progress, restart=restart)
        else:
            left_ms = timeouts.response_ms
            if self._response.head is not None:
                left_ms = self._rule_stream_ms() or timeouts.stream_ms
            self._request_body.stop_client_wait()
        deadline = since + left_ms * NS_PER_MS if left_ms else 0
        for other in (self._total_deadline, self._drain_deadline):
            if other and (not deadline or other < deadline):
                deadline = other
        self._client.deadline = deadline

    def _rule_stream_ms(self) -> int:
        """Return the rule's own limit for a pause within the response, or 0."""
        decision = self._decision
        if not isinstance(decision, Permit) or decision.rule is None:
            return 0
        return decision.rule.stream_ms

    def _waits_for_client(self) -> bool:
        """Return whether the client delays the exchange, and not a full upstream connection."""
        if self._request_body.done or self._request_body.paused:
            return False
        return self._upstream is None or not self._upstream.full

    # The response.

    def on_interim(self, head: ResponseHead) -> None:
        """Relay an interim response."""
        now = self._context.clock()
        try:
            if self.recheck(now) and self._response.admit_interim(head, self._request, now.boot):
                self._client.send_interim(head)
        except ProtocolError as error:
            self.on_upstream_failure(failures.invalid(self._upstream, error))

    def on_response_head(self, head: ResponseHead, payload: bytes, *, done: bool) -> None:
        """Relay the response head, and the payload that has arrived with it."""
        now = self._context.clock()
        if not self.recheck(now):
            return
        self._first_byte_ns = now.boot - self._started_ns
        own_headers = self._context.response_headers(self._decision, self._decision_id)
        self._response.head = head
        self._client.send_head(head, own_headers, payload, done=done)
        self._on_relayed(payload, now, done=done)

    def on_response_body(self, payload: bytes, *, done: bool) -> None:
        """Relay payload of the response."""
        now = self._context.clock()
        if self.recheck(now):
            self._client.send_body(payload, done=done)
            self._on_relayed(payload, now, done=done)

    def on_response_chunk(self, chunk: bytes, begin: int) -> None:
        """Relay a whole chunk of HTTP/1.1, with the same checks as other payload."""
        now = self._context.clock()
        if self.recheck(now):
            self._client.send_chunk(chunk, begin)
            self._response.add_chunk(chunk)
            self.restart_timeout(now)

    def on_trailers(self, trailers: tuple[Header, ...]) -> None:
        """Relay the trailers that end the response."""
        now = self._context.clock()
        if self.recheck(now):
            self._client.send_trailers(trailers)
            self._on_relayed(b"", now, done=True)

    def _on_relayed(self, payload: bytes, now: Now, *, done: bool) -> None:
        if not done:
            self._response.add_payload(payload)
            self.restart_timeout(now)
            return
        self._response.done = True
        if self._request_body.is_taken:
            self._client.finish_upstream(now)
        else:
            self._client.drop_upstream()
            self._request_body.close()  # the upstream will not read the rest
        self._finish_if_sent(now)

    def on_upstream_failure(self, problem: Problem) -> None:
        """Fail, because the upstream has broken the rules of its protocol or reset the stream."""
        now = self._context.clock()
        if self.recheck(now):
            self._fail_upstream(Reason.UPSTREAM_INVALID, problem, now)

    def on_refused(self) -> None:
        """Fail, because the upstream has refused the request without processing it."""
        now = self._context.clock()
        if self.recheck(now):
            self._client.drop_upstream()
            problem = failures.refused(self._upstream)
            why = Denial(Reason.UPSTREAM_INVALID, self._context.gate.snapshot, problem=problem)
            self._client.send_refusal(why, self._decision_id, self._request_body.caller(), now)
            self._end("failed", why.reason, why.reason.status, now, keep=True)
            self._report_failure(why, now)

    def on_upstream_closed(self, now: Now, *, clean: bool) -> None:
        """Resend the request or fail, because the response is not complete."""
        if not self.recheck(now):
            return
        # An upstream may close an idle connection just when it is used again. If a new connection
        # closes without a response, the request itself may be the cause, so it is not resent.
        upstream = self._upstream
        idle = upstream is not None and upstream.requests > 1 and not upstream.answered
        head = self._request.head
        is_harmless = head.method in failures.RESENDABLE_METHODS and not head.has_body
        if not (idle and is_harmless):
            problem = failures.closed(upstream, self._response.head, clean=clean)
            self._fail_upstream(Reason.UPSTREAM_INVALID, problem, now)
            return
        assert self._decision is not None
        self._client.deadline = self._total_deadline
        self._connect(self._decision)

    def _finish_if_sent(self, now: Now) -> None:
        """End the exchange if the kernel has the whole response."""
        response, head = self._response, self._response.head
        if head is None or not response.done or self._client.has_unsent_data():
            self.restart_timeout(now)
            return
        outcome: Outcome = "permit" if isinstance(self._decision, Permit) else "exempt"
        self._end(outcome, None, head.status, now, keep=True)

    # Timeouts and cuts.

    def on_timeout(self, now: Now) -> None:
        """End the exchange, because its deadline has passed."""
        drain_deadline_before = self._drain_deadline
        if not self.recheck(now) or self._drain_deadline != drain_deadline_before:
            return  # `recheck` has ended the exchange or set another deadline
        if not self.sent or self._waits_for_client():
            self.on_malformed_request(Reason.REQUEST_TIMEOUT)
        elif self._client.write_full and not 0 < self._total_deadline <= now.boot:
            self.restart_timeout(now)  # the client reads slowly, which `MinDataRate` limits
        else:
            problem = failures.timed_out(
                self._upstream,
                self._request.head,
                self._response.head,
                self._context.timeouts,
                is_total=0 < self._total_deadline <= now.boot,
                rule_ms=self._rule_stream_ms(),
            )
            self._fail_upstream(Reason.UPSTREAM_TIMEOUT, problem, now)

    def recheck(self, now: Now, end: Outcome = "cut") -> bool:
        """Return whether the exchange is still permitted; if not, cut it with the outcome `end`."""
        decision = self._decision
        if not self.sent:
            if not self._has_ended() and self._request_body.preread_limit:
                self._deny_early(now)  # the client need not send the rest to a closed gate
            return not self._has_ended()
        if not isinstance(decision, Permit):
            return True
        snapshot = self._context.gate.snapshot
        reason = recheck(snapshot, decision, self._request.head, now)
        deadline = 0
        if reason is not None:
            extended = drain_deadline(snapshot, decision, reason, now)
            if extended is None:
                self._cut(reason, now, end)
                return False
            deadline = extended
        if self._drain_deadline != deadline:
            self._drain_deadline = deadline
            self.restart_timeout(now)
        return True

    # The end: the client gets a reply, and the outcome is recorded and counted.

    def on_client_disconnect(self, now: Now, reason: Reason | None = None) -> None:
        """End the exchange, because the client has disconnected or was disconnected."""
        self._client.drop_upstream()
        self._end("gone", reason, 0, now, keep=False)

    def stop(self, now: Now, reason: Reason) -> None:
        """End the exchange, because the process stops or the client is no longer trusted."""
        if self._decision is None:
            self._deny(Denial(reason, self._context.gate.snapshot), now)
        else:
            self._cut(reason, now, "cut")

    def on_internal_error(self, now: Now) -> None:
        """End the exchange after an unexpected exception. Nothing more is forwarded."""
        context = self._context
        if self._has_ended():  # the exception came from `_end`
            self._client.reset()
            self._client.on_exchange_end(now, keep=False)
            return
        if self._decision_id is None and self._response.head is None:
            self._client.drop_upstream()
            self._deny(Denial(Reason.INTERNAL_ERROR, context.gate.snapshot), now)
            return
        self._client.drop_upstream(is_cut=True)
        self._fail(Reason.INTERNAL_ERROR, now, "deny")

    def abandon(self) -> None:
        """End the exchange without a reply. A permit stays without an outcome."""
        if not self._has_ended():
            self._context.in_flight -= 1
        self._phase = ENDED

    def _cut(self, reason: Reason, now: Now, end: Outcome) -> None:
        context = self._context
        context.observer.on_stream_cut(reason)
        upstream = self._upstream
        if reason is Reason.LEASE_EXPIRED and upstream and upstream.has_unobserved_writes:
            end = "late"  # some bytes may have left after the lease had expired
        self._client.drop_upstream(is_cut=True)
        snapshot, path = context.gate.snapshot, self._request.head.path
        is_rerouted = reason is Reason.ROUTE_UNKNOWN and snapshot.routes.match(path) is not None
        problem = REROUTED if is_rerouted else None
        last = self._last_event(Denial(reason, snapshot, problem=problem), now)
        self._fail(reason, now, end, last, problem)

    def _last_event(self, why: Denial, now: Now) -> bytes:
        """Return the event that tells the client of a stream why it ends, or b"" if none can."""
        head = self._response.head
        if head is None or self._client.write_full or not self._response.can_take_event:
            return b""
        caller = self._request_body.caller(in_stream=True)
        return local_reply.encode_last_event(
            describe(why, now), caller, self._decision_id, now, as_line=not head.events
        )

    def _fail(
        self,
        reason: Reason,
        now: Now,
        end: Outcome = "failed",
        last: bytes = b"",
        problem: Problem | None = None,
    ) -> None:
        self._client.drop_upstream()
        head = self._response.head
        why = Denial(reason, self._context.gate.snapshot, problem=problem)
        if head is None:
            self._send_local_reply(why, now, end)
            return
        if reason in UPSTREAM_REASONS:
            last = self._last_event(why, now)
        self._client.cut(why, self._decision_id, last, now)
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
        if self._has_ended():
            return  # a recorder that fails closes the gate, which has already cut this exchange
        self._request_body.discard(self._client)
        self._client.send_reply(why, self._decision_id, self._request_body.caller(), now)
        counted_as: Outcome = "mirrored" if self._context.inbound.is_mirror else outcome
        self._end(counted_as, why.reason, why.reason.status, now, keep=True)
        self._report_failure(why, now)

    def _traffic(self) -> str | None:
        """Return the status of a gRPC call, or a WebSocket's counts of bytes, for the outcome."""
        code = self._client.grpc_code
        return None if code is None else GRPC_STATUS_TEXTS[code]

    def _end(
        self, outcome: Outcome, reason: Reason | None, status: int, now: Now, *, keep: bool
    ) -> None:
        if self._has_ended():
            return
        took_ns = 0 if self._phase is NEW else now.boot - self._started_ns
        self._phase = ENDED
        if self._connecting is not None:
            self._context.pool.abandon(self._connecting)
        if not self._response.done:  # otherwise `_on_relayed` has closed the body
            self._request_body.close()
        context = self._context
        context.in_flight -= 1
        observed = None
        if type(self._decision) is Permit and self._decision_id is not None:
            observed, upstream = self._decision.observed, self._upstream
            sent = self.has_written or (upstream is not None and upstream.has_left_bytes)
            context.recorder.record_outcome(
                self._decision_id,
                RECORDED_OUTCOMES[outcome],
                reason,
                now,
                dur_ns=took_ns,
                sent=sent,
                status=status,
                traffic=self._traffic(),
            )
        context.observer.on_request_end(
            outcome,
            reason,
            status,
            took_ns,
            self._overhead_ns,
            self._first_byte_ns,
            observed=observed,
        )
        self._client.on_exchange_end(now, keep=keep)
