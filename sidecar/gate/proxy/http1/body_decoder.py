"""Decoders that find the end of a message body. Bytes in, payload out; no sockets.

* Chunked bodies of clients and upstreams follow the grammar strictly: lines end with CRLF, a size
  has 1 to 16 hex digits, and CRLF follows the data. Extensions and trailers are limited and
  dropped.
* One exception: in responses, extensions may contain any text and blanks may follow a size. Some
  upstreams send that, nginx and HAProxy accept it, and it doesn't change the framing.
* The payload of all chunks in the buffer is returned as one piece, so that a flood of tiny chunks
  doesn't cause a write each. After `turn_lines` lines, the rest waits for the next turn of the
  event loop.

Source: RFC 9112 sections 6 and 7.
"""

import re
from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import Final

from sidecar.core.reason import ProtocolError, Reason

PLAIN_SIZE: Final = re.compile(rb"([1-9a-fA-F][0-9a-fA-F]{0,5})\r\n")
_TOKEN: Final = rb"[!#$%&'*+\-.^_`|~0-9A-Za-z]+"
_QUOTED: Final = rb'"(?:[\t\x20!\x23-\x5b\x5d-\x7e\x80-\xff]|\\[\t\x20-\x7e\x80-\xff])*"'
# RFC 9112 7.1.1. Blanks are permitted around `;` and `=`, and nowhere else.
SIZE_LINE: Final = re.compile(
    rb"([0-9A-Fa-f]{1,16})(?:[ \t]*;[ \t]*"
    + _TOKEN
    + rb"(?:[ \t]*=[ \t]*(?:"
    + _TOKEN
    + rb"|"
    + _QUOTED
    + rb"))?)*"
)
LENIENT_SIZE_LINE: Final = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;[\t\x20-\x7e\x80-\xff]*)?")
TRAILER_LINE: Final = re.compile(rb"([!#$%&'*+\-.^_`|~0-9A-Za-z]+):[\t\x20-\x7e\x80-\xff]*")
FRAMING_TRAILERS: Final = frozenset({b"content-length", b"transfer-encoding"})
EXTENSION_MAX_BYTES: Final = 1024  # for a whole message; RFC 9112 section 7.1.1 recommends a limit
SIZE_MAX_BYTES: Final = 10**15 - 1  # the maximum for Content-Length, too


@dataclass(frozen=True, slots=True)
class BodyLimits:
    """Limits of a chunked body.

    Attributes:
        line_bytes: Maximum length of a line with a chunk size (otherwise EG001).
        trailer_bytes: Maximum size of all trailers (otherwise EG003).
        body_bytes: Maximum size of the payload (otherwise EG004); 0 means no limit.
        turn_lines: Maximum number of lines that one call of `feed` reads; 0 means no limit.
    """

    line_bytes: int
    trailer_bytes: int
    body_bytes: int = 0
    turn_lines: int = 0


class BodyDecoder(ABC):
    """The base of all decoders. Compiled code calls a base class faster than a `Protocol`."""

    __slots__ = ()

    @abstractmethod
    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:
        """Decode bytes.

        Args:
            data: The received bytes.
            start: Index of the first byte to decode.

        Returns:
            The payload, the index of the first byte that was not decoded, and whether the body is
            complete. If it is not complete, the rest has to be passed again later.

        Raises:
            ProtocolError: The body is malformed.
        """


class EmptyBodyDecoder(BodyDecoder):
    """Decodes the body of a message that has none."""

    __slots__ = ()

    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:  # noqa: ARG002
        """Report the end at once."""
        return b"", start, True


class ContentLengthDecoder(BodyDecoder):
    """Decodes a body with a Content-Length. `left` is the number of missing bytes."""

    __slots__ = ("left",)

    def __init__(self, size: int) -> None:
        self.left = size

    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:
        """Return at most the missing bytes."""
        available = len(data) - start
        if available <= self.left:
            self.left -= available
            return (data[start:] if start else data), len(data), not self.left
        end = start + self.left
        self.left = 0
        return data[start:end], end, True


class CloseDelimitedDecoder(BodyDecoder):
    """Decodes a body that ends with the connection, so it is never complete here."""

    __slots__ = ()

    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:
        """Return all bytes."""
        return data[start:], len(data), False


class FailedBodyDecoder(BodyDecoder):
    """Replaces the decoder of a malformed body, because what follows has no defined meaning."""

    __slots__ = ()

    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:  # noqa: ARG002
        """Refuse all bytes."""
        raise ProtocolError(Reason.REQUEST_MALFORMED, "bytes after a malformed body")


_SIZE: Final = 0
_DATA: Final = 1
_DATA_END: Final = 2
_TRAILER: Final = 3
_DONE: Final = 4

# Payload of a chunk that can be relayed as it is. Events of streams have such sizes.
WHOLE_CHUNK_MIN_BYTES: Final = 4
WHOLE_CHUNK_MAX_BYTES: Final = 1024


def _size_lines() -> list[bytes]:
    """Return, by the length of a whole chunk, the size line that the proxy would write, or b""."""
    sizes = range(WHOLE_CHUNK_MIN_BYTES, WHOLE_CHUNK_MAX_BYTES + 1)
    lines = {len(b"%x" % size) + size + 4: b"%x\r\n" % size for size in sizes}
    return [lines.get(length, b"") for length in range(max(lines) + 1)]


_SIZE_LINES: Final = _size_lines()


class ChunkedDecoder(BodyDecoder):
    """Decodes a chunked body."""

    __slots__ = (
        "_extensions",
        "_left",
        "_limits",
        "_line",
        "_size",
        "_size_line",
        "_state",
        "_trailers",
    )

    def __init__(self, limits: BodyLimits, size_line: re.Pattern[bytes] = SIZE_LINE) -> None:
        self._limits = limits
        self._size_line = size_line
        self._state = _SIZE
        self._line = b""  # the beginning of an incomplete line
        self._left = 0
        self._size = 0
        self._extensions = 0
        self._trailers = 0

    def feed(self, data: bytes, start: int) -> tuple[bytes, int, bool]:
        """Decode chunks."""
        if self._state == _SIZE and not self._line:
            payload = self._decode_single_chunk(data, start)
            if payload:
                return payload, len(data), False
        pieces: list[bytes] = []
        end = len(data)
        lines = self._limits.turn_lines
        while start < end and self._state != _DONE:
            if self._state == _DATA:
                stop = min(end, start + self._left)
                pieces.append(data[start:stop])
                self._left -= stop - start
                start = stop
                if not self._left:
                    self._state = _DATA_END
            else:
                line, start = self._take_line(data, start)
                if line is not None:
                    self._handle_line(line)
                    lines -= 1
                    if not lines:
                        break
        payload = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        return payload, start, self._state == _DONE

    def take_whole_chunk(self, data: bytes) -> int:
        """Take bytes that are exactly one chunk, spelled as the proxy would write it.

        Returns:
            The index of the payload. If it is 0, nothing was taken, and the bytes go to `feed`.
        """
        length = len(data)
        if length >= len(_SIZE_LINES) or self._state != _SIZE or len(self._line):
            return 0
        line = _SIZE_LINES[length]
        begin = len(line)
        if not begin or self._limits.body_bytes or not data.startswith(line):
            return 0
        if not data.endswith(b"\r\n"):
            return 0
        self._size += length - begin - 2
        return begin

    def _decode_single_chunk(self, data: bytes, start: int) -> bytes:
        """Return the payload if the bytes are exactly one plain chunk, otherwise b"".

        This is a shortcut for streams, which send each event as a chunk. `feed` decodes other
        chunks, such as those with extensions, the last one, and those that exceed a limit.
        """
        match = PLAIN_SIZE.match(data, start)
        if match is None or not data.endswith(b"\r\n"):
            return b""
        begin, size = match.end(), int(match[1], 16)
        if begin + size + 2 != len(data) or 0 < self._limits.body_bytes < self._size + size:
            return b""
        self._size += size
        return data[begin:-2]

    def _take_line(self, data: bytes, start: int) -> tuple[bytes | None, int]:
        max_bytes = self._line_max()
        line_end = data.find(b"\n", start, start + max_bytes + 2 - len(self._line))
        if line_end >= 0:
            line = self._line + data[start:line_end]
            self._line = b""
            if not line.endswith(b"\r"):
                raise ProtocolError(Reason.REQUEST_MALFORMED, "line in a body without CR")
            return line[:-1], line_end + 1
        self._line += data[start:]
        # The first fault in the body counts, so that the result doesn't depend on how it was split.
        if b"\r" in self._line[: min(max_bytes + 1, len(self._line) - 1)]:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "CR in a body line without LF")
        if len(self._line) >= max_bytes + 2:
            raise self._too_long()
        return None, len(data)

    def _line_max(self) -> int:
        if self._state == _SIZE:
            return self._limits.line_bytes
        return 0 if self._state == _DATA_END else self._limits.trailer_bytes

    def _too_long(self) -> ProtocolError:
        if self._state == _TRAILER:
            return ProtocolError(Reason.REQUEST_HEAD_TOO_LARGE, "trailers too large")
        return ProtocolError(Reason.REQUEST_MALFORMED, "chunk line too long")

    def _handle_line(self, line: bytes) -> None:
        if self._state == _SIZE:
            self._begin_chunk(line)
        elif self._state == _DATA_END:
            if line:
                raise ProtocolError(Reason.REQUEST_MALFORMED, "chunk longer than its size")
            self._state = _SIZE
        elif line:
            self._check_trailer(line)
        else:
            self._state = _DONE

    def _begin_chunk(self, line: bytes) -> None:
        match = self._size_line.fullmatch(line)
        if match is None:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "chunk size is no hexadecimal number")
        self._extensions += len(line) - match.end(1)
        if self._extensions > EXTENSION_MAX_BYTES:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "chunk extensions too long")
        self._left = int(match[1], 16)
        self._size += self._left
        if self._left > SIZE_MAX_BYTES or 0 < self._limits.body_bytes < self._size:
            raise ProtocolError(Reason.REQUEST_BODY_TOO_LARGE, "chunks too large")
        self._state = _DATA if self._left else _TRAILER

    def _check_trailer(self, line: bytes) -> None:
        match = TRAILER_LINE.fullmatch(line)
        # A framing header among the trailers could mislead another server. Other trailers are
        # dropped.
        if match is None or match[1].lower().replace(b"_", b"-") in FRAMING_TRAILERS:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "malformed or forbidden trailer")
        self._trailers += len(line) + 2
        if self._trailers > self._limits.trailer_bytes:
            raise self._too_long()


NOTHING: Final = EmptyBodyDecoder()
BROKEN: Final = FailedBodyDecoder()


def choose_decoder(length: int | None, limits: BodyLimits, *, chunked: bool) -> BodyDecoder:
    """Return the decoder for a request body.

    Args:
        length: The Content-Length, or None.
        limits: Limits of a chunked body.
        chunked: Whether the body is chunked.
    """
    if length is not None:
        return ContentLengthDecoder(length)
    return ChunkedDecoder(limits) if chunked else NOTHING
