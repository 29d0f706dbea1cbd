"""Copy to each peer the signed objects that it lacks and another peer holds.

Only commands reach the peers of all regions, so only they can bring a region what it has missed.
`signing/missing_links.py` decides what is written and in which order. Nothing is signed.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from sidecar.authority.archive import named_blobs
from sidecar.authority.signing import missing_links, peer_objects, peer_writes
from sidecar.authority.signing.missing_links import MissingLinks
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.core import envelope
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import WriteCommand
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CANNOT_FOLLOW, OK, CeremonyError
from sidecar.runtime.sync.peer_reads import PeerLike

RECENT_EPOCHS = 8  # compared in any case; a peer without beats does not show where its readers are
EPOCHS_PER_FETCH = 8  # the blobs of these are in memory together
BATCH_MAX_BYTES = 512 * 1024  # of one write; the peer answers other clients in between


@dataclass(frozen=True, slots=True)
class Repair:
    """The outcome of a repair.

    Attributes:
        results: Peer -> `ok`, or why its readers may not follow the newest objects.
        copied: Peer -> what was written to it.
    """

    results: Mapping[str, str]
    copied: Mapping[str, MissingLinks]


async def repair_peers(
    peers: Sequence[PeerLike],
    pinned: Trust,
    now: WallMs,
    *,
    clears: Sequence[Order] = (),
    count_min: int = RECENT_EPOCHS,
) -> Repair:
    """Write the missing trust documents, epochs, blobs, halts and clears to each peer.

    Args:
        peers: The peers of all regions.
        pinned: The trust document to start from.
        now: Wall clock.
        clears: Clears that the command is about to publish.
        count_min: How many epochs are compared in any case.
    """
    _, results = await peer_reads.read_unverified(peers, (redis_keys.head_key(pinned.domain),))
    peers = peer_reads.answering(peers, results)
    try:
        trust = await peer_reads.find_newest_trust(peers, pinned, now)
    except CeremonyError as error:
        return Repair(results | {peer.id: f"{CANNOT_FOLLOW}: {error}" for peer in peers}, {})
    reader, missing = await plan_repair(peers, trust, now, clears=clears, count_min=count_min)
    await _Writer(reader, missing).write_all()
    results |= reader.results
    copied = {peer: one for peer, one in missing.items() if results[peer] == OK}
    for peer, one in copied.items():
        if one.obstacle is not None:
            results[peer] = f"{CANNOT_FOLLOW}: {one.obstacle}"
    return Repair(results, copied)


async def plan_repair(
    peers: Sequence[PeerLike],
    trust: Trust,
    now: WallMs,
    *,
    clears: Sequence[Order] = (),
    count_min: int = RECENT_EPOCHS,
) -> tuple[HoldingsReader, dict[str, MissingLinks]]:
    """Return what the peers hold, and what each of them lacks. Nothing is written."""
    reader = HoldingsReader(peers, trust, now)
    await reader.read_trusts()
    await reader.read_epochs(count_min)
    outdated = await reader.read_orders(clears)
    links, holdings = reader.links, reader.holdings
    is_forked = any(missing_links.fork_reason(links, held) for held in holdings.values())
    plans = {}
    for peer, held in holdings.items():
        missing = missing_links.find_missing_links(links, held)
        if is_forked and (missing.epochs or missing.head):  # a person has to choose one history
            obstacle = missing.obstacle or "lacks epochs, of which other peers have two histories"
            missing = replace(missing, epochs=(), head=None, obstacle=obstacle)
        if void := [order for order in missing.halts if order in outdated.orders]:
            obstacle = f"lacks halt {void[0].body.halt_id}, whose key was revoked"
            missing = replace(missing, obstacle=missing.obstacle or obstacle)
        plans[peer] = replace(
            missing,
            halts=[order for order in missing.halts if order not in outdated.orders],
            ended=[order for order in missing.ended if order not in outdated.orders],
        )
    return reader, plans


class _Writer:
    """Writes to all peers at once, and nothing more to a peer after its first failure."""

    def __init__(self, reader: HoldingsReader, missing: Mapping[str, MissingLinks]) -> None:
        self._reader, self._missing, self._trust = reader, missing, reader.links.trust
        self._changed: set[str] = set()

    async def write_all(self) -> None:
        missing, epochs, domain = self._missing, self._reader.links.epochs, self._trust.domain
        await self._write({peer: self._orders(one.halts) for peer, one in missing.items()})
        for at in range(0, len(epochs), EPOCHS_PER_FETCH):
            await self._write_epochs(epochs[at : at + EPOCHS_PER_FETCH])
        await self._write(
            {
                peer: [("SET", redis_keys.trust_key(domain, t.version), t.raw) for t in one.trusts]
                for peer, one in missing.items()
            }
        )
        await asyncio.gather(*map(self._move_head, self._reader.answering))
        await self._write({peer: self._orders(one.ended) for peer, one in missing.items()})
        hint: WriteCommand = ("PUBLISH", redis_keys.push_channel(domain), b"")
        await self._write({peer: [hint] for peer in self._changed})

    def _orders(self, orders: Iterable[Order]) -> list[WriteCommand]:
        return [peer_writes.order_commands(self._trust, order)[0] for order in orders]

    async def _write_epochs(self, epochs: Sequence[Epoch]) -> None:
        trust, wanted = self._trust, {}
        for peer, one in self._missing.items():
            # The write of an epoch may have failed at a blob, before it came to `head`.
            digests = {one.head, *(epoch.sha256 for epoch in one.epochs)}
            wanted[peer] = [epoch for epoch in epochs if epoch.sha256 in digests]
        predicates = [
            epoch.predicate for epoch in epochs if any(epoch in w for w in wanted.values())
        ]
        blobs = await named_blobs.fetch_named(self._reader.answering, trust, predicates)
        commands: dict[str, list[WriteCommand]] = {}
        for peer, own in wanted.items():
            named = named_blobs.list_named((epoch.predicate for epoch in own), blobs.get)
            lines = peer_objects.blob_commands(trust, [blobs[one] for one in named if one in blobs])
            commands[peer] = lines + [
                ("SET", redis_keys.epoch_key(trust.domain, one.sha256), envelope.encode(one.sealed))
                for one in own
                if one.sealed is not None
            ]
            # Authorities delete the blobs of old epochs, but readers need those of the newest.
            newest = [one.predicate for one in own if one is self._reader.links.epochs[-1]]
            if lost := named_blobs.list_named(newest, blobs.get).keys() - blobs.keys():
                problem = f"no peer has the file {min(lost)} of the newest epoch"
                self._reader.results[peer] = f"{CANNOT_FOLLOW}: {problem}"
        await self._write(commands)

    async def _move_head(self, peer: PeerLike) -> None:
        sha256, key = self._missing[peer.id].head, redis_keys.head_key(self._trust.domain)
        if sha256 is None:
            return
        # Another command may have published a later epoch while this one was copying.
        raws, results = await peer_reads.read_unverified([peer], (key,))
        self._reader.results.update(results)
        if raws == self._reader.heads[peer.id]:
            await self._write({peer.id: [("SET", key, sha256)]})

    async def _write(self, commands: Mapping[str, Sequence[WriteCommand]]) -> None:
        async def write(peer: PeerLike) -> None:
            for batch in _batches(commands.get(peer.id, ())):
                self._changed.add(peer.id)
                self._reader.results.update(await peer_writes.publish([peer], batch))
                if self._reader.results[peer.id] != OK:
                    return

        await asyncio.gather(*map(write, self._reader.answering))


def _batches(commands: Iterable[WriteCommand]) -> Iterable[list[WriteCommand]]:
    batch: list[WriteCommand] = []
    size = 0
    for command in commands:
        batch.append(command)
        size += sum(map(len, command))
        if size >= BATCH_MAX_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch
