"""Describes for operators how an upstream failed, and decides whether a retry can help.

* The texts quote nothing that the upstream sent, because that may be a part of a model's answer.
* A service that could not be reached, or that closed the connection, may be restarting. A service
  that sent an invalid response has done the work, and would send such a response again.
* After a timeout, the service may still be working. A retry would add the same work to its queue,
  so only requests without a body and without side effects are retryable.
"""

import errno
import os

from sidecar.core.decision.problem import Problem
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.proxy.upstream.connection import RESENDABLE_METHODS

CLOSED_AT_ONCE = "the upstream accepted connections, but closed them before the request was sent"


def connect_error_text(error: OSError, timeout_ms: int) -> str:
    """Return why an attempt to connect has failed."""
    if error.errno is None and isinstance(error, TimeoutError):
        return f"no connection within timeouts.connect ({timeout_ms} ms)"
    if error.errno == errno.ECONNREFUSED:
        return "the connection was refused, so nothing listens at this address"
    return f"connecting failed: {os.strerror(error.errno) if error.errno else error}"


def unreachable(address: Address, detail: str) -> Problem:
    """Return the problem of an upstream to which no connection could be opened."""
    return Problem(detail, address.text)


def invalid(address: Address, error: ProtocolError) -> Problem:
    """Return the problem of a response that the gate refuses."""
    # The decoder of chunks also reads requests, and raises their reasons.
    where = "" if error.reason is Reason.UPSTREAM_INVALID else "the chunked body is invalid: "
    return Problem(where + error.detail, address.text, retryable=False)


def closed(address: Address, *, has_answered: bool, has_head: bool, clean: bool) -> Problem:
    """Return the problem of a connection that ended before the response was complete."""
    if has_head:
        when = "before the end of the response body"
    else:
        when = "before the end of the response head" if has_answered else "without a response"
    return Problem(
        f"the upstream {'closed' if clean else 'reset'} the connection {when}", address.text
    )


def timed_out(address: Address, method: bytes, key: str, limit_ms: int) -> Problem:
    """Return the problem of an upstream that took longer than the limit `timeouts.KEY`."""
    what = {
        "response": "the response did not begin within",
        "stream": "the response paused for longer than",
        "total": "the response was not complete within",
    }[key]
    detail = f"{what} timeouts.{key} ({limit_ms} ms)"
    return Problem(detail, address.text, retryable=method in RESENDABLE_METHODS)
