"""Write the proofs that a beat covers the reports of sidecars, and remove outdated ones.

Rules:

* Proofs are written before the beat, in the same batch. So a sidecar that reads the beat finds
  them.
* Outdated proofs are removed before the next read of the reports. If an ACL of the peer denies
  that, they remain, and neither the read nor the beat fails.
* The first time, the whole hash is removed, because it may contain proofs of an earlier process.
* Groups are written for each beat. Of the index, a peer gets only the changes, if it still holds
  the previous beat of this process. Otherwise it gets all of it, because it may have lost some.
* The index of an earlier process is removed after the first beat. Before it, another process may
  be the signer, which would not notice the loss.
"""

from collections.abc import Iterable, Mapping, Sequence

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import WriteCommand
from sidecar.core.issuer.fleet import FleetTree
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import fleet_leaves
from sidecar.core.objects.beat import Beat
from sidecar.core.peers import redis_keys

INDEX_BEATS = 4  # the whole index is written this often, in case a peer lost it unnoticed


class ReportProofs:
    """Maintains the hashes with the proofs, leaf groups and index of one authority.

    Args:
        domain: Domain of the fleet.
        key_id: ID of the beat key of the authority.
    """

    def __init__(self, domain: str, key_id: KeyId) -> None:
        self._domain = domain
        self._key_id = key_id
        self._names: set[str] | None = None  # sidecars with a proof; None: not known yet
        self._gone: set[str] = set()
        self._index_key = redis_keys.index_key(domain, key_id)
        self._leaves_key = redis_keys.leaves_key(domain, key_id)
        self._index: dict[str, int] = {}
        self._unindexed: set[str] = set()
        self._beat_sha256: str | None = None
        self._beats = 0

    def cleanup_commands(self, unlisted: Iterable[str]) -> tuple[WriteCommand, ...]:
        """Return the commands that remove outdated proofs and reports.

        Args:
            unlisted: Names of sidecars whose reports are to be removed.
        """
        key = redis_keys.proofs_key(self._domain, self._key_id)
        lines: list[WriteCommand] = []
        if self._names is None:
            lines.append(("DEL", key))
        elif self._gone:
            lines.append(("HDEL", key, *sorted(self._gone)))
        if self._beats == 1 and self._beat_sha256 is not None:
            lines.append(("DEL", self._index_key))
            self._beat_sha256 = None
        elif self._unindexed:
            lines.append(("HDEL", self._index_key, *sorted(self._unindexed)))
        self._gone, self._unindexed = set(), set()
        if forgotten := tuple(unlisted):
            lines.append(("HDEL", redis_keys.reports_key(self._domain), *forgotten))
        return tuple(lines)

    def proof_commands(self, tree: FleetTree, beat_sha256: str) -> tuple[WriteCommand, ...]:
        """Return the commands that write the proofs of a beat.

        Args:
            tree: The covered reports.
            beat_sha256: Digest of the beat, in hex.
        """
        proofs = tree.proofs(beat_sha256)
        names = {name for name, _ in proofs}
        self._gone |= (self._names or set()) - names
        self._gone -= names
        self._names = names
        return _set_fields(redis_keys.proofs_key(self._domain, self._key_id), dict(proofs))

    def commands_by_peer(
        self,
        tree: FleetTree,
        beat_sha256: str,
        held: Mapping[PeerId, Beat | None],
        then: Sequence[WriteCommand],
    ) -> dict[PeerId, tuple[WriteCommand, ...]]:
        """Return the commands that write the proofs, groups and index of a beat to each peer.

        Args:
            tree: The covered reports.
            beat_sha256: Digest of the beat, in hex.
            held: Each peer with the latest beat of this authority there, or None if not known.
            then: The commands that write the beat.
        """
        index = {one.name: at for at, one in enumerate(tree.members[: len(tree.nonces)])}
        changes = {name: at for name, at in index.items() if self._index.get(name) != at}
        self._unindexed = (self._unindexed | self._index.keys()) - index.keys()
        self._beats += 1
        previous = self._beat_sha256 if self._beats % INDEX_BEATS else None
        self._index, self._beat_sha256 = index, beat_sha256
        groups = {str(number): group for number, group in enumerate(tree.groups())}
        common = (*self.proof_commands(tree, beat_sha256), *_set_fields(self._leaves_key, groups))
        whole, changed = self._index_commands(index), self._index_commands(changes)
        return {
            peer: (*(changed if own and own.sha256 == previous else whole), *common, *then)
            for peer, own in held.items()
        }

    def _index_commands(self, index: Mapping[str, int]) -> tuple[WriteCommand, ...]:
        fields = {name: fleet_leaves.encode_index(at) for name, at in index.items()}
        return _set_fields(self._index_key, fields)


def _set_fields(key: str, fields: Mapping[str, bytes]) -> tuple[WriteCommand, ...]:
    return (("HSET", key, *(part for pair in fields.items() for part in pair)),) if fields else ()
