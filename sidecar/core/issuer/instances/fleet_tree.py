"""Build the Merkle tree over the instances that a beat covers.

Rules:

* An instance that writes nonce entries has a nonce leaf. These leaves come first and keep their
  places, because a sidecar loses a round when its leaf moves. The last one fills a gap.
* The other instances follow by name, with the leaf of their report.
* If the epoch lists its instances, only their keys count. An instance that a halt names is left out
  of the tree, so no beat proves freshness to it. So is an instance without a follower, which
  reports only to be seen by operators.
* If the epoch lists no instances, the beat counts none as diverged. Otherwise any pod could invent
  enough of them to stop the fleet.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from sidecar.core.envelope import KeyId
from sidecar.core.issuer.instances.member import Member
from sidecar.core.log import merkle
from sidecar.core.objects import beat, fleet_leaves, report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Mark, TrustRef


@dataclass(frozen=True, slots=True)
class FleetTree:
    """The Merkle tree over the reports that one beat covers.

    Attributes:
        members: The covered instances, in the order of the leaves.
        tree: All hashes, level by level, leaves first.
        summary: Summary of the fleet for the beat.
        nonces: The nonce of each instance that has a nonce leaf, in the order of the leaves.
        index: The place of each instance that has a nonce leaf, by name. It is the same object
            as in the previous tree if no place has changed.
        diverged: Number of instances with another epoch or trust document, with or without roster.
    """

    members: tuple[Member, ...]
    tree: Sequence[Sequence[bytes]]
    summary: beat.FleetSummary
    nonces: Mapping[KeyId, bytes]
    index: Mapping[str, int]
    diverged: int

    def proofs(self, beat_sha256: str) -> list[tuple[str, bytes]]:
        """Return the name of each instance without a nonce leaf, with the proof of its report.

        Args:
            beat_sha256: Digest of the beat that contains `summary`, in hex.
        """
        if len(self.nonces) == len(self.members):
            return []
        # Formatted here for speed, because a beat may need a thousand proofs. A test checks that
        # `canonical.dump(report.Proof(...))` returns the same bytes.
        words = [[f'"{item.hex()}"' for item in level] for level in self.tree]
        return [
            (
                member.name,
                f'{{"beat":"{beat_sha256}","index":{index},"path":[{_path(words, index)}],'
                f'"report":"{member.report.sha256}"}}'.encode(),
            )
            for index, member in enumerate(self.members[len(self.nonces) :], len(self.nonces))
        ]

    def groups(self) -> list[bytes]:
        """Return the groups that contain nonce leaves, from group 0 on."""
        # The result is that of `fleet_leaves.encode_group`, but neighbours share their paths.
        paths = [b""]
        for level in reversed(self.tree[fleet_leaves.GROUP_LEVELS : -1]):
            paths = [
                level[at ^ 1] + paths[at >> 1] if at ^ 1 < len(level) else paths[at >> 1]
                for at in range(len(level))
            ]
        leaves, size = self.tree[0], fleet_leaves.GROUP_LEAVES
        return [
            b"".join(leaves[number * size : (number + 1) * size]) + paths[number]
            for number in range(fleet_leaves.group_count(len(self.nonces)))
        ]


class TreeBuilder:
    """Builds the trees of one authority, and remembers the places of the nonce leaves."""

    def __init__(self) -> None:
        self._places: list[KeyId] = []
        self._names: list[str] = []
        self._index: Mapping[str, int] = {}

    def build(
        self,
        members: Iterable[Member],
        without_nonce: Collection[KeyId],
        current: Epoch,
        under: TrustRef,
        orders: OrderSet,
    ) -> FleetTree:
        """Return the tree for the next beat.

        Args:
            members: All instances.
            without_nonce: Those that get the leaf of their report although they write entries.
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        roster = frozenset(current.predicate.scope.instances)
        halted = {
            order.body.scope.value for order in orders.active if order.body.scope.kind == "instance"
        }
        with_nonce: dict[KeyId, Member] = {}
        others: list[Member] = []
        for one in members:
            if one.name in halted or (roster and one.key_id not in roster) or not one.has_follower:
                continue
            if one.life.entry and one.key_id not in without_nonce:
                with_nonce[one.key_id] = one
            else:
                others.append(one)
        first = self._place(with_nonce)
        others.sort(key=lambda one: one.name)
        leaf_hash, start = merkle.leaf_hash, fleet_leaves.HINT_BYTES
        nonces = [one.life.entry[start:] for one in first]
        leaves = [leaf_hash(a.leaf_start + b) for a, b in zip(first, nonces, strict=True)]
        leaves += [report.leaf_hash(one.report.sha256) for one in others]
        ordered, tree = (*first, *others), merkle.levels(leaves)
        epoch = Mark(seq=current.seq, sha256=current.sha256)
        bodies = [one.report.body for one in ordered]
        diverged = sum([body.epoch != epoch or body.trust != under for body in bodies])
        summary = beat.FleetSummary(
            root=(tree[-1][0] if ordered else merkle.EMPTY_ROOT).hex(),
            size=len(ordered),
            expected=len(roster) or len(ordered),
            diverged=diverged if roster else 0,
        )
        used = dict(zip(self._places, nonces, strict=True))
        return FleetTree(ordered, tree, summary, used, self._index, diverged)

    def _place(self, wanted: Mapping[KeyId, Member]) -> list[Member]:
        """Return the instances in the order of their leaves."""
        placed = set(self._places)
        if wanted.keys() != placed:
            # New instances are added first, so that they are the ones that fill the gaps.
            places = [*self._places, *(key_id for key_id in wanted if key_id not in placed)]
            for index in reversed(range(len(self._places))):
                if places[index] not in wanted:
                    places[index] = places[-1]
                    places.pop()
            self._places = places
        ordered = list(map(wanted.__getitem__, self._places))
        if (names := [one.name for one in ordered]) != self._names:
            self._names, self._index = names, dict(zip(names, range(len(names)), strict=True))
        return ordered


def _path(words: Sequence[Sequence[str]], index: int) -> str:
    siblings = []
    for level in words[:-1]:
        if (sibling := index ^ 1) < len(level):
            siblings.append(level[sibling])
        index >>= 1
    return ",".join(siblings)
