"""What an authority measures, publishes and removes."""

import os
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from sidecar.authority.growth import peer_usage, watch
from sidecar.authority.growth.limits import Limit
from sidecar.authority.signing import trust_edits
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host.bounded_read import MIB
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders

pytestmark = pytest.mark.redis

OWN, OLD = (builders.signer(Role.BEAT, number).key_id for number in (1, 2))


async def measure(folder, server, under):
    made = watch.GrowthWatch(folder, [Peer(server.address(), 5000)], lambda: (under, OWN))
    await made.measure()
    return made.shares


async def test_the_state_folder_is_compared_with_what_is_free_and_published(
    tmp_path, valkey, monkeypatch
):
    for name in ("signed/a.json", "governance/tiles/b", "governance-0123/c", "unrelated/d"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_bytes(os.urandom(MIB))
    volume = SimpleNamespace(f_bavail=1, f_frsize=MIB, f_files=100, f_favail=27)
    monkeypatch.setattr(os, "statvfs", lambda _: volume)
    shares = await measure(tmp_path, valkey, builders.make_trust())
    assert shares == pytest.approx({"orders": 0, "state-bytes": 0.75, "state-files": 0.1}, abs=0.01)
    key = peer_usage.state_key("test", OWN, Limit.STATE_FILES)
    assert (valkey.do("GET", key), valkey.do("PTTL", key) > 0) == (b"3/30", True)


async def test_only_the_hashes_of_revoked_keys_are_removed(tmp_path, valkey):
    names = (redis_keys.proofs_key, redis_keys.leaves_key, redis_keys.index_key)
    for key in (OWN, OLD):
        for name in names:
            valkey.do("HSET", name("test", key), "pod", "proof")
    body = trust_edits.revoke_key(builders.trust_body(), OLD, "replaced", builders.NOW)
    await measure(tmp_path, valkey, trust.build_unsigned(replace(body, version=2)))
    left = [key for key in (OWN, OLD) for name in names if valkey.do("EXISTS", name("test", key))]
    assert left == [OWN] * 3
