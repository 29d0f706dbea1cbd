"""Name the deployment that uses the peers, if they have no epoch of this trust document.

This happens after a second `trust init` for the same domain, or with a wrong trust document. The
objects of the other deployment cannot be verified. They are used for messages, and never trusted.
"""

import asyncio
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from sidecar.authority.fleet import FleetReader
from sidecar.cli.fleet_status import peer_queries
from sidecar.cli.fleet_status.clock_check import POLL_S, WATCH_S
from sidecar.core.objects import beat, epoch
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_reads import read_unverified
from sidecar.runtime.sync.redis_client import Peer

NEXT_STEP = (
    "to work with that deployment, use its trust document; to start over, stop its authorities and "
    "sidecars first, or use another domain name"
)


@dataclass(frozen=True, slots=True)
class OtherDeployment:
    """A deployment with the same domain name and another trust document.

    Attributes:
        text: What the peers hold, and which authorities run.
        is_running: Whether one of its authorities was seen to sign a beat.
    """

    text: str
    is_running: bool


async def describe_other_epoch(peers: Sequence[Peer], trust: Trust) -> str | None:
    """Return which epoch of another trust document the peers name as their newest, or None."""
    heads, _ = await read_unverified(peers, (redis_keys.head_key(trust.domain),))
    keys = (redis_keys.epoch_key(trust.domain, head.decode("ascii", "replace")) for head in heads)
    for raw in (await read_unverified(peers, tuple(keys)))[0]:
        with suppress(ProtocolError):
            unverified = epoch.parse_unverified(raw)
            theirs = unverified.trust
            if theirs.version >= trust.version and theirs.sha256 != trust.sha256:
                return (
                    f"the peers hold epoch {unverified.seq} of domain {trust.domain} under another "
                    f"trust document (version {theirs.version}, {theirs.sha256[:16]}; yours is "
                    f"version {trust.version}, {trust.sha256[:16]})"
                )
    return None


async def find_other_deployment(peers: Sequence[Peer], trust: Trust) -> OtherDeployment | None:
    """Return the other deployment with this domain name, or None if there is none."""
    text = await describe_other_epoch(peers, trust)
    if text is None:
        return None
    issuers = await _running_issuers(peers, trust.domain)
    if issuers:
        text += f", and its authority with beat key {list_names(issuers)} is running"
    return OtherDeployment(text, bool(issuers))


async def find_replacement(peers: Sequence[Peer], trust: Trust) -> str | None:
    """Watch a first epoch for a moment. Return what another authority replaced it with, or None."""
    for _ in range(round(WATCH_S / POLL_S)):
        await asyncio.sleep(POLL_S)
        if text := await describe_other_epoch(peers, trust):
            return text
    return None


async def describe_other_domains(peers: Sequence[Peer], domain: str) -> str | None:
    """Return which other domains have an epoch on the peers, or None if none is known."""
    keys = await _find_keys(peers, redis_keys.head_key("*"))
    names = sorted({found[1] for key in keys if (found := re.search(r"{(.+)}", key))} - {domain})
    if not names:
        return None
    return f"your trust document is for domain {domain}; the peers also serve {list_names(names)}"


async def _running_issuers(peers: Sequence[Peer], domain: str) -> list[str]:
    keys = await _find_keys(peers, redis_keys.beat_key(domain, "*"))
    for member in await FleetReader(peers, domain).read(clock.now()):
        if member.report.body.beat is not None:
            keys.add(redis_keys.beat_key(domain, member.report.body.beat.issuer))
    before, _ = await read_unverified(peers, tuple(keys))
    issuers: set[str] = set()
    for _ in range(round(WATCH_S / POLL_S) if before else 0):
        await asyncio.sleep(POLL_S)
        for raw in set((await read_unverified(peers, tuple(keys)))[0]) - set(before):
            with suppress(ProtocolError):
                issuers.add(beat.parse_unverified(raw).issuer[:16])
        if len(issuers) == len(keys):
            break
    return sorted(issuers)


async def _find_keys(peers: Sequence[Peer], pattern: str) -> set[str]:
    found = await asyncio.gather(*(peer_queries.find_keys(peer.address, pattern) for peer in peers))
    return {key for keys in found for key in keys}
