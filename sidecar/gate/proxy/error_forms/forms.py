"""Writes a failure as JSON, in one of the forms of the table in `fence/protocols.py`.

Source: RFC 9457.
"""

from dataclasses import dataclass
from typing import Final

import msgspec

from sidecar.core.instant import Now
from sidecar.fence.protocols import PROBLEM, Error, Form, Members, RequestId
from sidecar.gate.proxy.error_forms.failure import Failure

_encode = msgspec.json.Encoder().encode


@dataclass(slots=True)  # not frozen, because frozen dataclasses take longer to create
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
    failure: Failure,
    caller: Caller,
    decision_id: str | None,
    now: Now,
    status: int = 0,
    *,
    is_event: bool = False,
) -> bytes:
    """Return the JSON of a failure, on one line.

    Args:
        failure: Why the request failed.
        caller: The form and the request ID.
        decision_id: The ID of the audit record, or None if there is none.
        now: The current time.
        status: The status of the response, if it is not that of the reason.
        is_event: Whether the JSON is the last event of a stream.
    """
    reason, snapshot = failure.reason, failure.snapshot
    status = status or reason.status
    problem: Members = {
        "type": reason.urn,
        "title": failure.title,
        "status": status,
        "detail": failure.detail,
        "instance": f"urn:epochgate:decision:{decision_id}" if decision_id else None,
        "reason": reason.code,
        "cause": (failure.cause or reason).code,
        "state": snapshot.state(now).value,
        "retryable": failure.retryable,
        "causes": [fault.code for fault in snapshot.faults],
        "validation": reason.validation,
        "epoch": snapshot.epoch.seq if snapshot.epoch else None,
    }
    kind = "upstream_error" if failure.is_upstream else "governance_denial"
    error = Error(problem, status, failure.text, reason.code, kind, caller.request_id)
    event_shape = caller.form.event_shape if is_event else None
    return _encode((event_shape or caller.form.shape)(error))
