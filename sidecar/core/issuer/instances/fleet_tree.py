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

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from sidecar.core.decision import report_counters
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
        diverged: Number of instances with another epoch or trust document, with or without roster.
    """

    members: tuple[Member, ...]
    tree: Sequence[Sequence[bytes]]
    summary: beat.FleetSummary
    nonces: Mapping[KeyId, bytes]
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
            for index, member in enumerate(self.members)
            if index >= len(self.nonces)
        ]

    def groups(self) -> list[bytes]:
        """Return the groups that contain nonce leaves, from group 0 on."""
        count = fleet_leaves.group_count(len(self.nonces))
        return [fleet_leaves.encode_group(self.tree, number) for number in range(count)]


class TreeBuilder:
    """Builds the trees of one authority, and remembers the places of the nonce leaves."""

    def __init__(self) -> None:
        self._places: list[KeyId] = []

    def build(
        self,
        members: Sequence[Member],
        nonces: Mapping[KeyId, bytes],
        current: Epoch,
        under: TrustRef,
        orders: OrderSet,
    ) -> FleetTree:
        """Return the tree for the next beat.

        Args:
            members: All instances, sorted by name.
            nonces: The nonces of the instances that get a nonce leaf.
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        roster = frozenset(current.predicate.scope.instances)
        halted = {
            order.body.scope.value for order in orders.active if order.body.scope.kind == "instance"
        }
        covered = {
            member.key_id: member
            for member in members
            if member.name not in halted
            and (not roster or member.key_id in roster)
            and report_counters.has_follower(member.report.body.counters)
        }
        self._place({key_id: None for key_id in covered if key_id in nonces})
        first = [covered.pop(key_id) for key_id in self._places]
        leaves = [fleet_leaves.leaf_hash(one.report.sha256, nonces[one.key_id]) for one in first]
        leaves += [report.leaf_hash(member.report.sha256) for member in covered.values()]
        ordered, tree = (*first, *covered.values()), merkle.levels(leaves)
        epoch = Mark(seq=current.seq, sha256=current.sha256)
        diverged = sum(
            one.report.body.epoch != epoch or one.report.body.trust != under for one in ordered
        )
        summary = beat.FleetSummary(
            root=(tree[-1][0] if ordered else merkle.EMPTY_ROOT).hex(),
            size=len(ordered),
            expected=len(roster) or len(ordered),
            diverged=diverged if roster else 0,
        )
        used = {key_id: nonces[key_id] for key_id in self._places}
        return FleetTree(ordered, tree, summary, used, diverged)

    def _place(self, wanted: Collection[KeyId]) -> None:
        placed = set(self._places)
        # New instances are added first, so that they are the ones that fill the gaps.
        places = [*self._places, *(key_id for key_id in wanted if key_id not in placed)]
        for index in reversed(range(len(self._places))):
            if places[index] not in wanted:
                places[index] = places[-1]
                places.pop()
        self._places = places


def _path(words: Sequence[Sequence[str]], index: int) -> str:
    siblings = []
    for level in words[:-1]:
        if (sibling := index ^ 1) < len(level):
            siblings.append(level[sibling])
        index >>= 1
    return ",".join(siblings)
