"""The reports of a sidecar without a follower, as an authority sees them."""

import asyncio

import pytest

from sidecar.authority.fleet import FleetReader
from sidecar.core.follower.events import LocalStatus
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.halt import NO_HALTS
from sidecar.gate.lease import without_follower
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders, covering
from tests.support.valkey import ValkeyServer


@pytest.mark.redis
async def test_the_sidecar_is_listed_but_counts_in_no_beat(valkey: ValkeyServer) -> None:
    """If it counted as diverged, its local fault could close the gates of other sidecars."""
    trust, (own, other) = builders.make_trust(), (Peer(valkey.address("p"), 5000) for _ in range(2))
    sending = asyncio.create_task(
        without_follower.send_reports(
            covering.identity(), trust, {PeerId("p"): own}, LocalStatus, 10
        )
    )
    reader = FleetReader([other], "test")
    async with asyncio.timeout(30):
        while not await reader.read(builders.now()):
            await asyncio.sleep(0.01)
    sending.cancel()
    await asyncio.wait([sending])
    own.close()
    other.close()
    tree = reader.fleet.build_tree(builders.make_epoch(trust), builders.trust_ref(trust), NO_HALTS)
    assert (tree.summary.size, tree.summary.expected, tree.summary.diverged) == (0, 0, 0)
