"""Read the nonce entries of the known pods, for one beat.

Rules:

* An authority reads the entries from one peer, and for the next beat from the next one. So a peer
  that is slow, or that invents entries or keeps them back, costs an instance only the beat in which
  it is its turn.
* If an entry is missing on that peer, or has not changed there for a third of a lease, the next
  peer is asked for it in the same read. So a pod that reaches only some peers stays covered.
* Entries are read in turn by service. When the time for a read is over, only the later pods of the
  largest services are left. They come first in their service next time.
* An entry that names an unknown report makes that report due. Until it is verified, the leaf holds
  the report before it.
* A command reads the entries on all peers.
"""

from collections.abc import Sequence
from operator import attrgetter

from sidecar.core.instant import BootNs
from sidecar.core.issuer.reading.batches import Batch, Steps
from sidecar.core.issuer.reading.known_pods import KnownPod, in_fair_order
from sidecar.core.issuer.reading.pod_reads import PodReads
from sidecar.core.objects.fleet_leaves import ENTRY_BYTES
from sidecar.core.peers.replies import BatchReply

FIRST_ENTRIES = 256  # in the first batch, which small services should get even if the peer is slow
BATCH_ENTRIES = 2048
_LAST_READ = attrgetter("life.read_at")


class NonceReads:
    """One read of the nonce entries.

    Args:
        peers: The peers to read, beginning with the one whose turn it is.
        now: Boot time.
        is_behind: Whether the previous read has not reached all pods.
        reads_all: Whether each entry is read on each peer, and a report whenever no entry names it.

    Attributes:
        count: Number of entries that were read.
    """

    def __init__(
        self, peers: Sequence[PodReads], now: BootNs, *, is_behind: bool, reads_all: bool
    ) -> None:
        self._peers, self._now, self._reads_all = peers, now, reads_all
        self._queues: dict[PodReads, list[KnownPod]] = {}
        self.count = 0
        for number, peer in enumerate(peers):
            pods = peer.known.in_turn()
            for earlier in () if reads_all else peers[:number]:
                known = earlier.known.by_instance
                is_same = not pods or peer.known.by_instance.keys() <= known.keys()
                pods = [] if is_same else [pod for pod in pods if pod.key_id not in known]
            self._queues[peer] = in_fair_order(pods, _LAST_READ) if is_behind else list(pods)

    @property
    def unread(self) -> int:
        """The number of entries that are still to be read."""
        return sum(map(len, self._queues.values()))

    def steps(self, peer: PodReads) -> Steps:
        """Read the entries on one peer, and then some of the reports that are due.

        A reply of another peer can bring new work, so the steps never end.
        """
        queue, size, has_read_reports = self._queues[peer], FIRST_ENTRIES, False
        while True:
            if pods := queue[:size]:
                replies = yield Batch([pod.get_entry for pod in pods])
                if replies is None:
                    self._pass_on(peer, queue)
                    queue.clear()
                else:
                    del queue[: len(pods)]
                    self._pass_on(peer, self._take(peer, pods, replies))
                size = BATCH_ENTRIES
            elif peer.has_due and (self._reads_all or not has_read_reports):
                has_read_reports = True
                yield from peer.read_due()
            else:
                yield None

    def _take(
        self, peer: PodReads, pods: Sequence[KnownPod], replies: Sequence[BatchReply]
    ) -> list[KnownPod]:
        """Take the entries of one batch, and return the pods for which it has no fresh one."""
        now, stale = self._now, []
        self.count += len(pods)
        for pod, entry in zip(pods, replies, strict=True):
            life = pod.life
            pod.read_at = life.read_at = now
            if type(entry) is not bytes or len(entry) != ENTRY_BYTES:
                stale.append(pod)
                if self._reads_all:
                    peer.want_report(pod)
            elif entry != pod.entry:
                pod.entry, pod.changed_at = entry, now
                if entry != life.entry:
                    life.entry, life.changed_at = entry, now
                if entry.startswith(life.hint):
                    pod.is_due = False
                    # Otherwise a copy of its report would keep an ended process alive.
                    counts = not life.is_contested or peer.is_own_name(pod)
                    life.named_at = now if counts else life.named_at
                else:
                    peer.want_report(pod)
            else:
                if (pod.is_due or self._reads_all) and not entry.startswith(life.hint):
                    peer.want_report(pod)
                if peer.is_silent(pod):
                    stale.append(pod)
                elif not self._reads_all:
                    life.entry = entry  # the entry of the previous beat may have been invented
        return stale

    def _pass_on(self, peer: PodReads, pods: Sequence[KnownPod]) -> None:
        for later in () if self._reads_all else self._peers[self._peers.index(peer) + 1 :]:
            known = later.known.by_instance
            self._queues[later] += [known[pod.key_id] for pod in pods if pod.key_id in known]
            pods = [pod for pod in pods if pod.key_id not in known]
