"""The rogue authority signs valid objects unless a check changes them."""

import pytest

from sidecar.authority.signing import object_signer
from sidecar.core import canonical, envelope
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import clock
from tests.deployment.conformance.deaf import DeafDeployment


def opened(deployment: DeafDeployment, raw: bytes) -> beat.Beat:
    trust = deployment.rogue.trust
    sealed = envelope.parse(raw, beat.MAX_BYTES)
    return beat.parse(trust.open(sealed, Role.BEAT, beat.PAYLOAD_TYPE, clock.now().wall))


def test_its_beats_are_valid_and_numbered(deaf: DeafDeployment) -> None:
    one, two = (opened(deaf, deaf.rogue.sign_beat()) for _ in range(2))
    assert two.seq == one.seq + 1
    assert one.body.epoch.sha256 == deaf.rogue.newest_epoch().sha256


def test_its_epochs_follow_the_newest_and_need_both_keys(deaf: DeafDeployment) -> None:
    rogue, now = deaf.rogue, clock.now().wall
    before = rogue.newest_epoch()
    _, raw, made = rogue.sign_epoch()
    assert made.predicate.prev_sha256 == before.sha256
    assert object_signer.open_epoch(raw, rogue.trust, now) == made
    _, short, _ = rogue.sign_epoch(keys=1)
    with pytest.raises(ProtocolError):
        object_signer.open_epoch(short, rogue.trust, now)


async def test_its_beats_are_removed_afterwards(deaf: DeafDeployment) -> None:
    rogue, peer = deaf.rogue, deaf.peers[0]
    async with deaf.replaced_authority():
        rogue.publish_beat()
        assert peer.get(rogue.beat_key) is not None
        rogue.beat_for_peer = lambda number, raw: raw if number else None
        rogue.publish_beat()
        assert (peer.get(rogue.beat_key), bool(deaf.peers[1].get(rogue.beat_key))) == (None, True)
    assert [peer.get(rogue.beat_key) for peer in deaf.peers] == [None] * 3
    assert rogue.beat_for_peer(0, b"raw") == b"raw"


def test_its_blobs_are_stored_under_the_usual_keys(deaf: DeafDeployment) -> None:
    sha256 = canonical.digest(b"blob")
    deaf.rogue.put_blob(sha256, b"blob")
    assert deaf.rogue.blob(sha256) == b"blob"
    assert deaf.peers[2].get(redis_keys.blob_key(deaf.rogue.trust.domain, sha256)) == b"blob"
