"""A timeout doesn't count pauses of this process."""

import asyncio
import time

import pytest

from sidecar.runtime.sync.redis_client import Peer, PeerError
from sidecar.runtime.sync.reply_timeout import ReplyTimer

LIMIT_S = 0.05


def pause(seconds):
    """Block the event loop, as if the process was paused."""
    time.sleep(seconds)


async def test_requests_time_out_in_order_unless_they_were_answered():
    loop, ended = asyncio.get_running_loop(), asyncio.Queue()
    timer, began = ReplyTimer(LIMIT_S, ended.put_nowait), loop.time()
    for request in "abc":
        timer.start(request, loop)
    timer.stop("a")
    assert [await ended.get(), await ended.get()] == ["b", "c"]
    assert loop.time() - began >= LIMIT_S - 0.002
    assert timer._timer is None


async def test_a_pause_of_the_process_extends_the_timeout_once():
    loop, ended = asyncio.get_running_loop(), asyncio.Queue()
    ReplyTimer(LIMIT_S, ended.put_nowait).start("a", loop)
    pause(2 * LIMIT_S)
    went_on = time.monotonic()
    await ended.get()
    assert time.monotonic() - went_on >= LIMIT_S / 2


@pytest.mark.redis
async def test_replies_that_arrived_during_a_pause_count(valkey):
    """Otherwise a pause of 100 ms would close the connections to all peers."""
    peer = Peer(valkey.address(), 100)
    async with asyncio.timeout(10):
        while not peer.connected:
            try:
                await peer.read(("s",), (), 100, b"0")
            except PeerError:
                await asyncio.sleep(0.01)
    for number in range(5):
        task = asyncio.get_running_loop().create_task(peer.read(("s",), (), 100, b"%d" % number))
        await asyncio.sleep(0)  # let the command leave
        pause(0.25)
        assert await task == {"s": ()}
    peer.close()
