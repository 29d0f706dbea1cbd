"""Sends one export request of OTLP, and tells rejected data from a wrong configuration.

OTLP forbids sending a request again that got the status 400 or 413. The shipper therefore halves
such a batch, and leaves out a single record that is rejected. Servers also answer 400 to every
request, for example to plain HTTP on a TLS port. Before a record is left out, the receiver
therefore gets a request without data. If it answers with the same status, the record is kept.

Unlike in OTLP, statuses such as 401, 404 and 500 are retried. They say nothing about the records,
and a wrong token must not lose evidence.

Source: OpenTelemetry Protocol 1.10; "OTLP/HTTP Response".
"""

from collections.abc import Callable
from http import HTTPStatus

from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsPartialSuccess

from sidecar.audit.sinks.exporter import BadDataError, RefusedError, Thread
from sidecar.audit.sinks.http_post import HttpPost
from sidecar.config import sections

CONTENT_TYPE = "application/x-protobuf"
MESSAGE_MAX = 200  # characters of the receiver's message that are logged
_REJECTIONS = frozenset(
    {HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE, HTTPStatus.UNPROCESSABLE_ENTITY}
)


class ExportPost:
    """Sends export requests to one receiver.

    Args:
        settings: Settings of the sink.
        thread: Runs blocking work.
    """

    def __init__(self, settings: sections.Sink, thread: Thread) -> None:
        self._post = HttpPost(settings, CONTENT_TYPE, thread, _check_answer)

    async def send(self, encode: Callable[[], bytes], records: int) -> bytes:
        """Send the export request for a batch of `records` records; return the response body.

        Raises:
            BadDataError: the receiver will never accept this batch.
            SinkError: the batch was not acknowledged for another reason.
        """
        try:
            return await self._post.send(encode)
        except BadDataError as error:
            if records == 1 and await self._rejection_without_data() == str(error):
                why = f"{error}, also to a request without records; check url"
                raise RefusedError(why) from None
            raise

    async def _rejection_without_data(self) -> str | None:
        try:
            await self._post.send(bytes)
        except BadDataError as error:
            return str(error)
        return None

    async def close(self) -> None:
        """Close the connections."""
        await self._post.close()


def _check_answer(status: int, body: bytes) -> None:
    if status in _REJECTIONS:
        raise BadDataError(f"answered {status}", _message(body)[:MESSAGE_MAX])


def _message(body: bytes) -> str:
    """Return the message of a google.rpc.Status, or else the body as text."""
    try:
        # Status is in a package that is not installed. This type has the same first two fields.
        message: str = ExportLogsPartialSuccess.FromString(body).error_message
    except DecodeError:
        message = ""
    return message or body.decode(errors="replace").strip()
