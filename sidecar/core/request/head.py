"""The request head, and the functions that read attributes such as the model from it.

In production, only the proxy creates a `RequestHead`, from one strict parse. The request for the
upstream is written from the same fields, so what was checked is what is sent. Policies also check
received header lines that are not forwarded. If a policy needs the model from the body, the proxy
reads it before the decision (`model_in_body.py`) and stores it here.
"""

from dataclasses import dataclass

from sidecar.core.request.parent_decision import UNCHECKED, ParentClaim

Header = tuple[bytes, bytes]  # name in lower case, value without surrounding white space
WEBSOCKET_LINE: Header = (b"upgrade", b"websocket")
WEBSOCKET_MODELS = "each message of a WebSocket can name another model"


@dataclass(slots=True)  # not frozen: that triples the cost of making one per request
class RequestHead:
    """Request line and headers.

    Attributes:
        method: Method in upper case.
        target: Path and query as received.
        path: The target up to the first `?`.
        headers: Headers that are forwarded, one entry for each line, in order of arrival.
        model: Model that the body names; empty if it cannot be determined; None if the policy does
            not need it or the request has no body.
        parent: Parent decision that the request claims, once its token was checked.
        removed: Received lines that are not forwarded unchanged, such as `transfer-encoding`, in
            order of arrival. Policies check them, too.
        has_body: Whether a body follows the head.
        model_problem: Why the body names no certain model, for the client: a phrase that follows
            "the model can't be determined: ". Empty if the body was not read or names a model.
        annotations: What the configuration adds to the record of the decision, as (name, value).
        raw: The received bytes, until the request is decided; empty if unknown.
        is_websocket: Whether the request is a WebSocket handshake, for this or another proxy.
            Its messages are not read, and each of them can name any model.
    """

    method: bytes
    target: bytes
    path: bytes
    headers: tuple[Header, ...]
    model: bytes | None = None
    parent: ParentClaim = UNCHECKED
    removed: tuple[Header, ...] = ()
    has_body: bool = True
    model_problem: str = ""
    annotations: tuple[tuple[str, str], ...] = ()
    raw: bytes = b""
    is_websocket: bool = False


def single_value(headers: tuple[Header, ...], name: bytes) -> bytes | None:
    """Return the value of a header, or None if it is absent or ambiguous.

    The value is clear if exactly one line has this name, treating `_` as `-` like many
    applications, and if the value is ASCII text without a comma. A comma may come from an
    intermediary that joined several lines.
    """
    folded = name.replace(b"_", b"-")
    lines = [line for line in headers if line[0].replace(b"_", b"-") == folded]
    if len(lines) != 1 or lines[0][0] != name:
        return None
    value = lines[0][1]
    return value if value.isascii() and b"," not in value and value else None


def model_of(head: RequestHead, name: bytes | None) -> bytes:
    """Return the model of a request, or an empty name if it cannot be determined.

    If both header and body name a model, they must agree.

    Args:
        head: The request head.
        name: Header that names the model according to the signed route table, or None.
    """
    in_header = b"" if name is None else single_value(head.headers, name) or b""
    in_body = head.model
    if in_body is None or in_header == in_body:
        return in_header
    return b"" if in_header or (name is not None and _has_header(head.headers, name)) else in_body


def certain_model(head: RequestHead, name: bytes | None) -> bytes:
    """Return the model that halts and budgets rely on: as `model_of`, but none for a WebSocket."""
    return b"" if head.is_websocket else model_of(head, name)


def has_model_conflict(head: RequestHead, name: bytes | None) -> bool:
    """Return whether header and body name different models."""
    if not head.model or name is None:
        return False
    in_header = single_value(head.headers, name)
    return in_header is not None and in_header != head.model


def has_no_model(head: RequestHead, name: bytes | None) -> bool:
    """Return whether a request certainly names no model: it has neither a body nor the header."""
    if head.has_body or head.model is not None or head.is_websocket:
        return False
    return name is None or not _has_header(head.headers, name)


def unknown_model_reason(head: RequestHead, name: bytes | None) -> str:
    """Return why the model of a request cannot be determined, for the client.

    Args:
        head: A request head for which `certain_model` returns an empty name.
        name: Header that names the model, or None.
    """
    if head.is_websocket:
        return WEBSOCKET_MODELS
    if name is not None and _has_header(head.headers, name):
        if single_value(head.headers, name) is None:
            return f"the header {name.decode()} occurs twice, or its value is not a single name"
        return head.model_problem or "the header and the body do not name the same model"
    if head.model is not None:
        return head.model_problem or "the body does not name a model"
    if name is not None:
        return f"there is no header {name.decode()}"
    return "neither the policy nor the route table says where a request names its model"


def _has_header(headers: tuple[Header, ...], name: bytes) -> bool:
    folded = name.replace(b"_", b"-")
    return any(line[0].replace(b"_", b"-") == folded for line in headers)
