"""The answer to an authorization request, before it is encoded for HTTP or gRPC.

* A permit contains all headers for the service, if need be with an empty value. Proxies overwrite
  only the headers that an answer contains, so a client could otherwise set the others itself.
* A denial has the headers and the body of a denial in the path, but its status is always 403.
"""

from collections.abc import Sequence
from typing import NamedTuple

from sidecar.core.decision.gate import Denial, Permit
from sidecar.core.decision.snapshot import CLOSED
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.gate.proxy import local_reply
from sidecar.gate.proxy.context import EXEMPT_HEADERS, ProxyContext
from sidecar.gate.proxy.error_forms.failure import describe
from sidecar.gate.proxy.error_forms.forms import UNKNOWN_CALLER, Caller, encode_body
from sidecar.gate.proxy.http1.header_names import RESERVED

DENIAL_STATUS = 403
# With these two, a client could call the service directly until the lease ends.
NOT_FOR_CLIENT = (b"x-epochgate-not-after", b"x-epochgate-fence")
FOR_SERVICE = (
    b"x-epochgate-decision",
    b"x-epochgate-decision-id",
    b"x-epochgate-epoch",
    b"x-epochgate-token",
    *NOT_FOR_CLIENT,
)

_EMPTY = dict.fromkeys(FOR_SERVICE, b"")
_BODY_HEADERS = b"content-type: %b\r\ncache-control: no-store\r\n"


class Answer(NamedTuple):
    """What the proxy is told.

    Attributes:
        permits: Whether the proxy may forward the request.
        headers: Values by name. A permit has all names of `FOR_SERVICE`.
        body: The body of a denial, in the form of the client's protocol.
        to_remove: Headers of the client that must not reach the service.
    """

    permits: bool
    headers: dict[bytes, bytes]
    body: bytes = b""
    to_remove: Sequence[bytes] = ()


def foreign_names(head: RequestHead) -> list[bytes]:
    """Return the reserved headers of a client that no permit overwrites."""
    names = [
        name
        for name, _ in head.removed
        if name not in _EMPTY and (name.replace(b"_", b"-") + b"-").startswith(RESERVED)
    ]
    return list(dict.fromkeys(names))


def permit(
    context: ProxyContext, decision: Permit, head: RequestHead, decision_id: str, now: Now
) -> Answer:
    """Return the answer for a recorded permit."""
    lines = context.request_headers(decision, head, decision_id, now)
    return _permitting(lines + context.response_headers(decision, decision_id), head)


def exemption(head: RequestHead) -> Answer:
    """Return the answer for an exempt target."""
    return _permitting(EXEMPT_HEADERS, head)


def denial(
    context: ProxyContext, why: Denial, caller: Caller, decision_id: str | None, now: Now
) -> Answer:
    """Return the answer for a denial. `decision_id` is None if there is no record."""
    lines = context.token_header(why.snapshot, decision_id, "deny", now)
    if decision_id is not None:
        lines += local_reply.receipt_header(context.recorder.receipt(decision_id))
    return _denying(why, caller, decision_id, now, lines)


def _permitting(lines: bytes, head: RequestHead) -> Answer:
    headers = _EMPTY | _by_name(lines)
    unused = [name for name, value in headers.items() if not value]
    return Answer(permits=True, headers=headers, to_remove=unused + foreign_names(head))


def _denying(
    why: Denial, caller: Caller, decision_id: str | None, now: Now, lines: bytes
) -> Answer:
    failure, form = describe(why, now), caller.form
    own = local_reply.denial_headers(failure, form, decision_id)
    lines = _BODY_HEADERS % form.content_type + own + lines
    body = encode_body(failure, caller, decision_id, now, DENIAL_STATUS)
    return Answer(permits=False, headers=_by_name(lines), body=body)


def _by_name(lines: bytes) -> dict[bytes, bytes]:
    return dict([line.split(b": ", 1) for line in lines.splitlines()])


# The answer if even a denial cannot be made. It needs nothing that could fail at that time.
LAST_RESORT = _denying(
    Denial(Reason.INTERNAL_ERROR, CLOSED),
    UNKNOWN_CALLER,
    decision_id=None,
    now=Now(BootNs(0), WallMs(0)),
    lines=b"",
)
