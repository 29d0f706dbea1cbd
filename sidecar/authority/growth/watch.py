"""Measure from time to time how much of each limit is used. Beats never wait for this.

Commands cannot see the state folder of an authority, so its figures are written to the peers. The
hashes that revoked beat keys have left there are removed, because each is as large as the fleet.
"""

import asyncio
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from sidecar.authority import witness_server
from sidecar.authority.evidence import folder
from sidecar.authority.growth import peer_usage
from sidecar.authority.growth.limits import Limit, Usage
from sidecar.authority.instances import day_list
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_reads import PeerLike

PERIOD_S = 300.0
LIFETIME_MS = 900_000  # of the figures on the peers
SECTOR_BYTES = 512  # the unit of st_blocks
# The state folder may contain other things too, for example if it is the working directory.
_GROWING = (
    f"{folder.LOG}*",
    folder.SIGNED,
    folder.BLOBS,
    folder.HISTORY,
    folder.KEPT,
    day_list.FOLDER,
    witness_server.FOLDER,
)
_HASHES = (redis_keys.proofs_key, redis_keys.leaves_key, redis_keys.index_key)


class GrowthWatch:
    """Measures the usage for the metrics of one authority.

    Args:
        state_dir: The state folder.
        peers: Connections that nothing else uses.
        issuer: Returns the trust document in force and the ID of the beat key.

    Attributes:
        shares: Name of each limit that could be measured -> its highest used share.
    """

    def __init__(
        self, state_dir: Path, peers: Sequence[PeerLike], issuer: Callable[[], tuple[Trust, str]]
    ) -> None:
        self._state_dir, self._peers, self._issuer = state_dir, peers, issuer
        self.shares: dict[str, float] = {}

    async def run(self) -> None:
        """Measure until cancelled."""
        while True:
            await self.measure()
            await asyncio.sleep(PERIOD_S)

    async def measure(self) -> None:
        """Measure the state folder, publish its figures, and read those of the peers."""
        trust, key_id = self._issuer()
        own = await asyncio.to_thread(measure_folder, self._state_dir, key_id[:16])
        commands: list[WriteCommand] = [
            (
                "SET",
                peer_usage.state_key(trust.domain, key_id, one.limit),
                f"{one.used}/{one.most}",
                "PX",
                str(LIFETIME_MS),
            )
            for one in own
        ]
        if left := [name(trust.domain, key) for key in sorted(trust.revoked) for name in _HASHES]:
            commands.append(("DEL", *left))
        try:
            await asyncio.gather(*(_write(peer, commands) for peer in self._peers))
            by_peer = await peer_usage.read_usage(self._peers, trust)
        finally:
            for peer in self._peers:
                peer.close()
        usages = (*own, *(one for found in by_peer.values() for one in found))
        self.shares = {u.limit.value: u.share for u in sorted(usages, key=lambda u: u.share)}


async def _write(peer: PeerLike, commands: Sequence[WriteCommand]) -> None:
    with suppress(PeerError):  # the issuer reports peers that fail
        await peer.run(commands, peer_usage.REPLY_MAX_BYTES, fresh_bytes(16))


def measure_folder(state_dir: Path, holder: str) -> list[Usage]:
    """Return the bytes and the files of a state folder. This blocks.

    The limit is what the folder has plus what is free, because other programs may share the volume.
    """
    used_bytes = files = 0
    try:
        for top in [path for pattern in _GROWING for path in state_dir.glob(pattern)]:
            for parent, _, names in os.walk(top):
                for name in names:
                    with suppress(FileNotFoundError):  # the authority moves and removes files
                        used_bytes += os.lstat(f"{parent}/{name}").st_blocks * SECTOR_BYTES
                        files += 1
        volume = os.statvfs(state_dir)
    except OSError:
        return []  # whatever writes to the folder reports the error
    free_bytes = volume.f_bavail * volume.f_frsize
    usages = [Usage(Limit.STATE_BYTES, holder, used_bytes, max(1, used_bytes + free_bytes))]
    if volume.f_files:  # some file systems do not limit the number of files
        usages.append(Usage(Limit.STATE_FILES, holder, files, max(1, files + volume.f_favail)))
    return usages
