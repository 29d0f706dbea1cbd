"""Calculate the floors of the next trust document: the lowest numbers that sidecars may accept.

Rules:

* A floor counts only objects that were verified under the current document and that the next
  document can still verify. If a halt counted whose key is removed, new sidecars would wait without
  limit for an order that they cannot verify.
* A floor never decreases because peers have lost data. Only a person can lower it, with
  `--floor-epoch`.
* Enough peers must have answered (`peer_objects.read_state`), because a single peer may hold an old
  state.

Source: TUF 1.0.34 section 5.3.11, fast-forward recovery.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.authority.signing import peer_objects
from sidecar.core import canonical
from sidecar.core.envelope import KeyId
from sidecar.core.instant import WallMs
from sidecar.core.objects import halt
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Order, OrderSet
from sidecar.core.objects.trust import Floors, Mark, Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.core.reason import ProtocolError
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_reads import PeerLike


@dataclass(frozen=True, slots=True)
class FleetState:
    """The highest numbers that a fleet has reached.

    Attributes:
        epoch: The newest verified epoch, or None.
        epoch_raw: Its envelope.
        beats: ID of a beat key -> the highest number that it has signed.
        orders: All verified halts and clears.
    """

    epoch: Epoch | None
    epoch_raw: bytes
    beats: Mapping[KeyId, int]
    orders: tuple[Order, ...]


async def read_fleet_state(peers: Sequence[PeerLike], trust: Trust, now: WallMs) -> FleetState:
    """Read and verify the state of the fleet on the peers.

    Raises:
        TooFewPeersError: fewer peers answered than must agree.
        CeremonyError: two valid epochs have the same number.
    """
    peers_state = await peer_objects.read_state(peers, trust, now, trust.body.quorum.r)
    beats: dict[KeyId, int] = {}
    for answer in await asyncio.gather(*(read_beats(peer, trust, now) for peer in peers)):
        for verified in answer:
            beats[verified.issuer] = max(verified.seq, beats.get(verified.issuer, 0))
    return FleetState(peers_state.newest, peers_state.newest_raw, beats, peers_state.orders.orders)


def next_floors(state: FleetState, before: Floors, after: Trust, now: WallMs) -> Floors:
    """Return the floors of the next trust document.

    Args:
        state: State of the fleet.
        before: The current floors, which are never lowered because peers have lost data.
        after: The next document, not yet signed.
        now: Wall clock.
    """
    newest = state.epoch
    mark = None if newest is None else Mark(seq=newest.seq, sha256=newest.sha256)
    if mark is None or (before.epoch is not None and mark.seq < before.epoch.seq):
        mark = before.epoch
    keys = after.keys[Role.BEAT]
    beats: dict[str, int] = {
        key: max(before.beat.get(key, 0), state.beats.get(key, 0))
        for key in keys
        if key in before.beat or key in state.beats
    }
    held = OrderSet(state.orders).seq
    unreadable = held - count_readable(state.orders, after, now)
    return Floors(epoch=mark, beat=beats, halt=max(held, before.halt) - unreadable)


async def read_beats(peer: PeerLike, trust: Trust, now: WallMs) -> list[Beat]:
    """Return the verified beats on a peer, one of each key, or none if it does not answer."""
    keys = tuple(redis_keys.beat_key(trust.domain, key) for key in trust.keys[Role.BEAT])
    if not keys:
        return []
    tag = canonical.digest("\n".join(keys).encode()).encode()
    try:
        answer = await peer.read(keys, (), peer_reads.READ_MAX_BYTES, tag)
    except PeerError:
        return []  # another peer has every beat that enough peers acknowledged
    raws = [raw for key in keys for raw in answer.get(key, ())]
    beats = [beat for raw in raws if (beat := peer_reads.open_beat(raw, trust, now)) is not None]
    return [beat for beat in beats if beat.body.domain == trust.domain]


def count_readable(orders: Sequence[Order], after: Trust, now: WallMs) -> int:
    """Return the number of the set of orders that a new sidecar has under a trust document."""
    return OrderSet(tuple(one for one in orders if is_readable(one, after, now))).seq


def is_readable(order: Order, after: Trust, now: WallMs) -> bool:
    """Return whether an order can be verified with a trust document."""
    try:
        halt.open_order(order.raw, after, now)
    except ProtocolError:
        return False
    return True
