"""Run the real repair of peers, which commands and `epochgate peers repair` use, on simulated ones.

The repair takes no time and meets no fault. It reaches a peer or it doesn't.
"""

import asyncio
from collections.abc import Mapping, Sequence

from sidecar.authority.peer_repair import repair_peers
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Trust
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.pods import commands
from tests.system.simulation.pods.acl import WRITER


class DirectConnection:
    """The connection of a command to a peer, with the account `writer`."""

    def __init__(self, peer: SimulatedPeer) -> None:
        self.id = peer.name
        self._peer = peer

    async def read(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], max_bytes: int, tag: bytes
    ) -> Mapping[str, tuple[bytes, ...]]:
        """Return the values of some keys; none for a missing one."""
        found = self._peer.get(strings, hashes, self._peer.world.rng, stale=False)
        return dict.fromkeys(strings, ()) | found

    async def write(self, lines: Sequence[WriteCommand], tag: bytes) -> None:
        """Run commands."""
        for line in lines:
            commands.expect_accepted(self._peer, WRITER, line, "office")


def repair(
    peers: Sequence[SimulatedPeer], trust: Trust, now: WallMs, clears: Sequence[Order] = ()
) -> list[str]:
    """Copy to each peer what it lacks, and return what the command says about those that fail."""
    connections = [DirectConnection(peer) for peer in peers]
    done = asyncio.run(repair_peers(connections, trust, now, clears=clears))
    return [f"{peer} {result}" for peer, result in done.results.items() if result != "ok"]
