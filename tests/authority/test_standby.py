"""Two authorities with one beat key, against real servers."""

import pytest

from sidecar.cli.check import shared_keys
from sidecar.core.follower.events import ReadPeer
from sidecar.core.issuer.events import BeatEnded, Condition
from sidecar.core.issuer.standby.claim import claims_key
from sidecar.runtime.sync.redis_client import Peer
from tests.authority.test_issuer_driver import KEY, put_epoch, running
from tests.support import builders
from tests.system.deploy.test_redis_accounts import DOMAIN, peer, server

__all__ = ["server"]  # a fixture

pytestmark = pytest.mark.redis

TRUST = builders.make_trust()


async def test_the_second_is_ready_while_it_waits_and_goes_on_with_higher_numbers(
    valkeys, tmp_path
):
    put_epoch(valkeys, TRUST)
    first_run = running(TRUST, valkeys, tmp_path / "first")
    first = await first_run.__aenter__()
    await first.beat()
    async with running(TRUST, valkeys, tmp_path / "second") as second:
        try:
            await second.condition(Condition.STANDBY)
            assert second.publisher.status.is_ready
            await first.condition(Condition.KEY_SHARED)
        finally:
            await first_run.__aexit__(None, None, None)
        await second.until(lambda told: getattr(told, "seq", 0) > first.publisher.status.seq)
    numbers = [
        told.seq for one in (first, second) for told in one.all if isinstance(told, BeatEnded)
    ]
    assert len(set(numbers)) == len(numbers)
    reader = Peer(valkeys[0].address(), 5000)
    claims = await shared_keys.read_claims([reader], TRUST)
    reader.close()
    assert claims[KEY.key_id][0].reserved >= second.publisher.status.seq


@pytest.mark.parametrize("user", ["writer", "reader"])
async def test_with_the_shipped_accounts_only_authorities_write_and_remove_claims(server, user):
    key, connection = claims_key(DOMAIN, KEY.key_id), peer(server, user)
    writes = (("HSET", key, "a", b"1", "b", b"2"), ("HDEL", key, "a"))
    values, _ = await connection.execute(ReadPeer("p", 1, (), (key,), 1000, (), writes), b"tag")
    assert values[key] == ((b"2",) if user == "writer" else ())
    connection.close()
