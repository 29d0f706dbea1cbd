"""Lets the tasks that follow an audit log sleep until the log has something new."""

import asyncio


class News:
    """Counts events, such as new checkpoints, and wakes the tasks that wait for the next one.

    A task reads `count` before it does its work, and passes that number to `wait`. An event during
    the work is therefore not missed.

    Attributes:
        count: Number of events so far.
    """

    __slots__ = ("_waiting", "count")

    def __init__(self) -> None:
        self.count = 0
        self._waiting: set[asyncio.Future[None]] = set()

    def announce(self) -> None:
        """Count an event."""
        self.count += 1
        for future in self._waiting:
            _wake(future)

    async def wait(self, seen: int, limit_s: float | None = None) -> bool:
        """Wait until `count` differs from `seen`; return False if `limit_s` has passed before."""
        if self.count != seen:
            return True
        loop = asyncio.get_running_loop()
        future: asyncio.Future[None] = loop.create_future()
        timer = None if limit_s is None else loop.call_later(limit_s, _wake, future)
        self._waiting.add(future)
        try:
            await future
        finally:
            self._waiting.remove(future)
            if timer is not None:
                timer.cancel()
        return self.count != seen


def _wake(future: "asyncio.Future[None]") -> None:
    if not future.done():
        future.set_result(None)
