"""A peer in memory, for the tests of what reads the peers."""

from sidecar.core.peers.fault import PeerError, PeerFault


class StoredPeer:
    """`values` maps each key to its value, or to the values of a hash."""

    def __init__(self, name="p1"):
        self.id, self.values, self.is_up, self.reads = name, {}, True, 0

    async def read(self, strings, hashes, max_bytes, tag):
        if not self.is_up:
            raise PeerError(PeerFault.DENIED, "down")
        self.reads += 1
        found = {key: (self.values[key],) if key in self.values else () for key in strings}
        return found | {key: tuple(self.values.get(key, ())) for key in hashes}
