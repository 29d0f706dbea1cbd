"""What commands read from the peers before a trust document changes."""

import pytest

from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA
from tests.support import builders, rotation

pytestmark = pytest.mark.redis


def test_the_last_beat_of_a_replaced_key_is_waited_for(operator):
    """A script revokes the old key right after it has replaced the file."""
    operator.put_running_fleet()
    old, now = builders.signer(Role.BEAT, 2).key_id, clock.now().wall
    raw = builders.beat_bytes(
        operator.fleet.trust, operator.epoch, number=2, issued_at=now, ttl_ms=500
    )
    operator.put("SET", redis_keys.beat_key("test", old), raw)
    assert "warning" not in operator.run(f"trust revoke {old} --reason replaced PEERS").stderr
    assert clock.now().wall > now + 500


def test_two_documents_of_one_version_are_not_chosen_between(operator):
    first = operator.fleet.trust
    for number, server in enumerate(operator.fleet.servers[:2]):
        raw = rotation.successor_bytes(first, expires=first.body.expires + number)
        server.do("SET", redis_keys.trust_key("test", 2), raw)
    assert "two valid trust documents" in operator.run("trust renew PEERS", BAD_DATA).stderr
