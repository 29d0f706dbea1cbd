"""Run the full garbage collections of an authority regularly, and right after a beat.

Python starts a full collection only when the number of objects has grown by a quarter. In a small
fleet that never happens, and the lists in which Python keeps freed tuples grow for thousands of
beats, because only a full collection empties them. In a large fleet it happens at any moment, and
would delay the beat that is being made.
"""

import asyncio
import gc
from contextlib import suppress

from sidecar.core.issuer.events import BeatEnded

PERIOD_S = 30.0
BEAT_WAIT_S = 5.0  # an authority that waits for another one signs no beats
_NEVER = 1 << 30


class FullCollections:
    """Replaces the automatic full collections while `run` is running."""

    def __init__(self) -> None:
        self._beat_ended = asyncio.Event()

    def on_event(self, event: object) -> None:
        """Take an event of the issuer."""
        if isinstance(event, BeatEnded):
            self._beat_ended.set()

    async def run(self) -> None:
        """Collect until cancelled."""
        young, middle, full = gc.get_threshold()
        gc.set_threshold(young, middle, _NEVER)
        try:
            while True:
                await asyncio.sleep(PERIOD_S)
                self._beat_ended.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(BEAT_WAIT_S):
                        await self._beat_ended.wait()
                gc.collect()
        finally:
            gc.set_threshold(young, middle, full)
