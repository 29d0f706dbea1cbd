"""Decide which signed objects a peer lacks, so that its readers can follow the newest ones.

Readers accept an epoch or a trust document only if they can fetch each earlier one, back to the one
that they use. Authorities repair only the peers of their own region. Nothing here does I/O.

Rules:

* A peer that holds another trust document with a known version gets nothing, because it may belong
  to another deployment.
* A peer keeps its `head` if it cannot follow the newest epoch, so that the next command finds the
  same obstacle.
* Halts in force are written first, and halts that have ended after their clears. A reader that
  looks in between never opens a gate too early, and never obeys a halt that has ended.
* Drills are copied too, because the floor of a trust document counts them.
"""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field

from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.objects.trust import Mark, Trust
from sidecar.core.peers.content_store import LINKS_MAX


@dataclass(frozen=True, slots=True)
class Links:
    """The signed objects that at least one peer holds.

    Attributes:
        trust: The trust document in force.
        trusts: The documents up to it, oldest first.
        epochs: The newest epoch and those before it, oldest first and without a gap.
        orders: The halts and clears.
    """

    trust: Trust
    trusts: Sequence[Trust] = ()
    epochs: Sequence[Epoch] = ()
    orders: OrderSet = NO_HALTS


@dataclass(frozen=True, slots=True)
class Holdings:
    """What one peer holds.

    Attributes:
        trusts: Version -> digest of its valid trust documents.
        epochs: Digests of its epochs.
        orders: Digests of its orders.
        head: The epoch that its key `head` names, or None.
        is_head_valid: Whether the trust document in force accepts that epoch.
        used_epoch: The epoch of its newest beat; None without a beat, or if the keys of this epoch
            were replaced.
        used_trust: The trust version of its newest beat, or None.
    """

    trusts: Mapping[int, str] = field(default_factory=dict)
    epochs: AbstractSet[str] = frozenset()
    orders: AbstractSet[str] = frozenset()
    head: Epoch | None = None
    is_head_valid: bool = True
    used_epoch: Mark | None = None
    used_trust: int | None = None

    @property
    def marks(self) -> list[Mark]:
        """The valid epochs that its beat and its `head` name, in this order."""
        marks = [] if self.used_epoch is None else [self.used_epoch]
        if self.head is not None and self.is_head_valid:
            marks.append(Mark(seq=self.head.seq, sha256=self.head.sha256))
        return marks


@dataclass(frozen=True, slots=True)
class MissingLinks:
    """What to write to one peer, in the order of the attributes.

    Attributes:
        halts: Halts in force.
        epochs: Epochs, oldest first. The blobs of each are written before it.
        trusts: Trust documents, oldest first.
        head: The new value of the key `head`, or None to leave it.
        ended: Clears, and then the halts that they end and the drills.
        obstacle: Why the readers of this peer cannot follow even then, or None.
        is_fork: Whether the obstacle is another epoch or trust document with a known number.
    """

    halts: Sequence[Order] = ()
    epochs: Sequence[Epoch] = ()
    trusts: Sequence[Trust] = ()
    head: str | None = None
    ended: Sequence[Order] = ()
    obstacle: str | None = None
    is_fork: bool = False


def find_missing_links(links: Links, held: Holdings) -> MissingLinks:
    """Return what a peer lacks."""
    for document in (*links.trusts, links.trust):
        if (other := held.trusts.get(document.version, document.sha256)) != document.sha256:
            return MissingLinks(
                obstacle=f"has another trust version {document.version} ({other[:16]}, not "
                f"{document.sha256[:16]})",
                is_fork=True,
            )
    fork = fork_reason(links, held)
    obstacle = fork or _epoch_gap_reason(links, held) or _trust_gap_reason(links, held)
    active = {order.sha256 for order in links.orders.active}
    orders = [order for order in links.orders.orders if order.sha256 not in held.orders]
    ended = [order for order in orders if order.sha256 not in active]
    return MissingLinks(
        halts=[order for order in orders if order.sha256 in active],
        epochs=[] if fork else [one for one in links.epochs if one.sha256 not in held.epochs],
        trusts=[one for one in links.trusts if one.version not in held.trusts],
        head=None if obstacle else _next_head(links, held),
        ended=sorted(ended, key=lambda order: order.body.action != "clear"),
        obstacle=obstacle,
        is_fork=fork is not None,
    )


def followed_seq(trust: Trust, held: Holdings) -> int | None:
    """Return the number of the epoch from which the readers of a peer go on, if it is known."""
    floor = trust.body.floors.epoch
    return max((mark.seq for mark in (*held.marks[:1], floor) if mark is not None), default=None)


def fork_reason(links: Links, held: Holdings) -> str | None:
    """Return which other epoch a peer has for a number of the chain, or None."""
    floor = links.trust.body.floors.epoch
    digests = {one.seq - 1: one.predicate.prev_sha256 for one in links.epochs[:1]}
    digests |= {one.seq: one.sha256 for one in links.epochs}
    for mark in held.marks:
        wanted = digests.get(mark.seq)
        # Readers leave an epoch that is not above the floor.
        if wanted not in (None, mark.sha256) and (floor is None or mark.seq > floor.seq):
            return f"has another epoch {mark.seq} ({mark.sha256[:16]}, not {str(wanted)[:16]})"
    return None


def _epoch_gap_reason(links: Links, held: Holdings) -> str | None:
    start = followed_seq(links.trust, held)
    if start is None or not links.epochs or links.epochs[-1].seq - start > LINKS_MAX:
        return None
    lost = links.epochs[0].seq - 1
    return f"is at epoch {start}, and no peer has epoch {lost}" if lost > start else None


def _trust_gap_reason(links: Links, held: Holdings) -> str | None:
    if held.used_trust is None:
        return None
    versions = {one.version for one in links.trusts} | held.trusts.keys()
    needed = [one.version for one in links.trusts]
    needed += [one.predicate.trust.version for one in links.epochs[-1:]]
    for version in range(held.used_trust + 1, max(needed, default=0) + 1):
        if version not in versions:
            return f"is at trust version {held.used_trust}, and no peer has version {version}"
    return None


def _next_head(links: Links, held: Holdings) -> str | None:
    if not links.epochs:
        return None
    newest, head, floor = links.epochs[-1], held.head, links.trust.body.floors.epoch
    if head is None:
        return newest.sha256
    if head.sha256 == newest.sha256:
        return None
    if held.is_head_valid:
        is_behind = head.seq < newest.seq or (floor is not None and head.seq <= floor.seq)
    else:  # Its keys were replaced, or it may be the next epoch under an unknown trust document.
        is_behind = head.predicate.trust.version < newest.predicate.trust.version
    return newest.sha256 if is_behind else None
