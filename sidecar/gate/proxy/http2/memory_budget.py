"""Limits the memory that all HTTP/2 connections of a process hold together.

* While at most half of the budget is used, each stream has the largest window.
* From then on, the streams share what is still free, so their windows become smaller as the budget
  fills. A window never becomes zero, so a stream whose receiver reads always goes on.
* The window of a whole connection is large only if the budget could take all of it.
* If the budget is exceeded nevertheless, the connections that hold most are ended. Heads, bodies
  that are buffered for a decision, and peers that ignore a smaller window can cause that.
"""

from abc import abstractmethod
from collections.abc import Callable  # noqa: TC003
from typing import Final, final

STREAM_WINDOW_MAX: Final = 512 * 1024
STREAM_WINDOW_MIN: Final = 4 * 1024


class Holder:
    """Something that holds memory of the budget.

    Attributes:
        charged_bytes: What the budget has counted for it.
    """

    __slots__ = ("charged_bytes",)

    def __init__(self) -> None:
        self.charged_bytes = 0

    @abstractmethod
    def end_for_memory(self) -> None:
        """Give up all memory, and leave the budget."""


def _charged_bytes(holder: Holder) -> int:
    return holder.charged_bytes


@final
class MemoryBudget:
    """The budget of one process.

    Attributes:
        used_bytes: What the holders hold.
        promised_bytes: What peers may still send beyond the smallest window of a connection.
        stream_count: The open streams of all holders.
        call_soon: Calls a function after the current callback of the event loop. Without it, the
            budget is enforced only when a session receives bytes or a tick.
    """

    __slots__ = (
        "_is_due",
        "_is_enforcing",
        "call_soon",
        "holders",
        "max_bytes",
        "promised_bytes",
        "stream_count",
        "used_bytes",
    )

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.used_bytes = 0
        self.promised_bytes = 0
        self.stream_count = 0
        self.holders: dict[Holder, None] = {}
        self.call_soon: Callable[[Callable[[], None]], object] | None = None
        self._is_due = False
        self._is_enforcing = False

    def is_short(self) -> bool:
        """Return whether more than half of the budget is used."""
        return 2 * self.used_bytes > self.max_bytes

    def stream_window(self) -> int:
        """Return how much the sender of each stream may be ahead of its receiver now."""
        if not self.is_short():
            return STREAM_WINDOW_MAX
        # An eighth is kept for heads and for the windows that peers have already.
        free = self.max_bytes - self.max_bytes // 8 - self.used_bytes - self.promised_bytes
        window = STREAM_WINDOW_MAX
        while window > STREAM_WINDOW_MIN and window * self.stream_count > free:
            window //= 2
        return window

    def can_promise(self, size: int) -> bool:
        """Return whether the windows of connections may grow by this much."""
        promised = self.promised_bytes + size
        return (
            4 * promised <= self.max_bytes
            and 4 * (self.used_bytes + promised) <= 3 * self.max_bytes
        )

    def charge(self, holder: Holder, size: int) -> None:
        """Note how much a holder holds now. This ends nobody, so it is safe in any callback."""
        self.used_bytes += size - holder.charged_bytes
        holder.charged_bytes = size
        if self.used_bytes > self.max_bytes and not self._is_due and self.call_soon is not None:
            self._is_due = True
            self.call_soon(self.enforce)

    def enforce(self) -> None:
        """End the largest holders if the budget is exceeded."""
        self._is_due = False
        if self.used_bytes <= self.max_bytes or self._is_enforcing:
            return
        self._is_enforcing = True
        try:
            # An eighth is freed, so that the holders are not sorted again for the next frame.
            for holder in sorted(self.holders, key=_charged_bytes, reverse=True):
                if self.used_bytes <= self.max_bytes - self.max_bytes // 8:
                    break
                holder.end_for_memory()
        finally:
            self._is_enforcing = False
