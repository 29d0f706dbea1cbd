"""Simulate the archive of an authority, which writes earlier epochs to peers that lost them.

The issuer restores only the current epoch. The keeper of the archive
(`sidecar/authority/archive/keeper.py`) uses files and threads, and is tested with real ones. This
one keeps and restores the same keys, and needs no time for it.
"""

from collections.abc import Sequence

from sidecar.core.objects import epoch
from sidecar.core.objects.epoch import Epoch
from sidecar.core.peers import redis_keys
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.truth import Truth


class Archive:
    """The copies of epochs and their blobs in one state folder."""

    def __init__(self, truth: Truth) -> None:
        self._truth = truth
        self._copies: dict[str, bytes] = {}

    def keep_up(self, current: Epoch, peers: Sequence[SimulatedPeer]) -> None:
        """Copy the history of an epoch from the peers, and write it to those that lack it."""
        domain, by_sha = self._truth.trust.domain, self._truth.by_sha
        link: Epoch | None = current
        while link is not None:
            key = redis_keys.epoch_key(domain, link.sha256)
            blobs = [redis_keys.blob_key(domain, one) for one in epoch.blob_digests(link.predicate)]
            for name in (key, *blobs):
                self._save(name, peers)
                if link is not current and name in self._copies:
                    self._refill(name, peers)
            link = by_sha.get(link.predicate.prev_sha256 or "") if key in self._copies else None

    def _save(self, key: str, peers: Sequence[SimulatedPeer]) -> None:
        genuine = self._truth.contents.get(key)
        if genuine is not None and any(peer.history(key)[-1:] == [genuine] for peer in peers):
            self._copies[key] = genuine

    def _refill(self, key: str, peers: Sequence[SimulatedPeer]) -> None:
        for peer in peers:
            if not peer.history(key):
                peer.put(key, self._copies[key])
