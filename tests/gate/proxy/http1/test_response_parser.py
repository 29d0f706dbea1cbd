"""The response parser. `test_exchange.py` has more malformed responses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.proxy.http1.response_parser import ResponseHead, ResponseParser
from sidecar.runtime.config.sections import Limits

SHELL = ResponseParser(Limits())
PIECES = [
    b"HTTP/1.1 ", b"HTTP/1.0 ", b"200", b"204", b"101", b"099", b" OK", b"\r\n", b"\n", b"\r\n\r\n",
    b"Content-Length: 5", b"Transfer-Encoding: chunked", b"Connection: close", b"X: y", b"\0", b":",
]  # fmt: skip


def parse(data: bytes, method: bytes = b"GET") -> ResponseHead | None:
    end = SHELL.scan(data)
    return SHELL.parse(data[:end], method) if end else None


@given(st.one_of(st.binary(max_size=200), st.lists(st.sampled_from(PIECES)).map(b"".join)))
def test_any_bytes_give_a_response_head_or_a_protocol_error(data: bytes) -> None:
    fault = None
    try:
        parse(data)
    except ProtocolError as error:
        fault = error
    assert fault is None or fault.reason is Reason.UPSTREAM_INVALID


def test_an_uncompressed_event_stream_is_recognized() -> None:
    head = b"HTTP/1.1 200 OK\r\nContent-Type: text/Event-Stream; charset=utf-8\r\n"
    plain, packed = parse(head + b"\r\n"), parse(head + b"Content-Encoding: gzip\r\n\r\n")
    assert plain is not None
    assert packed is not None
    assert (plain.events, packed.events) == (True, False)


def test_a_connection_is_not_reused_after_a_204_with_a_body_length() -> None:
    answer = parse(b"HTTP/1.1 204 No\r\nContent-Length: 5\r\n\r\n")
    assert answer is not None
    assert (answer.length, answer.bodiless, answer.keep_alive) == (None, True, False)


@pytest.mark.parametrize(
    ("lines", "idle_s"),
    [
        ((), None),
        (("timeout=5",), 5),
        (("max=100, Timeout = 75",), 75),
        (("timeout=5, max=1", "timeout=3"), 3),
        (("timeout=0",), 0),
        (("timeout=",), None),
        (("timeout=-1",), None),
        (("timeout=5s",), None),
        (("timeout=" + "9" * 99,), None),
        (("5",), None),
        (("",), None),
    ],
)
def test_the_keep_alive_timeout_is_read_but_not_relayed(lines, idle_s):
    fields = "".join(f"Keep-Alive: {line}\r\n" for line in lines)
    answer = parse(f"HTTP/1.1 200 OK\r\n{fields}\r\n".encode())
    assert (answer.idle_s, answer.headers) == (idle_s, ())
