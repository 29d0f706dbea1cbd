"""Checks both halves of the opening handshake of a WebSocket.

* A GET request of HTTP/1.1 is a handshake if `Connection` lists `upgrade` and `Upgrade` names
  WebSocket. It has to offer no other protocol, and needs version 13 and one valid key.
* Status 101 counts only as the answer to a handshake, and only with the digest of its key. So a
  service that merely repeats a status or headers of a client's choice opens no tunnel.

Source: RFC 6455 sections 4.1 and 4.2.
"""

import re
from base64 import b64encode
from collections.abc import Sequence
from hashlib import sha1
from typing import Final

from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import WEBSOCKET_LINE, Header, single_value

KEY_HEADER: Final = b"sec-websocket-key"
VERSION_HEADER: Final = b"sec-websocket-version"
ACCEPT_HEADER: Final = b"sec-websocket-accept"
VERSION: Final = b"13"
UPGRADE_LINES: Final = b"connection: Upgrade\r\nupgrade: websocket\r\n"

_KEY = re.compile(rb"[A-Za-z0-9+/]{22}==")  # 16 bytes in base64
_KEY_SUFFIX = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def is_offered(offers: Sequence[bytes]) -> bool:
    """Return whether any of the values of `Upgrade` names WebSocket."""
    protocols = [protocol for offer in offers for protocol in offer.lower().split(b",")]
    return WEBSOCKET_LINE[1] in [one.partition(b"/")[0].strip(b" \t") for one in protocols]


def expected_accept(offers: Sequence[bytes], headers: tuple[Header, ...]) -> bytes:
    """Return the `Sec-WebSocket-Accept` with which the upstream has to answer a handshake.

    Args:
        offers: The values of `Upgrade`.
        headers: The headers that are forwarded.

    Raises:
        ProtocolError: The handshake is refused.
    """
    if not _is_only_websocket(offers):
        raise ProtocolError(Reason.UPGRADE_UNSUPPORTED, "websocket and other protocols")
    if single_value(headers, VERSION_HEADER) != VERSION:
        raise ProtocolError(Reason.UPGRADE_UNSUPPORTED, "websocket version")
    key = single_value(headers, KEY_HEADER)
    if key is None or not _KEY.fullmatch(key):
        raise ProtocolError(Reason.REQUEST_MALFORMED, "websocket key")
    return b64encode(sha1(key + _KEY_SUFFIX, usedforsecurity=False).digest())


def switch_problem(
    accept: bytes, upgrades: Sequence[bytes], listed: set[bytes], headers: tuple[Header, ...]
) -> str:
    """Return why a response with status 101 opens no WebSocket, or "" if it does.

    Args:
        accept: The result of `expected_accept`, or b"" if the request was no handshake.
        upgrades: The values of `Upgrade`.
        listed: The options of `Connection`.
        headers: The headers that are relayed.
    """
    if not accept:
        return "status 101, although the request was no WebSocket handshake"
    if b"upgrade" not in listed or not _is_only_websocket(upgrades):
        return "status 101 without Connection: Upgrade and Upgrade: websocket"
    if single_value(headers, ACCEPT_HEADER) != accept:
        return "status 101 without the Sec-WebSocket-Accept that belongs to the key"
    return ""


def _is_only_websocket(values: Sequence[bytes]) -> bool:
    return len(values) == 1 and values[0].lower() == WEBSOCKET_LINE[1]
