"""Read all audit checkpoints that one peer holds, in the shared hash and in the keys of pods.

Any pod can write any number of keys. So the time, the number and the size are limited, each service
has its share of the number, and what is left out is named. Nothing is verified here.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from sidecar.authority.fleet import check_no_pods
from sidecar.authority.instances.service_shares import ServiceShares
from sidecar.core.issuer.reading.batches import values_in
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, LeftOut, Refusal, TooLong
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_failures import CANNOT_LIST
from sidecar.runtime.sync.peer_reads import PeerLike

NOTE_BYTES = 600  # a checkpoint with the longest possible name has about 450
SHARED_MAX_BYTES = 8 * 1024 * 1024
SERVICE_LOGS_MAX = 20_000
SCAN_MAX_S = 20.0
BATCH_KEYS = 2_000
PAGE_MAX_BYTES = 2 * 1024 * 1024


@dataclass(slots=True)
class PeerNotes:
    """The checkpoints on one peer.

    Attributes:
        unverified_notes: The values.
        gaps: What was not read, each as a sentence.
    """

    unverified_notes: list[bytes] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)


async def read_all(peer: PeerLike, domain: str, issuers: Iterable[str]) -> PeerNotes:
    """Return the checkpoints on a peer; `issuers` are the IDs of the beat keys.

    Raises:
        PeerError: The peer does not answer, or the account can read no checkpoints of others.
    """
    found, command = PeerNotes(), ("HVALS", redis_keys.heads_key(domain))
    (shared,) = await peer.run([command], SHARED_MAX_BYTES, fresh_bytes(16), NOTE_BYTES)
    if isinstance(shared, Refusal):
        is_denied = shared.fault is PeerFault.DENIED
        raise PeerError(shared.fault, CANNOT_LIST if is_denied else shared.detail)
    values = shared if isinstance(shared, list) else []
    keys = await _list_keys(peer, domain, found)
    if keys is None:
        await check_no_pods(peer, domain, issuers)
        keys = []
    for start in range(0, len(keys), BATCH_KEYS):
        reads = [("GETRANGE", key, "0", str(NOTE_BYTES)) for key in keys[start:][:BATCH_KEYS]]
        values += await peer.run(reads, BATCH_KEYS * NOTE_BYTES, fresh_bytes(16), NOTE_BYTES)
    found.unverified_notes = [value for value in values if value and isinstance(value, bytes)]
    if unread := sum(map(_count_unread, values)):
        found.gaps.append(f"values that are too long, too many or refused were not read: {unread}")
    return found


async def _list_keys(peer: PeerLike, domain: str, found: PeerNotes) -> list[bytes] | None:
    loop, pattern = asyncio.get_running_loop(), f"{pod_keys.prefix(domain)}*:log:*"
    ends_s, cursor = loop.time() + SCAN_MAX_S, b"0"
    shares, surplus = ServiceShares(SERVICE_LOGS_MAX), Counter[str]()
    keys: dict[bytes, None] = {}
    while True:
        command = ("SCAN", cursor, "MATCH", pattern, "COUNT", str(BATCH_KEYS))
        match await peer.run([command], PAGE_MAX_BYTES, fresh_bytes(16), NOTE_BYTES):
            case [[bytes() as cursor, list() as page]]:
                pass
            case [Refusal(PeerFault.DENIED)]:
                return None
            case _:
                raise PeerError(PeerFault.PROTOCOL, "the peer did not list its keys")
        for key in values_in(page):
            if key in keys or (parsed := pod_keys.parse_key(domain, key)) is None:
                continue
            if shares.take(service := parsed.pod.service):
                keys[key] = None
            elif service in surplus or len(surplus) < BATCH_KEYS:
                surplus[service] += 1
        if cursor == b"0":
            break
        if loop.time() > ends_s:
            found.gaps.append(f"it has more keys than can be listed in {SCAN_MAX_S:g} s")
            break
    found.gaps += [
        f"service {service} has too many checkpoints, so {count} were not read"
        for service, count in surplus.most_common(10)
    ]
    return list(keys)


def _count_unread(value: BatchReply) -> int:
    return value.count if isinstance(value, LeftOut) else isinstance(value, TooLong | Refusal)
