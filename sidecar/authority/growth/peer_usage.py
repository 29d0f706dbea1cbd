"""Ask the peers how much of each limit is used.

* What pods write is not counted, because it expires or is evicted. So the account of a service
  cannot make commands refuse anything.
* What an account may not read, or a peer does not tell in time, is left out of the result.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import suppress

from sidecar.authority.growth import limits
from sidecar.authority.growth.limits import Limit, Usage
from sidecar.core.issuer import governance
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.issuer.reading.batches import values_in
from sidecar.core.objects import halt
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.core.peers.replies import BatchReply
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_reads import PeerLike

READ_MAX_S = 5.0  # for one peer
BATCH_KEYS = 2_000
REPLY_MAX_BYTES = 2 * 1024 * 1024
KEY_BYTES = 200  # the name of a key and its entry in the server's table
HEAD_BYTES = 400  # one field of the hash `heads`
_LASTING = "[begt]*"  # blob, beat, build, epoch, governance and trust
_STATE_LIMITS = (Limit.STATE_BYTES, Limit.STATE_FILES)
_FIGURES = re.compile(rb"([0-9]{1,20})/([1-9][0-9]{0,19})")


def state_key(domain: str, key_id: str, limit: str) -> str:
    """String that expires: `USED/MOST` of the state folder of the authority with a beat key."""
    return f"{redis_keys.prefix(domain)}:usage:{key_id[: redis_keys.KEY_ID_LETTERS]}:{limit}"


async def read_usage(peers: Sequence[PeerLike], trust: Trust) -> dict[str, list[Usage]]:
    """Return what each peer says about the limits."""
    found: dict[str, list[Usage]] = {peer.id: [] for peer in peers}

    async def read(peer: PeerLike) -> None:
        with suppress(PeerError, TimeoutError):
            async with asyncio.timeout(READ_MAX_S):
                async for usage in _read_peer(peer, trust):
                    found[peer.id].append(usage)

    await asyncio.gather(*map(read, peers))
    return found


async def check_room(
    peers: Sequence[PeerLike], trust: Trust, only: Collection[Limit]
) -> str | None:
    """Return why nothing dispensable may be added to these limits and what to do, or None."""
    return limits.refusal_reason(await read_usage(peers, trust), trust.body.quorum, only)


async def _read_peer(peer: PeerLike, trust: Trust) -> AsyncIterator[Usage]:
    domain = trust.domain
    folders = [(key, limit) for key in trust.keys[Role.BEAT] for limit in _STATE_LIMITS]
    orders, heads, info, *figures = await _run(
        peer,
        ("HLEN", redis_keys.halts_key(domain)),
        ("HLEN", redis_keys.heads_key(domain)),
        ("INFO",),
        *(("GET", state_key(domain, *folder)) for folder in folders),
    )
    if isinstance(orders, int):
        yield Usage(Limit.ORDERS, peer.id, orders, halt.ORDERS_MAX)
    for (key, limit), raw in zip(folders, figures, strict=True):
        if isinstance(raw, bytes) and (match := _FIGURES.fullmatch(raw)):
            yield Usage(limit, key[:16], int(match[1]), int(match[2]))
    for beat in await peer_reads.read_beats([peer], trust, clock.now().wall):
        if (head := beat.body.gov_log).size:
            name = governance.key_name(head.origin)
            yield Usage(Limit.GOVERNANCE_LOG, name, head.size, limits.GOVERNANCE_RECORDS_MAX)
    maxmemory = _setting(info, b"maxmemory")
    if maxmemory and (used := await _count_bytes(peer, domain)) is not None:
        used += HEAD_BYTES * heads if isinstance(heads, int) else 0
        most = limits.key_bytes(maxmemory, _setting(info, b"maxclients"))
        yield Usage(Limit.PEER_MEMORY, peer.id, used, most)


async def _count_bytes(peer: PeerLike, domain: str) -> int | None:
    """Estimate the memory of the strings that do not expire; None if they cannot be listed."""
    pattern, cursor, total = f"{redis_keys.prefix(domain)}:{_LASTING}", b"0", 0
    while True:
        match await _run(peer, ("SCAN", cursor, "MATCH", pattern, "COUNT", str(BATCH_KEYS))):
            case [[bytes() as cursor, list() as page]]:
                reads = [("STRLEN", key) for key in values_in(page)]
            case _:
                return None
        sizes = await _run(peer, *reads) if reads else []
        # The allocator of the server rounds each size up, by an eighth on average.
        total += sum(size + size // 8 + KEY_BYTES for size in sizes if isinstance(size, int))
        if cursor == b"0":
            return total


async def _run(peer: PeerLike, *commands: WriteCommand) -> list[BatchReply]:
    return await peer.run(commands, REPLY_MAX_BYTES, fresh_bytes(16))


def _setting(info: BatchReply, name: bytes) -> int:
    pattern = rb"^%b:([0-9]{1,20})\r?$" % name
    found = re.search(pattern, info, re.MULTILINE) if isinstance(info, bytes) else None
    return int(found[1]) if found else 0
