"""Turns the heads of HTTP/2 into those that the gate decides on, and writes heads for HTTP/2.

Requests and responses pass the same checks as those of HTTP/1.1, by the same functions. Otherwise
HTTP/2 would be a way to send an HTTP/1.1 service a request that the gate has not seen.

Source: RFC 9113 section 8; RFC 9110.
"""

import re
from typing import Final, final

from sidecar.core.decision.problem import Problem
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header
from sidecar.core.rules.routes import UpstreamAddress
from sidecar.gate.proxy.http1 import header_names
from sidecar.gate.proxy.http1.client_address import with_forwarded_for
from sidecar.gate.proxy.http1.request_parser import (
    BODILESS,
    METHODS,
    ParsedRequest,
    build_request,
    check_line,
)
from sidecar.gate.proxy.http1.response_parser import OK, ResponseHead, build_response
from sidecar.gate.proxy.http2.fields import CONNECTION_SPECIFIC, ENTRY_OVERHEAD, Head
from sidecar.gate.proxy.http2.hpack import add_field, encode
from sidecar.runtime.config.sections import Limits

_METHOD: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9A-Z]+")
_NAME_BYTES_MAX: Final = 64
_SLASH: Final = 0x2F
_STATUS_MIN: Final = 100
_STATUS_MAX: Final = 599
_LINE_EXTRA_BYTES: Final = 4  # a colon, a space and CRLF
_REQUEST_EXTRA_BYTES: Final = 14  # two spaces, the version, and CRLF twice
_CHUNKED: Final = ((b"transfer-encoding", b"chunked"),)

# These are entries of the static table.
_POST: Final = b"\x83"
_HTTP: Final = b"\x86"
_HTTPS: Final = b"\x87"
_STATUS_OK: Final = b"\x88"
_TE: Final = encode(b"te", b"trailers")
_EXPECT: Final = encode(b"expect", b"100-continue")


@final
class RequestReader:
    """Reads request heads. All connections share one reader, which keeps nothing of a request."""

    __slots__ = ("_limits",)

    def __init__(self, limits: Limits) -> None:
        self._limits = limits

    def read(self, head: Head, *, ends: bool) -> ParsedRequest:
        """Return the request in a head that the session has accepted.

        Args:
            head: The head.
            ends: Whether the head has ended the stream. A request without a body need not do that:
                an empty DATA frame can follow. The session resets its stream if payload follows.

        Raises:
            ProtocolError: The request is refused. The client gets the reason.
        """
        limits, method, target = self._limits, head.method, head.target
        if head.is_too_large or (head.size > limits.head_bytes and _is_too_large(head, limits)):
            is_target = len(target) > limits.target_bytes
            reason = Reason.REQUEST_TARGET_TOO_LONG if is_target else Reason.REQUEST_HEAD_TOO_LARGE
            raise ProtocolError(reason, "head")
        if head.has_control:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "control character in the head")
        if method not in METHODS and not _METHOD.fullmatch(method):
            raise ProtocolError(Reason.REQUEST_MALFORMED, "method")
        check_line(method, target, len(head.plain) + len(head.removed), limits)
        if target[0] != _SLASH or head.scheme not in (b"http", b"https"):
            raise ProtocolError(Reason.REQUEST_MALFORMED, "scheme or target")
        is_open = not ends and method not in BODILESS
        request = build_request(
            b"", method, target, 1, head.plain, head.removed, head.by_kind, limits, is_open=is_open
        )
        if head.is_grpc and method == b"POST":
            request.head.is_grpc = True
        elif request.chunked:
            # A rule against bodies of unknown length must hold for both protocols.
            request.head.removed += _CHUNKED
        return request


def wrong_header(head: Head) -> Problem | None:
    """Return which header makes a request malformed, if it is one that can be named."""
    text = ""
    for name, value in head.plain + head.removed:
        if not header_names.is_text(value):
            text = f"the header {name[:_NAME_BYTES_MAX].decode('ascii')} has a control character"
        elif name == b"host" and not header_names.is_host(value):
            text = "the header :authority or host is no name or address with an optional port"
    return Problem(text, hint=text) if text else None


def _is_too_large(head: Head, limits: Limits) -> bool:
    """Return whether a request head exceeds the limit when it is written for HTTP/1.1."""
    size = len(head.method) + len(head.target) + _REQUEST_EXTRA_BYTES
    for name, value in head.plain + head.removed:
        size += len(name) + len(value) + _LINE_EXTRA_BYTES
    return size > limits.head_bytes


def read_response(head: Head, method: bytes, limits: Limits) -> ResponseHead:
    """Return the response in a head that the session has accepted.

    Raises:
        ProtocolError: UPSTREAM_INVALID.
    """
    lines = len(head.plain) + len(head.removed)
    size = head.size - (ENTRY_OVERHEAD - _LINE_EXTRA_BYTES) * (lines + 1)
    if head.is_too_large or size > limits.response_head_bytes:
        limit = limits.response_head_bytes
        raise _fault(f"the response head is larger than limits.responseHead ({limit} bytes)")
    if lines > limits.head_fields:
        limit = limits.head_fields
        raise _fault(f"the response has {lines} header lines; limits.headFields permits {limit}")
    if head.has_control:
        raise _fault("the response head contains a control character")
    if not _STATUS_MIN <= head.status <= _STATUS_MAX:
        raise _fault("the status is not from 100 to 599")
    response = build_response(1, head.status, method, head.plain, head.by_kind)
    response.chunked = response.length is None and not response.bodiless
    return response


def _fault(detail: str) -> ProtocolError:
    return ProtocolError(Reason.UPSTREAM_INVALID, detail)


def request_block(
    request: ParsedRequest, own_headers: bytes, address: UpstreamAddress, scheme: bytes
) -> bytes:
    """Return the request head for an upstream that speaks HTTP/2.

    Args:
        request: A request of either protocol.
        own_headers: Complete header lines that the proxy adds; can be empty.
        address: The address of the upstream, which becomes the authority if the client sent none.
        scheme: `http` or `https`.
    """
    head = request.head
    # The method comes first, because the stream recognises HEAD by it.
    parts = [_POST if head.method == b"POST" else encode(b":method", head.method)]
    parts.append(_HTTPS if scheme == b"https" else _HTTP)
    add_field(parts, b":path", head.target)
    headers = head.headers
    if request.forwarded_for is not None:
        headers = with_forwarded_for(headers, request.forwarded_for)
    host = b""
    for name, value in headers:
        if name == b"host":
            host = value
            break
    add_field(parts, b":authority", host or address.text.encode("ascii"))
    if head.is_grpc:
        parts.append(_TE)
    for name, value in headers:
        if name != b"host":
            add_field(parts, name, value)
    if request.length is not None:
        add_field(parts, b"content-length", b"%d" % request.length)
    if request.expects:
        parts.append(_EXPECT)
    _add_lines(parts, own_headers)
    return b"".join(parts)


def response_block(head: ResponseHead, own_headers: bytes) -> bytes:
    """Return the head of a response of either protocol for a client that speaks HTTP/2."""
    parts = [_encode_status(head.status)]
    for name, value in head.headers:
        add_field(parts, name, value)
    if head.length is not None:
        add_field(parts, b"content-length", b"%d" % head.length)
    _add_lines(parts, own_headers)
    return b"".join(parts)


def status_block(status: int, lines: bytes) -> bytes:
    """Return the head of a response of the proxy itself."""
    parts = [_encode_status(status)]
    _add_lines(parts, lines)
    return b"".join(parts)


def encode_lines(lines: bytes) -> bytes:
    """Return header lines of the proxy as fields, without those that only HTTP/1.1 has."""
    parts: list[bytes] = []
    _add_lines(parts, lines)
    return b"".join(parts)


def trailer_lines(head: Head) -> tuple[Header, ...]:
    """Return the trailers to forward: without reserved, framing and invalid ones."""
    if head.has_control:
        return tuple(line for line in head.plain if not line[1].translate(None, header_names.TEXT))
    return tuple(head.plain)


def trailer_block(headers: tuple[Header, ...]) -> bytes:
    """Return the block for trailers."""
    parts: list[bytes] = []
    for name, value in headers:
        add_field(parts, name, value)
    return b"".join(parts)


def _encode_status(status: int) -> bytes:
    return _STATUS_OK if status == OK else encode(b":status", b"%d" % status)


def _add_lines(parts: list[bytes], lines: bytes) -> None:
    """Add lines that the proxy has made: each has a name, a colon and one space."""
    for line in lines.split(b"\r\n"):
        if len(line) > 0:
            name, colon, value = line.partition(b": ")
            if len(name) > 0 and len(colon) > 0 and name not in CONNECTION_SPECIFIC:
                add_field(parts, name, value)
