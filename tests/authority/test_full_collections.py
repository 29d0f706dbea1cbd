"""Full garbage collections run right after a beat, and never in the middle of one."""

import asyncio
import gc

from sidecar.authority import full_collections
from sidecar.core.issuer.events import BeatEnded


async def test_a_collection_waits_for_the_end_of_a_beat(monkeypatch) -> None:
    before, collected = gc.get_threshold(), []
    monkeypatch.setattr(full_collections, "PERIOD_S", 0)
    monkeypatch.setattr(gc, "collect", lambda: collected.append(gc.get_threshold()[2]))
    collections = full_collections.FullCollections()
    task, counts = asyncio.create_task(collections.run()), []
    for event in (None, None, BeatEnded(1, 1, 0, 3, committed=True, fleet=None)):
        collections.on_event(event)
        for _ in range(5):
            await asyncio.sleep(0)
        counts.append(len(collected))
    task.cancel()
    await asyncio.wait([task])
    assert counts == [0, 0, 1]
    assert collected[0] > 1_000_000, "Python starts none by itself"
    assert gc.get_threshold() == before
