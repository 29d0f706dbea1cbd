"""Beats, stores and changes that tests of the follower's state share."""

from typing import Any

from sidecar.core import canonical
from sidecar.core.follower.events import Conflict
from sidecar.core.follower.state import FollowerState
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects import trust as trusts
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Revoked, Role, Trust
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.peers.content_store import ContentStore
from sidecar.runtime.host.signer import sign
from tests.support import builders
from tests.support.builders import NOW

TERMS = LeaseTerms(ttl_ms=4000, skew_ms=500, drift_ppm=2000)
TRUST = builders.make_trust()
EPOCH_RAW = builders.epoch_bytes(TRUST)
EPOCH = builders.open_epoch(EPOCH_RAW, TRUST)
HALT = builders.make_order(TRUST)
OTHER = builders.make_order(TRUST, number=8, keys=builders.signers(Role.ROOT, 2))
CLEAR = builders.make_order(TRUST, number=2, clears=HALT.body.halt_id)


def make_beat(seq: int, number: int = 1, **changes: object) -> tuple[Beat, bytes]:
    raw = builders.beat_bytes(TRUST, EPOCH, seq=seq, number=number, **changes)
    return builders.open_beat(raw, TRUST), raw


def make_store(current: Epoch = EPOCH, raw: bytes = EPOCH_RAW) -> ContentStore:
    filled = ContentStore(TRUST)
    filled.add(redis_keys.epoch_key("test", current.sha256), raw)
    for blob in (builders.POLICY, builders.ROUTES):
        filled.add(redis_keys.blob_key("test", canonical.digest(blob)), blob)
    return filled


def restarted(before: FollowerState) -> FollowerState:
    return FollowerState(TRUST, high_water_marks.decode(before.encode(), "test"))


def add_conflict(memory: FollowerState) -> Conflict:
    memory.check_equivocation(*make_beat(5))
    conflict = memory.check_equivocation(*make_beat(5, interval_ms=501))
    assert conflict is not None
    return conflict


def successor(**changes: Any) -> Trust:
    body = builders.trust_body(**{"version": 2, "prev_sha256": TRUST.sha256, **changes})
    raw = sign(trusts.PAYLOAD_TYPE, canonical.dump(body), *builders.signers(Role.ROOT, 2))
    return TRUST.open_successor(raw, NOW)


def revoking(role: Role, number: int, **changes: Any) -> Trust:
    key = builders.signer(role, number).key_id
    return successor(revoked=(Revoked(keyid=key, reason="stolen", at=NOW),), **changes)
