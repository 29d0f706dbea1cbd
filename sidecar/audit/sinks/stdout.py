"""Sink of kind stdout: one line per record on the standard output of the process.

    {"event":"audit","log":"epochgate/prod/chat-0a1b","record":{...}}

The event loop writes the log lines of the process to the same descriptor. The sink therefore never
fills a pipe: it leaves room for log lines, so a stopped reader stops this sink but not the
requests. Each write contains only whole lines, so log lines cannot split them.

Source: pipe(7); unix(7).
"""

import asyncio
import fcntl
import os
import select
import stat
import struct
import termios
from collections.abc import Iterator, Sequence

from sidecar.audit.sinks.exporter import Thread
from sidecar.audit.sinks.feed import Entry
from sidecar.core import canonical

POLL_S = 0.02
PIECE_BYTES = 16 * 1024
STDOUT = 1


class StandardOutput:
    """Writes records as lines.

    Args:
        thread: Runs writes, which may block in rare cases.
        descriptor: The descriptor to write to.
    """

    def __init__(self, thread: Thread, descriptor: int = STDOUT) -> None:
        self._thread = thread
        self._descriptor = descriptor
        self._is_pipe = stat.S_ISFIFO(os.fstat(descriptor).st_mode)

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Write records; see `Exporter.send`. Waits while nothing reads the output."""
        begin = b'{"event":"audit","log":' + canonical.encode(log) + b',"record":'
        lines = (begin + entry.line + b"}\n" for entry in entries)
        for piece in _join_lines(lines, PIECE_BYTES):
            await self._wait_for_room(len(piece))
            await self._thread(lambda piece=piece: self._write(piece))  # type: ignore[misc]
        return 0

    async def _wait_for_room(self, size: int) -> None:
        while not self._has_room(size):  # noqa: ASYNC110 (nobody tells that a pipe was read)
            await asyncio.sleep(POLL_S)

    def _has_room(self, size: int) -> bool:
        if not self._is_pipe:
            # Linux reports a socket as writable while three quarters of its buffer are free.
            return bool(select.select([], [self._descriptor], [], 0)[1])
        if not hasattr(fcntl, "F_GETPIPE_SZ"):
            # macOS does not tell the capacity. The size of its pipes is the number of unread bytes.
            return os.fstat(self._descriptor).st_size == 0
        unread = struct.unpack("i", fcntl.ioctl(self._descriptor, termios.FIONREAD, b"\0" * 4))[0]
        capacity: int = fcntl.fcntl(self._descriptor, fcntl.F_GETPIPE_SZ)
        # A pipe consists of pages, and short writes leave some of them half empty. One quarter for
        # unread data and one for the new piece are therefore safe.
        return unread == 0 or (unread <= capacity // 4 and size <= capacity // 4)

    def _write(self, piece: bytes) -> None:
        view = memoryview(piece)
        while view:
            view = view[os.write(self._descriptor, view) :]

    async def close(self) -> None:
        """Do nothing: the descriptor belongs to the process."""


def _join_lines(lines: Iterator[bytes], size: int) -> Iterator[bytes]:
    """Join whole lines up to a size. A longer line is returned alone."""
    piece = b""
    for line in lines:
        if piece and len(piece) + len(line) > size:
            yield piece
            piece = b""
        piece += line
    if piece:
        yield piece
