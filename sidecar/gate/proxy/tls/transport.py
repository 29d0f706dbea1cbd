"""A client connection after its TLS handshake. The protocol above it sees an ordinary transport.

* Bytes are encrypted when they are written, so the buffer of the socket's transport is the only
  one, and its size and limits can be passed on.
* `write_eof` and `close` send close_notify, which tells the client that nothing is missing. `abort`
  never sends it, and nothing does after `withhold_close_notify`.
* The end of the client's data is reported once, whether it is close_notify or the end of the TCP
  stream. Requests have a length of their own, so none can be shortened unnoticed.

Source: RFC 8446 section 6.1; RFC 9112 section 9.8.
"""

# ruff: noqa: ANN401 (each event loop has its own class of transports)

import asyncio
import ssl
from collections.abc import Callable
from typing import Any, Final, final

from sidecar.gate.proxy import send_queue
from sidecar.gate.proxy.tls.filter import TlsFilter

# TLS itself answers some records, such as attempts to renegotiate. A client that asks for such
# answers without end, and reads none, would fill the write buffer.
OWN_ANSWERS_MAX_BYTES: Final = 4096


@final
class TlsTransport(asyncio.Protocol):
    """The protocol of the socket's transport, and the transport of the client's connection.

    Args:
        raw: The transport of the socket.
        tls: The state after the handshake.
        caller: The name that the client has proved, or "".
        protocol: Gets the plain text.
        on_damaged: Is called if the client violates TLS; without an error, if TLS itself has had to
            answer too often.
        on_closed: Is called when the connection has closed.
    """

    def __init__(
        self,
        raw: Any,
        tls: TlsFilter,
        caller: str,
        protocol: Any,
        on_damaged: Callable[["TlsTransport", ssl.SSLError | None], None],
        on_closed: Callable[["TlsTransport"], None],
    ) -> None:
        self._on_damaged = on_damaged
        self._on_closed = on_closed
        self._raw = raw
        self._tls = tls
        self._caller = caller
        self._protocol = protocol
        self._own_answer_bytes = 0
        self._can_write = True
        self._sends_close_notify = True
        self._is_paused = False
        self._has_eof = False
        self._has_reported_eof = False

    def begin(self, data: bytes, *, has_eof: bool) -> None:
        """Start the protocol, and pass on what has arrived with the end of the handshake."""
        self._has_eof = has_eof or self._tls.has_ended
        self._raw.set_protocol(self)
        self._protocol.connection_made(self)
        if data and not self._raw.is_closing():
            self._protocol.data_received(data)
        self._report_eof()

    # Called by asyncio.

    def data_received(self, data: bytes) -> None:
        """Pass on the plain text."""
        tls = self._tls
        try:
            plain = tls.decrypt(data)
        except ssl.SSLError as error:
            self._fail(error)
            return
        answer = tls.encrypt(b"")
        if answer and self._can_write:
            self._raw.write(answer)
            self._own_answer_bytes += len(answer)
            if self._own_answer_bytes > OWN_ANSWERS_MAX_BYTES:
                self._fail(None)
                return
        if plain:
            self._protocol.data_received(plain)
        if tls.has_ended:
            self.eof_received()

    def eof_received(self) -> bool:
        """Report the end of the client's data. The protocol decides whether the socket closes."""
        self._has_eof = True
        self._report_eof()
        return True

    def connection_lost(self, error: Exception | None) -> None:
        """Tell the protocol that the connection has closed."""
        self._can_write = False
        self._on_closed(self)
        protocol, self._protocol = self._protocol, asyncio.Protocol()  # ends the reference cycle
        protocol.connection_lost(error)

    def pause_writing(self) -> None:
        """Tell the protocol that the write buffer is full."""
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Tell the protocol that the write buffer has room again."""
        self._protocol.resume_writing()

    # Called by the protocol.

    def write(self, data: bytes) -> None:
        """Send bytes to the client."""
        if self._can_write and data:
            self._own_answer_bytes = 0
            self._raw.write(self._tls.encrypt(data))

    def withhold_close_notify(self) -> None:
        """Let the client see that the data is incomplete, however the connection is closed."""
        self._sends_close_notify = False

    def write_eof(self) -> None:
        """Close this side, after the bytes that wait."""
        self._end_writing()
        self._raw.write_eof()

    def close(self) -> None:
        """Close the connection, after the bytes that wait."""
        self._end_writing()
        self._raw.close()

    def abort(self) -> None:
        """Close the connection at once."""
        self._can_write = False
        self._raw.abort()

    def reset(self) -> None:
        """Close the connection at once, and discard what the kernel has not delivered."""
        if not self._raw.is_closing():
            send_queue.set_linger(self._raw.get_extra_info("socket"), send_queue.RESET_ON_CLOSE)
        self.abort()

    def is_closing(self) -> bool:
        """Return whether the connection is closing or closed."""
        return bool(self._raw.is_closing())

    def pause_reading(self) -> None:
        """Pass on no data until `resume_reading`."""
        self._is_paused = True
        self._raw.pause_reading()

    def resume_reading(self) -> None:
        """Pass on data again."""
        self._is_paused = False
        if self._has_eof:
            asyncio.get_running_loop().call_soon(self._report_eof)
        self._raw.resume_reading()

    def get_write_buffer_size(self) -> int:
        """Return how many encrypted bytes the kernel has not accepted yet."""
        return int(self._raw.get_write_buffer_size())

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set the sizes at which writing pauses and resumes."""
        self._raw.set_write_buffer_limits(high=high, low=low)

    def get_extra_info(self, name: str, default: object = None) -> Any:
        """Return `alpn`, `caller`, or what the transport of the socket knows."""
        if name == "caller":
            return self._caller
        return self._tls.alpn if name == "alpn" else self._raw.get_extra_info(name, default)

    def get_protocol(self) -> Any:
        """Return the protocol that gets the plain text."""
        return self._protocol

    def set_protocol(self, protocol: Any) -> None:
        """Give the plain text to another protocol from now on."""
        self._protocol = protocol

    def _report_eof(self) -> None:
        # A protocol that has paused still holds data, and must not learn of the end before that.
        waits = self._is_paused or self._has_reported_eof or self._raw.is_closing()
        if self._has_eof and not waits:
            self._has_reported_eof = True
            if not self._protocol.eof_received():
                self.close()

    def _end_writing(self) -> None:
        if self._can_write and self._sends_close_notify and not self._raw.is_closing():
            self._raw.write(self._tls.close_notify())
        self._can_write = False

    def _fail(self, error: ssl.SSLError | None) -> None:
        self._on_damaged(self, error)
        if self._can_write:
            self._raw.write(self._tls.encrypt(b""))  # the alert
        self.abort()
