"""Asks each peer once what kind of server it is, and says if that kind is not supported.

The answer never changes a vote. A peer could lie in it, and refusing a server that works would
deny requests without need. HELLO needs no permission, so every account can ask.

Source: Redis HELLO.
"""

import asyncio
import re
from collections.abc import Callable

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_diagnosis import quote
from sidecar.runtime.sync.redis_client import Peer

VERSION_MIN = (7, 0)
PAUSE_S = 1.0  # between two looks whether the peer is connected
ATTEMPTS = 3


async def check_server(peer: Peer, warn: Callable[[str], None]) -> None:
    """Wait for the first connection to a peer, and call `warn` if the server is not supported."""
    for _ in range(ATTEMPTS):
        await asyncio.sleep(PAUSE_S)  # the first lease must not wait for this
        while not peer.connected:  # noqa: ASYNC110 (the peer has no event for this)
            await asyncio.sleep(PAUSE_S)
        try:
            problem = find_problem(await peer.hello(fresh_bytes(16)))
        except PeerError:
            continue  # the rounds of the follower report a peer that fails
        if problem is not None:
            warn(problem)
        return


def find_problem(values: BatchReply) -> str | None:
    """Return why a server with this reply to HELLO is not supported, or None.

    Raises:
        PeerError: The reply doesn't tell.
    """
    # Redis 6.0 knows HELLO only with an argument.
    if isinstance(values, Refusal) and re.search("unknown command|wrong number", values.detail):
        return "the peer does not know the command HELLO; use Redis 7.0 or newer, or Valkey"
    if not isinstance(values, list):
        raise PeerError(PeerFault.PROTOCOL, "unexpected reply to HELLO")
    fields = {
        name: value.decode("ascii", "replace")
        for name, value in zip(values[::2], values[1::2], strict=False)
        if isinstance(name, bytes) and isinstance(value, bytes)
    }
    version = fields.get(b"version", "")
    if tuple(map(int, re.findall(r"[0-9]{1,9}", version))) < VERSION_MIN:
        return f"the peer has the version {quote(version)}; use Redis 7.0 or newer, or Valkey"
    if (mode := fields.get(b"mode", "standalone")) != "standalone":
        return f"the peer runs in the mode {quote(mode)}; use independent servers"
    if fields.get(b"role", "master") not in ("master", "primary"):
        return "the peer is a replica of another server; use independent servers"
    return None
