"""Find objects on the peers that no key of the fleet has signed.

Sidecars and the watcher ignore them. They are shown because somebody who can write to a peer has
put them there. An object that an earlier trust document accepts is only outdated.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.authority.signing.object_signer import open_epoch
from sidecar.core import envelope
from sidecar.core.instant import WallMs
from sidecar.core.objects import beat, epoch, halt
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.sync.peer_reads import READ_MAX_BYTES, PeerLike

_Object = tuple[str, bytes]  # its kind and its unverified bytes


@dataclass(frozen=True, slots=True)
class Forgery:
    """Objects of one kind (trust, epoch, beat or order) on one peer that fail for one reason."""

    peer: str
    kind: str
    reason: Reason
    count: int


class ForgeryFinder:
    """Checks the newest objects on one peer.

    Attributes:
        found: The result of the last check that the peer has answered.
    """

    def __init__(self, peer: PeerLike) -> None:
        self.found: list[Forgery] = []
        self._peer = peer
        self._documents: Sequence[Trust] = ()
        self._reasons: Mapping[_Object, Reason | None] = {}

    async def check(self, documents: Sequence[Trust], now: WallMs) -> None:
        """Read the peer, and verify what has changed under these documents, the oldest first."""
        try:
            objects = await self._read(documents[-1])
        except PeerError:
            return
        known = self._reasons if documents == self._documents else {}

        def judge() -> dict[_Object, Reason | None]:
            return {
                one: known[one] if one in known else _refusal_reason(*one, documents, now)
                for one in objects
            }

        # A peer can hold thousands of invalid orders.
        self._reasons, self._documents = await asyncio.to_thread(judge), documents
        if any(kind == "trust" and why is None for (kind, _), why in self._reasons.items()):
            return  # the other objects may need this next document, which the watcher reads soon
        counts = Counter((kind, why) for (kind, _), why in self._reasons.items() if why is not None)
        self.found = [Forgery(self._peer.id, *key, count) for key, count in counts.items()]

    async def _read(self, trust: Trust) -> list[_Object]:
        domain = trust.domain
        head, halts = redis_keys.head_key(domain), redis_keys.halts_key(domain)
        kinds = {redis_keys.beat_key(domain, key): "beat" for key in trust.keys[Role.BEAT]}
        kinds[redis_keys.trust_key(domain, trust.version + 1)] = "trust"
        values = dict(await self._peer.read((*kinds, head), (halts,), READ_MAX_BYTES, b""))
        kinds[halts] = "order"
        for digest in values[head]:
            key = redis_keys.epoch_key(domain, digest[:64].decode("ascii", "replace"))
            values |= await self._peer.read((key,), (), READ_MAX_BYTES, b"")
            kinds[key] = "epoch"
        return [(kind, raw) for key, kind in kinds.items() for raw in values[key]]


def _refusal_reason(
    kind: str, raw: bytes, documents: Sequence[Trust], now: WallMs
) -> Reason | None:
    """Return why the newest document refuses an object, or None if some document accepts it."""
    reasons = []
    for trust in documents[-1:] if kind == "trust" else reversed(documents):
        try:
            _verify(kind, raw, trust, now)
        except ProtocolError as error:
            reasons.append(error.reason)
        else:
            return None
    return reasons[0]


def _verify(kind: str, raw: bytes, trust: Trust, now: WallMs) -> None:
    # A key that has expired since is no sign of a forgery, so the time is that of the signature.
    if kind == "trust":
        trust.open_successor(raw, now)
    elif kind == "order":
        halt.open_order(raw, trust, now)
    elif kind == "beat":
        signed_at = WallMs(min(now, beat.parse_unverified(raw).issued_at))
        sealed = envelope.parse(raw, beat.MAX_BYTES)
        beat.parse(trust.open_single(sealed, Role.BEAT, beat.PAYLOAD_TYPE, signed_at))
    else:
        open_epoch(raw, trust, WallMs(min(now, epoch.parse_unverified(raw).issued_at)))
