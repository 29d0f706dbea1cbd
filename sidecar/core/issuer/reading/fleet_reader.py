"""Read the reports of a fleet from all peers: which batches to send, and what the replies mean.

    asks = reader.begin(peers, now)
    while reader.is_reading:
        asks = reader.on_reply(the reply to one of the asks, now)
    reader.finish(now)
    asks = reader.go_on(now)  # an authority, after its beat; the replies go to `on_reply` too

Rules:

* Each peer is read in several lanes, which don't wait for each other. Known instances have
  lanes of their own, so a search that is flooded or fails hides none of them.
* When its time is over, a lane sends nothing more. A search continues in the next read. So a read
  ends within that time and one timeout of a peer.
* An authority verifies only a few reports of pods in a read, and the others between its beats. No
  beat waits for a batch that was sent between beats.
* The reports of each peer are verified within a share of the fleet's budget. The hash gets every
  second place in it, and the services take the others in turn.
* Reports reach the fleet only in `finish`, and nonces only until then. So everything in the tree of
  a beat was read before the date of the beat was sampled.
"""

import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import PeerFailed, WriteCommand
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.issuer.events import AskPeer, Condition, Lane, PeerAnswered
from sidecar.core.issuer.fleet import Fleet, Offer
from sidecar.core.issuer.instances.turns import in_turn, rotated
from sidecar.core.issuer.reading.batches import Batch, Steps
from sidecar.core.issuer.reading.hash_reads import HashReads
from sidecar.core.issuer.reading.head_cleanup import HeadCleanup
from sidecar.core.issuer.reading.nonce_reads import NonceReads
from sidecar.core.issuer.reading.pod_reads import PodReads
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.report import Report
from sidecar.core.peers.pod_keys import PodKeys

BATCHES_MAX = 512  # of one lane in one read
KNOWN_PODS_MS = 10_000  # for a command: a known pod that it does not read would look silent
SEARCH_BATCHES = 2  # of the search for pods before a beat: one page, and the first new reports
SEARCH_PERIOD_MS = 1000  # a long pass begins this often, on one peer in turn
BURST_NAMES = 64  # while a pass finds so many new names, all peers are searched in each read
NONCES_IN_TIME = 4096  # more nonces get more time, so that a busy authority still reads them all
BURST_READS = 24  # for so many reads in a row, new pods get all the time between beats
READS_FOR_ALL_MAX = 16  # so that no flood lets a pod that has ended pass for a slow one
FIRST_ROUND = 1 << 40  # above the numbers of an issuer's other steps
JUNK_TOLD_MS = 60_000  # the condition lasts this long, so that it is not logged for each beat


@dataclass(slots=True)
class _Task:
    peer: PeerId
    lane: Lane
    steps: Steps
    next_batch: Batch | None = None
    sent: int = 0
    sent_max: int = BATCHES_MAX
    until: int = 0  # the boot time from which it sends nothing
    is_waiting: bool = False


class _PeerReads:
    """The state of all lanes of one peer."""

    def __init__(self, peer: PeerId, domain: str, pods: PodReads) -> None:
        self.pods, self.hash = pods, HashReads(domain)
        self.heads = HeadCleanup(domain)
        self.offers: list[Offer] = []
        self.junk_at: BootNs | None = None
        self.known_pods = _Task(peer, Lane.KNOWN_PODS, _no_steps())
        self.known_hash = _Task(peer, Lane.HASH, self.hash.read_known())
        self.pod_search = _Task(peer, Lane.POD_SEARCH, self.pods.read_new())
        self.hash_search = _Task(peer, Lane.HASH_SEARCH, self.hash.search())
        self.cleanup = _Task(peer, Lane.HASH_SEARCH, self.heads.run())


class FleetReader:
    """Reads the reports of a fleet again and again.

    Args:
        domain: Domain of the fleet.
        fleet: Takes what was read.
        time_ms: Time after which a read sends no further batch.
        services: The services whose pods are read, or none for all. The hash is always read.
        only_reports: Whether the reader is that of a command. It looks for no junk, reads each
            nonce entry on all peers, and verifies nothing before `finish`.

    Attributes:
        failures: Peer -> why its known instances could not be read in the last read.
        unread: Number of reports that the last read has seen but not verified, on one peer.
        is_complete: Whether the last read has looked at everything on the peers that replied.
    """

    def __init__(
        self,
        domain: str,
        fleet: Fleet,
        time_ms: int,
        services: frozenset[str] = frozenset(),
        *,
        only_reports: bool = False,
    ) -> None:
        self._only_reports = only_reports
        self._domain, self._fleet, self._services = domain, fleet, services
        self._time_ns = time_ms * NS_PER_MS
        self._interval_ms = 0  # between two beats; 0 if the reader makes none
        self._peers: dict[PeerId, _PeerReads] = {}
        self._asked: dict[PeerId, _PeerReads] = {}
        self._waiting: dict[int, _Task] = {}
        self._between_beats: dict[int, _Task] = {}  # the batches for which no read waits
        self._nonces = NonceReads((), BootNs(0), is_behind=False, reads_all=False)
        self._source: PeerId | None = None  # the peer whose turn it was to serve the nonces
        self._searches = self._searched_at = self._busy_reads = 0
        self._round = FIRST_ROUND
        self._reads = 0
        self._began = BootNs(0)
        self.failures: dict[PeerId, str] = {}
        self.unread = 0
        self.is_complete = False

    @classmethod
    def for_beats(cls, domain: str, fleet: Fleet, interval_ms: int) -> Self:
        """Return the reader of an authority that issues a beat at this interval."""
        reader = cls(domain, fleet, interval_ms // 8)
        reader._interval_ms = interval_ms
        return reader

    @property
    def is_reading(self) -> bool:
        """Whether replies are outstanding."""
        return bool(self._waiting)

    @property
    def fetched(self) -> int:
        """The largest number of reports of pods that the current read has got from one peer."""
        return max((len(reads.pods.offers()) for reads in self._asked.values()), default=0)

    @property
    def refused(self) -> list[PeerId]:
        """The peers whose account may not look for the keys of pods."""
        return [peer for peer, reads in self._peers.items() if reads.pods.search.is_refused]

    def keys_of(self, key_id: KeyId) -> dict[PeerId, PodKeys]:
        """Return the keys of one instance on each peer on which they are known."""
        known = {peer: one.pods.known.by_instance.get(key_id) for peer, one in self._peers.items()}
        return {peer: pod.keys for peer, pod in known.items() if pod is not None}

    def unverified_reports(self, peer: PeerId) -> list[bytes]:
        """Return what the current read has found on a peer; no signature is checked."""
        if (reads := self._asked.get(peer)) is None:
            return []
        offers = [one.raw for one in (*reads.pods.offers(), *reads.hash.offers())]
        return [*offers, *(one.raw for one in reads.pods.named_reports())]

    def reports(self, peer: PeerId) -> list[Report]:
        """Return the valid reports that the last read has got from a peer."""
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
                    peer, self._domain, self._fleet, self._services, only_reports=self._only_reports
                )
                self._peers[peer] = _PeerReads(peer, self._domain, pods)
        self._asked = {peer: self._peers[peer] for peer in peers}
        self._began, self.failures = now.boot, {}
        self._reads += 1
        share, hashed = self._fleet.share(len(peers)), self._fleet.names_in_hash
        pod_share = self._fleet.pod_share(len(peers)) if self._interval_ms else share
        for reads in self._asked.values():
            reads.pods.begin(pod_share, now.boot, may_write=may_write, only_known=only_known)
            reads.hash.begin(hashed, share, writes, may_write=may_write)
            if not may_write:  # only the cleanup updates these
                reads.heads.junk, reads.heads.is_large = 0, False
        self._begin_nonces()
        self._begin_searches()
        asks, nonces_until = [], self._end_of_nonces()
        for reads in self._asked.values():
            # The cleanup shares a lane with the search, so they take turns if both have work.
            is_cleaning = may_write and (not reads.hash.is_crowded or self._reads % 2 == 0)
            last = reads.cleanup if is_cleaning else reads.hash_search
            for task in (reads.known_pods, reads.known_hash, reads.pod_search, last):
                is_short = self._interval_ms and task is reads.pod_search
                # A search with work left over goes on after the beat.
                if not task.is_waiting and not (is_short and task.next_batch):
                    task.sent, task.sent_max = 0, SEARCH_BATCHES if is_short else BATCHES_MAX
                    is_nonces = task is reads.known_pods
                    task.until = nonces_until if is_nonces else now.boot + self._time_ns
                    asks += self._start(task, self._waiting)
        return asks

    def go_on(self, now: Now) -> list[AskPeer]:
        """Return the first batches of the work between beats: searching and verifying.

        The work ends before the next beat is due. It takes at most half of an interval, except at
        the beginning of a burst of new pods. If beats are late, it gets half as long as they take,
        because otherwise no new pod would be found and all reports would become too old.
        """
        eighth_ns, asks = self._interval_ms * NS_PER_MS // 8, []
        least_ns = min((now.boot - self._began) // 2, 8 * eighth_ns)
        self._busy_reads = self._busy_reads + 1 if self.unread else 0
        eighths = 8 if 0 < self._busy_reads <= BURST_READS else 4
        for task in (reads.pod_search for reads in self._asked.values()):
            task.sent, task.sent_max = 0, BATCHES_MAX
            until = min(now.boot + eighths * eighth_ns, self._began + 7 * eighth_ns)
            task.until = max(until, now.boot + least_ns)
            if not task.is_waiting:
                asks += self._start(task, self._between_beats)
        return asks

    def awaits(self, event: PeerAnswered | PeerFailed) -> bool:
        """Return whether an event answers a batch of this reader."""
        return event.round in self._waiting or event.round in self._between_beats

    def on_reply(self, event: PeerAnswered | PeerFailed, now: Now) -> list[AskPeer]:
        """Take the reply to a batch, and return the batches that follow from it."""
        waiting = self._between_beats if event.round in self._between_beats else self._waiting
        task = waiting.pop(event.round, None)
        if task is None:
            return []
        task.is_waiting = False
        task.next_batch = task.steps.send(
            event.replies if isinstance(event, PeerAnswered) else None
        )
        if isinstance(event, PeerFailed) and waiting is self._waiting:
            # A search that fails hides nobody who is known, unless nobody is known yet.
            reads = self._peers[task.peer]
            is_any_known = reads.known_hash.sent or reads.pods.known.by_instance
            if not is_any_known or task.lane in (Lane.KNOWN_PODS, Lane.HASH):
                self.failures[task.peer] = event.kind
        if now.boot >= task.until or task.sent >= task.sent_max:
            return []
        asks = self._send(task, waiting)
        if task.lane is Lane.KNOWN_PODS:  # other peers may be asked for the entries that it lacks
            for other in (reads.known_pods for reads in self._asked.values()):
                asks += () if other.is_waiting else self._start(other, waiting)
        return asks

    def finish(self, now: Now) -> None:
        """Verify what was read, and update the fleet."""
        for peer, reads in self._asked.items():
            if reads.hash.fault:
                self.failures.setdefault(peer, reads.hash.fault)
            reads.offers = in_turn((reads.pods.offers(), reads.hash.offers()))
        heard = [reads for peer, reads in self._asked.items() if peer not in self.failures]
        sources = [r for peer, r in self._asked.items() if r.offers or peer not in self.failures]
        searched = [reads.pods.search.searched_from for reads in heard]
        ages = [self._began - since for since in searched if since is not None]
        behind_ms = statistics.median_low(ages or [0]) // NS_PER_MS
        for_nonces = 1 + math.ceil(self._nonces.unread / max(1, self._nonces.count))
        for_all = max([for_nonces, *(reads.pods.reads_for_all for reads in heard)])
        for_all = min(for_all, READS_FOR_ALL_MAX)
        self._fleet.take([reads.offers for reads in sources], now, len(heard), behind_ms, for_all)
        for reads in self._peers.values():
            reads.pods.forget(self._fleet.forgotten)
        for reads in self._asked.values():
            reads.pods.settle(self._began)
            reads.hash.settle()
            if reads.pods.take_junk() or reads.hash.junk or reads.heads.junk:
                reads.junk_at = now.boot
        self.unread = max((reads.pods.unread + reads.hash.unread for reads in heard), default=0)
        self.unread += self._nonces.unread if self._only_reports else 0
        self.is_complete = (
            bool(heard)
            and not self.unread
            and all(
                reads.hash.is_searched and (reads.pods.search.is_refused or since == self._began)
                for reads, since in zip(heard, searched, strict=True)
            )
        )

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

    def _begin_nonces(self) -> None:
        peers = list(self._peers)
        after = 0 if self._source is None else peers.index(self._source) + 1
        turn = [peer for peer in rotated(peers, after) if peer in self._asked]
        self._source = turn[0] if turn else None
        self._nonces = NonceReads(
            [self._asked[peer].pods for peer in turn],
            self._began,
            is_behind=self._nonces.unread > 0,
            reads_all=self._only_reports,
        )
        for reads in self._asked.values():
            reads.known_pods.steps = self._nonces.steps(reads.pods)
            reads.known_pods.next_batch = None

    def _end_of_nonces(self) -> int:
        """Return the boot time from which no more nonces are asked for."""
        if not self._interval_ms:
            return self._began + KNOWN_PODS_MS * NS_PER_MS
        third_ns = self._interval_ms * NS_PER_MS // 3
        longest_ns = min(4 * third_ns, self._fleet.silent_ns // 5)
        time_ns = max(third_ns, min(third_ns * self._nonces.unread // NONCES_IN_TIME, longest_ns))
        # After a late beat, the work between beats still takes most of the time for a while.
        working = (task.until for task in self._between_beats.values())
        return max([self._began, *working]) + time_ns

    def _begin_searches(self) -> None:
        searches = [reads.pods.search for reads in self._asked.values()]
        is_burst = any(search.found >= BURST_NAMES for search in searches)
        for search in searches:
            if not self._interval_ms or (search.is_pass_over and (is_burst or not search.is_long)):
                search.want_pass()
        if searches and self._began - self._searched_at >= SEARCH_PERIOD_MS * NS_PER_MS * 0.9:
            self._searches, self._searched_at = self._searches + 1, self._began
            if (search := searches[self._searches % len(searches)]).is_pass_over:
                search.want_pass()

    def _start(self, task: _Task, waiting: dict[int, _Task]) -> list[AskPeer]:
        task.next_batch = task.next_batch or next(task.steps)
        return self._send(task, waiting)

    def _send(self, task: _Task, waiting: dict[int, _Task]) -> list[AskPeer]:
        batch, task.next_batch = task.next_batch, None
        if batch is None:
            return []
        self._round += 1
        waiting[self._round] = task
        task.sent, task.is_waiting = task.sent + 1, True
        limits = batch.max_bytes, batch.value_max_bytes
        return [AskPeer(task.peer, self._round, task.lane, tuple(batch.commands), *limits)]


def _no_steps() -> Steps:
    while True:
        yield None


def _on(text: str, peers: Iterable[PeerId]) -> str:
    names = ", ".join(sorted(peers))
    return f"{text} on {names}" if names else ""
