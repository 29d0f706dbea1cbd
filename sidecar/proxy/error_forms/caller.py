"""Tells the protocol of a request from its path, its content type and its protocol headers.

The result selects only the form of an error. It never changes a decision, and it is computed only
when a request has failed.
"""

import re
from collections.abc import Sequence
from typing import Final

from sidecar.core.request.head import Header
from sidecar.proxy.error_forms import forms, json_rpc
from sidecar.proxy.error_forms.forms import Caller, Form

SEARCHED_BYTES: Final = 4096  # of a head that the parser has refused
PATH_END_BYTES: Final = 512  # of a longer path, only the end is searched

# The first match counts. A prefix may precede each path, because gateways put services below one.
_PATHS: Final = (
    (forms.OPENAI, rb"(?:chat/completions|v1/completions|deployments/[^/]+/completions)"),
    (forms.ANTHROPIC, rb"v1/messages(?:/count_tokens|/batches(?:/.*)?)?"),
    (forms.OPEN_INFERENCE, rb"v2/(?:models|health|repository|(?:system|cuda)sharedmemory)(?:/.*)?"),
    (forms.OPEN_INFERENCE, rb"v2(?:/logging|/trace/setting)?|v1/models/[^/]+:(?:predict|explain)"),
    (forms.OLLAMA, rb"api/(?:generate|chat|embed|embeddings|tags|show|ps|version|blobs/[^/]+)"),
    (forms.OLLAMA, rb"api/(?:pull|push|create|copy|delete)"),
    (forms.TGI, rb"generate|generate_stream"),
    (forms.MCP, rb"mcp"),
    (forms.A2A_REST, rb"message:(?:send|stream)|tasks/[^/]+:(?:cancel|subscribe)"),
    (forms.A2A_REST, rb"\.well-known/agent(?:-card)?\.json"),
)
_PATH = re.compile(b"/(?:%b)/?$" % b"|".join([b"(%b)" % path for _, path in _PATHS]))
_HEADERS: Final = {
    b"anthropic-version": forms.ANTHROPIC,
    b"mcp-protocol-version": forms.MCP,
    b"mcp-session-id": forms.MCP,
    b"mcp-method": forms.MCP,
    b"a2a-version": forms.A2A_JSON_RPC,
    b"a2a-extensions": forms.A2A_JSON_RPC,
    b"x-a2a-extensions": forms.A2A_JSON_RPC,
}
_REQUEST_LINE = re.compile(rb"[\r\n]*+([A-Z]++) (?:http://[^/ ]*+)?(/[^ ?\r\n]*+)")
_TELLING_LINE = re.compile(
    rb"\r\n(%b|content-type):[ \t]*+([^\r\n]*+)" % b"|".join(_HEADERS), re.IGNORECASE
)


def form_of(method: bytes, path: bytes, headers: Sequence[Header]) -> Form:
    """Return the form of errors for a request. The names of `headers` are in lower case."""
    found = _PATH.search(path, max(0, len(path) - PATH_END_BYTES))
    if found is not None:
        return _PATHS[(found.lastindex or 0) - 1][0]
    content_type = b""
    for name, value in headers:
        form = _HEADERS.get(name)
        if form is not None:
            is_rest = form is forms.A2A_JSON_RPC and (method != b"POST" or b"/tasks/" in path)
            return forms.A2A_REST if is_rest else form
        if name == b"content-type":
            content_type = value.lower()
    if content_type.startswith(b"application/a2a+json"):
        return forms.A2A_REST
    if path == b"/" and method == b"POST" and content_type.startswith(b"application/json"):
        return forms.TGI  # its clients post to the address of the server itself
    return forms.PROBLEM


def caller_of(form: Form, first: bytes, last: bytes, *, in_stream: bool = False) -> Caller:
    """Return the caller of a request.

    Args:
        form: The result of `form_of`.
        first: The first bytes of the request body, as far as they have arrived.
        last: Its last bytes; empty if its end has not arrived.
        in_stream: Whether the response has begun. The body has then been read, so it can show
            JSON-RPC at a path that does not.
    """
    is_json_rpc = form is forms.MCP or form is forms.A2A_JSON_RPC
    if not (is_json_rpc or in_stream):
        return Caller(form)
    envelope = json_rpc.read_envelope(first, last)
    if envelope.jsonrpc == "2.0" and not is_json_rpc:
        form = forms.A2A_JSON_RPC  # MCP clients read this event as well
    return Caller(form, envelope.id)


def caller_of_refused(received: bytes) -> Caller:
    """Return the caller of a request whose head the parser has refused."""
    head = received[:SEARCHED_BYTES]
    line = _REQUEST_LINE.match(head)
    if line is None:
        return forms.UNKNOWN_CALLER
    fields = _TELLING_LINE.findall(head[line.end() :].partition(b"\r\n\r\n")[0])
    return Caller(form_of(line[1], line[2], [(name.lower(), value) for name, value in fields]))
