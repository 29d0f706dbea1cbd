"""A real sidecar cuts its streams before it records a halt, also with several workers."""

import asyncio

import pytest

from tests.system.integration.harness import LIMIT_S, World
from tests.system.integration.test_scopes import CHAT, begun, opened, rest

WORKERS = [pytest.param(count, marks=pytest.mark.sidecar(workers=count)) for count in (1, 2)]


@pytest.mark.parametrize("workers", WORKERS)
async def test_a_stream_is_cut_before_the_halt_is_recorded(world: World, workers: int) -> None:
    def recorded() -> list[tuple[str, str]]:
        """Return the process and the type of each record about the halt."""
        return [
            (line["inst"], line["type"])
            for line in world.sidecar.records()
            if line["type"] == "halt" or "EG901" in str(line)
        ]

    await opened(world)
    stream = await begun(world, CHAT)
    world.hand.put_order(world.hand.order())
    assert b'"EG901"' in await rest(stream)
    async with asyncio.timeout(LIMIT_S):
        while True:
            found = recorded()
            cutters = {name for name, kind in found if kind == "outcome"}
            own = [kind for name, kind in found if name in cutters]
            if "outcome" in own and "transition" in own:
                break
            await asyncio.sleep(0.01)
    # A worker gets no orders, so only the process that follows the peers records the halt itself.
    assert own[:2] == ["outcome", "halt" if workers == 1 else "transition"]
