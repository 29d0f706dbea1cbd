"""Writes to a client connection, and closes it so that the client gets the whole response.

* To close a connection, the proxy closes its own side first and discards what the client still
  sends. If it closed both sides at once, the kernel would reset the connection, and the client
  could lose the end of the response.
* An unread response keeps the connection open as long as the client reads at the minimum data rate.
* If there are too many connections, a new one gets a reply with the reason, or is closed without
  one (`connection_limit.py`).

Source: RFC 9112 section 9.
"""

import asyncio
import select
from typing import Any

from sidecar.core.decision.gate import Denial
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.proxy import mirror, send_queue
from sidecar.gate.proxy.connection_limit import Admission
from sidecar.gate.proxy.context import Outcome, ProxyContext
from sidecar.gate.proxy.error_forms.caller import caller_of_refused
from sidecar.gate.proxy.http1 import request_mark
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.min_data_rate import MinDataRate

DISCARD_MAX_BYTES = 64 * 1024
TRACEPARENT_BYTES = 55  # version, trace ID, span ID and flags

_CLOSED_BY_CLIENT: int = getattr(select, "POLLRDHUP", select.POLLHUP)  # Linux, or macOS


class LingeringClose(asyncio.Protocol):
    """The part of `DownstreamConnection` that writes and closes.

    Args:
        context: Shared by all connections.

    Attributes:
        deadline: Boot time of the next timeout, or 0.
        eof: Whether the client has closed its side.
        write_full: Whether the write buffer is full, because the client reads too slowly.
    """

    __slots__ = (
        "_context", "_data_rate", "_discarded", "_ending", "_transport", "deadline", "eof",
        "write_full",
    )  # fmt: skip

    def __init__(self, context: ProxyContext) -> None:
        self._context = context
        self._transport: asyncio.Transport
        self._discarded = 0
        self._ending = False  # no more requests are read; what still arrives is discarded
        self._data_rate = MinDataRate(context.limits.progress_bytes, context.timeouts.unread_ms)
        self.deadline = 0
        self.eof = False
        self.write_full = False

    @property
    def is_ending(self) -> bool:
        """Whether the proxy's side is closed, but the client may still read the response."""
        return self._ending and not self._transport.is_closing()

    def write(self, data: bytes) -> None:
        """Send bytes to the client."""
        if self.write_full:
            self._data_rate.add(len(data))
        self._transport.write(data)

    def _inspect_request(self, request: ParsedRequest) -> None:
        """Do what only some configurations need: check the HTTP version, add annotations.

        Raises:
            ProtocolError: The connection can't carry responses to HTTP/1.0 requests.
        """
        context = self._context
        if request.minor == 0 and not context.inbound.can_reset:
            raise ProtocolError(Reason.VERSION_UNSUPPORTED, "the client could not detect a cut")
        if context.client_addresses.is_used:
            context.client_addresses.add_to(request, self._transport)
        if context.records_traceparent and request.trace is not None:
            # The parser has checked the header. Later versions may add fields, which are left out.
            lines = request.head.headers + request.head.removed
            value = next(value for name, value in lines if name == b"traceparent")
            request.head.annotations += (("traceparent", value[:TRACEPARENT_BYTES].decode()),)

    def has_unsent_data(self) -> bool:
        """Return whether response bytes wait here. `resume_writing` is called when all are sent."""
        if not self._unsent_bytes:
            return False
        self._transport.set_write_buffer_limits(high=0)
        return True

    def abort(self) -> None:
        """Close the connection at once."""
        self._transport.abort()

    def reset(self) -> None:
        """Reset the connection, so that the client can't mistake a cut response for a whole one."""
        self._ending = True
        sock: Any = self._transport.get_extra_info("socket")
        if sock is not None:
            send_queue.set_linger(sock, send_queue.RESET_ON_CLOSE)
        self._transport.abort()

    def evict(self) -> None:
        """Close this connection, which waits for a request, to make room for a new client."""
        self._ending = True
        self._context.observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        self._transport.abort()

    @property
    def _unsent_bytes(self) -> int:
        """Response bytes that the kernel has not accepted yet."""
        return self._transport.get_write_buffer_size()

    def _undelivered_bytes(self) -> int:
        """Return how many bytes wait for the client, both here and in the kernel."""
        sock: Any = self._transport.get_extra_info("socket")
        return self._unsent_bytes + (send_queue.queued_bytes(sock) or 0)

    def _is_client_gone(self) -> bool:
        """Ask the kernel whether the client has closed the connection."""
        sock: Any = self._transport.get_extra_info("socket")
        if sock is None or sock.fileno() < 0:
            return True
        poll = select.poll()
        poll.register(sock.fileno(), 0 if self._context.half_close else _CLOSED_BY_CLIENT)
        return bool(poll.poll(0))  # poll always reports errors and the end of both sides

    def _refuse(self, admission: Admission) -> None:
        """Close a connection that exceeds the limit, with a reply if there are not too many."""
        self._context.observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        if admission is Admission.DENIED:
            self._deny(Reason.CONNECTION_LIMIT)
        else:
            self._ending = True
            self._transport.abort()

    def _deny(self, reason: Reason, received: bytes = b"") -> None:
        """Reply without an exchange: to a malformed request head, or to one connection too many."""
        context = self._context
        now = context.clock()
        denial = Denial(reason, context.gate.snapshot)
        head = request_mark.refused_head(received, mirror.MARK if context.inbound.is_mirror else ())
        decision_id = context.recorder.record_decision(denial, head, None, now)
        caller = caller_of_refused(received)
        reply = context.encode_local_reply(
            denial, decision_id, now, None, keep=False, caller=caller
        )
        self._transport.write(reply)
        outcome: Outcome = "mirrored" if context.inbound.is_mirror else "deny"
        context.observer.on_request_end(outcome, reason, reason.status, 0, 0, 0)
        self._close_gracefully(now)

    def _close_gracefully(self, now: Now) -> None:
        """Close the proxy's side, and give the client time to read the rest and close its own."""
        self._ending = True
        if self._transport.is_closing():
            return
        if self.eof and not self._unsent_bytes:
            self._transport.close()
            return
        try:
            self._transport.write_eof()
        except OSError:  # the client has reset the connection, which asyncio has not reported yet
            self._transport.abort()
            return
        self._data_rate.begin(self._undelivered_bytes() if self._unsent_bytes else 0, now)
        self._set_deadline(now, self._context.timeouts.linger_ms)

    def _discard(self, size: int) -> None:
        if self._context.inbound.is_mirror:
            # A mirror answers each request before its body has arrived. After a reset, the proxy
            # that sends the copies would take the mirror for failed. `timeouts.linger` still holds.
            return
        self._discarded += size
        if self._discarded > DISCARD_MAX_BYTES and not self._unsent_bytes:
            self._transport.abort()

    def _linger_again_or_close(self, now: Now) -> None:
        if self._unsent_bytes:
            self._set_deadline(now, self._context.timeouts.linger_ms)
        else:
            self._transport.abort()

    def _set_deadline(self, now: Now, left_ms: int) -> None:
        self.deadline = now.boot + left_ms * NS_PER_MS if left_ms else 0
