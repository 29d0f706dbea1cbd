"""Work out the content of a compaction: one clear that stands for all halts that have ended.

Rules:

* A compaction lists the IDs of the one before it, and each ID that a valid clear names. A sidecar
  that has stored a halt and missed its clear thereby learns that the halt has ended.
* Beyond the limit of a list, the oldest IDs are left out. If such a halt appears again, it stops
  traffic until it is cleared once more. No limit ever ends a halt.
"""

from collections.abc import Iterable

from sidecar.core.objects import halt
from sidecar.core.objects.halt import Compaction, OrderSet

DUE_AT = 128  # clears


def is_due(orders: OrderSet) -> bool:
    """Return whether so many orders have piled up that the next clear should compact them."""
    clears = sum(order.body.clears is not None for order in orders.orders)
    return clears >= DUE_AT or len(orders.orders) >= halt.ORDERS_MAX // 2


def plan(
    valid: OrderSet, trust_version: int, numbers: Iterable[int] = (), void: OrderSet = halt.NO_HALTS
) -> Compaction:
    """Return the content of the next compaction.

    Args:
        valid: All halts, and the clears that the trust document in force accepts.
        trust_version: The version of that document.
        numbers: Numbers of sets of orders in beats and floors, which the result has to exceed.
        void: Orders whose keys were revoked. Of these, only a compaction is taken over.
    """
    known = valid.union(filter(None, (void.compacted_by,)))
    before = known.compaction
    clears = sorted(valid.orders, key=lambda order: order.body.seq)
    named = [one.body.clears for one in clears if one.body.clears and not known.is_replaced(one)]
    evidence = valid.cleared_evidence
    halts = [*before.halts, *(one for one in named if one not in evidence)]
    quarantines = [*before.quarantines, *(one for one in named if one in evidence)]
    # A thief of resume keys could have used up all numbers.
    usable = (seq for seq in (valid.seq, known.seq, *numbers) if seq < halt.BASE_MAX // 2)
    return Compaction(
        trust_version=trust_version,
        base=max(usable, default=0),
        halts=tuple(dict.fromkeys(halts))[-halt.ENDED_HALTS_MAX :],
        quarantines=tuple(dict.fromkeys(quarantines))[-halt.ENDED_QUARANTINES_MAX :],
    )
