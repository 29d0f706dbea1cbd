"""Reads a response of HTTP/1.1: bytes in, heads and payload out. No sockets.

What ends the body follows from the request method, the status and the framing headers. After status
101, all bytes are payload.

Source: RFC 9112 section 6.3.
"""

from sidecar.gate.proxy.http1.body_decoder import (
    LENIENT_SIZE_LINE,
    NOTHING,
    BodyDecoder,
    BodyLimits,
    ChunkedDecoder,
    CloseDelimitedDecoder,
    ContentLengthDecoder,
)
from sidecar.gate.proxy.http1.response_parser import OK, SWITCHING, ResponseHead, ResponseParser


class ResponseReader:
    """Reads the responses of one connection, one after the other.

    Attributes:
        head: The final response head, or None while it is incomplete.
        done: Whether the whole response was read.
        has_surplus: Whether the upstream sent bytes after the end of the response.
    """

    __slots__ = (
        "_accept",
        "_body",
        "_limits",
        "_method",
        "_parser",
        "_raw",
        "done",
        "has_surplus",
        "head",
    )

    def __init__(self, parser: ResponseParser, limits: BodyLimits) -> None:
        self._parser = parser
        self._limits = limits
        self._method = self._accept = self._raw = b""
        self._body: BodyDecoder = NOTHING
        self.head: ResponseHead | None = None
        self.done = self.has_surplus = False

    @property
    def ends_with_connection(self) -> bool:
        """Whether the end of the connection completes the response."""
        head = self.head
        if head is None or head.status == SWITCHING:
            return False
        return isinstance(self._body, CloseDelimitedDecoder)

    def expect(self, method: bytes, accept: bytes) -> None:
        """Begin the response to a request. The arguments are those of `ResponseParser.parse`."""
        self._method, self._accept, self._raw = method, accept, b""
        self.head = None
        self.done = self.has_surplus = False

    def read_head(self, data: bytes) -> ResponseHead | None:
        """Return the next head, which may be an interim one, or None if more bytes are needed.

        After an interim head, call this again with b"". After the final one, call `read_body`.

        Raises:
            ProtocolError: The bytes are no valid response.
        """
        raw = self._raw = self._raw + data if self._raw else data
        end = self._parser.scan(raw) if raw else 0
        if not end:
            return None
        head = self._parser.parse(raw[:end], self._method, self._accept)
        self._raw = raw[end:]
        if head.status >= OK or head.status == SWITCHING:
            self.head = head
            self._body = self._decoder_for(head)
        return head

    def read_body(self, data: bytes) -> bytes:
        """Return the payload in these bytes, and in those that came with the head.

        Raises:
            ProtocolError: The body is malformed.
        """
        if self._raw:
            data, self._raw = self._raw + data, b""
        payload, taken, self.done = self._body.feed(data, 0)
        self.has_surplus = taken < len(data)
        return payload

    def take_whole_chunk(self, data: bytes) -> int:
        """Do what `ChunkedDecoder.take_whole_chunk` does, if a chunked body is being read."""
        body = self._body
        if self.head is None or len(self._raw) or not isinstance(body, ChunkedDecoder):
            return 0
        return body.take_whole_chunk(data)

    def _decoder_for(self, head: ResponseHead) -> BodyDecoder:
        if head.bodiless:
            return CloseDelimitedDecoder() if head.status == SWITCHING else NOTHING
        if head.length is not None:
            return ContentLengthDecoder(head.length)
        if head.chunked:
            return ChunkedDecoder(self._limits, LENIENT_SIZE_LINE)
        return CloseDelimitedDecoder()
