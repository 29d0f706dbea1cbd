"""Find the orders that an authority deletes from the peers: replaced ones, and old drills.

Rules:

* Orders that a compaction replaces are deleted only when each peer that answers has the compaction.
* A drill that beats do not name stays for `DRILL_MS`, so that all sidecars and authorities read it.
* The field of an order is named after its digest. So deleting a forgery never hits a valid order.
* A peer may refuse the command, because accounts of earlier releases lack the permission. Readers
  ignore what stays, and the same fields are tried again only after a pause.
"""

from collections.abc import Collection

from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.issuer.peer_view import PeerView
from sidecar.core.objects.halt import OrderSet
from sidecar.core.peers import redis_keys

# No whole number of minutes. If a deletion met the next drill of a schedule, the number of orders
# would stay the same, and a sidecar that got no hint would not read that drill.
DRILL_MS = 320_000
RETRY_MS = 10_000
FIELDS_MAX = 512  # deleted for one beat


class OrderCleanup:
    """Remembers since when drills are on the peers, and what was deleted last."""

    def __init__(self, domain: str) -> None:
        self._key = redis_keys.halts_key(domain)
        self._drills_seen: dict[str, BootNs] = {}  # by digest
        self._sent: tuple[tuple[str, ...], int] = ((), 0)  # fields, and when to try them again

    def commands(
        self, views: Collection[PeerView], known: OrderSet, now: BootNs
    ) -> tuple[WriteCommand, ...]:
        """Return the commands for all peers, from their content at the previous beat."""
        held = {one.sha256: one for view in views for one in (*view.orders, *view.unverified)}
        self._drills_seen = {
            one.sha256: self._drills_seen.get(one.sha256, now)
            for one in known.drills
            if one.sha256 in held
        }
        recent = {key for key, at in self._drills_seen.items() if now - at < DRILL_MS * NS_PER_MS}
        is_spread = known.compacted_by is None or all(
            any(one.sha256 == known.compacted_by.sha256 for one in view.orders) for view in views
        )
        fields = tuple(
            redis_keys.order_field(sha256)
            for sha256, order in sorted(held.items() if is_spread else ())
            if sha256 not in recent and (known.is_replaced(order) or known.is_transient(order))
        )[:FIELDS_MAX]
        if not fields or (fields == self._sent[0] and now < self._sent[1]):
            return ()
        self._sent = (fields, now + RETRY_MS * NS_PER_MS)
        return (("HDEL", self._key, *fields),)
