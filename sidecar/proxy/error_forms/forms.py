"""The table of error forms, and the JSON of a failure in each of them.

Every form contains the members of the problem document, so that a client finds the reason code and
the decision ID whatever it speaks. No form changes the status of a response.

Source: RFC 9457; JSON-RPC 2.0 section 5; the API references of OpenAI, Anthropic, Ollama and TGI;
the Open Inference Protocol; the specifications of MCP and A2A.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import msgspec

from sidecar.core.instant import Now
from sidecar.proxy.error_forms.failure import Failure

Members = dict[str, object]
RequestId = int | str | None

_PROBLEM_JSON: Final = b"application/problem+json"
_JSON: Final = b"application/json"
_NAMED_EVENT: Final = b"event: error\ndata: %b\n\n"
# go-openai takes all lines before `data` for a part of the error's JSON.
_NAME_LAST_EVENT: Final = b"data: %b\nevent: error\n\n"
_PLAIN_EVENT: Final = b"data: %b\n\n"
# MCP clients ignore events of other names.
_MESSAGE_EVENT: Final = b"event: message\ndata: %b\n\n"

_ANTHROPIC_TYPES: Final = {403: "permission_error", 413: "request_too_large", 504: "timeout_error"}
_RPC_STATUSES: Final = {
    403: "PERMISSION_DENIED", 408: "DEADLINE_EXCEEDED", 501: "UNIMPLEMENTED", 502: "UNAVAILABLE",
    503: "UNAVAILABLE", 504: "DEADLINE_EXCEEDED",
}  # fmt: skip
_SERVER_ERROR: Final = 500

_encode = msgspec.json.Encoder().encode


@dataclass(frozen=True, slots=True)
class Form:
    """How the clients of one protocol expect an error.

    Attributes:
        name: The name of the protocol.
        content_type: The content type of a response.
        shape: Turns the members of the problem document into those of this form.
        event: The last server-sent event of a stream; `%b` stands for the JSON.
        message_header: Whether `x-error-message` repeats the text of the error.
        last_line: Whether a stream of newline-delimited JSON can end with an error.
    """

    name: str
    content_type: bytes
    shape: Callable[[Failure, Members, RequestId], Members]
    event: bytes
    message_header: bool = False
    last_line: bool = False


def _kind(failure: Failure) -> str:
    return "upstream_error" if failure.is_upstream else "governance_denial"


def _openai(failure: Failure, problem: Members, _id: RequestId) -> Members:
    code = failure.reason.code
    error = {"message": failure.text, "type": _kind(failure), "code": code, "param": None}
    return {"error": error, **problem}


def _anthropic(failure: Failure, problem: Members, _id: RequestId) -> Members:
    status = failure.reason.status
    other = "api_error" if status >= _SERVER_ERROR else "invalid_request_error"
    kind = _ANTHROPIC_TYPES.get(status, other)
    error = {"type": kind, "message": failure.text, "code": failure.reason.code}
    return {"error": error, **problem, "type": "error"}


def _text(failure: Failure, problem: Members, _id: RequestId) -> Members:
    return {"error": failure.text, **problem}


def _tgi(failure: Failure, problem: Members, _id: RequestId) -> Members:
    return {"error": failure.text, "error_type": _kind(failure), **problem}


def _json_rpc(failure: Failure, problem: Members, request_id: RequestId) -> Members:
    # The status serves as code, because MCP and A2A give their own meanings to the reserved codes.
    error = {"code": problem["status"], "message": failure.text, "data": problem}
    return {"jsonrpc": "2.0", "id": request_id, "error": error}


def _rpc_status(failure: Failure, problem: Members, _id: RequestId) -> Members:
    name = _RPC_STATUSES.get(failure.reason.status, "INVALID_ARGUMENT")
    error = {"code": problem["status"], "status": name, "message": failure.text, "details": []}
    return {"error": error, **problem}


PROBLEM: Final = Form("other", _PROBLEM_JSON, _openai, _NAMED_EVENT)
OPENAI: Final = Form("OpenAI", _PROBLEM_JSON, _openai, _NAME_LAST_EVENT)
ANTHROPIC: Final = Form("Anthropic", _JSON, _anthropic, _NAMED_EVENT)
OPEN_INFERENCE: Final = Form("Open Inference Protocol", _JSON, _text, _PLAIN_EVENT)
OLLAMA: Final = Form("Ollama", _JSON, _text, _PLAIN_EVENT, last_line=True)
TGI: Final = Form("TGI", _JSON, _tgi, _PLAIN_EVENT, message_header=True)
MCP: Final = Form("MCP", _JSON, _json_rpc, _MESSAGE_EVENT)
A2A_JSON_RPC: Final = Form("A2A over JSON-RPC", _JSON, _json_rpc, _PLAIN_EVENT)
A2A_REST: Final = Form("A2A over HTTP+JSON", _JSON, _rpc_status, _NAMED_EVENT)

FORMS: Final = (
    OPENAI, ANTHROPIC, OPEN_INFERENCE, OLLAMA, TGI, MCP, A2A_JSON_RPC, A2A_REST, PROBLEM,
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Caller:
    """What an error has to match of a request.

    Attributes:
        form: The form of the request's protocol.
        request_id: The ID of a JSON-RPC request, or None if it has none or the ID is not known.
    """

    form: Form
    request_id: RequestId = None


UNKNOWN_CALLER: Final = Caller(PROBLEM)


def encode_body(
    failure: Failure, caller: Caller, decision_id: str | None, now: Now, status: int = 0
) -> bytes:
    """Return the JSON of a failure, on one line.

    Args:
        failure: Why the request failed.
        caller: The form and the request ID.
        decision_id: The ID of the audit record, or None if there is none.
        now: The current time.
        status: The status of the response, if it is not that of the reason.
    """
    reason, snapshot = failure.reason, failure.snapshot
    problem: Members = {
        "type": reason.urn,
        "title": failure.title,
        "status": status or reason.status,
        "detail": failure.detail,
        "instance": f"urn:epochgate:decision:{decision_id}" if decision_id else None,
        "reason": reason.code,
        "state": snapshot.state(now).value,
        "retryable": failure.retryable,
        "causes": [fault.code for fault in snapshot.faults],
        "validation": reason.validation,
        "epoch": snapshot.epoch.seq if snapshot.epoch else None,
    }
    return _encode(caller.form.shape(failure, problem, caller.request_id))
