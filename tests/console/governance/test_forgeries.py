"""Find objects on a peer that no key of the fleet has signed."""

from sidecar.console.governance import sentences
from sidecar.console.governance.forgeries import ForgeryFinder
from sidecar.core.objects.trust import Revoked, Role
from sidecar.core.peers import redis_keys
from tests.console.governance.stored import StoredPeer
from tests.support import builders
from tests.support.builders import DOMAIN, NOW

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
HALTS = redis_keys.halts_key(DOMAIN)


def sound_peer():
    peer = StoredPeer()
    peer.values = {
        redis_keys.head_key(DOMAIN): b"digest",
        redis_keys.epoch_key(DOMAIN, "digest"): builders.epoch_bytes(TRUST),
        redis_keys.beat_key(DOMAIN, builders.signer(Role.BEAT).key_id): builders.beat_bytes(
            TRUST, EPOCH
        ),
        HALTS: [builders.order_bytes(TRUST)],
    }
    return peer


async def found(finder, documents=(TRUST,), now=NOW):
    await finder.check(documents, now)
    return sorted((one.kind, one.reason.code, one.count) for one in finder.found)


async def test_each_kind_of_forgery_is_found_until_it_is_removed():
    peer = sound_peer()
    finder = ForgeryFinder(peer)
    stranger = [builders.signer(Role.HALT, 9)]
    peer.values |= {
        redis_keys.epoch_key(DOMAIN, "digest"): builders.epoch_bytes(TRUST, signed_by=1),
        redis_keys.beat_key(DOMAIN, builders.signer(Role.BEAT).key_id): builders.beat_bytes(
            TRUST, EPOCH, number=9
        ),
        redis_keys.trust_key(DOMAIN, 2): builders.trust_bytes(signed_by=1, version=2),
        HALTS: [builders.order_bytes(TRUST, number=n, keys=stranger) for n in (1, 2)],
    }
    assert await found(finder) == [
        ("beat", "EG603", 1), ("epoch", "EG602", 1), ("order", "EG603", 2), ("trust", "EG602", 1),
    ]  # fmt: skip
    (problem,) = sentences.problems(finder.found, ())
    assert "Peer p1 has 2 halts or clears" in problem["text"]
    peer.values = sound_peer().values
    assert await found(finder) == []


async def test_objects_of_revoked_or_expired_keys_are_no_forgeries():
    revoked = (Revoked(keyid=builders.signer(Role.HALT).key_id, reason="", at=NOW),)
    raw = builders.trust_bytes(version=2, prev_sha256=TRUST.sha256, revoked=revoked)
    assert await found(ForgeryFinder(sound_peer()), (TRUST, TRUST.open_successor(raw, NOW))) == []
    expiring = builders.make_trust(not_after={Role.BEAT: NOW + 1, Role.EPOCH: NOW + 1})
    assert await found(ForgeryFinder(sound_peer()), (expiring,), NOW + 2) == []


async def test_nothing_is_judged_while_the_next_trust_document_is_unread():
    peer = sound_peer()
    successor = builders.trust_bytes(version=2, prev_sha256=TRUST.sha256)
    peer.values[redis_keys.trust_key(DOMAIN, 2)] = successor
    peer.values[HALTS] = [builders.order_bytes(TRUST, keys=[builders.signer(Role.HALT, 9)])]
    assert await found(ForgeryFinder(peer)) == []
