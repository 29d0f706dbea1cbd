"""Asks the kernel what a socket has not delivered yet, and makes it discard these bytes.

The kernel goes on sending after a socket was closed, also when its process has ended. With a linger
time of 0, it discards the bytes instead, and resets the connection.

Source: socket(7), SO_LINGER; tcp(7), SIOCOUTQ; getsockopt(2) of macOS, SO_NWRITE.
"""

import fcntl
import socket
import struct
import sys
import termios
from contextlib import suppress
from typing import Any

RESET_ON_CLOSE = struct.pack("ii", 1, 0)
SEND_ON_CLOSE = struct.pack("ii", 0, 0)

_INT = struct.Struct("i")
_ROOM = bytes(_INT.size)
_SO_NWRITE = 0x1024
_IS_MACOS = sys.platform == "darwin"


def queued_bytes(sock: Any) -> int | None:  # noqa: ANN401 (each event loop has its own class)
    """Return how many bytes the other side has not acknowledged; None if that is unknown."""
    try:
        if _IS_MACOS:
            return int(sock.getsockopt(socket.SOL_SOCKET, _SO_NWRITE))
        return int(_INT.unpack(fcntl.ioctl(sock.fileno(), termios.TIOCOUTQ, _ROOM))[0])
    except (OSError, ValueError):  # the socket is closed
        return None


def set_linger(sock: Any, linger: bytes) -> None:  # noqa: ANN401 (see above)
    """Choose what closing the socket does: `RESET_ON_CLOSE` or `SEND_ON_CLOSE`."""
    with suppress(OSError):  # macOS refuses options after the other side has reset the connection
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
