"""The request parser. The catalogue in `tests/system/http` has more malformed requests."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.proxy.http1.request_parser import ParsedRequest, RequestParser, find_head
from sidecar.runtime.config.sections import Limits

LIMITS = Limits()
SHELL = RequestParser(LIMITS)
SMALL = Limits(target_bytes=40, head_bytes=100)
HEAD = b"POST /v1/chat?a=b HTTP/1.1\r\nHost: a:80\r\nContent-Length: 5\r\nX-Y:  z \r\n\r\n"
PIECES = [
    b"GET", b"POST", b" ", b"/", b"*", b"http://a", b"HTTP/1.1", b"HTTP/1.0", b"\r\n", b"\n", b"\r",
    b"\r\n\r\n", b"Host: a", b"Content-Length: 1", b"Transfer-Encoding: chunked", b":", b"\0",
    b"Connection: upgrade", b"Upgrade: foo", b"Expect: 100-continue", b"\xff", b"a", b"\t", b"%41",
]  # fmt: skip


def outcome(data: bytes, limits: Limits = LIMITS) -> ParsedRequest | Reason | None:
    try:
        start, end = find_head(data, 0, limits)
        return SHELL.parse(data[start:end]) if end else None
    except ProtocolError as error:
        return error.reason


def test_a_parsed_head_is_serialized_as_expected() -> None:
    asked = outcome(HEAD)
    assert isinstance(asked, ParsedRequest)
    assert (asked.head.method, asked.head.target, asked.head.path) == (
        b"POST", b"/v1/chat?a=b", b"/v1/chat",
    )  # fmt: skip
    assert asked.head.headers == ((b"host", b"a:80"), (b"x-y", b"z"))
    assert (asked.length, asked.chunked, asked.keep_alive, asked.minor) == (5, False, True, 1)


def test_policy_rules_can_read_dropped_headers_in_their_order() -> None:
    asked = outcome(
        b"POST /v1/chat HTTP/1.1\r\nTE: \t trailers \r\nHost: a\r\nX-Gone: 1\r\n"
        b"Transfer-Encoding: Chunked\r\nx_epochgate-Epoch: 7\r\nX-Stays: 2\r\n"
        b"Connection: X-Gone, TE, keep-alive\r\nProxy-Authorization: Basic eA==\r\n"
        b"Keep-Alive: 5\r\nTrailer: x\r\nX-GONE: 3\r\nExpect: 100-continue\r\n"
        b"HTTP2-Settings: A\r\nUpgrade: foo\r\nProxy: b\r\ntraceparent: c\r\n\r\n"
    )
    assert isinstance(asked, ParsedRequest)
    assert asked.head.headers == ((b"host", b"a"), (b"x-stays", b"2"), (b"traceparent", b"c"))
    assert asked.head.removed == (
        (b"te", b"trailers"),
        (b"x-gone", b"1"),
        (b"transfer-encoding", b"Chunked"),
        (b"x_epochgate-epoch", b"7"),
        (b"connection", b"X-Gone, TE, keep-alive"),
        (b"proxy-authorization", b"Basic eA=="),
        (b"keep-alive", b"5"),
        (b"trailer", b"x"),
        (b"x-gone", b"3"),
        (b"expect", b"100-continue"),
        (b"http2-settings", b"A"),
        (b"upgrade", b"foo"),
        (b"proxy", b"b"),
    )


def test_a_plain_request_loses_no_header_but_content_length() -> None:
    plain = outcome(b"GET / HTTP/1.1\r\nHost: a\r\nAccept: b\r\n\r\n")
    with_body = outcome(HEAD)
    assert isinstance(plain, ParsedRequest)
    assert isinstance(with_body, ParsedRequest)
    assert plain.head.removed == ()
    assert with_body.head.removed == ((b"content-length", b"5"),)


@given(st.binary(min_size=1, max_size=300))
@example(HEAD)
def test_random_bytes_give_a_head_or_a_protocol_error(data: bytes) -> None:
    outcome(data)


@given(st.lists(st.sampled_from(PIECES), min_size=1, max_size=30).map(b"".join))
def test_mixed_pieces_of_heads_give_a_head_or_a_protocol_error(data: bytes) -> None:
    asked = outcome(data)
    if isinstance(asked, ParsedRequest):
        assert asked.length is None or not asked.chunked
        written = b"".join(name + value for name, value in asked.head.headers)
        assert not {b"\r"[0], b"\n"[0], 0} & set(written + asked.head.target)
        assert sum(name == b"host" for name, _ in asked.head.headers) == 1


@given(st.lists(st.sampled_from(PIECES), min_size=1, max_size=40).map(b"".join))
@example(b"GET /" + b"a" * 200 + b" HTTP/1.1\r\n\r\n")
@example(b"GET / HTTP/1.1\r\nX: " + b"a" * 200 + b"\n\r\n\r\n")
@example(b"GET / HTTP/1.1\r\nX: a\rb" + b"a" * 200 + b"\r\n\r\n")
def test_the_result_does_not_depend_on_how_a_head_was_split(data: bytes) -> None:
    def one_by_one() -> ParsedRequest | Reason | None:
        try:
            for size in range(1, len(data) + 1):
                start, end = find_head(data[:size], size - 1, SMALL)
                if end:
                    return SHELL.parse(data[start:end])
        except ProtocolError as error:
            return error.reason
        return None

    assert one_by_one() == outcome(data, SMALL)


@pytest.mark.parametrize(
    ("value", "trace"),
    [
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
         "4bf92f3577b34da6a3ce929d0e0e4736"),
        ("00-00000000000000000000000000000000-00f067aa0ba902b7-01", None),
        ("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00F067AA0BA902B7-01", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", None),
        ("ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-1", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7", None),
        ("0-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", None),
        ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
         "4bf92f3577b34da6a3ce929d0e0e4736"),
        ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-what-the-future-brings",
         "4bf92f3577b34da6a3ce929d0e0e4736"),
        ("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01.odd", None),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n"
         "traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", None),
        ("odd", None),
    ],
)  # fmt: skip
def test_only_a_valid_traceparent_gives_a_trace_id(value: str, trace: str | None) -> None:
    """These are the rules of W3C Trace Context. The header is always forwarded unchanged."""
    asked = outcome(f"GET / HTTP/1.1\r\nHost: a\r\ntraceparent: {value}\r\n\r\n".encode())
    assert isinstance(asked, ParsedRequest)
    assert asked.trace == trace
    lines = value.replace("traceparent: ", "").encode().split(b"\r\n")
    assert [line for name, line in asked.head.headers if name == b"traceparent"] == lines
