"""Serialized heads and chunks."""

import pytest

from sidecar.core.request.head import RequestHead
from sidecar.core.rules.routes import UpstreamAddress
from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import ResponseHead

SERVICE = UpstreamAddress("local", "127.0.0.1", 80)
HEAD = RequestHead(b"POST", b"/x?y", b"/x", ((b"host", b"a"), (b"b", b"c")))


def test_a_request_head_ends_with_the_headers_of_the_proxy() -> None:
    request = ParsedRequest(HEAD, 1, 5, chunked=False, keep_alive=True, expects=False, trace=None)
    assert serializer.request_head(request, b"ours: 1\r\n", SERVICE) == (
        b"POST /x?y HTTP/1.1\r\nhost: a\r\nb: c\r\ncontent-length: 5\r\nours: 1\r\n\r\n"
    )


@pytest.mark.parametrize(
    ("host", "written"), [("127.0.0.1", b"127.0.0.1:80"), ("::1", b"[::1]:80")]
)
@pytest.mark.parametrize("headers", [(), ((b"b", b"c"),)])
def test_a_request_without_host_gets_the_address_of_the_upstream(host, written, headers):
    head = RequestHead(b"GET", b"/x", b"/x", headers)
    request = ParsedRequest(
        head, 0, None, chunked=False, keep_alive=False, expects=False, trace=None
    )
    others = b"b: c\r\n" if headers else b""
    assert serializer.request_head(request, b"ours: 1\r\n", UpstreamAddress("local", host, 80)) == (
        b"GET /x HTTP/1.1\r\nhost: " + written + b"\r\n" + others + b"ours: 1\r\n\r\n"
    )


def test_a_response_head_has_the_registered_phrase() -> None:
    answer = ResponseHead(
        404, ((b"a", b"b"),), None, chunked=False, keep_alive=True, bodiless=False, events=False
    )
    assert serializer.response_head(answer, b"ours: 1\r\n", serializer.CLOSE) == (
        b"HTTP/1.1 404 Not Found\r\na: b\r\nconnection: close\r\nours: 1\r\n\r\n"
    )
    assert serializer.status_line(599) == b"HTTP/1.1 599 \r\n"


def test_an_empty_payload_makes_no_chunk() -> None:
    assert serializer.chunk(b"") == b""
    assert serializer.chunk(b"a" * 16) == b"10\r\n" + b"a" * 16 + b"\r\n"
