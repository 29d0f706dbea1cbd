"""Sink of kind otlp: OpenTelemetry log records as protobuf over HTTP. Needs the extra `otlp`.

Each audit record becomes one LogRecord with its time, the exact line as the body, and the usual
filter fields as attributes `epochgate.*`. Denials have the severity WARN, all others INFO.

A receiver may acknowledge a batch and report that it discarded some records (`partial_success`).
OTLP forbids sending such a batch again, so these records count as dropped and the log contains
their number.

Source: OpenTelemetry Protocol 1.10; "OTLP/HTTP".
"""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec
from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import (
    ExportLogsServiceRequest,
    ExportLogsServiceResponse,
)
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.logs.v1.logs_pb2 import (
    SEVERITY_NUMBER_INFO,
    SEVERITY_NUMBER_WARN,
    LogRecord,
)

from sidecar import __version__
from sidecar.audit.sinks.exporter import Thread
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.otlp.export_post import export_post
from sidecar.runtime.config import sections

SCOPE = "epochgate.audit"
NS_PER_MS = 1_000_000
# fields that become attributes
ATTRIBUTE_FIELDS = ("type", "decision", "outcome", "reason", "route")
_TRACE_ID_BYTES = 16


class OtlpPost:
    """Sends records as OpenTelemetry logs.

    Args:
        settings: Settings of the sink.
        service: Name of the upstream service.
        thread: Runs blocking work.
    """

    def __init__(self, settings: sections.Sink, service: str, thread: Thread) -> None:
        self._post = export_post(settings, thread)
        self._service = service

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Send records; see `Exporter.send`."""
        answer = await self._post.send(lambda: encode(self._service, log, entries))
        return min(_count_dropped(answer), len(entries))

    async def close(self) -> None:
        """Close the connections."""
        await self._post.close()


def encode(service: str, log: str, entries: Sequence[Entry]) -> bytes:
    """Return an ExportLogsServiceRequest with one LogRecord per record."""
    request = ExportLogsServiceRequest()
    resource_logs = request.resource_logs.add()
    first_record = msgspec.json.decode(entries[0].line)
    resource_logs.resource.attributes.extend(
        resource_attributes(service, str(first_record.get("inst")), log)
    )
    scope_logs = resource_logs.scope_logs.add()
    scope_logs.scope.name, scope_logs.scope.version = SCOPE, __version__
    scope_logs.log_records.extend(_log_record(entry) for entry in entries)
    body: bytes = request.SerializeToString()
    return body


def resource_attributes(service: str, instance: str, log: str) -> list[KeyValue]:
    """Return the attributes that name the sidecar. Its log records and spans have the same."""
    return [
        _attribute("service.name", service),
        _attribute("service.version", __version__),
        _attribute("service.instance.id", instance),
        _attribute("epochgate.log", log),
    ]


def _log_record(entry: Entry) -> LogRecord:
    fields: dict[str, Any] = msgspec.json.decode(entry.line)
    is_denial = fields.get("decision") == "deny"
    return LogRecord(
        time_unix_nano=entry.ts * NS_PER_MS,
        observed_time_unix_nano=entry.ts * NS_PER_MS,
        severity_number=SEVERITY_NUMBER_WARN if is_denial else SEVERITY_NUMBER_INFO,
        severity_text="WARN" if is_denial else "INFO",
        body=AnyValue(string_value=entry.line.decode()),
        attributes=[
            KeyValue(key="epochgate.seq", value=AnyValue(int_value=entry.seq)),
            *_attributes(fields),
        ],
        trace_id=_trace_id(fields.get("trace_id")),
    )


def _attributes(fields: dict[str, Any]) -> Iterator[KeyValue]:
    for key in ATTRIBUTE_FIELDS:
        if fields.get(key):
            yield _attribute(f"epochgate.{key}", str(fields[key]))


def _attribute(key: str, value: str) -> KeyValue:
    return KeyValue(key=key, value=AnyValue(string_value=value))


def _trace_id(text: object) -> bytes:
    try:
        trace_id = bytes.fromhex(text) if isinstance(text, str) else b""
    except ValueError:
        return b""
    return trace_id if len(trace_id) == _TRACE_ID_BYTES and any(trace_id) else b""


def _count_dropped(answer: bytes) -> int:
    try:
        response = ExportLogsServiceResponse.FromString(answer)
    except DecodeError:
        return 0  # a 2xx status acknowledges the batch, whatever the body contains
    count: int = response.partial_success.rejected_log_records
    return max(0, count)
