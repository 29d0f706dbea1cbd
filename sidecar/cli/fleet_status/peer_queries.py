"""Ask a peer questions that are not part of the protocol, to explain mistakes of operators.

The account of a command may lack the permission for them, so every answer is optional.
"""

import asyncio
import re

from sidecar.core.peers.fault import PeerError
from sidecar.core.peers.replies import BatchReply
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.sync.redis_connector import Connector

TIMEOUT_MS = 1_000
REPLY_MAX_BYTES = 64 * 1024
SEARCH_KEYS_MAX = 10_000  # KEYS would stall a larger database, and the sidecars that read it


async def read_time_ms(address: PeerAddress) -> int | None:
    """Return the wall clock of a peer, or None if the peer does not tell."""
    reply = await ask(address, "TIME")
    parts = [part for part in reply if isinstance(part, bytes)] if isinstance(reply, list) else []
    if time := re.fullmatch(rb"(\d{1,11}) (\d{1,6})", b" ".join(parts)):
        return int(time[1]) * 1000 + int(time[2]) // 1000
    info = await ask(address, "INFO", "server")
    found = re.search(rb"server_time_usec:(\d{1,17})", info) if isinstance(info, bytes) else None
    return int(found[1]) // 1000 if found else None


async def find_keys(address: PeerAddress, pattern: str) -> list[str]:
    """Return the Redis keys that match a pattern, if the database is small and the peer tells."""
    size = await ask(address, "DBSIZE")
    if not isinstance(size, int) or size > SEARCH_KEYS_MAX:
        return []
    keys = await ask(address, "KEYS", pattern)
    if not isinstance(keys, list):
        return []
    return [key.decode("ascii", "replace") for key in keys if isinstance(key, bytes)]


async def ask(
    address: PeerAddress,
    *command: str,
    timeout_ms: int = TIMEOUT_MS,
    max_bytes: int = REPLY_MAX_BYTES,
) -> BatchReply:
    """Return the reply to one command, or None if the peer refuses it or does not answer."""
    # A connection of its own, because a denied command would delay the next batch of a `Peer`.
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            connection = await Connector(address, timeout_ms, lambda: 0.0).open()
            try:
                return (await connection.ask([command], max_bytes))[0]
            finally:
                connection.abort()
    except (PeerError, OSError):
        return None
