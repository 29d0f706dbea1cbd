"""The memory of a real sidecar stays level while beats, epochs and connections come and go.

For a long run that leaves snapshots of `tracemalloc` in the folder of the sidecar:

    BEATS=20000 PYTHONTRACEMALLOC=1 pytest tests/system/integration/test_level_memory.py
"""

import asyncio
import os
import signal

import pytest

from sidecar.core.peers import redis_keys
from tests.system.integration.harness import LIMIT_S, World

BEATS = int(os.environ.get("BEATS", "60"))
BEATS_PER_EPOCH = 15
# Objects that exist only at one of the two moments, such as replies and timers. One kept object
# for each reply of a peer is more, and so is anything that keeps a beat, a lease or an epoch.
SLACK_BLOCKS = 150
ATTEMPTS = 6

# The caches of this sidecar are small, so that they are full after the first few beats. At
# SIGWINCH, it prints how many objects it has.
PROGRAM = """
import gc, runpy, signal, sys, tracemalloc
import sidecar.gate.run

for name, module in sys.modules.items():
    if name.startswith(("sidecar.core.follower.", "sidecar.audit.write.checkpoint_lag")):
        for limit, value in list(vars(module).items()):
            if limit.endswith("_MAX") and 32 <= value <= 1024:
                setattr(module, limit, 3 if limit == "EPOCHS_MAX" else 16)

def count(*_):
    gc.collect()
    sys._clear_type_cache()
    print("blocks", sys.getallocatedblocks(), flush=True)
    if tracemalloc.is_tracing():
        tracemalloc.take_snapshot().dump(sys.argv[-1] + f".{next(numbers)}")

numbers = iter(range(100))
signal.signal(signal.SIGWINCH, count)
runpy.run_module("sidecar", run_name="__main__")
"""


async def until_beat_is_used(world: World) -> None:
    async with asyncio.timeout(LIMIT_S):
        while ((await world.state())["lease"] or {}).get("beat", {}).get("seq") != world.hand.seq:
            await asyncio.sleep(0.004)


async def blocks_after(world: World, beats: int) -> int:
    hand, sidecar = world.hand, world.sidecar
    for number in range(beats):
        if number % BEATS_PER_EPOCH == 0:
            hand.put_epoch(routes=world.routes)
            hand.clients[hand.seq % 3].client_kill_filter(_type="pubsub", skipme=True)
        hand.pulse()
        hand.clients[0].publish(redis_keys.push_channel(hand.trust.domain), b"")
        await until_beat_is_used(world)
    seen = len(sidecar.lines())
    os.kill(sidecar.pid, signal.SIGWINCH)
    async with asyncio.timeout(LIMIT_S):
        while not (lines := [one for one in sidecar.lines()[seen:] if one.startswith("blocks")]):
            await asyncio.sleep(0.005)
    return int(lines[0].split()[1])


@pytest.mark.sidecar(sync__poll="10ms")
async def test_rounds_epochs_and_new_connections_leave_nothing_behind(world: World) -> None:
    world.sidecar.program = ("-c", PROGRAM, "run", "sidecar")
    world.hand.changes = {"interval_ms": 10}
    await world.open()
    await world.hand.stop()
    counts = [await blocks_after(world, BEATS) for _ in range(2)]
    while counts[-1] - counts[-2] >= SLACK_BLOCKS:  # work in progress counts, but not each time
        assert len(counts) < ATTEMPTS, counts
        counts.append(await blocks_after(world, BEATS))
