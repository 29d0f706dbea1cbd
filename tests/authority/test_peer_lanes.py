"""An authority on real peers that one sidecar with the shared account has flooded."""

import asyncio
from pathlib import Path

import pytest

from sidecar.authority.peer_lanes import SPARE_LANES, PeerLanes
from sidecar.core.issuer.events import AskPeer, BeatEnded, Lane, WritePeer
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer
from tests.authority.test_issuer_driver import put_epoch, running
from tests.support import builders

pytestmark = pytest.mark.redis


async def test_a_search_that_hangs_does_not_delay_a_beat(valkeys) -> None:
    main, *spares = (Peer(valkeys[0].address("a"), 5000) for _ in range(1 + len(SPARE_LANES)))
    results = asyncio.Queue()
    lanes = PeerLanes(main, spares, lambda command, _event, _error: results.put_nowait(command))
    beat = WritePeer("a", 2, (("SET", "beat", "1"),))
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(10) as limit, asyncio.TaskGroup() as tasks:
            lanes.start(tasks)
            lanes.put(AskPeer("a", 1, Lane.POD_SEARCH, (("BLPOP", "nothing", "0"),), 100, 100))
            lanes.put(beat)
            assert await results.get() == beat
            limit.reschedule(0)
    lanes.close()


async def test_junk_and_a_value_of_40_mb_are_removed_and_hide_no_report(
    valkeys, tmp_path: Path
) -> None:
    trust, name = builders.make_trust(), builders.report_body(1).instance
    key, server = redis_keys.reports_key(trust.domain), valkeys[0]
    put_epoch(valkeys, trust)
    server.do("HSET", key, *(part for number in range(5000) for part in (f"junk{number}", "x")))
    server.do("HSET", key, f"pod-{0:016x}", b"x" * 40_000_000, name, builders.report_bytes(1))
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.until(lambda told: isinstance(told, BeatEnded) and told.fleet.size == 1)
        await replica.until(lambda _: server.do("HLEN", key) == 1)
    assert server.do("HEXISTS", key, name)
