"""Simulate connections to peers, which need a DNS lookup after they were dropped.

A lookup may hang for a long time and then counts against a limit. As in the real connector, each
peer has a limit of its own. If all peers of a process share `places`, the lookups of one name use
up the limit, and no dropped connection is restored. The simulation has to notice that fault.

The connector itself (`sidecar/runtime/sync/redis_connector.py`) does I/O and is tested with real
sockets.
"""

from collections import Counter

from sidecar.core.lease.quorum import PeerId

Link = tuple[str, PeerId]


class Links:
    """The connections between processes and peers.

    Attributes:
        places: For the look-ups of one process together; 0: each peer has its own.
        hanging: Peer -> true time until which nobody finds out its address.
    """

    places = 0

    def __init__(self) -> None:
        self.hanging: dict[PeerId, int] = {}
        self._dropped: set[Link] = set()
        self._closed: Counter[Link] = Counter()
        self._looking: dict[str, list[int]] = {}  # process -> until when its places are taken

    def drop(self, node: str, peer: PeerId) -> None:
        """Drop a connection. The next message needs a new one."""
        self._dropped.add((node, peer))
        self.close(node, peer)

    def close(self, node: str, peer: PeerId) -> None:
        """Close a connection. The next message opens a new one to the same address."""
        self._closed[node, peer] += 1

    def closed(self, node: str, peer: PeerId) -> int:
        """Return how many connections between the two were closed or dropped."""
        return self._closed[node, peer]

    def connected(self, node: str, peer: PeerId, now_ns: int) -> bool:
        """Return whether a message can be sent, or a DNS lookup is pending."""
        if (node, peer) not in self._dropped:
            return True
        busy = [until_ns for until_ns in self._looking.get(node, ()) if until_ns > now_ns]
        self._looking[node] = busy
        if self.places and len(busy) >= self.places:
            return False
        until_ns = self.hanging.get(peer, -1)
        if until_ns > now_ns:
            busy.append(until_ns)
            return False
        self._dropped.discard((node, peer))
        return True
