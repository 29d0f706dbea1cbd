"""Limits the memory that all HTTP/2 connections of a process hold together.

* A connection gets a large window only while half of the budget is neither used nor promised.
* When half of it is used, peers have to wait until what they have sent is passed on.
* If the budget is exceeded nevertheless, the connections that hold most are ended.
"""

from abc import abstractmethod
from collections.abc import Callable  # noqa: TC003
from typing import final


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
        promised_bytes: What peers may still send beyond the smallest window.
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
        "used_bytes",
    )

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.used_bytes = 0
        self.promised_bytes = 0
        self.holders: dict[Holder, None] = {}
        self.call_soon: Callable[[Callable[[], None]], object] | None = None
        self._is_due = False
        self._is_enforcing = False

    def is_short(self) -> bool:
        """Return whether windows open only for payload that was passed on."""
        return 2 * self.used_bytes > self.max_bytes

    def can_promise(self, size: int) -> bool:
        """Return whether there is room for a large window."""
        return 2 * (self.used_bytes + self.promised_bytes + size) <= self.max_bytes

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
