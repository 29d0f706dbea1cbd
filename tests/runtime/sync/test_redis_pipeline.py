"""Several callers share one connection, and each gets exactly one result, in order."""

import asyncio
from contextlib import closing

import pytest

from sidecar.core.follower.events import ReadPeer
from sidecar.core.peers.fault import PeerFault
from sidecar.runtime.sync.redis_client import Peer

pytestmark = pytest.mark.redis


async def test_an_error_fails_the_later_batches_on_its_connection_in_order(valkey):
    valkey.do("HSET", "h", "f", "v")
    results = asyncio.Queue()

    def send(number, key):
        command = ReadPeer("p", number, (key,), (), 100)
        peer.send(command, b"%d" % number, lambda result: results.put_nowait((number, result)))

    with closing(Peer(valkey.address(), 5000)) as peer:
        for number, key in enumerate(("s", "h", "s")):
            send(number, key)
        numbers, (first, *failed) = zip(*[await results.get() for _ in range(3)], strict=True)
        send(3, "s")
        number, last = await results.get()
    assert (*numbers, number) == (0, 1, 2, 3)
    assert [error.fault for error in failed] == [PeerFault.WRONG_TYPE] * 2
    assert (first.connection, last.connection) == (1, 2)
    assert results.empty()


async def test_a_caller_that_gives_up_does_not_fail_the_batch_of_another(valkey):
    valkey.do("MSET", "a", "1", "b", "2")
    loop = asyncio.get_running_loop()
    with closing(Peer(valkey.address(), 5000)) as peer:
        first, second = (loop.create_task(peer.read((key,), (), 9, key.encode())) for key in "ab")
        await asyncio.sleep(0)
        first.cancel()
        assert await second == {"b": (b"2",)}
