"""Reads the reports of all instances, and judges them with the code of `epochgate status --fleet`.

A `Reading` is one unbroken series of reads. After a pause a new one must begin, because a report
that has changed during the pause may be as old as the pause.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.authority.fleet import SILENT
from sidecar.authority.issuer_driver import PeerLike
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.issuer.fleet import INSTANCES_MAX, KEEP_MIN_MS, Fleet
from sidecar.core.issuer.issuer import REPORTS_MAX_BYTES
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.fleet_view.instances import CONFIRM_MAX_MS, FleetWatch, Instance

SLOW_PEER_S = 0.3  # how long a read waits for further peers after a quorum has answered


@dataclass(frozen=True, slots=True)
class Replies:
    """One read of all peers.

    Attributes:
        sent: Both clocks before the peers were asked.
        by_peer: Each peer that answered -> its unverified reports.
        failures: Each other peer -> why it did not answer.
    """

    sent: Now
    by_peer: Mapping[str, Sequence[bytes]]
    failures: Mapping[str, str]


async def read_reports(peers: Sequence[PeerLike], domain: str, quorum: int, now: Now) -> Replies:
    """Read all peers at once. A peer that hangs delays the result only a little."""
    key, loop = redis_keys.reports_key(domain), asyncio.get_running_loop()
    by_peer: dict[str, Sequence[bytes]] = {}
    failures = dict.fromkeys((peer.id for peer in peers), "it is much slower than the other peers")
    began_s = loop.time()

    async def read(peer: PeerLike, limit: asyncio.Timeout) -> None:
        try:
            by_peer[peer.id] = (await peer.read((), (key,), REPORTS_MAX_BYTES, b""))[key]
        except PeerError as error:
            failures[peer.id] = str(error)
            return
        del failures[peer.id]
        if len(by_peer) == quorum:
            limit.reschedule(loop.time() + max(SLOW_PEER_S, loop.time() - began_s))

    try:
        async with asyncio.timeout(None) as limit:
            await asyncio.gather(*(read(peer, limit) for peer in peers))
    except TimeoutError:
        pass
    return Replies(now, by_peer, failures)


class Reading:
    """Verifies the reports of successive reads.

    Args:
        domain: Name of the domain.
        first: The first read. It is not verified, and only tells which later reports are new.
    """

    def __init__(self, domain: str, first: Replies) -> None:
        peers = len(first.by_peer) + len(first.failures)
        self._fleet = Fleet(domain, KEEP_MIN_MS, INSTANCES_MAX * peers)
        self._watch = FleetWatch()
        self._first: Replies | None = first
        self._began = self._previous = first.sent
        self.pause_ms = 0  # between the last two reads

    @property
    def is_settled(self) -> bool:
        """Whether each instance has sent a new report, or has had enough time for one."""
        watched_ms = (self._previous.boot - self._began.boot) // NS_PER_MS
        return self._watch.is_settled or watched_ms > CONFIRM_MAX_MS

    def add(self, replies: Replies) -> list[Instance]:
        """Return the instances whose reports are on the peers. Takes 0.2 ms for each new report."""
        self.pause_ms = (replies.sent.boot - self._previous.boot) // NS_PER_MS
        self._previous = replies.sent
        self._fleet.update(replies.by_peer.values(), replies.sent)
        members = self._fleet.members
        if self._first is not None:
            new = _new_reports(self._first, replies)
            self._watch.confirm(member.key_id for member in members if member.report.raw in new)
            self._first = None
        instances = self._watch.update(members, replies.sent)
        silent = {one.member.report.raw: one for one in instances if one.state == SILENT}
        removed = set(silent).difference(*replies.by_peer.values()) if silent else set()
        for raw in removed:
            self._watch.forget(silent[raw].member.key_id)
        return [one for one in instances if one.member.report.raw not in removed]


def _new_reports(first: Replies, second: Replies) -> set[bytes]:
    # A peer that has missed the first read may hold the last report of a sidecar that has died.
    later = {raw for peer in first.by_peer for raw in second.by_peer.get(peer, ())}
    return later.difference(*first.by_peer.values())
