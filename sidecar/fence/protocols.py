"""The table of error forms: how each protocol is recognised, and how its clients expect an error.

The sidecar and the fence both use this table. It is in this folder because the fence must run
without the rest of Epochgate.

* A form never changes a decision or the status of a response.
* Every form contains the members of the problem document, so that a client finds the same facts
  whatever it speaks.

Source: RFC 9457; JSON-RPC 2.0 section 5; the API references of OpenAI, Anthropic, Ollama and TGI;
the Open Inference Protocol; the specifications of MCP and A2A.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

Members = dict[str, object]
RequestId = int | str | None

# Only the end of a path is searched, so that long paths do not make denials expensive.
PATH_END_BYTES: Final = 256
PATH_END_SEGMENTS: Final = 10
MESSAGE_HEADER_BYTES: Final = 512  # proxies refuse responses with large heads

_PROBLEM_JSON: Final = b"application/problem+json"
_JSON: Final = b"application/json"
_NAMED_EVENT: Final = b"event: error\ndata: %b\n\n"
# go-openai takes all lines before `data` for a part of the error's JSON.
_NAME_LAST_EVENT: Final = b"data: %b\nevent: error\n\n"
_FAILED_EVENT: Final = b"event: response.failed\ndata: %b\n\n"
_PLAIN_EVENT: Final = b"data: %b\n\n"
# MCP clients ignore events of other names.
_MESSAGE_EVENT: Final = b"event: message\ndata: %b\n\n"

_ANTHROPIC_TYPES: Final = {403: "permission_error", 413: "request_too_large", 504: "timeout_error"}
_RPC_STATUSES: Final = {
    403: "PERMISSION_DENIED",
    408: "DEADLINE_EXCEEDED",
    501: "UNIMPLEMENTED",
    502: "UNAVAILABLE",
    503: "UNAVAILABLE",
    504: "DEADLINE_EXCEEDED",
}
_SERVER_ERROR: Final = 500
_INTERNAL_ERROR: Final = -32603
_STRUCT: Final = "type.googleapis.com/google.protobuf.Struct"
_VISIBLE: Final = bytes([byte if chr(byte).isprintable() else 0x20 for byte in range(256)])


@dataclass(slots=True)
class Error:
    """An error, before it is given a form.

    Attributes:
        problem: The members of the problem document.
        status: The status of the response.
        text: The sentence that an SDK shows.
        code: The reason code.
        kind: `governance_denial` or `upstream_error`.
        request_id: The ID of the JSON-RPC request, or None if it is not known.
    """

    problem: Members
    status: int
    text: str
    code: str
    kind: str
    request_id: RequestId = None


@dataclass(frozen=True, slots=True)
class Form:
    """How the clients of one protocol expect an error.

    Attributes:
        name: The name of the protocol.
        content_type: The content type of a response.
        shape: Returns the members of the JSON object.
        event: The last server-sent event of a stream; `%b` stands for the JSON.
        message_header: Whether `x-error-message` repeats the text of the error.
        last_line: Whether a stream of newline-delimited JSON can end with an error.
        event_shape: Returns the members of the last event, if they are not those of `shape`.
    """

    name: str
    content_type: bytes
    shape: Callable[[Error], Members]
    event: bytes
    message_header: bool = False
    last_line: bool = False
    event_shape: Callable[[Error], Members] | None = None


def message_header_value(text: str) -> bytes:
    """Return the text of an error as the value of a header: short, on one line, and in ASCII."""
    return text.encode("ascii", "replace")[:MESSAGE_HEADER_BYTES].translate(_VISIBLE).rstrip()


def _openai(error: Error) -> Members:
    inner = {"message": error.text, "type": error.kind, "code": error.code, "param": None}
    return {"error": inner, **error.problem}  # go-openai needs `error` as the first key


def _failed_response(error: Error) -> Members:
    # Codex reads `response.error`. OpenAI's SDKs raise an error only for `error` at the top.
    # `error` is not the first key, because go-openai would then drop the event.
    members = _openai(error)
    del members["type"]
    response = {"object": "response", "status": "failed", "error": members["error"], "output": []}
    return {"type": "response.failed", "response": response, **members}


def _anthropic(error: Error) -> Members:
    other = "api_error" if error.status >= _SERVER_ERROR else "invalid_request_error"
    kind = _ANTHROPIC_TYPES.get(error.status, other)
    inner = {"type": kind, "message": error.text, "code": error.code}
    return {"error": inner, **error.problem, "type": "error"}


def _text(error: Error) -> Members:
    return {"error": error.text, **error.problem}


def _tgi(error: Error) -> Members:
    # With another type, text-generation would report status 403 as "shard not ready".
    kind = error.kind if error.status >= _SERVER_ERROR else "validation"
    return {"error": error.text, "error_type": kind, **error.problem}


def _mcp(error: Error) -> Members:
    # The status serves as code, because MCP gives its own meanings to the reserved codes.
    inner = {"code": error.status, "message": error.text, "data": error.problem}
    return {"jsonrpc": "2.0", "id": error.request_id, "error": inner}


def _a2a_details(error: Error) -> list[Members]:
    # The A2A SDK drops the message of an error that A2A does not define, and it defines no denial.
    facts = {name: value for name, value in error.problem.items() if isinstance(value, str)}
    info: Members = {
        "@type": "type.googleapis.com/google.rpc.ErrorInfo",
        "reason": "INTERNAL_ERROR",
        "domain": "a2a-protocol.org",
        "metadata": facts,
    }
    return [info]


def _a2a_json_rpc(error: Error) -> Members:
    inner = {
        "code": _INTERNAL_ERROR,
        "message": error.text,
        "data": [*_a2a_details(error), {"@type": _STRUCT, "value": error.problem}],
    }
    return {"jsonrpc": "2.0", "id": error.request_id, "error": inner}


def _a2a_rest(error: Error) -> Members:
    inner = {
        "code": error.status,
        "status": _RPC_STATUSES.get(error.status, "INVALID_ARGUMENT"),
        "message": error.text,
        "details": _a2a_details(error),
    }
    return {"error": inner, **error.problem}


PROBLEM: Final = Form("other", _PROBLEM_JSON, _openai, _NAMED_EVENT)
OPENAI: Final = Form("OpenAI", _PROBLEM_JSON, _openai, _NAME_LAST_EVENT)
RESPONSES: Final = Form(
    "OpenAI Responses", _PROBLEM_JSON, _openai, _FAILED_EVENT, event_shape=_failed_response
)
ANTHROPIC: Final = Form("Anthropic", _JSON, _anthropic, _NAMED_EVENT)
OPEN_INFERENCE: Final = Form("Open Inference Protocol", _JSON, _text, _PLAIN_EVENT)
OLLAMA: Final = Form("Ollama", _JSON, _text, _PLAIN_EVENT, last_line=True)
TGI: Final = Form("TGI", _JSON, _tgi, _PLAIN_EVENT, message_header=True)
MCP: Final = Form("MCP", _JSON, _mcp, _MESSAGE_EVENT)
A2A_JSON_RPC: Final = Form("A2A over JSON-RPC", _JSON, _a2a_json_rpc, _PLAIN_EVENT)
A2A_REST: Final = Form("A2A over HTTP+JSON", _JSON, _a2a_rest, _NAMED_EVENT)

FORMS: Final = (
    OPENAI,
    RESPONSES,
    ANTHROPIC,
    OPEN_INFERENCE,
    OLLAMA,
    TGI,
    MCP,
    A2A_JSON_RPC,
    A2A_REST,
    PROBLEM,
)

# The match that begins first counts, and then the first row. A prefix may precede a path, because
# gateways put services below one.
_PATHS: Final = (
    (OPENAI, rb"chat/completions|deployments/[^/]+/completions"),
    (OPENAI, rb"v1/(?:completions|embeddings)"),
    # Without `v1`, the word may also be the prefix of another service.
    (RESPONSES, rb"v1/responses(?:/.*)?|responses(?:/(?!mcp|generate|message:)[^/]+)?"),
    (ANTHROPIC, rb"v1/messages(?:/count_tokens|/batches(?:/.*)?)?"),
    (OPEN_INFERENCE, rb"v2/(?:models|health|repository|(?:system|cuda)sharedmemory)(?:/.*)?"),
    (OPEN_INFERENCE, rb"(?<=^/)v2|v2/(?:logging|trace/setting)"),
    (OPEN_INFERENCE, rb"v1/models/[^/]+:(?:predict|explain)"),
    (PROBLEM, rb"v1/models/.*"),  # headers decide, even if a model is named `mcp`
    (OLLAMA, rb"api/(?:generate|chat|embed|embeddings|tags|show|ps|version)"),
    (OLLAMA, rb"api/(?:pull|push|create|copy|delete|blobs/[^/]+)"),
    (TGI, rb"generate|generate_stream"),
    (MCP, rb"mcp"),
    (A2A_REST, rb"message:(?:send|stream)|tasks/[^/]+:(?:cancel|subscribe)"),
    (A2A_REST, rb"\.well-known/agent(?:-card)?\.json"),
)
_PATH = re.compile(b"/(?:%b)/?$" % b"|".join([b"(%b)" % path for _, path in _PATHS]))
_HEADERS: Final = {
    b"anthropic-version": ANTHROPIC,
    b"mcp-protocol-version": MCP,
    b"mcp-session-id": MCP,
    b"mcp-method": MCP,
    b"a2a-version": A2A_JSON_RPC,
    b"a2a-extensions": A2A_JSON_RPC,
    b"x-a2a-extensions": A2A_JSON_RPC,
}
TELLING_HEADERS: Final = (*_HEADERS, b"accept", b"content-type")


def form_of(method: bytes, path: bytes, headers: Iterable[tuple[bytes, bytes]]) -> Form:
    """Return the form of errors for a request. The names of `headers` are in lower case."""
    skipped = path.rsplit(b"/", PATH_END_SEGMENTS)[0]
    found = _PATH.search(path, max(len(skipped), len(path) - PATH_END_BYTES))
    by_path = PROBLEM if found is None else _PATHS[(found.lastindex or 0) - 1][0]
    if by_path is not PROBLEM:
        return by_path
    content_type = accept = b""
    for name, value in headers:
        form = _HEADERS.get(name)
        if form is not None:
            is_rest = form is A2A_JSON_RPC and (method != b"POST" or b"/tasks/" in path)
            return A2A_REST if is_rest else form
        if name == b"content-type":
            content_type = value
        elif name == b"accept":
            accept = value
    return _form_of_post(path, content_type.lower(), accept) if method == b"POST" else PROBLEM


def _form_of_post(path: bytes, content_type: bytes, accept: bytes) -> Form:
    if content_type.startswith(b"application/a2a+json"):
        return A2A_REST
    if not content_type.startswith(_JSON):
        return PROBLEM
    if b"text/event-stream" in accept and _JSON in accept and not path.startswith(b"/v1/"):
        return MCP  # `initialize` has no MCP header yet, but it must accept these two types
    return TGI if path == b"/" else PROBLEM  # TGI clients post to the address of the server itself
