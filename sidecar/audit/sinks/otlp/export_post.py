"""Sends export requests of OTLP, and tells which responses reject the data.

OTLP forbids sending a request again that got the status 400 or 413. The shipper therefore halves
such a batch, and leaves out the records that are rejected while others are accepted.

Unlike in OTLP, statuses such as 401, 404 and 500 are retried. They say nothing about the records,
and a wrong token must not lose evidence.

Source: OpenTelemetry Protocol 1.10; "OTLP/HTTP Response".
"""

from http import HTTPStatus

from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsPartialSuccess

from sidecar.audit.sinks.exporter import BadDataError, Thread
from sidecar.audit.sinks.http_post import HttpPost
from sidecar.runtime.config import sections

CONTENT_TYPE = "application/x-protobuf"
_REJECTIONS = frozenset(
    {HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE, HTTPStatus.UNPROCESSABLE_ENTITY}
)


def export_post(settings: sections.Sink, thread: Thread) -> HttpPost:
    """Return a sender of export requests, which raises BadDataError for rejected data."""
    return HttpPost(settings, CONTENT_TYPE, thread, _check_answer)


def _check_answer(status: int, body: bytes) -> None:
    if status in _REJECTIONS:
        raise BadDataError(f"answered {status}", _message(body))


def _message(body: bytes) -> str:
    """Return the message of a google.rpc.Status, or else the body as text."""
    try:
        # Status is in a package that is not installed. This type has the same first two fields.
        message: str = ExportLogsPartialSuccess.FromString(body).error_message
    except DecodeError:
        message = ""
    return message or body.decode(errors="replace").strip()
