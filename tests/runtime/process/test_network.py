"""Peers are opened with what they need, and connected when they are asked."""

from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.process import network

HOST = "127.0.0.1"


def test_peers_are_known_by_their_ids() -> None:
    peers = network.open_peers((PeerAddress("r1", HOST, 1), PeerAddress("r2", HOST, 2)), 100)
    assert list(peers) == ["r1", "r2"]
    assert not any(peer.connected for peer in peers.values())


def test_pauses_between_attempts_differ() -> None:
    """Otherwise, all sidecars of a fleet would reconnect to a peer at the same time."""
    drawn = {network._jitter() for _ in range(20)}
    assert len(drawn) > 10
    assert all(0 <= one <= 1 for one in drawn)
