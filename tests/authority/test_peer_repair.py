"""Copy signed objects from one real peer to another."""

import pytest

from sidecar.authority import peer_repair
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders, rotation
from tests.support.builders import NOW
from tests.support.entries import entry, policy_bytes, publish

pytestmark = pytest.mark.redis

TRUST, HEAD = builders.make_trust(), redis_keys.head_key("test")
CHAIN = [publish(TRUST, None, {"embed": entry(policy_bytes("first"))})]
for _number in range(2 * peer_repair.RECENT_EPOCHS):
    CHAIN.append(publish(TRUST, CHAIN[-1], {"embed": entry(policy_bytes(f"p{_number}"))}))


@pytest.fixture
async def pair(make_valkey):
    """A peer with all epochs and one with only the first, and connections to both."""
    servers = make_valkey(), make_valkey()
    for server, chain in zip(servers, (CHAIN, CHAIN[:1]), strict=True):
        objects = {key: raw for one in chain for key, raw in one.objects.items()}
        objects[HEAD] = chain[-1].epoch.sha256
        server.do("MSET", *(part for item in objects.items() for part in item))
    peers = [Peer(server.address(f"p{at}"), 5000) for at, server in enumerate(servers)]
    yield *servers, peers
    for peer in peers:
        peer.close()


async def test_a_peer_that_is_far_behind_gets_each_epoch_with_the_files_of_its_entries(pair):
    full, behind, peers = pair
    done = await peer_repair.repair_peers(peers, TRUST, NOW)
    assert set(done.results.values()) == {"ok"}
    keys = full.do("KEYS", "*")
    assert behind.do("MGET", *keys) == full.do("MGET", *keys)


async def test_a_head_that_another_command_has_moved_meanwhile_is_not_set_back(pair, monkeypatch):
    _, behind, peers = pair
    read_orders = HoldingsReader.read_orders

    async def publish_meanwhile(*arguments):
        behind.do("SET", HEAD, "later")
        return await read_orders(*arguments)

    monkeypatch.setattr(HoldingsReader, "read_orders", publish_meanwhile)
    await peer_repair.repair_peers(peers, TRUST, NOW)
    assert behind.do("GET", HEAD) == b"later"


async def test_a_peer_is_not_pointed_to_an_epoch_whose_files_are_lost(pair):
    full, behind, peers = pair
    full.do("DEL", *full.do("KEYS", redis_keys.blob_key("test", "*")))
    done = await peer_repair.repair_peers(peers, TRUST, NOW)
    assert "no peer has the file" in done.results["p1"]
    assert behind.do("GET", HEAD) == CHAIN[0].epoch.sha256.encode()


async def test_a_trust_document_that_no_peer_has_is_not_published(pair):
    full, behind, peers = pair
    await peer_repair.repair_peers(peers, rotation.make_successor(TRUST), NOW)
    key = redis_keys.trust_key("test", 2)
    assert (full.do("GET", key), behind.do("GET", key)) == (None, None)
