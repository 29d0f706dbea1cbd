"""Sink of kind otlp-traces: one OpenTelemetry span for each request. Needs the extra `otlp`.

* A span is sent with the batch in which its request ends (`ended_requests.py`).
* Its ID is a digest of the log's name and the decision ID, so a repeated batch has the same spans.
  So is its trace ID, unless the request had a `traceparent`.
* The sidecar forwards `traceparent` unchanged. Spans of the service are therefore siblings of this
  span, not its children.

Source: OpenTelemetry Protocol 1.10; OpenTelemetry "Semantic conventions for HTTP spans"; W3C Trace
Context.
"""

import hashlib
import re
from collections.abc import Iterator, Mapping, Sequence
from http import HTTPStatus
from pathlib import Path

from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.trace.v1 import trace_pb2
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from sidecar import __version__
from sidecar.audit.sinks.exporter import Thread
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.otlp import logs
from sidecar.audit.sinks.otlp.ended_requests import EndedRequest, EndedRequests
from sidecar.audit.sinks.otlp.export_post import export_post
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.instant import NS_PER_MS, NS_PER_US
from sidecar.core.log import record
from sidecar.core.log.record import AUTHZ_ANNOTATION, GRPC_ANNOTATION, DecisionRecord, OutcomeRecord
from sidecar.core.reason import BY_CODE, Reason
from sidecar.runtime.config import sections

INTERRUPTED = "interrupted"  # the outcome of a request whose process was killed
SERVER_ERROR = 500

_TRACE_ID = re.compile(r"(?!0{32})[0-9a-f]{32}")
# As with a status of 4xx, the other codes are no failure of a server.
_GRPC_SERVER_ERRORS = frozenset(
    {
        GrpcCode.UNKNOWN,
        GrpcCode.DEADLINE_EXCEEDED,
        GrpcCode.UNIMPLEMENTED,
        GrpcCode.INTERNAL,
        GrpcCode.UNAVAILABLE,
        GrpcCode.DATA_LOSS,
    }
)
_TRACEPARENT = re.compile(r"[0-9a-f]{2}-([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})")
_SAMPLED = 1
_KNOWS_PARENT = trace_pb2.SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK
_REMOTE_PARENT = _KNOWS_PARENT | trace_pb2.SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK

Attributes = dict[str, str | int | bool | None]  # None and "" are left out


class OtlpTracesPost:
    """Sends the requests of audit logs as OpenTelemetry spans.

    Args:
        settings: Settings of the sink.
        service: Name of the upstream service.
        folders: Folder of each log by the name of the log.
        thread: Runs blocking work.
    """

    def __init__(
        self, settings: sections.Sink, service: str, folders: Mapping[str, Path], thread: Thread
    ) -> None:
        self._post = export_post(settings, thread)
        self._service = service
        self._requests = {log: EndedRequests(folder) for log, folder in folders.items()}
        self._thread = thread

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Send the spans of the requests that end in these records; see `Exporter.send`."""
        ended = await self._thread(lambda: list(self._requests[log].find(entries)))
        if not ended:
            return 0
        answer = await self._post.send(lambda: encode(self._service, log, ended))
        return min(_count_dropped(answer), len(ended))

    def is_exported(self, entry: Entry) -> bool:
        """Return whether a request ends with this record; see `Selective`."""
        parsed = record.parse(entry.line)
        if isinstance(parsed, DecisionRecord):
            return parsed.decision == "deny"
        return isinstance(parsed, OutcomeRecord)

    async def close(self) -> None:
        """Close the connections."""
        await self._post.close()


def encode(service: str, log: str, ended: Sequence[EndedRequest]) -> bytes:
    """Return an ExportTraceServiceRequest with one span per request."""
    export = ExportTraceServiceRequest()
    resource_spans = export.resource_spans.add()
    resource_spans.resource.attributes.extend(
        logs.resource_attributes(service, ended[0].last.inst, log)
    )
    scope_spans = resource_spans.scope_spans.add()
    scope_spans.scope.name, scope_spans.scope.version = logs.SCOPE, __version__
    scope_spans.spans.extend(_span(log, request) for request in ended)
    body: bytes = export.SerializeToString()
    return body


def _span(log: str, request: EndedRequest) -> Span:
    decision, outcome = request.decision, request.outcome
    digest = hashlib.sha256(f"{log}\n{request.last.decision_id}".encode()).digest()
    start_ns, end_ns = _times_ns(request)
    reason = BY_CODE.get(request.last.reason or "")
    if outcome is not None:
        ended, status = str(outcome.outcome), outcome.status
    elif decision is not None and decision.decision == "deny":
        ended, status = "deny", 0 if reason is None else reason.status
        if AUTHZ_ANNOTATION in (decision.annotations or ()):
            status = HTTPStatus.FORBIDDEN.value
    else:
        ended, status, reason = INTERRUPTED, 0, None
    code = None if outcome is None else outcome.grpc_code
    if decision is not None and GRPC_ANNOTATION in (decision.annotations or ()) and ended == "deny":
        status = HTTPStatus.OK.value  # the reason is in the status of the call
    error = _error_type(ended, reason, status)
    if reason is None and code is not None and code in _GRPC_SERVER_ERRORS:
        error = code.name
    attributes: Attributes = {
        **({"epochgate.decision": "permit"} if decision is None else _attributes(decision)),
        "http.response.status_code": status or None,
        "rpc.grpc.status_code": None if code is None else code.value,
        "error.type": error,
        "epochgate.decision_id": request.last.decision_id,
        "epochgate.outcome": ended,
        "epochgate.reason": None if ended == INTERRUPTED else request.last.reason,
        "epochgate.sent": None if ended == INTERRUPTED else outcome is not None and outcome.sent,
    }
    span = Span(
        trace_id=digest[:16],
        span_id=digest[16:24],
        flags=_SAMPLED | _KNOWS_PARENT,
        name=(decision and decision.method) or "HTTP",
        kind=Span.SPAN_KIND_SERVER,
        start_time_unix_nano=start_ns,
        end_time_unix_nano=end_ns,
        attributes=_pairs(attributes),
    )
    if error:
        span.status.code = Status.STATUS_CODE_ERROR
        span.status.message = "" if reason is None else reason.title
    if decision is not None:
        _join_trace(span, decision)
    return span


def _times_ns(request: EndedRequest) -> tuple[int, int]:
    decision, outcome = request.decision, request.outcome
    decided_ms = request.end_ms if decision is None else decision.ts
    if outcome is None:
        return decided_ms * NS_PER_MS, max(decided_ms, request.end_ms) * NS_PER_MS
    # The duration includes the time before the decision: reading the model, and connecting.
    duration_ns = outcome.dur_us * NS_PER_US
    start_ns = max(0, min(decided_ms, outcome.ts - duration_ns // NS_PER_MS)) * NS_PER_MS
    return start_ns, start_ns + duration_ns


def _error_type(ended: str, reason: Reason | None, status: int) -> str | None:
    """Return why a request failed, or None. For a server, a status of 4xx is no failure."""
    if ended == INTERRUPTED:
        return INTERRUPTED
    if reason is None:
        return str(status) if status >= SERVER_ERROR else None
    is_failure = reason.status >= SERVER_ERROR and reason is not Reason.MIRROR_ONLY
    return reason.code if is_failure else None


def _attributes(decision: DecisionRecord) -> Attributes:
    annotations = dict(decision.annotations or {})
    annotations.pop("traceparent", None)
    return {
        "http.request.method": decision.method or "_OTHER",
        "url.scheme": "http",
        "url.path": decision.path,
        "client.address": annotations.pop("client-address", None),
        "epochgate.decision": decision.decision,
        "epochgate.observed": decision.reason if decision.decision == "permit" else None,
        "epochgate.seq": decision.seq,
        "epochgate.route": decision.route,
        "epochgate.upstream": decision.upstream,
        "epochgate.rule": decision.rule,
        "epochgate.clause": decision.clause or None,
        "epochgate.rollout": decision.rollout or None,
        "epochgate.epoch": None if decision.epoch is None else decision.epoch.seq,
        "epochgate.policy_sha": decision.policy_sha,
        "epochgate.lease_ms_left": decision.lease_ms_left,
        "epochgate.parent_id": decision.parent_id,
        **{f"epochgate.annotation.{name}": value for name, value in annotations.items()},
    }


def _join_trace(span: Span, decision: DecisionRecord) -> None:
    """Put a span into the trace of its caller, and below the caller's span if that is recorded."""
    if decision.trace_id is None or not _TRACE_ID.fullmatch(decision.trace_id):
        return
    span.trace_id = bytes.fromhex(decision.trace_id)
    # A policy can list the header, or use the name of the annotation for something else.
    for recorded in (decision.annotations or {}, decision.headers or {}):
        parent = _TRACEPARENT.match(recorded.get("traceparent", ""))
        if parent is not None and parent[1] == decision.trace_id:
            span.parent_span_id = bytes.fromhex(parent[2])
            span.flags = int(parent[3], 16) | _REMOTE_PARENT
            return


def _pairs(attributes: Attributes) -> Iterator[KeyValue]:
    for key, value in attributes.items():
        if isinstance(value, bool):
            yield KeyValue(key=key, value=AnyValue(bool_value=value))
        elif isinstance(value, int):
            yield KeyValue(key=key, value=AnyValue(int_value=value))
        elif value:
            yield KeyValue(key=key, value=AnyValue(string_value=value))


def _count_dropped(answer: bytes) -> int:
    try:
        response = ExportTraceServiceResponse.FromString(answer)
    except DecodeError:
        return 0  # a 2xx status acknowledges the batch, whatever the body contains
    count: int = response.partial_success.rejected_spans
    return max(0, count)
