"""Finds what an error has to match of a request: the form of its protocol, and its JSON-RPC ID.

These functions run only after a request has failed, and they read a bounded part of it.
"""

import re
from typing import Final

from sidecar.core.request.head import RequestHead
from sidecar.fence import protocols
from sidecar.fence.protocols import TELLING_HEADERS, form_of
from sidecar.gate.proxy.error_forms import json_rpc
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, Caller

SEARCHED_BYTES: Final = 4096  # of a head that the parser has refused

_REQUEST_LINE = re.compile(rb"[\r\n]*+([A-Z]++) (?:http://[^/ ]*+)?(/[^ ?\r\n]*+)")
_TELLING_LINE = re.compile(
    rb"\r\n(%b):[ \t]*+([^\r\n]*+)" % b"|".join(TELLING_HEADERS), re.IGNORECASE
)


def caller_of(head: RequestHead, first: bytes, last: bytes, *, in_stream: bool = False) -> Caller:
    """Return the caller of a request.

    Args:
        head: The request head.
        first: The first bytes of the request body, as far as they have arrived.
        last: Its last bytes; empty if its end has not arrived.
        in_stream: Whether the response has begun. The body has then been read, so it can show
            JSON-RPC at a path that does not.
    """
    form = form_of(head.method, head.path, head.headers)
    if form is protocols.MCP or form is protocols.A2A_JSON_RPC:
        return Caller(form, json_rpc.read_envelope(first, last).id)
    if in_stream and (form is protocols.PROBLEM or form is protocols.TGI):
        envelope = json_rpc.read_envelope(first, last)
        if envelope.jsonrpc == "2.0":
            return Caller(protocols.A2A_JSON_RPC, envelope.id)  # MCP clients read this as well
    return Caller(form)


def caller_of_refused(received: bytes) -> Caller:
    """Return the caller of a request whose head the parser has refused."""
    head = received[:SEARCHED_BYTES]
    line = _REQUEST_LINE.match(head)
    if line is None:
        return UNKNOWN_CALLER
    fields = _TELLING_LINE.findall(head[line.end() :].partition(b"\r\n\r\n")[0])
    return Caller(form_of(line[1], line[2], [(name.lower(), value) for name, value in fields]))
