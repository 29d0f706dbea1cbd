"""Writes to the socket of an upstream itself, so that no byte leaves at an unknown time.

The event loop reads the socket, but never writes to it, because it would send buffered bytes later
without asking. What the kernel does not accept stays here. The user of the wire is asked directly
before each write, and is told directly after it. TLS is a filter above these writes.

The socket discards its send queue when it is closed, so the upstream gets nothing more after a cut,
or after the process was killed. Only an empty queue lets it close without a reset.
"""

import asyncio
import os
import ssl
from typing import Any, Protocol, cast

from sidecar.gate.proxy import send_queue
from sidecar.gate.proxy.tls import failures
from sidecar.gate.proxy.tls.filter import RECORD_BYTES, TlsFilter


class WireUser(Protocol):
    """The protocol on a wire. It gets these calls from the end of the TLS handshake on."""

    def on_wire_open(self, wire: "Wire") -> None:
        """Begin to use the wire."""

    def data_received(self, data: bytes) -> None:
        """Take bytes of the upstream."""

    def may_write(self) -> bool:
        """Return whether the wire may write now. If not, it is aborted."""
        ...

    def on_written(self) -> None:
        """Note that bytes have left. `Wire.is_full` says whether some still wait."""

    def on_wire_closed(self, *, clean: bool) -> None:
        """Note that the connection has ended; `clean`: the upstream closed it without an error."""


class Wire:
    """A connection to an upstream, and its asyncio protocol.

    Args:
        user: Gets the events.
        tls: The TLS state, or None for a plain connection.

    Attributes:
        opened: Is done when the user has got the wire, or has the error that prevented that.
        is_closed: Whether nothing is written or passed on any more.
        is_full: Whether bytes wait here, because the kernel has not accepted them.
        problem: Why TLS has failed, or "".
        transport: Reads the socket. Nothing may be written to it.
        written_bytes: How many bytes the kernel has accepted.
    """

    __slots__ = (
        "_fd",
        "_is_clean",
        "_is_open",
        "_socket",
        "_unsent",
        "_user",
        "_watched_fd",
        "is_closed",
        "is_full",
        "opened",
        "problem",
        "tls",
        "transport",
        "written_bytes",
    )

    def __init__(self, user: WireUser, tls: TlsFilter | None) -> None:
        self._user = user
        self.transport: asyncio.Transport | None = None
        self._socket: Any = None
        self._fd = self._watched_fd = -1
        self._unsent = bytearray()
        self._is_open = self._is_clean = False
        self.tls = tls
        self.opened: asyncio.Future[OSError | None] = asyncio.get_running_loop().create_future()
        self.is_closed = self.is_full = False
        self.problem = ""
        self.written_bytes = 0

    @property
    def unsent_bytes(self) -> int:
        """How many bytes wait here."""
        return len(self._unsent)

    def read_now(self) -> None:
        """Process what has arrived, without waiting for the event loop to report it."""
        try:
            data = os.read(self._fd, RECORD_BYTES)
        except BlockingIOError:
            return
        except OSError:
            self.abort()
            return
        if data:
            self.data_received(data)
        else:
            self.eof_received()

    def write(self, data: bytes) -> None:
        """Write bytes, or keep them until the kernel accepts them."""
        if not self.is_closed:
            self._send(data if self.tls is None else self.tls.encrypt(data))

    def has_delivered(self, position: int) -> bool:
        """Return whether the upstream is known to have the first `position` written bytes."""
        if not position:
            return True
        queued = send_queue.queued_bytes(self._socket)
        if queued is not None and self.written_bytes - queued >= position:
            return True
        return send_queue.has_delivered_all(self._socket)

    def abort(self) -> None:
        """Close at once, and discard all that the upstream has not got."""
        if self.is_closed:
            return
        self._stop()
        transport = self.transport
        if transport is None:
            return
        if not transport.is_closing() and send_queue.has_delivered_all(self._socket):
            # Nothing is left to discard, and many servers log a reset as an error.
            send_queue.set_linger(self._socket, send_queue.SEND_ON_CLOSE)
        transport.abort()

    def cancel(self) -> None:
        """Close while the wire is being opened. uvloop would not call `connection_lost` then."""
        self.abort()
        self.connection_lost(None)

    # Called by asyncio.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Open the wire, or begin the TLS handshake."""
        self.transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        if self.is_closed:
            self.transport.abort()
            return
        self._socket = transport.get_extra_info("socket")
        self._fd = self._socket.fileno()
        send_queue.set_linger(self._socket, send_queue.RESET_ON_CLOSE)
        if self.tls is None:
            self._open()
        else:
            self.data_received(b"")

    def data_received(self, data: bytes) -> None:
        """Pass bytes of the upstream to the user."""
        tls = self.tls
        if self.is_closed:
            return
        if tls is not None:
            data = self._decrypt(tls, data)
        if data and not self.is_closed:
            self._user.data_received(data)
        if tls is not None and tls.has_ended and not self.is_closed:
            self._is_clean = True
            self.abort()

    def eof_received(self) -> bool:
        """Close the connection. With TLS, only close_notify would have been a clean end."""
        self._is_clean = self.tls is None
        self.abort()
        return False

    def connection_lost(self, error: Exception | None) -> None:
        """Tell the user, or whoever waits for the wire to open."""
        self._stop()
        if self._is_open:
            self._is_open = False
            self._user.on_wire_closed(clean=self._is_clean)
        else:
            if self.tls is not None:
                self.problem = self.problem or failures.CLOSED_BY_UPSTREAM
            closed = ConnectionError("the upstream closed the connection at once")
            self._end_opening(error if isinstance(error, OSError) else closed)

    def _decrypt(self, tls: TlsFilter, data: bytes) -> bytes:
        try:
            plain = tls.decrypt(data)
        except ssl.SSLError as error:
            self.problem = failures.of_upstream(error)
            if not self._is_open:
                self._send(tls.encrypt(b""))  # the alert, for the log of the upstream
            self._end_opening(error)
            self.abort()
            return b""
        self._send(tls.encrypt(b""))
        if tls.is_established and not self._is_open and not self.is_closed:
            self._open()
        return plain

    def _open(self) -> None:
        self._is_open = True
        self._end_opening(None)
        self._user.on_wire_open(self)

    def _end_opening(self, error: OSError | None) -> None:
        if not self.opened.done():
            self.opened.set_result(error)

    def _send(self, data: bytes) -> None:
        if self.is_full:
            self._unsent += data
        elif data:
            size = self._write(data)
            if size < len(data) and not self.is_closed:
                self._unsent += memoryview(data)[size:]
                self._watch()
            self._report(size)

    def _on_writable(self) -> None:
        size = self._write(self._unsent)
        del self._unsent[:size]
        if not self._unsent:
            self._unwatch()
        self._report(size)

    def _write(self, data: bytes | bytearray) -> int:
        assert self.transport is not None
        # A transport that is closing may have given its descriptor to another file.
        if self.transport.is_closing() or (self._is_open and not self._user.may_write()):
            self.abort()
        if self.is_closed:
            return 0
        try:
            return os.write(self._fd, data)
        except BlockingIOError:
            return 0
        except OSError:
            self.abort()
            return 0

    def _report(self, size: int) -> None:
        self.written_bytes += size
        if size and self._is_open:
            self._user.on_written()

    def _watch(self) -> None:
        self.is_full = True
        try:
            self._watched_fd = os.dup(self._fd)  # the loop refuses to watch a transport's own
        except OSError:
            self.abort()
            return
        asyncio.get_running_loop().add_writer(self._watched_fd, self._on_writable)

    def _unwatch(self) -> None:
        self.is_full = False
        if self._watched_fd >= 0:
            asyncio.get_running_loop().remove_writer(self._watched_fd)
            os.close(self._watched_fd)
            self._watched_fd = -1

    def _stop(self) -> None:
        self.is_closed = True
        self._unsent = bytearray()
        self._unwatch()
