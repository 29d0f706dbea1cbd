"""Parses request heads. Each head gets one unambiguous meaning, or a reason why it is refused.

llhttp parses the head. This module adds stricter rules, because llhttp accepts heads that other
servers read differently. All sizes are checked before llhttp sees a byte.

* Usual heads are read without llhttp (`header_lines.py`), with the same result.
* `find_head` gives the same result however the bytes were split on their way.
* A head has one request line of fixed shape, one valid Host, and one kind of framing. Its lines end
  with CRLF.
* HTTP/1.0 requests need no Host, because the health checks of HAProxy have none. `serializer.py`
  adds one.
* The target is forwarded unchanged, except that an absolute target becomes its origin form.
* The only upgrade is WebSocket (`websocket_handshake.py`). Other offers are dropped and the request
  is served normally, as RFC 9110 section 7.8 permits.
* Requests of HTTP/2 pass `check_line` and `build_request` as well (`http2/heads.py`).

Source: RFC 9112 section 2.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from httptools import HttpParserError, HttpRequestParser

from sidecar.core.log.record import WEBSOCKET_ANNOTATION
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import WEBSOCKET_LINE, Header, RequestHead
from sidecar.core.rules.routes import EXEMPT_METHODS
from sidecar.gate.proxy.http1 import header_names, request_mark, websocket_handshake
from sidecar.gate.proxy.http1.body_decoder import BodyLimits, ChunkedDecoder
from sidecar.gate.proxy.http1.header_lines import HEAD_BYTES_MAX, LineCache, Serialized
from sidecar.gate.proxy.http1.header_names import ByKind, Collector, is_host
from sidecar.runtime.config.sections import Limits

LINE: Final = re.compile(rb"([A-Z]{3,16}) ([\x21-\x7e]+) HTTP/1\.([01])\r\n")
OTHER_VERSION: Final = re.compile(rb"[A-Z]{3,16} [\x21-\x7e]+ HTTP/[0-9]\.[0-9]\r\n")
OTHER_METHOD: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9A-Z]+ [\x21-\x7e]+ HTTP/1\.[01]\r\n")
WORDS_ONLY: Final = re.compile(rb"([A-Z]+) [^/ \r\n]+ [^/ \r\n]+\r\n")
BARE: Final = re.compile(rb"(?<!\r)\n|\r(?=[^\n])")  # a CR or LF alone
LINE_EXTRA_BYTES: Final = 32  # method, two spaces, version and CRLF around the target

METHODS: Final = frozenset({b"GET", b"HEAD", b"POST", b"PUT", b"PATCH", b"DELETE", b"OPTIONS"})
DENIED_METHODS: Final = frozenset({b"TRACE", b"CONNECT"})
# These methods have no body (RFC 9110 section 9.3.1). An upstream that ignores such a body would
# read it as another request, which had no decision and no audit record. That request could even
# pass a closed gate, because exempt methods are among these. An empty body is fine. If it is
# chunked, the head is complete only after its last chunk: `find_head` waits for that, and the body
# is dropped.
BODILESS: Final = EXEMPT_METHODS | {b"OPTIONS"}
_BODILESS_INITIALS: Final = b"GHO"
CHUNKED_LINE: Final = re.compile(rb"\r\ntransfer-encoding:[ \t]*chunked[ \t]*\r\n", re.IGNORECASE)

# Visible ASCII except " # < > \ and stray %, which RFC 3986 doesn't permit. %00 is refused.
# Overlong UTF-8 is refused in paths, because it is a second spelling of another character. It is
# permitted in queries, which select no route, and where %c0 can be a letter in an older encoding.
_PATH: Final = rb"[!$&-;=@-\[\]-~]*"
_QUERY: Final = rb"[!$&-;=?-\[\]-~]*"
_HEX: Final = rb"[0-9A-Fa-f]{2}"
TARGET: Final = re.compile(
    rb"/" + _PATH + rb"(?:%(?!00|[Cc][01]|[Ee]0%[89]|[Ff]0%8)" + _HEX + _PATH + rb")*"
    rb"(?:\?" + _QUERY + rb"(?:%(?!00)" + _HEX + _QUERY + rb")*)?"
)
ABSOLUTE: Final = re.compile(rb"http://([^/?#]+)([/?].*)?", re.IGNORECASE)
# This table changes `%` and all bytes that no target has.
_UNESCAPED: Final = bytes(
    [byte if re.fullmatch(_QUERY, bytes([byte])) else 0x2F for byte in range(256)]
)

HUGE_LENGTH: Final = re.compile(rb"[1-9][0-9]{15,18}")
PERSISTENCE: Final = frozenset({b"close", b"keep-alive"})  # connection options that name no header
# Version 00 has four fields. Later versions may have more; their first four are read. ff is
# invalid.
TRACEPARENT: Final = re.compile(
    rb"(?:00(?!.{54})|(?!00|ff)[0-9a-f]{2})"
    rb"-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?:-.*)?"
)
_HEX_AS_ZERO: Final = bytes.maketrans(b"123456789abcdef", b"0" * 15)
_NO_TRACE: Final = b"0" * 32
_NO_SPAN: Final = b"0" * 16
_TRACE_SHAPE: Final = b"00-" + _NO_TRACE + b"-" + _NO_SPAN + b"-00"
LEADING_LINES_MAX: Final = 2

_CR: Final = 0x0D
_SLASH: Final = 0x2F
_BEFORE_A: Final = 0x40
_AFTER_Z: Final = 0x5B
_LINE_PARTS: Final = 3


@dataclass(slots=True, init=False)  # mypyc would leave a generated __init__ to the interpreter
class ParsedRequest:
    """A request head, and what the connection needs to know about it.

    Attributes:
        head: The part that is decided on and forwarded.
        minor: The minor HTTP version, 0 or 1.
        length: The Content-Length, or None.
        chunked: Whether the body is chunked.
        keep_alive: Whether the client wants to reuse the connection.
        expects: Whether the client waits for `100 Continue` before it sends the body.
        trace: The trace ID from `traceparent`, 32 hex digits, or None.
        forwarded_for: The X-Forwarded-For for the upstream; None leaves the header unchanged.
        accept: The `Sec-WebSocket-Accept` that answers this handshake; b"" for other requests.
        serialized: The text of the headers, if the parser had it at hand.
    """

    head: RequestHead
    minor: int
    length: int | None
    chunked: bool
    keep_alive: bool
    expects: bool
    trace: str | None
    forwarded_for: bytes | None
    accept: bytes
    serialized: Serialized | None = field(compare=False, repr=False)

    def __init__(  # noqa: PLR0913
        self,
        head: RequestHead,
        minor: int,
        length: int | None,
        *,
        chunked: bool,
        keep_alive: bool,
        expects: bool,
        trace: str | None,
        forwarded_for: bytes | None = None,
        accept: bytes = b"",
        serialized: Serialized | None = None,
    ) -> None:
        self.head = head
        self.minor = minor
        self.length = length
        self.chunked = chunked
        self.keep_alive = keep_alive
        self.expects = expects
        self.trace = trace
        self.forwarded_for = forwarded_for
        self.accept = accept
        self.serialized = serialized


def find_head(data: bytes, searched: int, limits: Limits) -> tuple[int, int]:
    """Find the request head at the beginning of the buffer.

    Args:
        data: All bytes since the last request; at least one.
        searched: How many of them an earlier call has searched.
        limits: Limits for sizes.

    Returns:
        Start and end of the head. The end is 0 if the head is incomplete. If the method permits no
        body, an empty chunked body counts as part of the head.

    Raises:
        ProtocolError: The bytes can't become a valid head.
    """
    start = 0
    if data[0] <= _CR:
        start = _skip_empty_lines(data)
        if start == len(data) or data[start:] == b"\r":
            return start, 0
    if not _BEFORE_A < data[start] < _AFTER_Z:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "request line begins with no method")
    coded = _may_have_empty_chunked_body(data, start)
    begin = start if coded else max(start, searched - 3)
    last_line = data.find(b"\r\n\r\n", begin, start + limits.head_bytes)
    end = last_line + 4 if last_line >= 0 else 0
    if not end or end - start > min(limits.target_bytes, limits.head_bytes):
        _check_prefix(data[start : end or len(data)], max(0, searched - start - 1), limits)
    return start, _end_of_empty_body(data, start, end, limits) if coded and end else end


def _may_have_empty_chunked_body(data: bytes, start: int) -> bool:
    """Return whether the method may be GET, HEAD or OPTIONS, and `chunked` may follow.

    This only spares other requests the work of `_end_of_empty_body`. The search leaves out the
    first letter, so that it also finds `Chunked`. With any other spelling, the body is not counted
    as a part of the head, and the request is refused because its method permits no body.
    """
    # `bytes.find` is much faster than `in`, which first tries to convert its operand to a number.
    return data[start] in _BODILESS_INITIALS and data.find(b"hunked") >= 0


def is_no_http(data: bytes) -> bool:
    """Return whether none of the three words of the first line is a method, a path or a version."""
    line = WORDS_ONLY.match(data)
    return line is not None and line[1] not in METHODS and line[1] not in DENIED_METHODS


def _end_of_empty_body(data: bytes, start: int, end: int, limits: Limits) -> int:
    """Return the end of an empty chunked body, or 0 if it is incomplete.

    If there is no such body, the result is `end`, the end of the head. `parse` refuses other
    bodies.
    """
    line = LINE.match(data, start)
    if line is None or line[1] not in BODILESS or line[3] != b"1":
        return end
    if not CHUNKED_LINE.search(data, start, end) or data[end : end + 1] not in (b"", b"0"):
        return end
    decoder = ChunkedDecoder(BodyLimits(limits.chunk_line_bytes, limits.trailer_bytes))
    payload, taken, complete = decoder.feed(data, end)
    if payload:
        return end
    return taken if complete else 0


def _skip_empty_lines(data: bytes) -> int:
    start = 0
    while data.startswith(b"\r\n", start):
        start += 2
    if start > 2 * LEADING_LINES_MAX:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "too many empty lines")
    rest = data[start : start + 2]
    if rest and rest != b"\r" and rest[0] <= _CR:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "control character before the request line")
    return start


def _check_prefix(head: bytes, searched: int, limits: Limits) -> None:
    # The first fault in the buffer counts, so that the result doesn't depend on how it was split.
    faults: list[tuple[int, Reason]] = []
    line_max = limits.target_bytes + LINE_EXTRA_BYTES
    if len(head) >= line_max and head.find(b"\n", 0, line_max) < 0:
        faults.append((line_max, Reason.REQUEST_TARGET_TOO_LONG))
    # Bytes after the limit can't contain the first fault, and there may be many of them.
    bare = BARE.search(head, searched, limits.head_bytes + 2)
    if bare is not None:
        # A CR is known to be bare only when the next byte has arrived.
        faults.append((bare.start() + (2 if bare[0] == b"\r" else 1), Reason.REQUEST_MALFORMED))
    if len(head) > limits.head_bytes:
        faults.append((limits.head_bytes + 1, Reason.REQUEST_HEAD_TOO_LARGE))
    if faults:
        raise ProtocolError(min(faults, key=_position)[1], "head")


def _position(fault: tuple[int, Reason]) -> int:
    return fault[0]


class RequestParser(Collector):
    """Parses request heads. All connections share one parser, which keeps only harmless lines."""

    __slots__ = ("_lines",)

    def __init__(self, limits: Limits) -> None:
        super().__init__(header_names.REQUEST, limits)
        self._lines = LineCache(self._names, limits.head_fields)

    def parse(self, data: bytes) -> ParsedRequest:
        """Parse one complete head, from the request line to the empty line.

        Args:
            data: The part of the buffer that `find_head` has found.

        Raises:
            ProtocolError: The head is refused. The client gets the reason.
        """
        request = self.parse_usual(data)
        return self.parse_any(data) if request is None else request

    def parse_usual(self, data: bytes) -> ParsedRequest | None:
        """Return what `parse_any` would, or None if the head is unusual or must be refused."""
        if len(data) > HEAD_BYTES_MAX:
            return None
        lines = data.split(b"\r\n")
        parts = lines[0].split(b" ")
        if len(parts) != _LINE_PARTS or parts[2] != b"HTTP/1.1" or not parts[1].startswith(b"/"):
            return None
        usual = self._lines.read(lines)
        if usual is None or usual.by_kind[header_names.UPGRADE]:
            return None
        method, target, limits = parts[0], parts[1], self._limits
        try:
            check_line(method, target, len(lines) - 3, limits)
            request = build_request(
                data,
                method,
                target,
                1,
                usual.plain,
                usual.removed,
                usual.by_kind,
                limits,
                is_open=False,
            )
        except ProtocolError:
            return None  # llhttp may find another fault first
        request.serialized = usual.serialized(request.head.headers)
        return request

    def parse_any(self, data: bytes) -> ParsedRequest:
        """Do what `parse` does, always with llhttp."""
        line = LINE.match(data)
        if line is None:
            raise _line_fault(data)
        lines = data.count(b"\r\n")
        if data.translate(None, header_names.TEXT) != b"\r\n" * lines:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "control character in the head")
        parts = line.groups()
        method, target, minor, limits = parts[0], parts[1], int(parts[2]), self._limits
        check_line(method, target, lines - 2, limits)
        try:
            plain, removed, by_kind = self._collect(HttpRequestParser, data)
        except HttpParserError as error:
            raise ProtocolError(Reason.REQUEST_MALFORMED, str(error)) from None
        if by_kind[header_names.CODING] and method in BODILESS:
            head, end, body = data.partition(b"\r\n\r\n")
            if body:  # `find_head` has checked that it is empty; its trailers are not headers
                data = head + end
                plain, removed, by_kind = self._collect(HttpRequestParser, data)
                _framing(by_kind, minor, limits)
                by_kind[header_names.CODING] = []
        return build_request(
            data, method, target, minor, plain, removed, by_kind, limits, is_open=False
        )


def check_line(method: bytes, target: bytes, lines: int, limits: Limits) -> None:
    """Check the method, the size of the target and the number of headers, for both protocols."""
    if method not in METHODS:
        if method in DENIED_METHODS:
            raise ProtocolError(Reason.METHOD_NOT_ALLOWED, "method")
        raise ProtocolError(Reason.METHOD_UNKNOWN, "method")
    if len(target) > limits.target_bytes:
        raise ProtocolError(Reason.REQUEST_TARGET_TOO_LONG, "target")
    if lines > limits.head_fields:
        raise ProtocolError(Reason.REQUEST_HEAD_TOO_LARGE, "too many header lines")


def build_request(  # noqa: C901, PLR0917 (an object for the parts would cost time)
    data: bytes,
    method: bytes,
    target: bytes,
    minor: int,
    plain: list[Header],
    removed: list[Header],
    by_kind: ByKind,
    limits: Limits,
    *,
    is_open: bool,
) -> ParsedRequest:
    """Check the headers and the target of a request of either protocol, and return the request.

    `data` is the received head of HTTP/1.1, or b"". `is_open` says that HTTP/2 lets a body follow
    without announcing it. The lists change only for `Connection` and for an absolute target, which
    HTTP/2 does not have.
    """
    if by_kind[header_names.INVALID]:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "header name")
    if by_kind[header_names.TOO_LONG]:
        raise ProtocolError(Reason.REQUEST_HEAD_TOO_LARGE, "header name")
    host = _checked_host(by_kind[header_names.HOST], minor)
    length, chunked = _framing(by_kind, minor, limits)
    if is_open and length is None:
        chunked = True
    if (chunked or length) and method in BODILESS:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "body of a method that has none")
    keep_alive, upgrades = minor == 1, False
    if by_kind[header_names.CONNECTION]:
        usual = header_names.usual_persistence(by_kind[header_names.CONNECTION])
        if usual is not None:
            keep_alive = usual
        else:
            listed = header_names.options(by_kind[header_names.CONNECTION])
            upgrades = b"upgrade" in listed and minor == 1 and method == b"GET"
            if listed - PERSISTENCE:
                _remove_listed(data, listed, plain, removed)
            keep_alive = b"close" not in listed and (minor == 1 or b"keep-alive" in listed)
    if not is_origin_form(target):
        target, host = _origin_form(target, host)
        if not by_kind[header_names.HOST]:
            plain.insert(0, (b"host", host))
    has_body = bool(chunked or length)
    expects = _expects_continue(by_kind[header_names.EXPECT]) and minor == 1 and has_body
    path, headers = target.partition(b"?")[0], tuple(plain)
    head = RequestHead(method, target, path, headers, removed=tuple(removed), has_body=has_body)
    if by_kind[header_names.TEST]:
        head.annotations = request_mark.annotations(by_kind[header_names.TEST][0])
    trace = trace_id(by_kind[header_names.TRACE])
    request = ParsedRequest(
        head, minor, length, chunked=chunked, keep_alive=keep_alive, expects=expects, trace=trace
    )
    if upgrades and websocket_handshake.is_offered(by_kind[header_names.UPGRADE]):
        _mark_handshake(request, by_kind[header_names.UPGRADE])
    return request


def is_origin_form(target: bytes) -> bool:
    """Return whether a target matches `TARGET`. Only escapes need the pattern."""
    if target[0] != _SLASH:
        return False
    return target.translate(_UNESCAPED) == target or TARGET.fullmatch(target) is not None


def _framing(by_kind: ByKind, minor: int, limits: Limits) -> tuple[int | None, bool]:
    lengths = by_kind[header_names.LENGTH]
    codings = by_kind[header_names.CODING]
    if codings:
        if lengths or minor == 0 or len(codings) > 1:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "ambiguous framing")
        if codings[0].lower() != b"chunked":
            raise ProtocolError(Reason.CODING_UNSUPPORTED, "transfer coding")
        return None, True
    if not lengths:
        return None, False
    if len(lengths) > 1:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "two lengths")
    if not header_names.is_length(lengths[0]):
        huge = HUGE_LENGTH.fullmatch(lengths[0])
        reason = Reason.REQUEST_BODY_TOO_LARGE if huge else Reason.REQUEST_MALFORMED
        raise ProtocolError(reason, "length")
    length = int(lengths[0])
    if 0 < limits.body_bytes < length:
        raise ProtocolError(Reason.REQUEST_BODY_TOO_LARGE, "length")
    return length, False


def _line_fault(data: bytes) -> ProtocolError:
    if BARE.search(data):
        return ProtocolError(Reason.REQUEST_MALFORMED, "bare CR or LF")
    if OTHER_VERSION.match(data):
        return ProtocolError(Reason.VERSION_UNSUPPORTED, "version")
    if OTHER_METHOD.match(data):
        return ProtocolError(Reason.METHOD_UNKNOWN, "method")
    return ProtocolError(Reason.REQUEST_MALFORMED, "request line")


def _checked_host(hosts: list[bytes], minor: int) -> bytes:
    """Return the value of Host, or b"" for an HTTP/1.0 request without one."""
    if not hosts and minor == 0:
        return b""
    if len(hosts) != 1:
        raise ProtocolError(Reason.REQUEST_MALFORMED, "exactly one Host is needed")
    if not is_host(hosts[0]):
        raise ProtocolError(Reason.REQUEST_MALFORMED, "Host")
    return hosts[0]


def _origin_form(target: bytes, host: bytes) -> tuple[bytes, bytes]:
    """Return the origin form of an absolute target, and its host, which must equal Host."""
    # The target `*` is refused as well, because no rule can match it.
    absolute = ABSOLUTE.fullmatch(target)
    if absolute is None or absolute[1].lower() != (host or absolute[1]).lower():
        raise ProtocolError(Reason.REQUEST_MALFORMED, "target")
    rest = absolute[2] or b"/"
    origin = rest if rest.startswith(b"/") else b"/" + rest
    if not TARGET.fullmatch(origin) or not is_host(absolute[1]):
        raise ProtocolError(Reason.REQUEST_MALFORMED, "target")
    return origin, absolute[1]


def _mark_handshake(request: ParsedRequest, offers: Sequence[bytes]) -> None:
    head = request.head
    request.accept = websocket_handshake.expected_accept(offers, head.headers)
    request.keep_alive = False  # what follows a handshake is never read as a request
    head.is_websocket = True
    head.annotations += ((WEBSOCKET_ANNOTATION, "true"),)
    # Rules see one spelling of the value, because permit rules compare it exactly.
    head.removed = tuple([WEBSOCKET_LINE if one[0] == b"upgrade" else one for one in head.removed])


def _remove_listed(
    data: bytes, listed: frozenset[bytes], plain: list[Header], removed: list[Header]
) -> None:
    """Move the header lines that `Connection` lists from `plain` to `removed`.

    Both lists stay in order of arrival. A name is in only one of them, so the names in `data` tell
    how the lists were interleaved.
    """
    names = [line.partition(b":")[0].lower() for line in data.split(b"\r\n")[1:-2]]
    removed_names = {name for name, _ in removed}
    from_plain, from_removed = iter(plain), iter(removed)
    lines = [next(from_removed if name in removed_names else from_plain) for name in names]
    removed_names |= listed
    plain[:] = [line for line in lines if line[0] not in removed_names]
    removed[:] = [line for line in lines if line[0] in removed_names]


def _expects_continue(values: list[bytes]) -> bool:
    if not values:
        return False
    if len(values) > 1 or values[0].lower() != b"100-continue":
        raise ProtocolError(Reason.EXPECTATION_UNSUPPORTED, "expectation")
    return True


def trace_id(values: list[bytes]) -> str | None:
    """Return the ID in a single `traceparent`. Only versions other than 00 need the pattern."""
    if len(values) != 1:
        return None
    value = values[0]
    if value.startswith(b"00") and value.translate(_HEX_AS_ZERO) == _TRACE_SHAPE:
        trace = value[3:35]
        return None if trace == _NO_TRACE or value[36:52] == _NO_SPAN else trace.decode()
    match = TRACEPARENT.fullmatch(value)
    return None if match is None else match[1].decode()
