"""Counts what one HTTP/2 connection holds, and decides which windows its peer gets.

These rules hold for each connection, to a client or to a service:

1. The window of the connection opens for all payload that arrives, whatever becomes of it. So a
   stream that nobody reads cannot stop another one.
2. The window of a stream opens only for payload that was passed on. So its sender is never more
   than one window ahead, and has at least half a window whenever the gate waits for payload.
3. All streams have a window of the same size, which `memory_budget.py` chooses. The peer learns of
   a smaller size before the window of the connection opens again. A larger size follows at a tick.

Source: RFC 9113 sections 5.2 and 6.9.
"""

from typing import Final, final

from sidecar.gate.proxy.http2.frames import FIRST_WINDOW
from sidecar.gate.proxy.http2.memory_budget import Holder, MemoryBudget

CONNECTION_WINDOW_MAX: Final = 1024 * 1024


@final
class FlowControl:
    """The counters of one connection. Only the methods of this class change them.

    Attributes:
        connection_window: What the peer may still send on all streams together.
        stream_window: The size of the window of each stream, as the peer was last told.
        held_bytes: Payload that was received, but not passed on.
        other_bytes: Payload that waits to be sent, and the memory of streams and of the decoder.
        unread_bytes: Frames that were made since the socket has become full.
    """

    __slots__ = (
        "_budget",
        "_holder",
        "_is_closed",
        "_promised_bytes",
        "_recent_bytes",
        "_stream_count",
        "_written_bytes",
        "connection_window",
        "held_bytes",
        "other_bytes",
        "stream_window",
        "unread_bytes",
    )

    def __init__(self, holder: Holder, budget: MemoryBudget) -> None:
        self._holder = holder
        self._budget = budget
        self._is_closed = False
        self._promised_bytes = self._stream_count = 0  # as the budget knows them
        self._recent_bytes = 0  # received since the last tick
        self._written_bytes = 0  # of the last write, which stays in memory if it fills the socket
        self.connection_window = FIRST_WINDOW
        self.stream_window = budget.stream_window()
        self.held_bytes = self.other_bytes = self.unread_bytes = 0
        budget.holders[holder] = None

    def on_received(self, size: int) -> bool:
        """Count bytes of DATA frames, and return whether they were within the window."""
        self.connection_window -= size
        self._recent_bytes += size
        return self.connection_window >= 0

    def add_held(self, size: int) -> None:
        """Count payload that a stream has accepted, or has passed on if `size` is negative."""
        self.held_bytes += size

    def add_other(self, size: int) -> None:
        """Count other memory, or less of it if `size` is negative."""
        self.other_bytes += size

    def on_unread_frame(self, size: int) -> None:
        """Count a frame that was made although the socket is full."""
        self.unread_bytes += size

    def on_write(self, size: int) -> None:
        """Count a write to a socket that was not full."""
        self._written_bytes = size

    def on_all_written(self) -> None:
        """Note that no frame waits for the socket."""
        self._written_bytes = self.unread_bytes = 0

    def on_tick(self) -> None:
        """Begin another second."""
        self._recent_bytes = 0

    def resize_streams(self, *, may_grow: bool) -> bool:
        """Update `stream_window`, and return whether it has changed. The peer must be told."""
        size = self._budget.stream_window()
        if size == self.stream_window or (size > self.stream_window and not may_grow):
            return False
        self.stream_window = size
        return True

    def open_connection(self) -> int:
        """Open the window of the connection if half of it is used, and return by how much."""
        # A large window is a promise, so it goes only to a peer that needs it.
        more = CONNECTION_WINDOW_MAX - FIRST_WINDOW - self._promised_bytes
        is_large = self._recent_bytes > FIRST_WINDOW // 2 and self._budget.can_promise(more)
        wanted = CONNECTION_WINDOW_MAX if is_large else FIRST_WINDOW
        if wanted <= 2 * self.connection_window:
            return 0
        increment, self.connection_window = wanted - self.connection_window, wanted
        self.charge(self._stream_count)
        return increment

    def charge(self, stream_count: int) -> None:
        """Tell the budget what the connection holds, and what it has promised to take."""
        size = promised = 0
        if self._is_closed:
            stream_count = 0
        else:
            size = self.held_bytes + self.other_bytes + self._written_bytes + self.unread_bytes
            promised = max(self.connection_window - FIRST_WINDOW, 0)
        budget = self._budget
        budget.promised_bytes += promised - self._promised_bytes
        budget.stream_count += stream_count - self._stream_count
        self._promised_bytes, self._stream_count = promised, stream_count
        budget.charge(self._holder, size)

    def enforce_budget(self) -> None:
        """Let the budget end the largest connections if it is exceeded."""
        self._budget.enforce()

    def close(self) -> None:
        """Leave the budget."""
        self._is_closed = True
        self.charge(0)
        self._budget.holders.pop(self._holder, None)
