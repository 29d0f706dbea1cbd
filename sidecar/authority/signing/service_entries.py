"""Read the entries of services from the peers, and find what the next epoch removes from them."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import UNSET

from sidecar.authority.signing import peer_objects
from sidecar.authority.signing.epoch_plan import NO_ENTRIES, EpochPlan, ServiceEntries
from sidecar.core.objects import services
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.services import NO_ENTRY, Entry
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import epoch_removals, profile, routes
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.peer_reads import PeerLike

BATCH_MAX_BYTES = 3 * 1024 * 1024  # of the blobs in one reply


class LostIndexError(CeremonyError):
    """No peer has the service index of an epoch, or one of its parts."""


async def read_index(
    peers: Sequence[PeerLike], trust: Trust, epoch: Epoch, only: Collection[str] = ()
) -> dict[str, Entry]:
    """Return service -> entry.

    Args:
        peers: The peers that answer.
        trust: The trust document in force.
        epoch: A verified epoch.
        only: The services to look for; empty for all.

    Raises:
        LostIndexError: the index cannot be read.
    """
    if epoch.predicate.services is UNSET:
        return {}
    sha256, letters = epoch.predicate.services.sha256, {*map(services.part_letter, only)}
    try:
        index = services.parse_index(
            (await peer_objects.read_blobs(peers, trust, [sha256]))[sha256]
        )
        parts = {letter: part for letter, part in index.items() if letter in letters or not only}
        raws = await read_sized(
            peers, trust, dict.fromkeys(parts.values(), services.PART_MAX_BYTES)
        )
        return {
            service: entry
            for letter, part in parts.items()
            for service, entry in services.parse_part(raws[part], letter).items()
            if service in only or not only
        }
    except (KeyError, ProtocolError):
        raise lost_index(epoch.seq) from None


def lost_index(seq: int) -> LostIndexError:
    """Return the error for an epoch whose service index cannot be read."""
    return LostIndexError(
        f"no peer has a valid list of the services with an entry in epoch {seq}; a running "
        "authority writes it to the peers again. If no authority has it, return all services to "
        "the default: epochgate epoch issue --remove 'entry:*'"
    )


async def read_entries(
    peers: Sequence[PeerLike], trust: Trust, epoch: Epoch, only: Collection[str] = ()
) -> ServiceEntries:
    """Like `read_index`, with those policies, route tables and profiles that a peer has."""
    entries = await read_index(peers, trust, epoch, only)
    sizes = {
        sha256: size
        for entry in entries.values()
        for sha256, size in services.entry_sizes(entry, profile.MAX_BYTES).items()
    }
    return ServiceEntries(entries, await read_sized(peers, trust, sizes)) if entries else NO_ENTRIES


async def read_sized(
    peers: Sequence[PeerLike], trust: Trust, sizes: Mapping[str, int]
) -> dict[str, bytes]:
    """Return the blobs that a peer has, given digest -> size; large ones take several reads."""
    blobs: dict[str, bytes] = {}
    for batch in _batches(sizes):
        blobs |= await peer_objects.read_blobs(peers, trust, batch)
    return blobs


def _batches(sizes: Mapping[str, int]) -> Iterator[list[str]]:
    batch: list[str] = []
    total = 0
    for sha256, size in sizes.items():
        if total + size > BATCH_MAX_BYTES:
            yield batch
            batch, total = [], 0
        batch.append(sha256)
        total += size
    if batch:
        yield batch


def changed_services(before: EpochPlan | None, after: EpochPlan) -> list[str]:
    """Return the services whose entries differ, sorted."""
    old, new = {} if before is None else before.entries.by_service, after.entries.by_service
    return sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name))


def list_removals(before: EpochPlan, after: EpochPlan) -> tuple[list[str], list[str]]:
    """Return what services lose of their entries, as `removes` spells it.

    Returns:
        The names that the user has to confirm. And the routes of the default that a service loses
        with its first own route table; nobody expects this table to repeat them.

    Raises:
        LostBlobError: no peer has the route table of a changed entry.
    """
    lost: list[str] = []
    replaced: list[str] = []
    for service in changed_services(before, after):
        old = before.entries.by_service.get(service, NO_ENTRY)
        new = after.entries.by_service.get(service)
        if new is None:
            lost.append(epoch_removals.ENTRY + service)
        elif old.routes != new.routes:
            names = [routes.parse(plan.routes_of(service)).route_names for plan in (before, after)]
            gone = [
                epoch_removals.service_route(service, name) for name in {*names[0]} - {*names[1]}
            ]
            (replaced if old.routes is UNSET else lost).extend(sorted(gone))
    return lost, replaced
