"""The base of a connection on which the sidecar answers each request itself.

These are the connections of `listen.authz.http`.

* No request is read while the client does not read its answers.
* After the last answer, the sidecar reads on until the client closes the connection or sends
  nothing for `LINGER_S`. Otherwise the kernel would reset the connection, and the client could lose
  the answer.
"""

import asyncio
from abc import ABC, abstractmethod
from contextlib import suppress

LINGER_S = 2.0


class AnsweringConnection(asyncio.Protocol, ABC):
    """Buffers what a client sends. A subclass sets `_transport`, and answers in `_advance`."""

    __slots__ = ("_buffer", "_ending", "_is_waiting", "_timer", "_transport", "_write_full")

    def __init__(self) -> None:
        self._transport: asyncio.Transport
        self._buffer = b""
        self._timer: asyncio.TimerHandle | None = None
        self._is_waiting = False  # for the disk, or for the next turn of the event loop
        self._write_full = False
        self._ending = False

    def close(self) -> None:
        """Close the connection, because the process stops."""
        self._transport.abort()

    def data_received(self, data: bytes) -> None:
        """Process bytes from the client."""
        if self._ending:
            self._linger()
            return
        self._buffer = self._buffer + data if self._buffer else data
        self._advance()

    def eof_received(self) -> bool:
        """Close the connection. A client that closes its side no longer waits for an answer."""
        return False

    def connection_lost(self, error: Exception | None) -> None:  # noqa: ARG002 (asyncio's)
        """Clean up after the connection has closed."""
        self._ending, self._buffer = True, b""
        self._cancel_timer()

    def pause_writing(self) -> None:
        """Answer no more requests, because the client does not read the answers."""
        self._write_full = True

    def resume_writing(self) -> None:
        """Go on, because the client has read the answers."""
        self._write_full = False
        if not self._is_waiting:
            self._resume()

    @abstractmethod
    def _advance(self) -> None:
        """Answer the requests in the buffer, until one of them has to wait."""

    def _let_others_go_first(self) -> None:
        self._is_waiting = True
        asyncio.get_running_loop().call_soon(self._resume)

    def _resume(self) -> None:
        self._is_waiting = False
        if not self._transport.is_closing():
            self._transport.resume_reading()
            self._advance()

    def _end(self) -> None:
        """Close this side of the connection, because the last answer has been written."""
        self._ending, self._buffer = True, b""
        self._linger()
        with suppress(OSError, RuntimeError):  # the client has closed the connection already
            self._transport.resume_reading()
            self._transport.write_eof()

    def _linger(self) -> None:
        self._cancel_timer()
        self._timer = asyncio.get_running_loop().call_later(LINGER_S, self._transport.abort)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
