"""Responses that the proxy makes itself: denials and upstream errors, as problem+json.

* Their text comes from the reason table, the snapshot, and the message that the signed policy sets.
  They repeat nothing of the request, and tell nothing about peers, keys or prompts.
* OpenAI clients can read them: `error` is an extension member in their format.
* `retry-after` depends on the decision ID, so clients don't all return in the same second.

Source: RFC 9457; RFC 9110 section 10.2.3.
"""

import zlib
from email.utils import formatdate

import msgspec

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import Now
from sidecar.core.reason import Reason
from sidecar.proxy.http1 import serializer
from sidecar.proxy.http1.request_parser import METHODS

RETRY_AFTER_S = 1
RETRY_JITTER_S = 2
RETRY_AFTER_MAX_S = 30

# Reasons that lie with the upstream. The response says so, because the gate did not deny anything.
UPSTREAM_REASONS = frozenset(
    {Reason.UPSTREAM_UNREACHABLE, Reason.UPSTREAM_INVALID, Reason.UPSTREAM_TIMEOUT}
)
METHODS_HEADER = b"allow: " + b", ".join(sorted(METHODS)) + b"\r\n"

_encode = msgspec.json.Encoder().encode


def retry_after_s(decision_id: str | None) -> int:
    """Return the seconds after which a client should retry; the same for the same decision."""
    jitter = zlib.crc32((decision_id or "").encode()) % RETRY_JITTER_S
    return min(RETRY_AFTER_S + jitter, RETRY_AFTER_MAX_S)


def problem(
    reason: Reason,
    snapshot: Snapshot,
    decision_id: str | None,
    now: Now,
    message: str = "",
    status: int = 0,
) -> bytes:
    """Return the JSON body of a response.

    Args:
        reason: Why the request failed.
        snapshot: The snapshot that the decision was based on.
        decision_id: The ID of the audit record, or None if there is none.
        now: The current time.
        message: The message that the policy sets for this reason, or "".
        status: The status of the response, if it is not that of the reason.
    """
    ending = f": {message}" if message else "."
    is_upstream = reason in UPSTREAM_REASONS
    start = "The upstream failed" if is_upstream else "Denied by epochgate"
    return _encode(
        {
            "type": reason.urn,
            "title": reason.title,
            "status": status or reason.status,
            "detail": f"{start}: {reason.slug} ({reason.code}){ending}",
            "instance": f"urn:epochgate:decision:{decision_id}" if decision_id else None,
            "reason": reason.code,
            "state": snapshot.state(now).value,
            "retryable": reason.retryable,
            "causes": [fault.code for fault in snapshot.faults],
            "validation": reason.validation,
            "epoch": snapshot.epoch.seq if snapshot.epoch else None,
            "error": {
                "message": f"{start}: {reason.title} ({reason.code})" + (ending if message else ""),
                "type": "upstream_error" if is_upstream else "governance_denial",
                "code": reason.code,
                "param": None,
            },
        }
    )


def encode_reply(
    reason: Reason,
    snapshot: Snapshot,
    decision_id: str | None,
    now: Now,
    method: bytes | None,
    *,
    keep_alive: bool,
    receipt: bytes = b"",
    message: str = "",
    token_header: bytes = b"",
) -> bytes:
    """Return a complete response.

    Args:
        reason: Why the request failed.
        snapshot: The snapshot that the decision was based on.
        decision_id: The ID of the audit record, or None if there is none.
        now: The current time.
        method: The method of the request, or None if it could not be parsed.
        keep_alive: Whether the client can reuse the connection.
        receipt: Log name, index and hash of the audit record, or b"".
        message: The message that the policy sets for this reason, or "".
        token_header: The header line with the token for the next gate, or b"".
    """
    body = b"" if method == b"OPTIONS" else problem(reason, snapshot, decision_id, now, message)
    lines = [
        serializer.status_line(reason.status),
        b"content-type: application/problem+json\r\n" if body else b"",
        b"content-length: %d\r\n" % len(body),
        b"cache-control: no-store\r\n",
        f"date: {formatdate(now.wall / 1000, usegmt=True)}\r\n".encode(),
        denial_headers(reason, snapshot, decision_id),
        METHODS_HEADER if reason is Reason.METHOD_NOT_ALLOWED else b"",
        receipt_header(receipt),
        token_header,
        b"" if keep_alive else serializer.CLOSE,
        b"\r\n",
        b"" if method == b"HEAD" else body,
    ]
    return b"".join(lines)


def receipt_header(receipt: bytes) -> bytes:
    """Return the header line with a receipt, or b"" without one."""
    return b"x-epochgate-receipt: " + receipt + b"\r\n" if receipt else b""


def denial_headers(reason: Reason, snapshot: Snapshot, decision_id: str | None) -> bytes:
    """Return the header lines that say why a request failed, and whether to try it again."""
    origin = b"upstream" if reason in UPSTREAM_REASONS else b"gate"
    lines = [b"x-epochgate-origin: " + origin + b"\r\n"]
    lines.append(f"x-epochgate-decision: deny\r\nx-epochgate-reason: {reason.code}\r\n".encode())
    if decision_id:
        lines.append(f"x-epochgate-decision-id: {decision_id}\r\n".encode())
    if snapshot.epoch:
        lines.append(f"x-epochgate-epoch: {snapshot.epoch.seq}\r\n".encode())
    if reason.retryable:
        lines.append(b"retry-after: %d\r\n" % retry_after_s(decision_id))
    lines.append(b"x-should-retry: %b\r\n" % (b"true" if reason.retryable else b"false"))
    return b"".join(lines)


def encode_error_event(
    reason: Reason, snapshot: Snapshot, decision_id: str | None, now: Now
) -> bytes:
    """Return the last event of a stream that was cut. It contains the same JSON as a denial."""
    body = problem(reason, snapshot, decision_id, now)
    return b"event: error\ndata: " + body + b"\n\n"
