"""Remember how many orders each peer has, so that they are read only when the number changes.

Rules:

* A number counts only on the connection on which the orders were read. A peer that has restarted
  may have lost one order and got another.
* A number counts only if all those orders were verified, and none appeared twice. A valid order
  may replace anything else without changing the number, and forgeries are verified a few at a time.
* A peer that refuses to tell the number is not asked for it again on that connection.
* Whoever can write to a peer can still replace one valid order by another, and an authority may
  delete a drill just when a halt arrives. So a hint, a beat that names other orders, and any round
  that is not steady read the orders themselves.
"""

from sidecar.core.follower.events import PeerReplied
from sidecar.core.follower.reply_verifier import ReplyVerifier
from sidecar.core.lease.quorum import PeerId


class OrderCounts:
    """The numbers of orders on the peers, under one trust document.

    Args:
        key: Redis key of the orders.
        verifier: Tells which lists of orders were verified.
    """

    def __init__(self, key: str, verifier: ReplyVerifier) -> None:
        self._key = key
        self._verifier = verifier
        self._counts: dict[PeerId, tuple[int, int]] = {}  # connection and number of orders
        self._refused_on: dict[PeerId, int] = {}  # connection

    def is_known(self, peer: PeerId) -> bool:
        """Return whether it is enough to ask a peer for the number of its orders."""
        return peer in self._counts

    def forget(self, peer: PeerId) -> None:
        """Read the orders of a peer next, also if their number is being read now."""
        self._counts.pop(peer, None)

    def on_orders(self, event: PeerReplied) -> None:
        """Take a reply with all orders of a peer."""
        peer, connection, raws = event.peer, event.connection, event.values.get(self._key, ())
        can_count = connection not in (0, self._refused_on.get(peer))
        if can_count and self._verifier.are_all_verified(raws):
            self._counts[peer] = (connection, len(raws))
        else:
            self.forget(peer)

    def is_unchanged(self, event: PeerReplied) -> bool:
        """Take a reply with the number of orders, and return whether they need not be read."""
        count = event.lengths.get(self._key)
        if count is None:
            self._refused_on[event.peer] = event.connection
        if self._counts.get(event.peer) == (event.connection, count):
            return True
        self.forget(event.peer)
        return False
