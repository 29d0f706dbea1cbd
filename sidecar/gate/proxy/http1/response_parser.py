"""Parses response heads. Each head gets one unambiguous meaning, or the response is refused.

Upstreams are trusted no more than clients. llhttp parses only the head, because it could not find
the end of the body without the request. Usual heads are read without it (`header_lines.py`).

A head whose lines all end with a bare LF is accepted: some simple servers send that, and nginx and
HAProxy accept it. A mix of LF and CRLF is refused, because the LF could come from a value that the
upstream copied from a request.

Source: RFC 9112 section 6.3.
"""

import re
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Final

from httptools import HttpParserError, HttpResponseParser

from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header
from sidecar.gate.proxy.http1 import header_names, websocket_handshake
from sidecar.gate.proxy.http1.header_lines import HEAD_BYTES_MAX, LineCache, Serialized
from sidecar.gate.proxy.http1.header_names import ByKind, Collector
from sidecar.runtime.config.sections import Limits

LINE: Final = re.compile(rb"HTTP/1\.([01]) ([1-5][0-9][0-9])(?: [\t\x20-\x7e\x80-\xff]*)?\r\n")
BARE_STATUS: Final = re.compile(rb"[^\r\n]*\n")  # a status line that ends with a bare LF
IDLE: Final = re.compile(rb"timeout[ \t]*=[ \t]*([0-9]{1,9})", re.IGNORECASE)
TLS_RECORDS: Final = (b"\x15\x03", b"\x16\x03")  # the beginning of an alert and of a handshake
HTTP2_FRAMES: Final = (
    b"\x04",
    b"\x07",
)  # the types SETTINGS and GOAWAY, after three bytes of length
SWITCHING: Final = 101
OK: Final = 200
NO_CONTENT: Final = 204
NOT_MODIFIED: Final = 304
_NO_EVENTS: Final = frozenset({b"application/json", b"application/grpc"})  # the usual types
_USUAL_STATUS: Final = {
    f"HTTP/1.1 {status.value} {status.phrase}".encode("ascii"): status.value
    for status in HTTPStatus
    if status.value >= OK
}


@dataclass(slots=True, init=False)  # mypyc would leave a generated __init__ to the interpreter
class ResponseHead:
    """A response head.

    Attributes:
        status: The status, 100 to 599. It is 101 only for a valid answer to a handshake.
        headers: The headers to forward: without framing, hop-by-hop and reserved ones.
        length: The Content-Length, or None.
        chunked: Whether the body is chunked.
        keep_alive: Whether the upstream connection can be reused.
        bodiless: Whether no body follows, whatever the framing headers say.
        events: Whether the body is an uncompressed event stream.
        idle_s: The `timeout` of the `Keep-Alive` header in seconds, or None.
        serialized: The text of the headers, if the parser had it at hand.
    """

    status: int
    headers: tuple[Header, ...]
    length: int | None
    chunked: bool
    keep_alive: bool
    bodiless: bool
    events: bool
    idle_s: int | None
    serialized: Serialized | None = field(compare=False, repr=False)

    def __init__(
        self,
        status: int,
        headers: tuple[Header, ...],
        length: int | None,
        *,
        chunked: bool,
        keep_alive: bool,
        bodiless: bool,
        events: bool,
        idle_s: int | None = None,
        serialized: Serialized | None = None,
    ) -> None:
        self.status = status
        self.headers = headers
        self.length = length
        self.chunked = chunked
        self.keep_alive = keep_alive
        self.bodiless = bodiless
        self.events = events
        self.idle_s = idle_s
        self.serialized = serialized


def _fault(detail: str) -> ProtocolError:
    return ProtocolError(Reason.UPSTREAM_INVALID, detail)


def _other_protocol(data: bytes) -> str:
    """Return what the upstream seems to speak, if its response has no status line."""
    if data[:2] in TLS_RECORDS:
        return "the upstream speaks TLS, but the gate speaks plain HTTP to it"
    if data[:1] == b"\x00" and data[3:4] in HTTP2_FRAMES:
        return (
            "the upstream speaks HTTP/2, but this request is no gRPC call; route it to the port "
            "for HTTP, or give the upstream `protocol: http2` in the route table"
        )
    return "the response does not begin with HTTP/1.0 or HTTP/1.1"


class ResponseParser(Collector):
    """Parses response heads. All connections share one parser, which keeps only harmless lines.

    Args:
        limits: Limits for sizes.
    """

    __slots__ = ("_lines",)

    def __init__(self, limits: Limits) -> None:
        super().__init__(header_names.RESPONSE, limits)
        self._lines = LineCache(self._names, limits.head_fields)

    def scan(self, data: bytes) -> int:
        """Return the end of the head at the beginning of `data`, or 0 if it is incomplete.

        Raises:
            ProtocolError: UPSTREAM_INVALID; the bytes can't become a valid head.
        """
        if not b"HTTP/1.".startswith(data[:7]):
            raise _fault(_other_protocol(data))
        if data[15:17] != b"\r\n" and BARE_STATUS.match(data):  # 15: where `HTTP/1.1 200 OK` ends
            last_line = data.find(b"\n\n")
            end = last_line + 2 if last_line >= 0 else 0
            if data.find(b"\r", 0, end or len(data)) >= 0:
                raise _fault("some lines end with CRLF and some with LF")
        else:
            last_line = data.find(b"\r\n\r\n")
            end = last_line + 4 if last_line >= 0 else 0
            if not end and data.count(b"\n") != data.count(b"\r\n"):
                raise _fault("some lines end with CRLF and some with LF")
        if (end or len(data)) > self._limits.response_head_bytes:
            limit = self._limits.response_head_bytes
            raise _fault(f"the response head is larger than limits.responseHead ({limit} bytes)")
        return end

    def parse(self, data: bytes, method: bytes, accept: bytes = b"") -> ResponseHead:
        """Parse one complete head.

        Args:
            data: The head, from the status line to the empty line.
            method: The method of the request.
            accept: The `Sec-WebSocket-Accept` that the request expects; b"" without a handshake.

        Raises:
            ProtocolError: UPSTREAM_INVALID.
        """
        head = self.parse_usual(data, method)
        return self.parse_any(data, method, accept) if head is None else head

    def parse_usual(self, data: bytes, method: bytes) -> ResponseHead | None:
        """Return what `parse_any` would, or None if the head is unusual or must be refused."""
        if len(data) > HEAD_BYTES_MAX:
            return None
        lines = data.split(b"\r\n")
        status = _USUAL_STATUS.get(lines[0])
        if status is None:
            return None
        usual = self._lines.read(lines)
        if usual is None or usual.by_kind[header_names.UPGRADE]:
            return None
        try:
            head = build_response(1, status, method, usual.plain, usual.by_kind)
        except ProtocolError:
            return None  # llhttp may find another fault first
        head.serialized = usual.serialized(head.headers)
        return head

    def parse_any(self, data: bytes, method: bytes, accept: bytes = b"") -> ResponseHead:
        """Do what `parse` does, always with llhttp."""
        line = LINE.match(data)
        if line is None and BARE_STATUS.match(data):
            data = data.replace(b"\n", b"\r\n")
            line = LINE.match(data)
        if line is None:
            raise _fault("the status line is malformed, or its status is not from 100 to 599")
        lines = data.count(b"\r\n")
        if data.translate(None, header_names.TEXT) != b"\r\n" * lines:
            raise _fault("the response head contains a control character")
        if lines - 2 > self._limits.head_fields:
            limit = f"limits.headFields permits {self._limits.head_fields}"
            raise _fault(f"the response has {lines - 2} header lines; {limit}")
        try:
            plain, _, by_kind = self._collect(HttpResponseParser, data)
        except HttpParserError as error:
            raise _fault(f"a header line is invalid: {error}") from None
        head = build_response(int(line[1]), int(line[2]), method, plain, by_kind)
        if head.status == SWITCHING:
            upgrades = by_kind[header_names.UPGRADE]
            listed = _listed(by_kind[header_names.CONNECTION])
            if problem := websocket_handshake.switch_problem(
                accept, upgrades, listed, head.headers
            ):
                raise _fault(problem)
        return head


def build_response(
    minor: int, status: int, method: bytes, plain: list[Header], by_kind: ByKind
) -> ResponseHead:
    """Check the headers of a response of either protocol, and return its head."""
    if by_kind[header_names.INVALID]:
        raise _fault("a header name is invalid, or imitates a framing header with underscores")
    if by_kind[header_names.TOO_LONG]:
        raise _fault("a header name is longer than limits.fieldName")
    length, chunked = _framing(by_kind, minor)
    keep_alive = minor == 1
    options = by_kind[header_names.CONNECTION]
    # `close` has no shortcut, because it also drops a header of that name.
    if options and header_names.usual_persistence(options) is not True:
        listed = _listed(options)
        keep_alive = keep_alive and b"close" not in listed
        plain = [header for header in plain if header[0] not in listed]
    bodiless = method == b"HEAD" or status < OK or status in (NO_CONTENT, NOT_MODIFIED)
    if status == NO_CONTENT or status < OK:
        keep_alive = keep_alive and not (length or chunked)
        length, chunked = None, False  # not permitted by RFC 9110 section 8.6
    events = _is_events(by_kind) and not bodiless
    idle_s = _idle_s(by_kind[header_names.KEEP_ALIVE]) if by_kind[header_names.KEEP_ALIVE] else None
    return ResponseHead(
        status,
        tuple(plain),
        length,
        chunked=chunked,
        keep_alive=keep_alive,
        bodiless=bodiless,
        events=events,
        idle_s=idle_s,
    )


def _framing(by_kind: ByKind, minor: int) -> tuple[int | None, bool]:
    lengths = by_kind[header_names.LENGTH]
    codings = by_kind[header_names.CODING]
    if codings:
        if lengths:
            raise _fault("the response has both Content-Length and Transfer-Encoding")
        if minor == 0:
            raise _fault("the response has Transfer-Encoding, which HTTP/1.0 does not know")
        if len(codings) > 1 or codings[0].lower() != b"chunked":
            raise _fault("Transfer-Encoding is something other than a single `chunked`")
        return None, True
    if not lengths:
        return None, False
    if len(lengths) > 1:
        raise _fault("the response has several Content-Length headers")
    if not header_names.is_length(lengths[0]):
        raise _fault("Content-Length is no plain number of at most 15 digits")
    return int(lengths[0]), False


def _idle_s(values: list[bytes]) -> int | None:
    """Return the shortest `timeout` of all `Keep-Alive` headers, in seconds."""
    items = [item.strip(b" \t") for value in values for item in value.split(b",")]
    timeouts = [int(match[1]) for item in items if (match := IDLE.fullmatch(item))]
    return min(timeouts, default=None)


def _listed(values: list[bytes]) -> set[bytes]:
    return {item.strip(b" \t").lower() for value in values for item in value.split(b",")}


def _is_events(by_kind: ByKind) -> bool:
    kinds = by_kind[header_names.CONTENT_TYPE]
    if not kinds or kinds[0] in _NO_EVENTS or by_kind[header_names.CONTENT_ENCODING]:
        return False
    return kinds[0].partition(b";")[0].strip().lower() == b"text/event-stream"
