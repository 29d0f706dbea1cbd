"""Limits expensive requests, so that they delay neither each other without end nor the events."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from sidecar.console.server.answers import ApiError

T = TypeVar("T")

RUNNING_MAX = 2
WAITING_MAX = 16


class Work:
    """Lets a few expensive requests run and a few more wait, and refuses the others."""

    def __init__(self) -> None:
        self._running = asyncio.Semaphore(RUNNING_MAX)
        self._admitted = 0

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Wait until an expensive request may run.

        Raises:
            ApiError: Too many requests are waiting.
        """
        if self._admitted >= RUNNING_MAX + WAITING_MAX:
            raise ApiError(429, "The console is busy with other requests. Try again in a moment.")
        self._admitted += 1
        try:
            async with self._running:
                yield
        finally:
            self._admitted -= 1

    async def in_thread(self, function: Callable[[], T]) -> T:
        """Return the result of a function that reads files or calculates for long; see `turn`."""
        async with self.turn():
            return await asyncio.to_thread(function)
