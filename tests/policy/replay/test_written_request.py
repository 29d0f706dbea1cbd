"""Written requests are parsed as in a sidecar."""

import pytest

from sidecar.core.reason import ProtocolError, Reason
from sidecar.policy.replay.written_request import is_forwarded, request_head


def test_removed_headers_are_kept_apart() -> None:
    lines = [(b"X-A", b" 1 "), (b"TE", b"trailers"), (b"transfer-encoding", b"chunked")]
    head = request_head(b"POST", b"/v1/chat?a=b", lines)
    assert (head.path, head.target) == (b"/v1/chat", b"/v1/chat?a=b")
    assert head.headers == ((b"x-a", b"1"),)
    assert head.removed == ((b"te", b"trailers"), (b"transfer-encoding", b"chunked"))


def test_a_host_is_present_only_if_it_was_given() -> None:
    assert request_head(b"GET", b"/", [(b"host", b"none")]).headers == ((b"host", b"none"),)
    assert request_head(b"GET", b"/", []).headers == ()


@pytest.mark.parametrize(
    ("method", "lines", "has_body"),
    [
        (b"GET", [], False), (b"DELETE", [], False), (b"POST", [], True), (b"PUT", [], True),
        (b"POST", [(b"content-length", b"0")], False), (b"POST", [(b"content-length", b"2")], True),
        (b"DELETE", [(b"transfer-encoding", b"chunked")], True),
        (b"GET", [(b"transfer-encoding", b"chunked")], False),
    ],
)  # fmt: skip
def test_a_post_has_a_body_unless_its_headers_say_otherwise(
    method: bytes, lines: list[tuple[bytes, bytes]], *, has_body: bool
) -> None:
    assert request_head(method, b"/", lines).has_body is has_body


@pytest.mark.parametrize(
    ("method", "target", "lines", "reason"),
    [
        (b"GET", b"/a b", [], Reason.REQUEST_MALFORMED),
        (b"GET", b"/<a>", [], Reason.REQUEST_MALFORMED),
        (b"BREW", b"/", [], Reason.METHOD_UNKNOWN),
        (b"GET", b"/", [(b"x", b"1\r\ny: 2")], Reason.REQUEST_MALFORMED),
        (b"GET", b"/", [(b"x: 1\r\ny", b"2")], Reason.REQUEST_MALFORMED),
        (b"GET", b"/", [(b"host", b"a"), (b"host", b"b")], Reason.REQUEST_MALFORMED),
    ],
)
def test_requests_that_sidecars_refuse_are_refused(
    method: bytes, target: bytes, lines: list[tuple[bytes, bytes]], reason: Reason
) -> None:
    with pytest.raises(ProtocolError) as caught:
        request_head(method, target, lines)
    assert caught.value.reason is reason


@pytest.mark.parametrize(
    ("name", "forwarded"),
    [(b"host", True), (b"x-tier", True), (b"te", False), (b"content-length", False)],
)
def test_which_headers_are_forwarded(name: bytes, *, forwarded: bool) -> None:
    assert is_forwarded(name) is forwarded
