"""Read from the peers what a new trust document could affect."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from sidecar.authority.signing import (
    peer_objects,
    peer_orders,
    regions,
    service_entries,
    trust_floors,
)
from sidecar.authority.signing.epoch_plan import NO_ENTRIES
from sidecar.authority.signing.trust_floors import FleetState
from sidecar.cli.fleet_status import reports
from sidecar.cli.fleet_status.clock_check import ClockReading, measure_clock
from sidecar.core.objects import services
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch, blob_digests
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import ReportBody
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import policy, profile
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.profile import Profile
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_failures, peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError, TooFewPeersError, explain_failures
from sidecar.runtime.sync.peer_reads import PeerLike
from sidecar.runtime.sync.redis_client import Peer

KEY_CHANGE_S = 1.5  # an authority takes a new key file within this time
SETTLE_MAX_S = 6.0


@dataclass(frozen=True, slots=True)
class FleetView:
    """The fleet as the peers show it now.

    Attributes:
        state: The newest epoch and the highest numbers.
        beats: The live beats.
        instances: The reports of the instances that report now.
        orders: Halts and clears, including those of keys that are no longer valid.
        answered: Number of peers that answered.
        clocks: The clock of this machine and that of the fleet.
        rules: Profile and policy of the newest epoch: the default, and those of each entry.
        unread: Which peers may form a region that is missing in this view, or None.
    """

    state: FleetState
    beats: Sequence[Beat]
    instances: Sequence[ReportBody]
    orders: OrderSet
    answered: int
    clocks: ClockReading
    rules: Sequence[tuple[Profile, Policy]]
    unread: str | None = None


async def read_chain(peers: Sequence[PeerLike], pinned: Trust) -> list[Trust]:
    """Return `pinned` and its successors on the peers that answer, the oldest first.

    Raises:
        CeremonyError: two valid documents have the same version.
    """
    return (await read_chain_and_results(peers, pinned))[0]


async def read_chain_and_results(
    peers: Sequence[PeerLike], pinned: Trust
) -> tuple[list[Trust], dict[str, str]]:
    """Return the same as `read_chain`, and for each peer `ok` or why it did not answer."""
    chain, results = [pinned], dict[str, str]()
    while True:
        version = chain[-1].version + 1
        key = redis_keys.trust_key(pinned.domain, version)
        raws, last = await peer_reads.read_unverified(peers, (key,))
        results |= last
        peers = peer_reads.answering(peers, results)
        found: dict[str, Trust] = {}
        for raw in raws:
            with suppress(ProtocolError):  # sidecars ignore an invalid document as well
                document = chain[-1].open_successor(raw, clock.now().wall)
                found[document.sha256] = document
        if len(found) > 1:
            raise CeremonyError(
                f"the peers hold two valid trust documents of version {version} "
                f"({' and '.join(sha256[:16] for sha256 in found)}); give the intended one with "
                "--trust"
            )
        if not found:
            return chain, results
        chain += found.values()


async def is_published(peers: Sequence[PeerLike], document: Trust) -> bool:
    """Return whether a peer holds this document."""
    key = redis_keys.trust_key(document.domain, document.version)
    return document.raw in (await peer_reads.read_unverified(peers, (key,)))[0]


async def read_view(peers: Sequence[Peer], current: Trust, after: Trust) -> FleetView:
    """Return the fleet under `current`, which `after` is to replace.

    Raises:
        TooFewPeersError: fewer peers answered than must agree.
        CeremonyError: two valid epochs have the same number.
    """
    found = await peer_orders.read_all_orders(peers, current, clock.now().wall)
    if found.answered < (need := current.body.quorum.r):
        why = explain_failures(found.results)
        raise TooFewPeersError(f"{found.answered} of {need} needed peers answered {why}")
    peers = [peer for peer in peers if found.results[peer.id] == peer_failures.OK]
    beats = await _read_settled_beats(peers, current, after)
    now = clock.now().wall
    state = await trust_floors.read_fleet_state(peers, current, now)
    instances = [one.report.body for one in await reports.read_instances(peers, current, now)]
    rules = await _read_rules(peers, current, state.epoch)
    orders = found.orders.union(found.outdated.orders)
    clocks = await measure_clock(peers, current)
    unread = regions.describe_unread(found.results, current.body.quorum)
    return FleetView(state, beats, instances, orders, found.answered, clocks, rules, unread)


async def _read_rules(
    peers: Sequence[Peer], trust: Trust, epoch: Epoch | None
) -> list[tuple[Profile, Policy]]:
    """Return each pair of profile and policy. What no peer has counts as requiring nothing."""
    if epoch is None:
        return [(profile.BASELINE, policy.DENY_ALL)]
    entries = NO_ENTRIES
    with suppress(CeremonyError):
        entries = await service_entries.read_entries(peers, trust, epoch)
    default = epoch.predicate
    blobs = {**entries.blobs, **await peer_objects.read_blobs(peers, trust, blob_digests(default))}
    own = (services.apply_entry(default, entry) for entry in entries.by_service.values())
    pairs = []
    for digests in dict.fromkeys(
        (one.profile.sha256, one.policy.sha256) for one in (default, *own)
    ):
        demands, rules = profile.BASELINE, policy.DENY_ALL
        with suppress(KeyError, ProtocolError):
            demands = profile.parse(blobs[digests[0]])
        with suppress(KeyError, ProtocolError):
            rules = policy.parse(blobs[digests[1]])
        pairs.append((demands, rules))
    return pairs


async def _read_settled_beats(peers: Sequence[Peer], current: Trust, after: Trust) -> list[Beat]:
    """Return the live beats, after a change of beat keys that is under way has finished.

    The last beat of a replaced key stays live for some seconds, and leases may be based on it.
    """
    loop, staying = asyncio.get_running_loop(), after.keys[Role.BEAT].keys()
    started_s = loop.time()
    seen: set[str] = set()
    while True:
        beats = await peer_reads.read_beats(peers, current, clock.now().wall)
        leaving = {beat.sha256 for beat in beats if beat.issuer not in staying}
        waited_s = loop.time() - started_s
        still_signs = bool(seen) and waited_s > KEY_CHANGE_S and not leaving <= seen
        can_change = not staying.isdisjoint(current.keys[Role.BEAT])
        if not leaving or not can_change or still_signs or waited_s > SETTLE_MAX_S:
            return beats
        seen |= leaving
        await asyncio.sleep(reports.POLL_S)
