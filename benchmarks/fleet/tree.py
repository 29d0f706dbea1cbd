"""Check from outside which instances the authority's newest beat covers."""

import time
from collections.abc import Sequence

import click

from benchmarks.fleet.deployment import DOMAIN, START_S, Deployment
from benchmarks.fleet.pods import Pod
from sidecar.core import envelope
from sidecar.core.objects import beat, fleet_leaves
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock, signer

ATTEMPTS = 20


class Tree:
    """Reads beats and leaves from the first peer, and verifies them as a sidecar does."""

    def __init__(self, fleet: Deployment) -> None:
        self._client = fleet.peers[0].client
        self._trust = fleet.trust()
        self._issuer = signer.load(fleet.folder / "trust/keys/beat-1.key").key_id

    def beat(self) -> Beat:
        """Return the newest beat."""
        return self._verify(self._client.get(redis_keys.beat_key(DOMAIN, self._issuer)))

    def next_beat(self) -> Beat:
        """Wait for the next beat and return it."""
        seq, until = self.beat().body.seq, time.monotonic() + START_S
        while (newest := self.beat()).body.seq == seq:
            if time.monotonic() > until:
                raise click.ClickException(f"the authority has published no beat for {START_S} s")
            time.sleep(0.01)
        return newest

    def count_proven(self, pods: Sequence[Pod]) -> int:
        """Return how many pods have a leaf of their own under the signed root of one beat."""
        return len(self.nonce_ages_ms(pods))

    def nonce_ages_ms(self, pods: Sequence[Pod]) -> list[int]:
        """Return, for each pod with such a leaf, the age of its nonce at the time of the beat."""
        best = self._nonce_ages_ms(pods)
        # The authority writes the leaves before the beat, so a read may fall between the two.
        for _ in range(ATTEMPTS):
            if len(best) == len(pods):
                break
            time.sleep(0.07)
            best = max(best, self._nonce_ages_ms(pods), key=len)
        return best

    def _nonce_ages_ms(self, pods: Sequence[Pod]) -> list[int]:
        names = [pod.name for pod in pods]
        indexes = self._client.hmget(redis_keys.index_key(DOMAIN, self._issuer), names)
        numbers = [fleet_leaves.group_number(int(index or 0)) for index in indexes]
        with self._client.pipeline() as transaction:
            transaction.get(redis_keys.beat_key(DOMAIN, self._issuer))
            transaction.hmget(redis_keys.leaves_key(DOMAIN, self._issuer), numbers)
            raw, groups = transaction.execute()
        body = self._verify(raw).body
        drawn = (
            pod.find_leaf(
                fleet_leaves.open_group(group or b"", number, body.fleet.size, body.fleet.root)
            )
            for pod, number, group in zip(pods, numbers, groups, strict=True)
        )
        return [body.issued_at - drawn_ms for drawn_ms in drawn if drawn_ms is not None]

    def _verify(self, raw: bytes) -> Beat:
        sealed = envelope.parse(raw, beat.MAX_BYTES)
        return beat.parse(
            self._trust.open_single(sealed, Role.BEAT, beat.PAYLOAD_TYPE, clock.now().wall)
        )
