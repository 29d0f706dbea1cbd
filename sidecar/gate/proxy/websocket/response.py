"""The answer to a WebSocket handshake: status 101 and frames, or an ordinary response."""

from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.body_decoder import BodyLimits
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import SWITCHING, ResponseParser
from sidecar.gate.proxy.http1.websocket_handshake import UPGRADE_LINES
from sidecar.gate.proxy.response import Response
from sidecar.gate.proxy.websocket.frames import FrameTracker


class HandshakeResponse(Response):
    """The response to a handshake. After status 101, its body consists of frames.

    Args:
        request: The handshake.
        parser: Parses the response head, and refuses a 101 that does not fit the handshake.
        limits: Limits of a chunked body.
        frames: Follows the frames of the upstream.
    """

    __slots__ = ("_frames",)

    def __init__(
        self,
        request: ParsedRequest,
        parser: ResponseParser,
        limits: BodyLimits,
        frames: FrameTracker,
    ) -> None:
        super().__init__(request, parser, limits)
        self._frames = frames

    def begin(self, own_headers: bytes, *, keep: bool) -> bytes:
        """Return the response head for the client, and what has arrived after it."""
        head = self.head
        if head is None or head.status != SWITCHING:
            return super().begin(own_headers, keep=keep)
        raw, self._raw = self._raw, b""
        return serializer.response_head(head, own_headers, UPGRADE_LINES) + self.read_body(raw)

    def read_body(self, data: bytes) -> bytes:
        """Read bytes after the head, and return the bytes for the client."""
        if self.head is None or self.head.status != SWITCHING:
            return super().read_body(data)
        return self._frames.feed(data)[0]
