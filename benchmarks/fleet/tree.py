"""Check from outside which instances the authority's newest beat covers."""

import time
from collections.abc import Sequence

from benchmarks.fleet.deployment import DOMAIN, Deployment
from benchmarks.fleet.pods import Pod
from sidecar import clock, signer
from sidecar.core import envelope
from sidecar.core.objects import beat, fleet_leaves, trust
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys

ATTEMPTS = 20


class Tree:
    """Reads beats and leaves from the first peer, and verifies them as a sidecar does."""

    def __init__(self, fleet: Deployment) -> None:
        self._client = fleet.peers[0].client
        self._trust = trust.parse(
            (fleet.folder / "trust/trust.json").read_bytes(), clock.now().wall
        )
        self._issuer = signer.load(fleet.folder / "trust/keys/beat-1.key").key_id

    def beat(self) -> Beat:
        """Return the newest beat."""
        return self._verify(self._client.get(redis_keys.beat_key(DOMAIN, self._issuer)))

    def indexes(self) -> dict[bytes, bytes]:
        """Return the index of each instance's leaf."""
        return self._client.hgetall(redis_keys.index_key(DOMAIN, self._issuer))

    def count_proven(self, pods: Sequence[Pod]) -> int:
        """Return how many pods have a leaf of their own under the signed root of one beat."""
        best = self._count_proven(pods)
        # The authority writes the leaves before the beat, so a read may fall between the two.
        for _ in range(ATTEMPTS):
            if best == len(pods):
                break
            time.sleep(0.07)
            best = max(best, self._count_proven(pods))
        return best

    def _count_proven(self, pods: Sequence[Pod]) -> int:
        names = [pod.name for pod in pods]
        indexes = self._client.hmget(redis_keys.index_key(DOMAIN, self._issuer), names)
        numbers = [fleet_leaves.group_number(int(index or 0)) for index in indexes]
        with self._client.pipeline() as transaction:
            transaction.get(redis_keys.beat_key(DOMAIN, self._issuer))
            transaction.hmget(redis_keys.leaves_key(DOMAIN, self._issuer), numbers)
            raw, groups = transaction.execute()
        signed = self._verify(raw).body.fleet
        return sum(
            not pod.leaves().isdisjoint(
                fleet_leaves.open_group(group or b"", number, signed.size, signed.root)
            )
            for pod, number, group in zip(pods, numbers, groups, strict=True)
        )

    def _verify(self, raw: bytes) -> Beat:
        sealed = envelope.parse(raw, beat.MAX_BYTES)
        return beat.parse(
            self._trust.open_single(sealed, Role.BEAT, beat.PAYLOAD_TYPE, clock.now().wall)
        )
