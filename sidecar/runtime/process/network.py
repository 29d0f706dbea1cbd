"""Creates the connections to peers."""

from sidecar.core.lease.quorum import PeerId
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.redis_client import Peer


def open_peers(addresses: tuple[PeerAddress, ...], timeout_ms: int) -> dict[PeerId, Peer]:
    """Return the peers by ID; they connect when first used."""
    return {PeerId(address.id): Peer(address, timeout_ms, _jitter) for address in addresses}


def _jitter() -> float:
    return int.from_bytes(fresh_bytes(2)) / 0xFFFF
