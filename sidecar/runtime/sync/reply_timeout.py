"""Timeouts for replies, which allow for pauses of this process.

The kernel pauses a container that has used up its CPU quota for up to 100 ms, which is as long as
an authority waits for a peer. After the pause the timeout has expired, although the replies are
there. With a normal timeout, one such pause would close the connections to all peers.
"""

import asyncio
from collections.abc import Callable
from typing import Generic, TypeVar

LATE_S = 0.01  # a timer that fires later than this was delayed by a pause
RESOLUTION_S = 0.001  # of the timers of an event loop

T = TypeVar("T")


class ReplyTimer(Generic[T]):
    """Watches any number of requests with one timer, which runs only while one of them waits.

    If a pause delayed the timer, a request gets as much more time as the pause took, but at most
    `limit_s`.

    Args:
        limit_s: How long each request may wait.
        on_timeout: Takes each request that has waited too long, the oldest first.

    Attributes:
        waiting: Request -> its deadline in the event loop's time, the oldest first.
    """

    def __init__(self, limit_s: float, on_timeout: Callable[[T], None]) -> None:
        self.waiting: dict[T, float] = {}
        self._limit_s = limit_s
        self._on_timeout = on_timeout
        self._extended: set[T] = set()
        self._timer: asyncio.TimerHandle | None = None

    def start(self, request: T, loop: asyncio.AbstractEventLoop) -> None:
        """Begin to watch a request."""
        self.waiting[request] = loop.time() + self._limit_s
        if self._timer is None:
            self._timer = loop.call_later(self._limit_s, self._on_timer, loop)

    def stop(self, request: T) -> None:
        """Stop watching a request."""
        del self.waiting[request]
        self._extended.discard(request)
        if not self.waiting and self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _on_timer(self, loop: asyncio.AbstractEventLoop) -> None:
        now_s = loop.time()
        for request, due_s in self.waiting.items():
            late_s = now_s - due_s
            if late_s > -RESOLUTION_S and request not in self._extended:
                # Even without a pause, the event loop first reads what has arrived by now.
                self._extended.add(request)
                more_s = min(late_s, self._limit_s) if late_s > LATE_S else 0.0
                self.waiting[request] = now_s + more_s
        left_s = next(iter(self.waiting.values())) - now_s
        self._timer = loop.call_later(max(left_s, RESOLUTION_S), self._expire, loop)

    def _expire(self, loop: asyncio.AbstractEventLoop) -> None:
        timer = self._timer
        while self.waiting and self._timer is timer:
            request, due_s = next(iter(self.waiting.items()))
            if request not in self._extended or due_s > loop.time() + RESOLUTION_S:
                self._on_timer(loop)
                return
            self.stop(request)
            self._on_timeout(request)
