"""A proxy between a client and an upstream in one event loop, with a record of all bytes."""

import asyncio
import random
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import SupportsIndex, cast

from sidecar.runtime.config import sections
from tests.gate.proxy.world import Service, World

QUIET_TURNS = 12  # turns of the event loop; a whole exchange takes about six


class Disagreement(AssertionError):  # noqa: N818 (no error of ours: what the run is for)
    """Two readers of the same bytes saw different requests."""


class Kept(asyncio.StreamReader):
    """Relays bytes and keeps a copy."""

    def __init__(self) -> None:
        super().__init__()
        self.raw = bytearray()
        self.ended = False

    def feed_data(self, data: Iterable[SupportsIndex]) -> None:
        self.raw.extend(data)
        super().feed_data(data)


class Tap(Service):
    """An upstream that keeps the bytes of each connection."""

    def __init__(self) -> None:
        super().__init__()
        self.open = 0
        self._kept: list[Kept] = []

    async def start(self) -> None:
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(self._protocol, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]

    def take(self) -> list[bytes]:
        """Return the bytes of each connection since the last call."""
        taken = [bytes(kept.raw) for kept in self._kept if kept.raw]
        self._kept = [kept for kept in self._kept if not kept.ended]
        for kept in self._kept:
            kept.raw.clear()
        return taken

    @property
    def waiting(self) -> int:
        """Return the number of bytes since the last call."""
        return sum(len(kept.raw) for kept in self._kept)

    def _protocol(self) -> asyncio.StreamReaderProtocol:
        kept = Kept()
        self._kept.append(kept)
        return asyncio.StreamReaderProtocol(kept, self._counted)

    async def _counted(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.open += 1
        try:
            await self._serve(reader, writer)
        finally:
            self.open -= 1
            cast("Kept", reader).ended = True


async def settled(world: World) -> None:
    """Run the event loop until nothing changes any more."""
    tap, last, quiet = cast("Tap", world.service), (-1, -1, -1), 0
    while quiet < QUIET_TURNS:
        await asyncio.sleep(0)
        now = (len(world.recorder.decisions), tap.waiting, world.server.in_flight)
        quiet = quiet + 1 if now == last else 0
        last = now


def cut_up(rng: random.Random, data: bytes) -> list[bytes]:
    """Return the bytes in one piece, or in two to four."""
    edges = sorted(rng.randint(0, len(data)) for _ in range(rng.choice((0, 0, 1, 3))))
    return [data[a:b] for a, b in zip([0, *edges], [*edges, len(data)], strict=True) if a < b]


@asynccontextmanager
async def tapped() -> AsyncIterator[tuple[World, Tap]]:
    """Yield a running proxy in front of an upstream that keeps its bytes."""
    settings = sections.Proxy(inbound=sections.Address("127.0.0.1", 0), warm_connections=1)
    world, tap = World(settings), Tap()
    world.service = tap
    await world.start()
    try:
        yield world, tap
    finally:
        await world.close()
    assert (world.server.in_flight, world.server.upstream_connections) == (0, 0)
