"""The reports that commands read before they sign."""

import pytest

from sidecar.cli.fleet_status import reports
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders
from tests.support.valkey import ValkeyServer


@pytest.mark.redis
async def test_old_reports_are_left_out_while_no_authority_removes_them(
    valkey: ValkeyServer,
) -> None:
    for number, age_ms in ((1, 1000), (2, reports.RECENT_MS)):
        raw = builders.report_bytes(number, sent_at=builders.NOW - age_ms)
        valkey.do("HSET", redis_keys.reports_key("test"), str(number), raw)
    peer = Peer(valkey.address("p"), 10_000)
    members = await reports.read_instances([peer], builders.make_trust(), builders.NOW)
    peer.close()
    assert [member.name for member in members] == [builders.report_body(1).instance]
