"""Makes gRPC calls with one request message, for commands that must not need the gRPC library."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from urllib.parse import unquote

from sidecar.core.grpc_code import GrpcCode, read_code
from sidecar.deployment.http2_client import CallError, Http2Client, RefusedError
from sidecar.gate.proxy.grpc.protobuf_writer import framed

__all__ = ["CONTENT_TYPE", "CallError", "Channel", "RefusedError", "Reply"]

CONTENT_TYPE = "application/grpc"


@dataclass(slots=True)
class Reply:
    """A complete response.

    Attributes:
        http_status: The status of the head, which is 200 for all responses of a gRPC server.
        metadata: The headers and the trailers.
        body: The messages, each with its prefix.
    """

    http_status: int
    metadata: dict[str, str]
    body: bytearray

    @property
    def code(self) -> GrpcCode | None:
        """The status of the call, or None if the response is not one of gRPC."""
        value = self.metadata.get("grpc-status")
        return None if value is None else read_code(value.encode())

    @property
    def message(self) -> str:
        """The text that belongs to the status."""
        return unquote(self.metadata.get("grpc-message", ""))


class Channel(Http2Client):
    """The connections to one gRPC server."""

    async def call(
        self,
        method: str,
        message: bytes = b"",
        metadata: Mapping[str, str] | None = None,
        on_head: Callable[[], None] | None = None,
    ) -> Reply:
        """Return the response to a call. The caller limits the time.

        Raises:
            CallError: the server does not speak HTTP/2, or has not completed its response.
            OSError: no connection could be made.
        """
        headers = {"content-type": CONTENT_TYPE, "te": "trailers", **(metadata or {})}
        response = await self.request(
            "POST", method, headers, framed(message), on_head and (lambda _: on_head())
        )
        return Reply(response.status, response.headers, response.body)
