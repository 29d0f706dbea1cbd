"""Measures the cost of an attack by counting calls and bytes, and checks that others are served."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

import sidecar
from tests.gate.proxy.world import World, request

OURS = str(Path(sidecar.__file__).parent)
READ_BYTES = 256 * 1024  # one read of an event loop


@dataclass
class Work:
    """Counts calls of the sidecar's functions. The count is the same on every machine."""

    calls: int = 0


@contextmanager
def counted() -> Iterator[Work]:
    """Count the calls while the block runs."""
    work = Work()

    def profile(frame: FrameType, event: str, argument: object) -> None:
        if event == "call" and frame.f_code.co_filename.startswith(OURS):
            work.calls += 1

    before = sys.getprofile()
    sys.setprofile(profile)
    try:
        yield work
    finally:
        sys.setprofile(before)


class Buffers:
    """Records the largest buffer of any client connection, checked at each request below."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.most = 0

    def look(self) -> None:
        for one in self._world.server._connections:
            self.most = max(self.most, len(one.buffer) + one._unsent_bytes)


async def served(world: World, times: int = 3) -> None:
    """Check that a normal client on a connection of its own gets a response."""
    client = await world.connect()
    for _ in range(times):
        client.send(request(body=b"good"))
        assert (await client.response()).status == 200
    await client.close()
