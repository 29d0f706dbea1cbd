"""Read the pods that write with the account of their service on one peer.

Rules:

* Known pods are read by name, so other keys can't hide them. GETRANGE limits each value before the
  peer sends it.
* An authority reads in small batches, in turn by service, and verifies each reply before it sends
  the next batch. When the time for a read is over, only the later pods of the largest services are
  left. They come first in their service next time. So no service can delay a beat, however slow
  the machine is.
* A name becomes known if its report is valid and says the service of the key. If an instance has
  two names, the first one stays until it is silent, or until the other one brings a newer report
  or is the only one whose entry repeats the nonce of the report. So a copy displaces nobody.
* Invalid reports and the entries of dropped instances are removed. Checkpoints are left to expire,
  because their pod may come back.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import dataclass
from itertools import islice

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import WriteCommand
from sidecar.core.instant import BootNs, Now
from sidecar.core.issuer.fleet import Fleet, Offer, is_newer
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.batches import VALUE_MAX_BYTES, Batch, Replies, Steps
from sidecar.core.issuer.reading.pod_search import REMEMBERED_MAX, PodSearch
from sidecar.core.objects import fleet_leaves
from sidecar.core.objects.fleet_leaves import NonceEntry
from sidecar.core.objects.report import Report
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.peers.replies import BatchReply

BATCH_REPORTS = 64  # in one batch of an authority: 13 ms of verifying
BATCH_ENTRIES = 512  # nonce entries in each batch after the first, with half as many reports
REFUSED_READS = 4  # a refused SCAN is tried again after this many reads
POSTPONED_READS = 8  # and so is a name that did not become known
SILENT_READS = 3  # a name without a new nonce for this many reads can be replaced


@dataclass(slots=True)
class KnownPod:
    """The name under which an instance writes on one peer.

    Attributes:
        keys: Its keys.
        report: The newest report that was verified under this name.
        entry: The latest nonce entry, or None.
        changed_in: Number of the read in which the entry last changed.
        changed_at: Boot time of that read.
        checked_in: Number of the read in which its report was last looked at.
        entry_read_in: The same for its nonce entry.
    """

    keys: PodKeys
    report: Report
    entry: NonceEntry | None = None
    changed_in: int = 0
    changed_at: BootNs | None = None
    checked_in: int = 0
    entry_read_in: int = 0


class PodReads:
    """Reads the keys of pods on one peer.

    Args:
        domain: Domain of the fleet.
        fleet: Verifies the reports.
        services: The services to read, or none for all of them.
        only_reports: See `FleetReader`.

    Attributes:
        known: The known pods by the key of their instance, oldest first.
        search: Finds new names.
    """

    def __init__(
        self, domain: str, fleet: Fleet, services: frozenset[str], *, only_reports: bool
    ) -> None:
        self._fleet, self._services, self._only_reports = fleet, services, only_reports
        self.known: dict[KeyId, KnownPod] = {}
        self.search = PodSearch(domain, services, self._is_new, finds_junk=not only_reports)
        self._holders: dict[PodKeys, KnownPod] = {}
        self._postponed: dict[PodKeys, int] = {}  # name -> the read in which it was tried
        self._found: dict[PodKeys, tuple[Offer, NonceEntry | None]] = {}
        self._entries: list[tuple[KnownPod, NonceEntry]] = []
        self._flooding: dict[str, int] = {}  # service -> the read with its last invalid report
        self._due: list[KnownPod] = []
        self._read = self._new_left = self._reports_read = self._unchecked = self._invalid = 0

    @property
    def unread(self) -> int:
        """The number of new names that this read has seen but not verified."""
        return self._unchecked + self.search.unread

    @property
    def junk(self) -> int:
        """The number of invalid keys and reports that this read has seen."""
        return self._invalid + self.search.junk

    @property
    def reads_for_all(self) -> int:
        """How many reads like this one it takes to look at the report of each known pod."""
        return math.ceil(len(self.known) / self._reports_read) if self._reports_read else 1

    def begin(self, share: int, now: Now, *, may_write: bool, only_known: bool) -> None:
        """Begin a read in which up to `share` reports of this peer are verified."""
        self._read += 1
        self._found, self._entries = {}, []
        self._reports_read = self._unchecked = self._invalid = 0
        since = self._read - POSTPONED_READS
        self._flooding = {name: read for name, read in self._flooding.items() if read >= since}
        self.search.begin(share, self._flooding, now.boot, may_write=may_write)
        # Known pods leave a quarter of the share to new ones, and half while some are waiting.
        kept = 0 if self._only_reports else math.ceil(share / (2 if self.search.unread else 4))
        due_max = max(1, share - kept)
        self._due = _in_fair_order(self.known.values(), lambda pod: pod.checked_in)[:due_max]
        self._new_left = share if self._only_reports else max(1, share - len(self._due))
        if only_known:
            self._new_left = 0

    def was_read(self, pod: KnownPod) -> bool:
        """Return whether this read has got the nonce entry of a pod."""
        return pod.entry_read_in == self._read

    def read_known(self) -> Steps:
        """Read the nonce entries of the known pods, and the reports that are due, for one read."""
        for pods, due in self._batches_of_known():
            commands = [_get_entry(pod.keys) for pod in pods]
            replies = yield Batch([*commands, *(_get_report(pod.keys) for pod in due)])
            if replies is None:
                break
            for pod, reply in zip(pods, replies, strict=False):
                pod.entry_read_in = self._read
                if entry := _entry(reply):
                    self._entries.append((pod, entry))
            for pod, reply in zip(due, replies[len(pods) :], strict=False):
                pod.checked_in = pod.checked_in if reply else self._read
                self._offer(pod.keys, reply, None)
            self._reports_read += len(due)
        yield None

    def read_new(self) -> Steps:
        """Look for new names, pass after pass, and read their reports."""
        while True:
            if not self.search.on_replies((yield self.search.next_batch())):
                for _ in range(REFUSED_READS if self.search.is_refused else 1):
                    yield None
            elif not self.search.is_pass_over:
                yield from self._read_waiting(BATCH_REPORTS)
            else:
                read, count = self._read, self._new_left if self._only_reports else BATCH_REPORTS
                while self._read == read and (yield from self._read_waiting(count)):
                    pass
                if self._read == read:  # otherwise the time was over, and the next pass is due
                    yield None

    def offers(self) -> list[Offer]:
        """Return the reports that were read, in the order in which they are to be verified."""
        known: defaultdict[str, list[Offer]] = defaultdict(list)
        new: defaultdict[str, list[Offer]] = defaultdict(list)
        for keys, (offer, _) in self._found.items():
            (known if keys in self._holders else new)[keys.service].append(offer)
        return in_turn(in_turn((known[name], new[name])) for name in {**known, **new})

    def settle(self, now: Now) -> None:
        """Update the known names after the fleet has judged the offers."""
        for pod, entry in self._entries:
            self._set_entry(pod, entry, now)
        for keys, (offer, first_entry) in self._found.items():
            if offer.is_checked:
                self._settle_name(keys, offer.report, first_entry, now)
            elif keys not in self._holders:
                self._unchecked += 1
        for key_id in [key_id for key_id in self.known if key_id not in self._fleet]:
            keys = self._unbind(key_id)
            self.search.remove((keys.report, keys.nonce))
        for keys in list(self._postponed)[:-REMEMBERED_MAX]:
            del self._postponed[keys]

    def _settle_name(
        self, keys: PodKeys, report: Report | None, entry: NonceEntry | None, now: Now
    ) -> None:
        holder = self._holders.get(keys)
        if holder is not None:
            holder.checked_in = self._read
        if report is None:
            self._invalid += 1
            self._flooding[keys.service] = self._read
            self.search.remove((keys.report, keys.nonce))
        elif holder is not None and holder.report.key_id == report.key_id:
            if not is_newer(holder.report.body, report.body):
                holder.report = report
        elif report.key_id in self._fleet and (bound := self._bind(keys, report, entry)):
            self._set_entry(bound, entry, now)
        # A name that lost against a copy may be the pod's own, so the next read tries it again.
        has_rival = report is not None and report.key_id in self.known
        if keys not in self._holders and not has_rival:
            self._postponed.pop(keys, None)
            self._postponed[keys] = self._read

    def _batches_of_known(self) -> Iterator[tuple[list[KnownPod], list[KnownPod]]]:
        """Return for each batch the pods whose entries are read, and those whose reports are."""
        if self._only_reports:
            yield from [([], self._due)] if self._due else []
            return
        ordered = iter(_in_fair_order(self.known.values(), lambda pod: pod.entry_read_in))
        due, is_first = iter(self._due), True
        while True:
            pods = list(islice(ordered, BATCH_REPORTS if is_first else BATCH_ENTRIES))
            count = BATCH_REPORTS // 2 if len(pods) == BATCH_ENTRIES else BATCH_REPORTS
            reports, is_first = list(islice(due, count)), False
            if not pods and not reports:
                return
            yield pods, reports

    def _read_waiting(self, count: int) -> Generator[Batch, Replies, bool]:
        """Read up to `count` new names. Return whether any was waiting and the peer has replied."""
        taken = self.search.take(min(count, self._new_left))
        if not (new := [pod for pod in taken if self._is_new(pod)]):
            return bool(taken)
        replies = yield Batch([get(pod) for pod in new for get in (_get_entry, _get_report)])
        self._new_left -= len(new)
        if replies is None:
            self._unchecked += len(new)
            return False
        for pod, entry, raw in zip(new, replies[::2], replies[1::2], strict=True):
            self._offer(pod, raw, _entry(entry))
        return True

    def _is_new(self, pod: PodKeys) -> bool:
        tried_in = self._postponed.get(pod)
        return (
            pod not in self._holders
            and pod not in self._found
            and (not self._services or pod.service in self._services)
            and (tried_in is None or self._read - tried_in >= POSTPONED_READS)
        )

    def _offer(self, keys: PodKeys, reply: BatchReply, entry: NonceEntry | None) -> None:
        if isinstance(reply, bytes) and reply:  # GETRANGE returns nothing for a missing key
            self._found[keys] = Offer(reply, keys.service), entry
            if not self._only_reports:
                self._fleet.verify_early(reply)

    def _bind(self, keys: PodKeys, report: Report, entry: NonceEntry | None) -> KnownPod | None:
        if (first := self.known.get(report.key_id)) is not None:
            is_silent = self._read - first.changed_in >= SILENT_READS
            is_genuine = (
                report.sha256 == first.report.sha256
                and _repeats_nonce(entry, report)
                and not _repeats_nonce(first.entry, report)
            )
            if not (is_silent or is_genuine or is_newer(report.body, first.report.body)):
                return None
            self._unbind(report.key_id)
        if (other := self._holders.get(keys)) is not None:
            self._unbind(other.report.key_id)
        read = self._read
        pod = KnownPod(keys, report, changed_in=read, checked_in=read, entry_read_in=read)
        self.known[report.key_id] = self._holders[keys] = pod
        return pod

    def _unbind(self, key_id: KeyId) -> PodKeys:
        keys = self.known.pop(key_id).keys
        del self._holders[keys]
        return keys

    def _set_entry(self, pod: KnownPod, entry: NonceEntry | None, now: Now) -> None:
        if entry is not None and entry != pod.entry:
            pod.entry, pod.changed_in, pod.changed_at = entry, self._read, now.boot


def _in_fair_order(pods: Iterable[KnownPod], read_in: Callable[[KnownPod], int]) -> list[KnownPod]:
    """Return the pods in turn by service, beginning with those that were read longest ago.

    In each service, every third place goes to the pods that have been known longest. So instances
    that one of them invents later can't use up the places of the service. The secret names differ
    between peers, so each peer begins with other pods.
    """
    services: defaultdict[str, list[KnownPod]] = defaultdict(list)
    for pod in pods:
        services[pod.keys.service].append(pod)
    queues = []
    for oldest_first in services.values():
        waiting = sorted(oldest_first, key=lambda pod: (read_in(pod), pod.keys.name))
        mixed = in_turn((oldest_first, waiting[::2], waiting[1::2]))
        queues.append(list({id(pod): pod for pod in mixed}.values()))
    return in_turn(sorted(queues, key=lambda queue: max(map(read_in, queue))))


def _repeats_nonce(entry: NonceEntry | None, report: Report) -> bool:
    return entry is not None and report.body.nonce.startswith(entry.nonce.hex())


def _get_entry(pod: PodKeys) -> WriteCommand:
    return "GETRANGE", pod.nonce, "0", str(fleet_leaves.ENTRY_BYTES - 1)


def _get_report(pod: PodKeys) -> WriteCommand:
    return "GETRANGE", pod.report, "0", str(VALUE_MAX_BYTES - 1)


def _entry(reply: BatchReply) -> NonceEntry | None:
    return fleet_leaves.parse_entry(reply) if isinstance(reply, bytes) else None
