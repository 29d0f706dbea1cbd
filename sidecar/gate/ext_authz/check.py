"""One authorization request, from its first byte to its answer. Both protocols use this class.

An adapter calls these methods in this order:

1. `read_head`, and then `read_body` for each piece of the body. If one of them raises an exception,
   or the adapter finds a fault itself, the adapter passes the exception to `refuse`.
2. `decide`, which records the decision.
3. `answer`, which checks the lease again. The adapter writes the result at once.
4. `end`, which records the outcome of a permit and counts the request.

The sidecar does not see the request after its answer. A permit therefore gets its outcome as soon
as the proxy has it, with the status 0.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence

from sidecar.core.decision.gate import (
    Decision,
    Denial,
    Exempt,
    Permit,
    closed_reason,
    is_observe_mode,
    recheck,
)
from sidecar.core.decision.outcome import RECORDED_OUTCOMES, Outcome
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.log.record import AUTHZ_ANNOTATION
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header, RequestHead
from sidecar.core.request.sources import BodyReader
from sidecar.core.rules.policy import PolicyVerdict
from sidecar.fence.protocols import form_of
from sidecar.gate.ext_authz import answer, original_request
from sidecar.gate.ext_authz.answer import Answer
from sidecar.gate.ext_authz.original_request import PARTIAL_BODY, Source, UnclearRequestError
from sidecar.gate.proxy.context import TRACEPARENT_BYTES, ProxyContext
from sidecar.gate.proxy.error_forms.caller import caller_of
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, Caller
from sidecar.gate.proxy.error_forms.json_rpc import EDGE_BYTES
from sidecar.gate.proxy.http1 import client_address, request_mark
from sidecar.gate.proxy.http1.header_names import TEST_HEADER
from sidecar.gate.proxy.http1.request_parser import BODILESS, ParsedRequest

log = logging.getLogger(__name__)

DEADLINE_MS = 250  # half of the time after which the proxies of the examples give up
FOREIGN_NAMES_MAX = 16  # the answer lists them, and a proxy fails if an answer is too large
_FRAMING = (b"content-length", b"transfer-encoding")

_NO_BODY_FROM_ENVOY = (
    "the proxy did not send the body to the sidecar; set with_request_body in Envoy's ext_authz "
    "filter, or includeRequestBodyInCheck in Istio"
)
_NO_BODY_FORWARDED = (
    "the proxy did not send the body to the sidecar; set forwardBody in Traefik; behind nginx and "
    "Caddy, forward requests to listen.inbound instead"
)
_PARTIAL_BODY = (
    "the proxy sent only a part of the body to the sidecar; raise max_request_bytes in Envoy's "
    "ext_authz filter, or maxRequestBytes in Istio"
)


class Check:
    """One authorization request.

    Args:
        context: Shared by all requests of a listener.
        source: How the proxy asks.

    Attributes:
        source: See above. The HTTP adapter sets it when it has read the path.
    """

    __slots__ = (
        "_body_bytes",
        "_context",
        "_decision",
        "_decision_id",
        "_first",
        "_has_ended",
        "_is_durable",
        "_is_sent",
        "_last",
        "_partial_marks",
        "_reader",
        "_refusal",
        "_refused_caller",
        "_refused_marks",
        "_request",
        "_started_ns",
        "_withdrawn",
        "source",
    )

    def __init__(self, context: ProxyContext, source: Source) -> None:
        self.source = source
        self._context = context
        self._started_ns = context.clock().boot
        self._request: ParsedRequest | None = None
        self._partial_marks: list[bytes] = []  # the values of Envoy's header about the body
        self._reader: BodyReader | None = None
        self._body_bytes = 0
        self._first = self._last = b""  # the edges of the body, which hold a JSON-RPC ID
        self._refused_caller = UNKNOWN_CALLER
        self._refusal: Denial | None = None
        self._refused_marks: request_mark.Annotations = ()  # of a head that could not be parsed
        self._decision: Decision | None = None
        self._decision_id: str | None = None
        self._withdrawn: Denial | None = None  # answered instead of a recorded permit
        self._is_durable = True
        self._is_sent = False  # whether the adapter got a permit to write
        self._has_ended = False
        context.in_flight += 1

    @property
    def seconds_left(self) -> float:
        """The time until the request has to be denied; negative if that time has passed."""
        return self._left_ns(self._context.clock()) / 1e9

    def _left_ns(self, now: Now) -> int:
        return self._started_ns + DEADLINE_MS * NS_PER_MS - now.boot

    # Reading the request.

    def read_head(
        self, method: bytes, target: bytes, headers: Sequence[Header], client: str = ""
    ) -> ParsedRequest:
        """Take the client's request; see `original_request.parse`.

        `client` is the client's address for the record, or "".

        Raises:
            ProtocolError: The request is refused.
        """
        context = self._context
        try:
            self._request = request = original_request.parse(context, method, target, headers)
        except ProtocolError:
            marks = [value for name, value in headers if name == TEST_HEADER]
            self._refused_marks = request_mark.annotations(marks[0].strip()) if marks else ()
            self._refused_caller = Caller(form_of(method, target.partition(b"?")[0], headers))
            raise
        head = request.head
        if client:
            head.annotations += ((client_address.ANNOTATION, client),)
        if context.records_traceparent and request.trace is not None:
            value = next(value for name, value in headers if name == b"traceparent").strip()
            head.annotations += (("traceparent", value[:TRACEPARENT_BYTES].decode()),)
        # The mark of a test claims nothing about the gate, so the service may see it.
        foreign = [name for name in answer.foreign_names(head) if name != TEST_HEADER]
        if len(foreign) > (0 if self.source is Source.FORWARDED else FOREIGN_NAMES_MAX):
            raise UnclearRequestError(
                "the request has x-epochgate-* headers that the proxy would pass on to the service"
            )
        self._partial_marks = [value for name, value in headers if name == PARTIAL_BODY]
        sources = context.gate.snapshot.policy.sources
        if sources.max_bytes:
            self._reader = sources.reader(head)
        return request

    def read_body(self, data: bytes) -> None:
        """Take the next piece of the body.

        Raises:
            ProtocolError: The request is refused.
        """
        assert self._request is not None
        self._body_bytes += len(data)
        self._first += data[: EDGE_BYTES - len(self._first)]
        self._last = (self._last + data[-EDGE_BYTES:])[-EDGE_BYTES:]
        if self._body_bytes and self._request.head.method in BODILESS:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "body of a method that has none")
        if 0 < self._context.limits.body_bytes < self._body_bytes:
            raise ProtocolError(Reason.REQUEST_BODY_TOO_LARGE, "length")
        if self._reader is not None:
            self._reader.feed(data)

    def refuse(self, error: Exception) -> None:
        """Make `decide` deny the request, because reading it has failed."""
        if not isinstance(error, ProtocolError):
            log.error("a request was denied because of an internal error", exc_info=error)
            self._refusal = Denial(Reason.INTERNAL_ERROR, self._context.gate.snapshot)
            return
        reason, verdict = error.reason, None
        if isinstance(error, UnclearRequestError):
            verdict = PolicyVerdict(reason, message=error.detail)
        self._refusal = Denial(reason, self._context.gate.snapshot, verdict=verdict)
        self._context.observer.on_malformed_request(reason)

    # Deciding.

    def decide(self) -> "asyncio.Future[None] | None":
        """Decide, and record the decision. This raises no exception.

        Returns:
            None if `answer` can be called now. Under strict recording, a future that is done when
            the permit is on the disk or the time is up.
        """
        try:
            return self._decide_and_record()
        except Exception as error:  # noqa: BLE001 (`refuse` logs it)
            self.refuse(error)
        if isinstance(self._decision, Permit):
            self._withdrawn = self._refusal
            return None
        try:
            self._decide_and_record()
        except Exception:
            log.exception("the denial after an internal error could not be recorded")
            self._decision = self._refusal
        return None

    def _decide_and_record(self) -> "asyncio.Future[None] | None":
        context, request = self._context, self._request
        now = context.clock()
        head = RequestHead(b"", b"", b"", ()) if request is None else request.head
        head.annotations += ((AUTHZ_ANNOTATION, self.source.value), *self._refused_marks)
        decision = self._refusal or self._ask_gate(now)
        if not isinstance(decision, Exempt):
            trace = None if request is None else request.trace
            self._decision_id = context.recorder.record_decision(decision, head, trace, now)
            if self._decision_id is None and isinstance(decision, Permit):
                decision = Denial(Reason.AUDIT_UNWRITABLE, context.gate.snapshot)
        self._decision = decision
        if isinstance(decision, Permit):
            snapshot = decision.snapshot
            if snapshot.records_strictly:
                return self._wait_for_disk()
        return None

    def _ask_gate(self, now: Now) -> Decision:
        context, request = self._context, self._request
        assert request is not None
        head, is_whole = request.head, self._has_whole_body(request)
        if self.source is not Source.ENVOY_GRPC and not is_whole:
            # These describe the authorization request. A rule must not take them for the client's.
            head.removed = tuple(line for line in head.removed if line[0] not in _FRAMING)
        is_empty = self.source is Source.ENVOY_GRPC and request.length == 0 and not self._body_bytes
        head.has_body = head.method not in BODILESS and not is_empty
        sources, missing = context.gate.snapshot.policy.sources, ""
        if head.has_body and self._reader is not None:
            missing = self._end_body(head, self._reader, is_whole=is_whole)
        decision = context.decide(head, None, now)
        # A policy that lists its sources treats a missing body like any other unreadable one.
        needs_body = missing and sources.reads_model and not sources.lists_sources
        if not needs_body or not isinstance(decision, Permit):
            return decision
        # With the body, the gate might have denied this request.
        if is_observe_mode(decision.snapshot):
            decision.observed = decision.observed or Reason.POLICY_DENY
            return decision
        message = f"the model can't be determined: {missing}"
        verdict = PolicyVerdict(Reason.POLICY_DENY, message=message)
        return Denial(Reason.POLICY_DENY, decision.snapshot, verdict=verdict)

    def _has_whole_body(self, request: ParsedRequest) -> bool:
        if not self._body_bytes or request.length not in (None, self._body_bytes):
            return False
        # Traefik sends a whole body or none, and no header about it.
        is_traefik = self.source is Source.FORWARDED and not self._partial_marks
        return is_traefik or self._partial_marks == [b"false"]

    def _end_body(self, head: RequestHead, reader: BodyReader, *, is_whole: bool) -> str:
        """Store what the request will run. Return why a body that this needs is missing, or ""."""
        missing = ""
        if not is_whole and not reader.is_refused:
            no_body = _NO_BODY_FORWARDED if self.source is Source.FORWARDED else _NO_BODY_FROM_ENVOY
            missing = _PARTIAL_BODY if self._body_bytes else no_body
        head.invocation = reader.end(missing)
        return missing

    def _wait_for_disk(self) -> "asyncio.Future[None]":
        loop = asyncio.get_running_loop()
        waited: asyncio.Future[None] = loop.create_future()

        def stop_waiting() -> None:
            timer.cancel()
            if not waited.done():
                waited.set_result(None)

        def on_durable() -> None:
            self._is_durable = True
            stop_waiting()

        self._is_durable = False
        timer = loop.call_later(max(0, self.seconds_left), stop_waiting)
        self._context.recorder.when_durable(on_durable)
        return waited

    # Answering.

    def answer(self, encode: Callable[[Answer], bytes]) -> bytes:
        """Return the encoded answer, which has to be written at once. Any failure is a denial."""
        try:
            return self._answer(encode)
        except Exception as error:  # noqa: BLE001 (`refuse` logs it)
            self.refuse(error)
            self._withdrawn = self._refusal
            return encode(answer.LAST_RESORT)

    def _answer(self, encode: Callable[[Answer], bytes]) -> bytes:
        context, decision = self._context, self._withdrawn or self._decision
        assert decision is not None
        now = context.clock()
        if not isinstance(decision, Denial):
            assert self._request is not None
            head = self._request.head
            if isinstance(decision, Exempt):
                return encode(answer.exemption(head))
            assert self._decision_id is not None
            encoded = encode(answer.permit(context, decision, head, self._decision_id, now))
            # Nothing slow may happen between this reading of the clocks and the write.
            now = context.clock()
            reason = self._reason_to_withdraw(decision, head, now)
            if reason is None:
                self._is_sent = True
                return encoded
            decision = self._withdrawn = Denial(reason, context.gate.snapshot)
        return encode(answer.denial(context, decision, self._caller(), self._decision_id, now))

    def _caller(self) -> Caller:
        request = self._request
        if request is None:
            return self._refused_caller
        last = self._last if self._has_whole_body(request) else b""
        return caller_of(request.head, self._first, last)

    def _reason_to_withdraw(self, permit: Permit, head: RequestHead, now: Now) -> Reason | None:
        # The headers for the service name the lease of the decision, so that lease must be valid.
        reason = recheck(self._context.gate.snapshot, permit, head, now)
        reason = reason or closed_reason(permit.snapshot, now)
        if reason is None and not self._is_durable:
            return Reason.AUDIT_BACKPRESSURE
        if reason is None and self._left_ns(now) < 0:
            return Reason.REQUEST_TIMEOUT
        return reason

    def end(self) -> None:
        """Record and count how the request ended: after the write, or when the proxy has left."""
        if self._has_ended:
            return
        self._has_ended = True
        context, decision = self._context, self._decision
        context.in_flight -= 1
        if decision is None:
            return
        now = context.clock()
        outcome, reason = self._outcome(decision, now)
        is_sent = self._is_sent
        status = answer.DENIAL_STATUS if outcome in ("deny", "abort") else 0
        took_ns, observed = now.boot - self._started_ns, None
        if isinstance(decision, Permit) and self._decision_id is not None:
            observed = decision.observed
            context.recorder.record_outcome(
                self._decision_id,
                RECORDED_OUTCOMES[outcome],
                reason,
                now,
                dur_ns=took_ns,
                sent=is_sent,
                status=status,
            )
        context.observer.on_request_end(
            outcome, reason, status, took_ns, took_ns if is_sent else 0, 0, observed=observed
        )

    def _outcome(self, decision: Decision, now: Now) -> tuple[Outcome, Reason | None]:
        if self._withdrawn is not None:
            return "abort" if isinstance(decision, Permit) else "deny", self._withdrawn.reason
        if isinstance(decision, Denial):
            return "deny", decision.reason
        if isinstance(decision, Exempt):
            return "exempt", None
        if not self._is_sent:
            return "gone", None
        if closed_reason(decision.snapshot, now) is not None:
            return "late", Reason.LEASE_EXPIRED  # the process was paused around the write
        return "permit", None
