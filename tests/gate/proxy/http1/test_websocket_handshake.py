"""Both halves of a WebSocket handshake, through the parsers."""

import pytest

from sidecar.core.reason import ProtocolError
from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.gate.proxy.http1.response_parser import ResponseParser
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.websocket.tunnels import ACCEPT, KEY, LINES, SWITCHED, handshake


def parse(lines):
    return RequestParser(Limits()).parse(handshake(lines=lines))


def test_rules_and_records_see_a_handshake_in_one_spelling():
    head = parse(LINES.replace("websocket", "WebSocket").replace(": Up", ": keep-alive, Up")).head
    assert (b"upgrade", b"websocket") in head.removed
    assert head.annotations == (("websocket-handshake", "true"),)


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        (KEY, "", "EG001"),
        (KEY, KEY * 2, "EG001"),
        (KEY, KEY + KEY.replace("-", "_"), "EG001"),
        (KEY, KEY + "Content-Length: 1\r\n", "EG001"),
        ("ZQ==", "ZQ", "EG001"),
        (": Upgrade", ": Upgrade, Sec-WebSocket-Key", "EG001"),
        ("13", "8", "EG011"),
        ("13", "13, 8", "EG011"),
        (": websocket", ": h2c, websocket", "EG011"),
    ],
)
def test_an_unclear_handshake_is_refused(old, new, code):
    with pytest.raises(ProtocolError) as refused:
        parse(LINES.replace(old, new))
    assert refused.value.reason.code == code


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (ACCEPT, b""),
        (ACCEPT, ACCEPT * 2),
        (b"s3pP", b"S3pP"),
        (b": WebSocket", b": h2c"),
        (b": upgrade", b": close"),
    ],
)
def test_a_101_that_does_not_fit_the_handshake_is_refused(old, new):
    parser, accept = ResponseParser(Limits()), parse(LINES).accept
    assert parser.parse(SWITCHED, b"GET", accept).status == 101
    with pytest.raises(ProtocolError):
        parser.parse(SWITCHED.replace(old, new), b"GET", accept)
