"""One gRPC call: an exchange whose request consists of messages, and which can have a deadline.

* If the policy reads models from the messages, the call is decided when its first message has named
  one. A call that is silent at first, or names none within `maxBytes`, is decided without a model.
* A message that names other models gets a decision and a record of its own before its end is
  forwarded. A denial ends the call. A permit is rechecked with the call, and shares its outcome.
* An exempt call is forwarded only if it is complete, and is one small message.
* A call is not forwarded after its `grpc-timeout`, and the service gets the time that is left.
* The timeout for the body applies only within a message, because a stream may be idle for long.
"""

import asyncio
from dataclasses import replace
from typing import Final

from sidecar.core.decision.gate import Denial, Exempt, Permit, drain_deadline, recheck
from sidecar.core.decision.outcome import RECORDED_OUTCOMES, Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.request.invocation import Invocation
from sidecar.gate.proxy.client_side import ClientSide
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.exchange import Exchange
from sidecar.gate.proxy.grpc.request_messages import RequestMessages
from sidecar.gate.proxy.grpc.timeout import timeout_ns, with_timeout
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.phase import NEW
from sidecar.gate.proxy.sides import ServiceSide

FIRST_MESSAGE_WAIT_MS: Final = 100

_NOT_SMALL: Final = "a call of an exempt method must be one uncompressed message of at most 1 KiB"
_TIME_IS_UP: Final = "the grpc-timeout of the call has passed"
NOT_SMALL: Final = Problem(_NOT_SMALL, hint=_NOT_SMALL)
TIME_IS_UP: Final = Problem(_TIME_IS_UP, hint=_TIME_IS_UP)


class _MessagePermit:
    """The permit for the messages of a call that name other models than its first decision."""

    __slots__ = ("decided_ns", "decision_id", "head", "permit", "sent")

    def __init__(self, permit: Permit, head: RequestHead, decision_id: str, now: Now) -> None:
        self.permit = permit
        self.head = head
        self.decision_id = decision_id
        self.decided_ns: int = now.boot
        self.sent = False


class GrpcExchange(Exchange):
    """One gRPC call."""

    __slots__ = ("_call_deadline", "_messages", "_permits", "_silence_deadline")

    def __init__(self, context: ProxyContext, client: ClientSide, request: ParsedRequest) -> None:
        super().__init__(context, client, request)
        self._messages = RequestMessages(request, context.gate.snapshot.policy.sources)
        self._request_body = self._messages
        self._permits: list[_MessagePermit] = []
        self._call_deadline = 0  # boot time at which the client's timeout passes, or 0
        self._silence_deadline = 0  # boot time until which the first message is awaited, or 0

    # The decision about the call.

    def begin(self) -> None:
        """Decide and forward, as soon as enough of the first message has arrived."""
        now = self._context.clock()
        if self._phase is NEW:
            self._start_clocks(now)
        if self._end_if_time_is_up(now):
            return
        # This runs again after each wait, so it sees the same route table as the decision.
        if self._read_small_call(now) if self._is_exempt() else self._read_first_model(now):
            self._messages.preread_limit = self._silence_deadline = 0
            super().begin()
        elif not self._has_ended():
            self.restart_timeout(now)

    def _start_clocks(self, now: Now) -> None:
        super()._start_clocks(now)
        self._silence_deadline = now.boot + FIRST_MESSAGE_WAIT_MS * NS_PER_MS
        left_ns = timeout_ns(self._request.head.headers)
        if left_ns is not None:
            self._call_deadline = now.boot + left_ns
            if not 0 < self._total_deadline < self._call_deadline:
                self._total_deadline = self._call_deadline

    def _is_exempt(self) -> bool:
        return self._request.head.target in self._context.gate.snapshot.routes.grpc_exempt

    def _read_small_call(self, now: Now) -> bool:
        self._silence_deadline = 0
        reason = self._messages.read_small_call(self._client)
        if reason is not None:
            self._deny(Denial(reason, self._context.gate.snapshot, problem=NOT_SMALL), now)
        return reason is None and self._messages.done

    def _read_first_model(self, now: Now) -> bool:
        head, messages = self._request.head, self._messages
        if not messages.names_models or head.invocation is not None:
            return True
        if self._deny_early(now):
            return False
        head.invocation = messages.read_first_model(self._client)
        if not messages.is_between_messages:
            self._silence_deadline = 0
        return head.invocation is not None

    def _read_invocation(self, now: Now) -> bool:  # noqa: ARG002
        """Return True, because `begin` has read what the policy needs."""
        return True

    def _deny_early(self, now: Now) -> bool:
        return not self._is_exempt() and super()._deny_early(now)

    def _begin_without_message(self, now: Now) -> None:
        """Forward a silent call, which may wait for the service, if the policy permits that."""
        head, pending = self._request.head, self._messages.pending()
        destination = self._client.destination
        decision = self._context.decide(replace(head, invocation=pending), destination, now)
        if isinstance(decision, Permit) and decision.observed is None:
            head.invocation = pending
            self._messages.add_decided(pending)
            self.begin()
        else:
            self.restart_timeout(now)

    def _forward(self, decision: Permit | Exempt, upstream: ServiceSide, now: Now) -> None:
        if isinstance(decision, Exempt):
            self._messages.clear_small_call()
        super()._forward(decision, upstream, now)

    def _send(
        self, decision: Permit | Exempt, upstream: ServiceSide, body: bytes, now: Now
    ) -> None:
        head = self._request.head
        received = head.headers
        if self._call_deadline and now.boot - self._started_ns >= NS_PER_MS:
            head.headers = with_timeout(received, max(self._call_deadline - now.boot, 1))
        super()._send(decision, upstream, body, now)
        head.headers = received  # later decisions and records see what the client has sent

    # The decisions about later messages.

    def request_data(self, end: Outcome = "cut") -> None:
        """Forward more messages, after deciding about one that names other models."""
        messages = self._messages
        if self.sent and (self._call_deadline or messages.undecided is not None):
            now = self._context.clock()
            if not self.recheck(now, end) or self._end_if_time_is_up(now):
                return
            if messages.undecided is not None:
                self._decide_message(messages.undecided, now)
        if not self._has_ended():
            super().request_data(end)

    def _send_body(self, payload: bytes, *, done: bool) -> None:
        if self._permits:
            self._permits[-1].sent = True
        super()._send_body(payload, done=done)

    def _decide_message(self, found: Invocation, now: Now) -> None:
        context = self._context
        head = replace(self._request.head, invocation=found)
        decision = context.decide(head, self._client.destination, now)
        assert not isinstance(decision, Exempt)  # `recheck` cuts a call whose method became exempt
        decision_id = context.recorder.record_decision(decision, head, self._request.trace, now)
        if isinstance(decision, Denial):
            self._cut_for_message(decision, decision_id, now)
        elif decision_id is None:
            self._cut_for_message(Denial(Reason.AUDIT_UNWRITABLE, context.gate.snapshot), None, now)
        else:
            self._permits.append(_MessagePermit(decision, head, decision_id, now))
            if self._has_ended():  # writing the record has closed the gate
                self._record_outcomes("abort", context.gate.snapshot.closed_reason, 0, now)
                return
            self._messages.add_decided(found)
            if decision.snapshot.records_strictly:
                # The response has begun and can't be held back, so the message waits instead.
                self._messages.is_held = True
                context.recorder.when_durable(self._release_message)

    def _release_message(self) -> None:
        self._messages.is_held = False
        asyncio.get_running_loop().call_soon(self._client.resume_body)

    def _cut_for_message(self, why: Denial, decision_id: str | None, now: Now) -> None:
        if self._has_ended():
            return  # a recorder that fails closes the gate, which has already cut this call
        self._context.observer.on_stream_cut(why.reason)
        self._client.drop_upstream()
        head = self._response.head
        if head is None:
            self._client.send_reply(why, decision_id, self._messages.caller(), now)
        else:
            self._client.cut(why, decision_id, b"", now)
            if decision_id is not None:
                self._context.recorder.receipt(decision_id)  # it keeps each one until it is taken
        self._end("cut", why.reason, head.status if head else why.reason.status, now, keep=False)

    def recheck(self, now: Now, end: Outcome = "cut") -> bool:
        """Return whether all permits of the call still hold; if not, cut it."""
        if not super().recheck(now, end):
            return False
        snapshot = self._context.gate.snapshot
        for one in self._permits:
            reason = recheck(snapshot, one.permit, one.head, now)
            if reason is not None and drain_deadline(snapshot, one.permit, reason, now) is None:
                self._cut(reason, now, end)
                return False
        return True

    # Timeouts.

    def restart_timeout(self, now: Now) -> None:
        """Set the deadline for the side that the call is waiting for."""
        super().restart_timeout(now)
        if self._silence_deadline and not 0 < self._client.deadline < self._silence_deadline:
            self._client.deadline = self._silence_deadline

    def _waits_for_client(self) -> bool:
        is_idle = self.sent and self._messages.is_between_messages
        return not is_idle and super()._waits_for_client()

    def on_timeout(self, now: Now) -> None:
        """End the call because a deadline has passed, or stop waiting for its first message."""
        if not self.recheck(now) or self._end_if_time_is_up(now):
            return
        if 0 < self._silence_deadline <= now.boot:
            self._silence_deadline = 0
            self._begin_without_message(now)
        else:
            super().on_timeout(now)

    def _end_if_time_is_up(self, now: Now) -> bool:
        if not 0 < self._call_deadline <= now.boot:
            return False
        if self.sent:
            self._fail_upstream(Reason.UPSTREAM_TIMEOUT, TIME_IS_UP, now)
        else:
            snapshot = self._context.gate.snapshot
            self._deny(Denial(Reason.REQUEST_TIMEOUT, snapshot, problem=TIME_IS_UP), now)
        return True

    # The end.

    def _end(
        self, outcome: Outcome, reason: Reason | None, status: int, now: Now, *, keep: bool
    ) -> None:
        try:
            super()._end(outcome, reason, status, now, keep=keep)
        finally:
            self._record_outcomes(outcome, reason, status, now)

    def _record_outcomes(
        self, outcome: Outcome, reason: Reason | None, status: int, now: Now
    ) -> None:
        while self._permits:
            one = self._permits.pop(0)
            self._context.recorder.record_outcome(
                one.decision_id,
                RECORDED_OUTCOMES[outcome],
                reason,
                now,
                dur_ns=max(now.boot - one.decided_ns, 0),
                sent=one.sent,
                status=status,
                traffic=self._traffic(),
            )
