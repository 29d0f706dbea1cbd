"""Gives a service with HTTP/1.1 the same window as one with HTTP/2, by reading less at a time.

The side of the client pauses the service as soon as payload waits. Until then the event loop would
read up to 256 kB, which many streams together cannot keep within the memory budget.
"""

import asyncio
from collections.abc import Callable
from typing import Any

_BUFFER = memoryview(bytearray(256 * 1024))  # each read is copied out of it at once


class LimitedReads(asyncio.BufferedProtocol):
    """Stands between a transport that is reading and its protocol, from now on.

    Args:
        transport: The transport.
        max_bytes: Returns how much may be read now.
    """

    def __init__(self, transport: asyncio.Transport, max_bytes: Callable[[], int]) -> None:
        self._protocol: Any = transport.get_protocol()
        self._max_bytes = max_bytes
        transport.pause_reading()  # uvloop chooses how to read only when it begins to read
        transport.set_protocol(self)
        transport.resume_reading()

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002 (asyncio's)
        """Return room for the next read."""
        return _BUFFER[: self._max_bytes()]

    def buffer_updated(self, nbytes: int) -> None:
        """Pass on what was read."""
        self._protocol.data_received(_BUFFER[:nbytes].tobytes())

    def eof_received(self) -> bool:
        """Pass on the event."""
        return bool(self._protocol.eof_received())

    def connection_lost(self, exc: Exception | None) -> None:
        """Pass on the event."""
        self._protocol.connection_lost(exc)

    def pause_writing(self) -> None:
        """Pass on the event."""
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Pass on the event."""
        self._protocol.resume_writing()
