"""State and settings that all connections share, and the interfaces that exchanges use."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from sidecar.core.canonical import Json
from sidecar.core.decision import problem_records
from sidecar.core.decision.gate import (
    Decision,
    Denial,
    Exempt,
    Gate,
    Permit,
    closed_reason,
    decide,
    deny_unrouted,
)
from sidecar.core.decision.outcome import Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.instant import Now
from sidecar.core.log.record import OutcomeKind, StateType
from sidecar.core.reason import Reason
from sidecar.core.request import caller_names
from sidecar.core.request.head import RequestHead
from sidecar.core.request.parent_decision import UNCHECKED, DecisionTokens, Verdict
from sidecar.gate.proxy import fence_signer as fence
from sidecar.gate.proxy import local_reply, mirror
from sidecar.gate.proxy.error_forms.failure import describe
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, Caller
from sidecar.gate.proxy.fence_signer import FenceSigner
from sidecar.gate.proxy.http1.body_decoder import BodyLimits
from sidecar.gate.proxy.http1.client_address import ClientAddresses
from sidecar.gate.proxy.http1.request_parser import ParsedRequest, RequestParser
from sidecar.gate.proxy.http2.heads import RequestReader
from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.listener import Inbound
from sidecar.gate.proxy.request_body_files import BodyFiles
from sidecar.gate.proxy.sides import ServiceSide
from sidecar.gate.proxy.upstream.pool import UpstreamPool
from sidecar.gate.proxy.write_batch import WriteBatch
from sidecar.runtime.config.sections import Address as Destination
from sidecar.runtime.config.sections import Limits, Timeouts
from sidecar.runtime.host.clock import Clock

CONNECT_ATTEMPTS_MAX: Final = 2  # for each exchange; a new connection may close before it is used
TRACEPARENT_BYTES: Final = 55  # version, trace ID, span ID and flags


class Recorder(Protocol):
    """Writes the audit log."""

    def record_decision(
        self, decision: Permit | Denial, head: RequestHead | None, trace_id: str | None, now: Now
    ) -> str | None:
        """Write a decision to the kernel. Return its ID, or None if that failed."""
        ...

    def receipt(self, decision_id: str) -> bytes:
        """Return log name, index and hash of the record, or b"" if the policy has no receipts."""
        ...

    def when_durable(self, then: Callable[[], None]) -> None:
        """Call `then` when all records so far are on disk. If that fails, it is never called."""
        ...

    def record_outcome(
        self,
        decision_id: str,
        kind: OutcomeKind,
        reason: Reason | None,
        now: Now,
        *,
        dur_ns: int,
        sent: bool,
        status: int,
        traffic: str | None = None,
    ) -> None:
        """Record the outcome of a permit. Each permit has exactly one."""
        ...

    def record_state_change(self, type: StateType, detail: Mapping[str, Json], now: Now) -> bool:  # noqa: A002
        """Write a record that is neither a decision nor an outcome."""
        ...


class Observer(Protocol):
    """Counts events. Its methods are called for each request: they must not wait or raise."""

    def on_request_end(
        self,
        outcome: Outcome,
        reason: Reason | None,
        status: int,
        duration_ns: int,
        overhead_ns: int,
        first_byte_ns: int,
        *,
        observed: Reason | None = None,
    ) -> None:
        """Count a finished exchange.

        Args:
            outcome: How the exchange ended; see `outcome.ENDS`.
            reason: Why it ended, or None if the response was relayed completely.
            status: The status that the client got, or 0.
            duration_ns: Time from the decision to the end.
            overhead_ns: Time from the decision to the write to the upstream, or 0.
            first_byte_ns: Time from the decision to the first byte of the response, or 0.
            observed: Why the request would have been denied if the policy was enforced, or None.
        """

    def on_grpc_end(self, code: GrpcCode | None, *, is_own: bool) -> None:
        """Count a finished gRPC call. `is_own` says that its status is not that of the service."""

    def on_stream_cut(self, reason: Reason) -> None:
        """Count a running exchange that was cut."""

    def on_upstream_failure(
        self, reason: Reason, problem: Problem, decision_id: str | None, now: Now
    ) -> None:
        """Log how an upstream has failed."""

    def on_tls_failure(self, reason: Reason, problem: str, client: str, now: Now) -> None:
        """Count and log a client whose TLS handshake has failed, or whose certificate has ended."""

    def on_malformed_request(self, reason: Reason) -> None:
        """Count a malformed request, or a client that exceeded a limit."""


class SnapshotHeaders:
    """Header lines that the proxy adds. They are made once for each snapshot.

    Attributes:
        lease_fields: The part that the fence signature covers besides the request: epoch, line
            feed, not-after.
    """

    __slots__ = ("downstream", "lease_fields", "snapshot", "upstream")

    def __init__(self, snapshot: Snapshot) -> None:
        lease = snapshot.lease
        epoch = b"%d" % (lease.epoch_seq if lease else 0)
        not_after = fence.not_after(lease) if lease else b""
        decision_id_name = b"x-epochgate-decision-id: "
        self.snapshot = snapshot
        self.lease_fields = epoch + b"\n" + not_after
        self.upstream = (
            b"x-epochgate-epoch: %b\r\nx-epochgate-not-after: %b\r\n" % (epoch, not_after)
        ) + decision_id_name
        self.downstream = (
            b"x-epochgate-decision: permit\r\nx-epochgate-epoch: %b\r\n" % epoch
        ) + decision_id_name


CLOSED_HEADERS: Final = SnapshotHeaders(CLOSED)
EXEMPT_HEADERS: Final = b"x-epochgate-decision: exempt\r\n"


@dataclass(slots=True)
class ProxyContext:
    """What all connections share.

    Attributes:
        fence: Signs permitted requests for the upstream; None if the upstream checks no signature.
        tokens: Reads and makes tokens of parent decisions; None without a key for them.
        headers: The header lines for the snapshot that was used last.
        half_close: Whether a client that has closed its side still gets its response.
        in_flight: Number of running exchanges.
        records_traceparent: Whether audit records contain the `traceparent` of the request.
        draining: Whether responses say `connection: close`.
        stopping: Whether connections are closed after their exchange, whatever the response said.
        needs_inspection: Whether `annotate` has anything to do, or HTTP/1.0 has to be refused.
    """

    limits: Limits
    timeouts: Timeouts
    gate: Gate
    clock: Clock
    recorder: Recorder
    observer: Observer
    pool: UpstreamPool
    request_parser: RequestParser
    stream_reader: RequestReader
    http2_memory: MemoryBudget
    writes: WriteBatch
    request_body_limits: BodyLimits
    inbound: Inbound
    body_files: BodyFiles
    client_addresses: ClientAddresses
    fence: FenceSigner | None = None
    tokens: DecisionTokens | None = None
    headers: SnapshotHeaders = CLOSED_HEADERS
    half_close: bool = False
    records_traceparent: bool = False
    in_flight: int = 0
    draining: bool = False
    stopping: bool = False
    needs_inspection: bool = False

    def __post_init__(self) -> None:
        annotates = self.client_addresses.is_used or self.records_traceparent
        self.needs_inspection = annotates or not self.inbound.can_reset

    def annotate(self, request: ParsedRequest, transport: asyncio.BaseTransport) -> None:
        """Add what only some configurations need: the client's address and the `traceparent`."""
        if self.client_addresses.is_used:
            self.client_addresses.add_to(request, transport)
        if self.records_traceparent and request.trace is not None:
            # The parser has checked the header. Later versions may add fields, which are left out.
            lines = request.head.headers + request.head.removed
            value = next(value for name, value in lines if name == b"traceparent")
            request.head.annotations += (("traceparent", value[:TRACEPARENT_BYTES].decode()),)

    def decide(self, head: RequestHead, destination: Destination | None, now: Now) -> Decision:
        """Decide about a request: by the snapshot, and by the listener that it came through."""
        snapshot = self.gate.snapshot
        if head.parent is UNCHECKED and self.tokens is not None:
            head.parent = self.tokens.read_claim(head.headers, now.wall)
        decision = decide(snapshot, head, now)
        if self.inbound.permits_any_upstream or isinstance(decision, Denial):
            return decision
        upstream = decision.upstream if isinstance(decision, Exempt) else decision.route.upstream
        reason = self.inbound.check_upstream(upstream, destination)
        if reason is not None:
            return Denial(reason, snapshot)
        return mirror.as_denial(decision, snapshot) if self.inbound.is_mirror else decision

    def deny_early(self, head: RequestHead, now: Now) -> Denial | None:
        """Return the denial of a request that no body could make permitted, or None."""
        snapshot = self.gate.snapshot
        reason = closed_reason(snapshot, now)
        if reason is None and snapshot.routes.match(head.path) is None:
            return deny_unrouted(snapshot, head)
        return None if reason is None else Denial(reason, snapshot)

    def verified_caller(self, transport: asyncio.BaseTransport) -> str:
        """Return the name that the client of a connection has proved, or "" if there is none."""
        # The client of a mirror is the proxy that copies requests, and not their caller.
        return "" if self.inbound.is_mirror else transport.get_extra_info("caller") or ""

    def request_headers(
        self, permit: Permit, head: RequestHead, decision_id: str, now: Now
    ) -> bytes:
        """Return the header lines that the upstream gets with a permitted request."""
        headers, raw_id = self.headers_for(permit.snapshot), decision_id.encode()
        permit.token = self.token_header(permit.snapshot, decision_id, "permit", now)
        lines = b"%b%b\r\n%b" % (headers.upstream, raw_id, permit.token)
        if head.caller and (caller := caller_names.of_request(head)):
            lines += b"x-epochgate-caller: %b\r\n" % caller.encode()
        if self.fence is None:
            return lines
        return lines + self.fence.line(head.method, head.target, raw_id, headers.lease_fields)

    def release_response(self, permit: Permit, upstream: ServiceSide) -> None:
        """Let the response come; under strict recording, only once the permit is on disk."""
        if permit.snapshot.records_strictly:
            upstream.pause_response()
            self.recorder.when_durable(upstream.resume_response)

    def encode_local_reply(
        self,
        why: Denial,
        decision_id: str | None,
        now: Now,
        method: bytes | None,
        *,
        keep: bool,
        caller: Caller = UNKNOWN_CALLER,
    ) -> bytes:
        """Return a local reply. `keep` says whether the connection stays open."""
        return local_reply.encode_response(
            describe(why, now),
            caller,
            decision_id,
            now,
            method,
            keep_alive=keep,
            evidence_headers=self.evidence_headers(why, decision_id, now),
        )

    def evidence_headers(self, why: Denial, decision_id: str | None, now: Now) -> bytes:
        """Return the header lines of a denial with its receipt and the token for the next gate."""
        receipt = b"" if decision_id is None else self.recorder.receipt(decision_id)
        token = self.token_header(why.snapshot, decision_id, "deny", now)
        return local_reply.receipt_header(receipt) + token

    def report_failure(
        self, why: Denial, decision_id: str | None, now: Now, *, is_permit: bool
    ) -> None:
        """Log how an upstream has failed, and record why a permitted request has failed."""
        if why.problem is not None and why.problem.address:
            self.observer.on_upstream_failure(why.reason, why.problem, decision_id, now)
        if not is_permit or decision_id is None:
            return
        detail = problem_records.detail(decision_id, why, now)
        if detail is not None:
            self.recorder.record_state_change(problem_records.TYPE, detail, now)

    def token_header(
        self, snapshot: Snapshot, decision_id: str | None, verdict: Verdict, now: Now
    ) -> bytes:
        """Return the header with a token for the next gate, or b"" if no rule uses them."""
        if self.tokens is None or decision_id is None or snapshot.parent_requirement is None:
            return b""
        if self.inbound.is_mirror:
            return b""  # no request can descend from a copy
        return b"x-epochgate-token: %b\r\n" % self.tokens.make(decision_id, verdict, now.wall)

    def headers_for(self, snapshot: Snapshot) -> SnapshotHeaders:
        """Return the header lines for permits under `snapshot`."""
        if self.headers.snapshot is not snapshot:
            self.headers = SnapshotHeaders(snapshot)
        return self.headers

    def response_headers(self, decision: Permit | Exempt | None, decision_id: str | None) -> bytes:
        """Return the header lines that the client gets with a relayed response."""
        if isinstance(decision, Permit) and decision_id is not None:
            headers = self.headers_for(decision.snapshot)
            lines = b"%b%b\r\n%b" % (headers.downstream, decision_id.encode(), decision.token)
            if decision.snapshot.policy.audit_policy.receipts:
                lines += local_reply.receipt_header(self.recorder.receipt(decision_id))
            if decision.observed is None:
                return lines
            return lines + f"x-epochgate-observed: {decision.observed.code}\r\n".encode()
        return EXEMPT_HEADERS
