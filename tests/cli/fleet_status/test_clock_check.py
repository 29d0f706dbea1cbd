"""Compare the clock of this machine with that of the sidecars, and ask peers for their keys."""

import asyncio
import itertools
from contextlib import closing

import pytest

from sidecar.cli.fleet_status import clock_check, peer_queries
from sidecar.runtime.sync.redis_client import Peer
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


async def test_only_reports_that_are_written_now_count_as_a_clock(operator, monkeypatch):
    monkeypatch.setattr(clock_check, "WATCH_S", 0.2)
    operator.on_peers("ACL", "SETUSER", "default", "-time", "-info")
    operator.report(sent_at=1)
    with closing(Peer(operator.servers[0].address(), 5000)) as peer:
        assert not (await clock_check.measure_clock([peer], operator.fleet.trust)).source
        task = asyncio.ensure_future(clock_check.measure_clock([peer], operator.fleet.trust))
        for seq in itertools.count(2):
            operator.report(seq=seq, sent_at=seq)
            if (await asyncio.wait([task], timeout=0.05))[0]:
                break
    assert (task.result().source, task.result().is_wrong) == ("the sidecars", True)


async def test_a_large_database_is_not_searched(operator):
    server = operator.servers[0]
    server.do("SET", "wanted", 1)
    assert await peer_queries.find_keys(server.address(), "want*") == ["wanted"]
    server.do("MSET", *range(2 * peer_queries.SEARCH_KEYS_MAX))
    assert await peer_queries.find_keys(server.address(), "want*") == []
