"""Read earlier epochs, trust documents and blobs from peers that are not trusted."""

import pytest

from sidecar.console.governance.archive import Archive
from sidecar.console.peer_view import View
from sidecar.console.server.answers import ApiError
from sidecar.core import canonical, envelope
from sidecar.core.objects import trust as trust_document
from sidecar.core.peers import redis_keys
from tests.console.governance.stored import StoredPeer
from tests.support import builders
from tests.support.builders import DOMAIN, NOW, POLICY

TRUST = builders.make_trust()


def chain_on_two_peers(length):
    peers, keys, epoch = [StoredPeer("p1"), StoredPeer("p2")], [], None
    for _ in range(length):
        raw = builders.epoch_bytes(TRUST, epoch)
        epoch = builders.open_epoch(raw, TRUST)
        keys.append(redis_keys.epoch_key(DOMAIN, epoch.sha256))
        for peer in peers:
            peer.values[keys[-1]] = raw
    return Archive(peers, lambda: View((TRUST,), epoch, raw)), peers, keys


async def status_of(call):
    with pytest.raises(ApiError) as caught:
        await call
    return caught.value.status


async def test_epochs_are_listed_downwards_and_read_only_once():
    archive, peers, _ = chain_on_two_peers(6)
    for _ in range(2):
        assert [one.epoch.seq for one in await archive.epochs(4, 3)] == [4, 3, 2]
    assert peers[0].reads == 4
    assert await status_of(archive.epochs(7, 1)) == 404


async def test_the_enforcement_of_an_epoch_is_unknown_until_a_peer_has_its_policy():
    archive, peers, _ = chain_on_two_peers(1)
    chain = [one.epoch for one in await archive.epochs(1, 1)]
    assert await archive.enforcement(chain) == {chain[0].sha256: "unknown"}
    peers[1].values[redis_keys.blob_key(DOMAIN, canonical.digest(POLICY))] = POLICY
    assert await archive.enforcement(chain) == {chain[0].sha256: "enforced"}


async def test_a_lost_epoch_ends_the_list_and_a_replaced_one_is_an_error():
    archive, peers, keys = chain_on_two_peers(4)
    for peer in peers:
        del peer.values[keys[1]]
    assert [one.epoch.seq for one in await archive.epochs(4, 10)] == [4, 3]
    assert await status_of(archive.epochs(2, 1)) == 404
    first = builders.make_epoch(TRUST)
    peers[0].values[keys[1]] = builders.epoch_bytes(TRUST, first, reason="another")
    assert await status_of(archive.epochs(2, 1)) == 502


@pytest.mark.parametrize("key", ["0" * 64, "f" * 64], ids=["sorted first", "sorted last"])
async def test_one_peer_cannot_remove_the_signatures_of_an_earlier_epoch(key):
    archive, peers, keys = chain_on_two_peers(2)
    sealed = envelope.parse(peers[0].values[keys[0]], 65536)
    unsigned = envelope.assemble(sealed.payload_type, sealed.unverified_payload, {key: bytes(64)})
    peers[0].values[keys[0]] = unsigned
    assert (await archive.epochs(1, 1))[0].raw == builders.epoch_bytes(TRUST)


async def test_a_blob_counts_only_with_its_digest():
    archive, peers, _ = chain_on_two_peers(1)
    sha256 = canonical.digest(POLICY)
    assert await status_of(archive.blob(sha256)) == 404
    peers[0].values[redis_keys.blob_key(DOMAIN, sha256)] = b"{}"
    assert await status_of(archive.blob(sha256)) == 502
    peers[1].values[redis_keys.blob_key(DOMAIN, sha256)] = POLICY
    assert await archive.blob(sha256) == POLICY
    peers[0].is_up = peers[1].is_up = False
    assert await status_of(archive.blob(sha256)) == 503


async def test_only_the_predecessor_of_the_pinned_document_is_added():
    second = trust_document.parse(builders.trust_bytes(version=2, prev_sha256=TRUST.sha256), NOW)
    peer = StoredPeer()
    archive = Archive([peer], lambda: View((second,)))
    for raw, expected in ((builders.trust_bytes(expires=NOW), [2]), (TRUST.raw, [1, 2])):
        peer.values[redis_keys.trust_key(DOMAIN, 1)] = raw
        await archive.find_earlier_trust(NOW)
        assert [one.version for one in archive.documents] == expected
