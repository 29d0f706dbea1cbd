"""Read the reports of a fleet from all peers: which batches to send, and what the replies mean.

    asks = reader.begin(peers, now)
    while reader.is_reading:
        asks = reader.on_reply(the reply to one of the asks, now)
    reader.finish(now)

Rules:

* Each peer is read in several lanes, which don't wait for each other. Known instances have
  lanes of their own, so a search that is flooded or fails hides none of them.
* When its time is over, a lane sends nothing more. A search continues in the next read. So a read
  ends within that time and one timeout of a peer.
* The reports of each peer are verified within a share of the fleet's budget. The hash gets every
  second place in it, and the services take the others in turn.
* Reports and nonces reach the fleet only in `finish`. So everything in the tree of a beat was read
  before the date of the beat was sampled.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import PeerFailed, WriteCommand
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.issuer.events import AskPeer, Condition, Lane, PeerAnswered
from sidecar.core.issuer.fleet import Fleet, Offer
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.batches import Batch, Steps
from sidecar.core.issuer.reading.hash_reads import HashReads
from sidecar.core.issuer.reading.head_cleanup import HeadCleanup
from sidecar.core.issuer.reading.pod_reads import KnownPod, PodReads
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.fleet_leaves import NONCE_BYTES
from sidecar.core.objects.report import Report
from sidecar.core.peers.pod_keys import PodKeys

BATCHES_MAX = 512  # of one lane in one read
FIRST_ROUND = 1 << 40  # above the numbers of an issuer's other steps
JUNK_TOLD_MS = 60_000  # the condition lasts this long, so that it is not logged for each beat


@dataclass(slots=True)
class _Task:
    peer: PeerId
    lane: Lane
    steps: Steps
    next_batch: Batch | None = None
    sent: int = 0


class _PeerReads:
    """The state of all lanes of one peer."""

    def __init__(self, peer: PeerId, domain: str, pods: PodReads) -> None:
        self.pods, self.hash = pods, HashReads(domain)
        self.heads = HeadCleanup(domain)
        self.offers: list[Offer] = []
        self.junk_at: BootNs | None = None
        self.tasks = (
            _Task(peer, Lane.KNOWN_PODS, self.pods.read_known()),
            _Task(peer, Lane.HASH, self.hash.read_known()),
            _Task(peer, Lane.POD_SEARCH, self.pods.read_new()),
            _Task(peer, Lane.HASH_SEARCH, self.hash.search()),
        )
        self.cleanup = _Task(peer, Lane.HASH_SEARCH, self.heads.run())


class FleetReader:
    """Reads the reports of a fleet again and again.

    Args:
        domain: Domain of the fleet.
        fleet: Takes what was read.
        time_ms: Time after which a read sends no further batch.
        services: The services whose pods are read, or none for all. The hash is always read.
        pods_ms: The same for the keys of pods, if it differs. It includes verifying their reports.
        only_reports: Whether to save the work for nonces and junk, which only an authority needs.

    Attributes:
        failures: Peer -> why its known instances could not be read in the last read.
        unread: Number of reports that the last read has seen but not verified, on one peer.
        is_complete: Whether the last read has looked at everything on the peers that replied.
    """

    def __init__(
        self, domain: str, fleet: Fleet, time_ms: int, services: frozenset[str] = frozenset(),
        *, pods_ms: int | None = None, only_reports: bool = False,
    ) -> None:  # fmt: skip
        self._only_reports = only_reports
        self._domain, self._fleet, self._services = domain, fleet, services
        self._times_ms = dict.fromkeys(Lane, time_ms)
        self._times_ms |= dict.fromkeys((Lane.KNOWN_PODS, Lane.POD_SEARCH), pods_ms or time_ms)
        self._peers: dict[PeerId, _PeerReads] = {}
        self._asked: dict[PeerId, _PeerReads] = {}
        self._waiting: dict[int, _Task] = {}
        self._round = FIRST_ROUND
        self._reads = 0
        self._began = BootNs(0)
        self.failures: dict[PeerId, str] = {}
        self.unread = 0
        self.is_complete = False

    @property
    def is_reading(self) -> bool:
        """Whether replies are outstanding."""
        return bool(self._waiting)

    @property
    def refused(self) -> list[PeerId]:
        """The peers whose account may not look for the keys of pods."""
        return [peer for peer, reads in self._peers.items() if reads.pods.search.is_refused]

    def keys_of(self, key_id: KeyId) -> dict[PeerId, PodKeys]:
        """Return the keys of one instance on each peer on which they are known."""
        known = {peer: reads.pods.known.get(key_id) for peer, reads in self._peers.items()}
        return {peer: pod.keys for peer, pod in known.items() if pod is not None}

    def unverified_reports(self, peer: PeerId) -> list[bytes]:
        """Return what the current read has found on a peer; no signature is checked."""
        reads = self._asked.get(peer)
        return [one.raw for one in (*reads.pods.offers(), *reads.hash.offers())] if reads else []

    def reports(self, peer: PeerId) -> list[Report]:
        """Return the valid reports that the last read has found on a peer."""
        offers = self._asked[peer].offers if peer in self._asked else []
        return [offer.report for offer in offers if offer.report is not None]

    def begin(
        self,
        peers: Sequence[PeerId],
        now: Now,
        writes: Sequence[WriteCommand] = (),
        *,
        may_write: bool = False,
        only_known: bool = False,
    ) -> list[AskPeer]:
        """Begin a read, and return its first batches.

        Args:
            peers: The peers to read.
            now: Both clocks.
            writes: Commands to run on each peer before its hash is read. They may be refused.
            may_write: Whether junk is removed from the peers.
            only_known: Whether the reports of pods that no earlier read has found are left unread.
        """
        for peer in peers:
            if peer not in self._peers:
                pods = PodReads(
                    self._domain, self._fleet, self._services, only_reports=self._only_reports
                )
                self._peers[peer] = _PeerReads(peer, self._domain, pods)
        self._asked = {peer: self._peers[peer] for peer in peers}
        self._began, self.failures = now.boot, {}
        self._reads += 1
        share, hashed = self._fleet.share(len(peers)), self._fleet.names_in_hash
        asks = []
        for reads in self._asked.values():
            reads.pods.begin(share, now, may_write=may_write, only_known=only_known)
            reads.hash.begin(hashed, share, writes, may_write=may_write)
            reads.tasks[0].steps, reads.tasks[0].next_batch = reads.pods.read_known(), None
            if not may_write:  # only the cleanup updates these
                reads.heads.junk, reads.heads.is_large = 0, False
            # The cleanup shares a lane with the search, so they take turns if both have work.
            is_cleaning = may_write and (not reads.hash.is_crowded or self._reads % 2 == 0)
            for task in (*reads.tasks[:-1], reads.cleanup if is_cleaning else reads.tasks[-1]):
                task.sent, task.next_batch = 0, task.next_batch or next(task.steps)
                asks += self._send(task)
        return asks

    def awaits(self, event: PeerAnswered | PeerFailed) -> bool:
        """Return whether an event answers a batch of the current read."""
        return event.round in self._waiting

    def on_reply(self, event: PeerAnswered | PeerFailed, now: Now) -> list[AskPeer]:
        """Take the reply to a batch, and return the next batch of its lane if there is one."""
        task = self._waiting.pop(event.round, None)
        if task is None:
            return []
        if isinstance(event, PeerAnswered):
            task.next_batch = task.steps.send(event.replies)
        else:
            task.next_batch = task.steps.send(None)
            # A search that fails hides nobody who is known, unless nobody is known yet.
            known = [other for other in self._peers[task.peer].tasks[:2] if other.sent]
            if not known or task.lane in (Lane.KNOWN_PODS, Lane.HASH):
                self.failures[task.peer] = event.kind
        is_late = now.boot - self._began >= self._times_ms[task.lane] * NS_PER_MS
        return [] if is_late or task.sent >= BATCHES_MAX else self._send(task)

    def finish(self, now: Now) -> None:
        """Verify what was read, and update the fleet."""
        for peer, reads in self._asked.items():
            if reads.hash.fault:
                self.failures.setdefault(peer, reads.hash.fault)
            reads.offers = in_turn((reads.pods.offers(), reads.hash.offers()))
        heard = [reads for peer, reads in self._asked.items() if peer not in self.failures]
        sources = [r for peer, r in self._asked.items() if r.offers or peer not in self.failures]
        searched = [reads.pods.search.searched_from for reads in heard]
        ages = [now.boot - since for since in searched if since is not None]
        behind_ms = max(0, min(ages, default=0) - (now.boot - self._began)) // NS_PER_MS
        for_all = min((reads.pods.reads_for_all for reads in heard), default=1)
        self._fleet.take([reads.offers for reads in sources], now, len(heard), behind_ms, for_all)
        for reads in self._asked.values():
            reads.pods.settle(now)
            reads.hash.settle()
            if reads.pods.junk or reads.hash.junk or reads.heads.junk:
                reads.junk_at = now.boot
        self._choose_nonces(now)
        self.unread = max((reads.pods.unread + reads.hash.unread for reads in heard), default=0)
        self.is_complete = bool(heard) and not self.unread and all(
            reads.hash.is_searched and (reads.pods.search.is_refused or since == self._began)
            for reads, since in zip(heard, searched, strict=True)
        )  # fmt: skip

    def conditions(self, now: Now) -> Mapping[Condition, str]:
        """Return what operators are told after a read; an empty detail ends a condition."""
        junk = [
            peer
            for peer, reads in self._peers.items()
            if reads.junk_at is not None and now.boot - reads.junk_at < JUNK_TOLD_MS * NS_PER_MS
        ]
        large = [peer for peer, reads in self._peers.items() if reads.heads.is_large]
        old = [
            peer
            for peer, reads in self._peers.items()
            if peer in (*junk, *large) and (reads.hash.is_refused or reads.heads.is_refused)
        ]
        return {
            Condition.REPORTS_UNREAD: ", ".join(
                f"{peer}: {kind}" for peer, kind in sorted(self.failures.items())
            ),
            Condition.PEER_JUNK: _on("entries that no sidecar has written were found", junk),
            Condition.HEADS_LARGE: _on("the hash of checkpoints has grown very large", large),
            Condition.ACCOUNT_OLD: _on("the account may not list or remove such entries", old),
            Condition.FLEET_FULL: self._fleet.surplus_text,
            Condition.LOG_SHRUNK: self._fleet.shrunk_logs,
        }

    def _send(self, task: _Task) -> list[AskPeer]:
        batch, task.next_batch = task.next_batch, None
        if batch is None:
            return []
        self._round += 1
        self._waiting[self._round] = task
        task.sent += 1
        limits = batch.max_bytes, batch.value_max_bytes
        return [AskPeer(task.peer, self._round, task.lane, tuple(batch.commands), *limits)]

    def _choose_nonces(self, now: Now) -> None:
        """Give the fleet one nonce for each instance, from another peer in each read.

        So a peer that invents entries costs an instance only the beats in which it is its turn.
        """
        sources: dict[KeyId, list[tuple[KnownPod, bool]]] = {}
        for reads in self._peers.values():
            for key_id, pod in reads.pods.known.items():
                if pod.entry is not None and key_id in self._fleet:
                    sources.setdefault(key_id, []).append((pod, reads.pods.was_read(pod)))
        nonces = {}
        for key_id, pods in sources.items():
            newest = max(pod.changed_at or 0 for pod, _ in pods)
            oldest = newest - self._fleet.silent_ns
            live = [(pod, was_read) for pod, was_read in pods if (pod.changed_at or 0) >= oldest]
            # A read that ran out of time has the present entry from only some of the peers.
            chosen = [pod for pod, was_read in live if was_read] or [pod for pod, _ in live]
            entries = [pod.entry for pod in chosen if pod.entry is not None]
            # An entry that repeats the nonce of a new report was neither invented nor kept back.
            member = self._fleet[key_id]
            signed = bytes.fromhex(member.report.body.nonce)[:NONCE_BYTES]
            is_new = now.boot - member.seen_at <= self._fleet.silent_ns // 4
            is_signed = is_new and any(entry.nonce == signed for entry in entries)
            nonce = signed if is_signed else entries[self._reads % len(entries)].nonce
            nonces[key_id] = nonce, BootNs(newest)
        self._fleet.set_nonces(nonces, now)


def _on(text: str, peers: Iterable[PeerId]) -> str:
    names = ", ".join(sorted(peers))
    return f"{text} on {names}" if names else ""
