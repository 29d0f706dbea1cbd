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
* Each beat hashes all leaves again, because all nonces change. Everything else is computed only for
  the instances that have changed.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256

from sidecar.core.decision import report_counters
from sidecar.core.envelope import KeyId
from sidecar.core.issuer.instances.member import Life, Member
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
        entries: The nonce entry of each instance that has a nonce leaf, in the same order.
        index: The place of each instance that has a nonce leaf, by name. It is the same object
            as in the previous tree if no place has changed.
        diverged: Number of instances with another epoch or trust document, with or without roster.
        other_names: Names of the instances that have the leaf of their report.
    """

    members: tuple[Member, ...]
    tree: Sequence[Sequence[bytes]]
    summary: beat.FleetSummary
    entries: Sequence[bytes]
    index: Mapping[str, int]
    diverged: int
    other_names: frozenset[str] = frozenset()

    def __contains__(self, name: object) -> bool:
        return name in self.index or name in self.other_names

    @property
    def nonces(self) -> dict[KeyId, bytes]:
        """The nonce in each nonce leaf."""
        pairs = zip(self.members, self.entries, strict=False)
        return {one.key_id: entry[fleet_leaves.HINT_BYTES :] for one, entry in pairs}

    def proofs(self, beat_sha256: str) -> list[tuple[str, bytes]]:
        """Return the name of each instance without a nonce leaf, with the proof of its report.

        Args:
            beat_sha256: Digest of the beat that contains `summary`, in hex.
        """
        if len(self.entries) == len(self.members):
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
            for index, member in enumerate(self.members[len(self.entries) :], len(self.entries))
        ]

    def groups(self) -> list[bytes]:
        """Return the groups that contain nonce leaves, from group 0 on."""
        # A group is its leaves and the audit path above them. Neighbours share their paths.
        paths = [b""]
        for level in reversed(self.tree[fleet_leaves.GROUP_LEVELS : -1]):
            paths = [
                level[at ^ 1] + paths[at >> 1] if at ^ 1 < len(level) else paths[at >> 1]
                for at in range(len(level))
            ]
        leaves, size = self.tree[0], fleet_leaves.GROUP_LEAVES
        return [
            b"".join(leaves[number * size : (number + 1) * size]) + paths[number]
            for number in range(fleet_leaves.group_count(len(self.entries)))
        ]


class TreeBuilder:
    """Builds the trees of one authority, and remembers the places of the nonce leaves."""

    def __init__(self) -> None:
        self._first: list[Member] = []  # the instances with a nonce leaf, each in its place
        self._lives: list[Life] = []  # theirs
        self._places: dict[KeyId, int] = {}
        self._index: dict[str, int] = {}
        self._index_copy: Mapping[str, int] | None = None  # None if `_index` has changed
        self._others: dict[KeyId, Member] = {}
        self._versions: Counter[tuple[Mark | None, TrustRef]] = Counter()  # of all covered reports
        self._roster: frozenset[str] | None = None
        self._halted: set[str] = set()

    def build(
        self,
        members: Mapping[KeyId, Member],
        changed: Iterable[KeyId],
        without_nonce: Collection[KeyId],
        current: Epoch,
        under: TrustRef,
        orders: OrderSet,
    ) -> FleetTree:
        """Return the tree for the next beat.

        Args:
            members: All instances.
            changed: Those that were added, replaced or removed since the last call.
            without_nonce: Those that get the leaf of their report although they write entries.
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        roster = frozenset(current.predicate.scope.instances)
        halted = {
            order.body.scope.value for order in orders.active if order.body.scope.kind == "instance"
        }
        if (roster, halted) != (self._roster, self._halted):
            self._roster, self._halted = roster, halted
            changed = [*members, *self._places]
        self._update(members, [*changed, *self._others, *without_nonce], without_nonce)
        others = sorted(self._others.values(), key=lambda one: one.name)
        entries, start = [life.entry for life in self._lives], fleet_leaves.HINT_BYTES
        # The same as `fleet_leaves.leaf_hash`, without two calls for each instance.
        leaves = [sha256(life.leaf_start + life.entry[start:]).digest() for life in self._lives]
        leaves += [report.leaf_hash(one.report.sha256) for one in others]
        ordered, tree = (*self._first, *others), merkle.levels(leaves)
        epoch = Mark(seq=current.seq, sha256=current.sha256)
        diverged = len(ordered) - self._versions[epoch, under]
        summary = beat.FleetSummary(
            root=(tree[-1][0] if ordered else merkle.EMPTY_ROOT).hex(),
            size=len(ordered),
            expected=len(roster) or len(ordered),
            diverged=diverged if roster else 0,
        )
        if self._index_copy is None:
            self._index_copy = self._index.copy()
        names = frozenset(one.name for one in others)
        return FleetTree(ordered, tree, summary, entries, self._index_copy, diverged, names)

    def _update(
        self, members: Mapping[KeyId, Member], keys: Iterable[KeyId], without: Collection[KeyId]
    ) -> None:
        gaps = []
        for key_id in dict.fromkeys(keys):
            at = self._places.get(key_id)
            self._count(self._others.pop(key_id, None) if at is None else self._first[at], -1)
            member = members.get(key_id)
            if member is not None and self._is_covered(member):
                self._count(member, 1)
                if member.life.entry and key_id not in without:
                    self._place(member, len(self._first) if at is None else at)
                    continue
                self._others[key_id] = member
            if at is not None:
                gaps.append(at)
        # New instances were added at the end, so they are the ones that fill the gaps.
        for at in sorted(gaps, reverse=True):
            if at < len(self._first) - 1:
                self._place(self._first[-1], at)
            else:
                self._unplace(at)
            del self._first[-1], self._lives[-1]

    def _is_covered(self, member: Member) -> bool:
        return (
            member.name not in self._halted
            and (not self._roster or member.key_id in self._roster)
            and report_counters.has_follower(member.report.body.counters)
        )

    def _count(self, member: Member | None, step: int) -> None:
        if member is not None:
            versions = member.report.body.epoch, member.report.body.trust
            self._versions[versions] += step
            if not self._versions[versions]:
                del self._versions[versions]

    def _place(self, member: Member, at: int) -> None:
        if self._places.get(member.key_id) != at or self._first[at].name != member.name:
            if at < len(self._first):
                self._unplace(at)
            self._places[member.key_id] = self._index[member.name] = at
            self._index_copy = None
        self._first[at : at + 1], self._lives[at : at + 1] = [member], [member.life]

    def _unplace(self, at: int) -> None:
        del self._places[self._first[at].key_id]
        self._index.pop(self._first[at].name, None)
        self._index_copy = None


def _path(words: Sequence[Sequence[str]], index: int) -> str:
    siblings = []
    for level in words[:-1]:
        if (sibling := index ^ 1) < len(level):
            siblings.append(level[sibling])
        index >>= 1
    return ",".join(siblings)
