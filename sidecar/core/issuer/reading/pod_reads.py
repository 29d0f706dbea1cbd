"""Read the reports of the pods that write with the account of their service on one peer.

Rules:

* Known pods are read by name, so other keys can't hide them. GETRANGE limits each value before the
  peer sends it. A report is read only if its name is new, or if a nonce entry names an unknown one.
* An authority reads in batches, in turn by service, and verifies each reply in small slices before
  it sends the next batch. So no service can delay a beat, however slow the machine is. Batches grow
  while more reports wait, so that a distant peer does not limit their rate.
* A name becomes known if its report is valid and says the service of the key. It stays known while
  its report is missing on the peer.
* If an instance has two names, the one that its report confirms counts (`name_proof.py`). If it
  confirms neither, the first one stays until it is silent, or until the other one brings a newer
  report. So a copy displaces nobody.
* The report under a name can confirm it too, even if it is not the newest by its date. Otherwise a
  copy could keep an ended process alive, and hide a new one whose clock was set back.
* Invalid reports and those of instances that have ended are removed. Checkpoints are left to
  expire, because their pod may come back.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Generator, Iterable, Sequence
from operator import attrgetter

from sidecar.core.envelope import KeyId
from sidecar.core.instant import BootNs
from sidecar.core.issuer.fleet import Fleet, Member, Offer
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading import pod_search
from sidecar.core.issuer.reading.batches import PAUSE, Batch, Replies, Steps
from sidecar.core.issuer.reading.known_pods import (
    KnownPod,
    KnownPods,
    get_entry,
    get_report,
    in_fair_order,
)
from sidecar.core.issuer.reading.pod_search import REMEMBERED_MAX, PodSearch
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.fleet_leaves import ENTRY_BYTES, HINT_BYTES
from sidecar.core.objects.report import Report
from sidecar.core.peers import name_proof
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.peers.replies import BatchReply

BATCH_REPORTS = 64  # in the first batch of an authority, and in each slice: 13 ms of verifying
BATCH_SLICES = 8  # in its largest batch
POSTPONED_READS = 8  # a name that did not become known is tried again after this many reads
SILENT_PART = 3  # a name is silent without a new entry for this part of a lease


class PodReads:
    """Reads the reports of pods on one peer.

    Args:
        peer: The peer.
        domain: Domain of the fleet.
        fleet: Verifies the reports.
        services: The services to read, or none for all of them.
        only_reports: See `FleetReader`.

    Attributes:
        known: The known pods.
        search: Finds new names.
    """

    def __init__(
        self,
        peer: PeerId,
        domain: str,
        fleet: Fleet,
        services: frozenset[str],
        *,
        only_reports: bool,
    ) -> None:
        self._peer, self._fleet = peer, fleet
        self._verifier, self._departures = fleet.verifier, fleet.departures
        self._services, self._only_reports = services, only_reports
        self.known = KnownPods()
        self.search = PodSearch(
            domain, services, self.known.by_key, self._is_new, finds_junk=not only_reports
        )
        self._postponed: dict[PodKeys, int] = {}  # name -> the read in which it was tried
        self._found: dict[PodKeys, tuple[Offer, bytes | None]] = {}  # with the entry, if it is new
        self._flooding: dict[str, int] = {}  # service -> the read with its last flood
        self._wanted: list[KnownPod] = []
        self._due: list[KnownPod] = []  # the same in a fair order, last one first
        self._began = BootNs(0)
        self._read = self._due_left = self._new_left = self._due_read = 0
        self._unchecked = self._invalid = 0
        self._slices = 1  # in the next batch of `read_new`
        self.reads_for_all = 1  # how many reads it takes at present for the reports that are due

    @property
    def unread(self) -> int:
        """The number of new names that this read has seen but not verified."""
        return self._unchecked + self.search.unread

    @property
    def has_due(self) -> bool:
        """Whether reports of known pods wait, and this read may verify more of them."""
        return bool(self._wanted or self._due) and self._due_left > 0

    def take_junk(self) -> int:
        """Return the number of invalid keys and reports that were seen since the last call."""
        count, self._invalid, self.search.junk = self._invalid + self.search.junk, 0, 0
        return count

    def is_silent(self, pod: KnownPod) -> bool:
        """Return whether the entry of a pod had been the same for long when it was last read."""
        return pod.read_at - pod.changed_at > self._fleet.silent_ns // SILENT_PART

    def is_own_name(self, pod: KnownPod) -> bool:
        """Return whether the newest report of an instance confirms the name of a pod."""
        member = self._fleet.find(pod.key_id)
        return member is not None and self._is_confirmed(pod.keys, member.report)

    def begin(self, share: int, now: BootNs, *, may_write: bool, only_known: bool) -> None:
        """Begin a read. Up to `share` reports of this peer are verified before the next one."""
        self._read += 1
        self._began, self._unchecked = now, 0
        waiting = len(self._wanted) + len(self._due)
        self.reads_for_all = 1 + math.ceil(waiting / max(BATCH_REPORTS, self._due_read))
        self._wanted, self._due, self._due_read = [], [], 0
        since = self._read - POSTPONED_READS
        self._flooding = {name: read for name, read in self._flooding.items() if read >= since}
        self.search.begin(share, self._flooding, now, may_write=may_write)
        half = share if self._only_reports else math.ceil(share / 2)
        self._due_left, self._new_left = half, 0 if only_known else half
        if self._only_reports:
            self._found = {}

    def want_report(self, pod: KnownPod) -> None:
        """Read the report of a known pod when there is time for it."""
        pod.is_due = True
        self._wanted.append(pod)

    def read_due(self, slices: int = 1) -> Generator[Batch, Replies, None]:
        """Read one batch of the reports that are due. A command reads all of them."""
        if not self._due:
            self._due = in_fair_order(self._wanted, attrgetter("checked_at"))[::-1]
            self._wanted = []
        count = self._due_left if self._only_reports else slices * BATCH_REPORTS
        pods: list[KnownPod] = []
        verified = self._verifier.early_hints
        while self._due and len(pods) < min(count, self._due_left):
            if (pod := self._due.pop()).entry[:HINT_BYTES] not in verified:
                pods.append(pod)
        self._due_left -= len(pods)
        replies = (yield Batch([get_report(pod.keys) for pod in pods])) if pods else ()
        if replies is None:
            self._due_left, self._slices = 0, 1
            return
        self._due_read += len(pods)
        for pod in pods:
            pod.checked_at, pod.is_due = self._began, False
        yield from self._offer([pod.keys for pod in pods], replies, [None] * len(pods))
        for pod in pods:  # not earlier, or a pod could be dropped while its report is on the way
            pod.life.checked_at = self._began

    def read_new(self) -> Steps:
        """Look for new names and read their reports, in turn with the reports that are due."""
        while True:
            if self.search.is_due:
                self.search.on_replies((yield self.search.next_batch()))
            is_last = self._only_reports and self.search.is_pass_over
            count = self._new_left if is_last else self._slices * BATCH_REPORTS
            has_read = yield from self._read_waiting(count)
            if self.has_due and not self._only_reports:
                # A known pod has a leaf already, so new ones get most of the time.
                yield from self.read_due(max(1, self._slices // (4 if has_read else 1)))
            elif not has_read and not self.search.is_due:
                self._slices = 1
                yield None
                continue
            has_more = self.has_due or self.search.unread
            self._slices = min(2 * self._slices, BATCH_SLICES) if has_more else 1

    def offers(self) -> list[Offer]:
        """Return the reports that were read, in the order in which they are to be verified."""
        known: defaultdict[str, list[Offer]] = defaultdict(list)
        new: defaultdict[str, list[Offer]] = defaultdict(list)
        for keys, (offer, entry) in self._found.items():
            (known if entry is None else new)[keys.service].append(offer)
        return in_turn(in_turn((known[name], new[name])) for name in {**known, **new})

    def named_reports(self) -> list[Report]:
        """Return the reports that this read did not have to get, because an entry names them."""
        pods = (pod for pod in self.known.by_instance.values() if pod.read_at == self._began)
        named = (self._fleet.find(one.key_id) for one in pods if one.keys not in self._found)
        return [member.report for member in named if member is not None]

    def forget(self, key_ids: Iterable[KeyId]) -> None:
        """Forget the names of instances that the fleet has forgotten."""
        for key_id in key_ids:
            self.known.remove(key_id)

    def settle(self, now: BootNs) -> None:
        """Update the known names after the fleet has judged the offers."""
        balance: Counter[str] = Counter()  # service -> invalid reports less valid ones
        for keys, (offer, entry) in self._found.items():
            if not offer.is_checked:
                if entry is not None:
                    self._unchecked += 1
            elif offer.report is None:
                self._invalid += 1
                balance[keys.service] += 1
                self.search.remove((keys.report, keys.nonce))
                self._postpone(keys)
            else:
                balance[keys.service] -= 0 if entry is None else 1
                self._settle_name(keys, offer.report, entry or b"", now)
        least = pod_search.SHORT_QUEUE // 2
        self._flooding |= {name: self._read for name, count in balance.items() if count >= least}
        if not self._only_reports:
            self._found = {}
        since = self._read - POSTPONED_READS
        recent = [pair for pair in self._postponed.items() if pair[1] > since]
        self._postponed = dict(recent[-REMEMBERED_MAX:])

    def _settle_name(self, keys: PodKeys, report: Report, entry: bytes, now: BootNs) -> None:
        holder, member = self.known.holder(keys), self._fleet.find(report.key_id)
        if holder is not None and holder.key_id == report.key_id:
            return
        if member is not None:
            self._bind(keys, report, member, entry, now)
        elif self._departures.has_ended(report):
            self.search.remove((keys.report, keys.nonce))
        else:
            self._postpone(keys)

    def _postpone(self, keys: PodKeys) -> None:
        self._postponed.pop(keys, None)
        self._postponed[keys] = self._read

    def _read_waiting(self, count: int) -> Generator[Batch, Replies, bool]:
        """Read up to `count` new names. Return whether any was waiting and the peer has replied."""
        taken = self.search.take(min(count, self._new_left))
        if not (new := [pod for pod in taken if self._is_new(pod)]):
            return bool(taken)
        self._new_left -= len(new)
        replies = yield Batch([*map(get_entry, new), *map(get_report, new)])
        if replies is None:
            self._unchecked, self._slices = self._unchecked + len(new), 1
            return False
        entries = [
            entry if isinstance(entry, bytes) and len(entry) == ENTRY_BYTES else b""
            for entry in replies[: len(new)]
        ]
        yield from self._offer(new, replies[len(new) :], entries)
        return True

    def _is_new(self, pod: PodKeys) -> bool:
        tried_in = self._postponed.get(pod)
        return (
            self.known.holder(pod) is None
            and pod not in self._found
            and (not self._services or pod.service in self._services)
            and (tried_in is None or self._read - tried_in >= POSTPONED_READS)
        )

    def _offer(
        self, names: Sequence[PodKeys], raws: Sequence[BatchReply], entries: Sequence[bytes | None]
    ) -> Generator[Batch, Replies, None]:
        for at, (keys, raw, entry) in enumerate(zip(names, raws, entries, strict=True)):
            if at and at % BATCH_REPORTS == 0 and not self._only_reports:
                yield PAUSE
            if isinstance(raw, bytes) and raw:  # GETRANGE returns nothing for a missing key
                self._found[keys] = Offer(raw, keys.service), entry
                if not self._only_reports:
                    self._verifier.verify_early(raw)

    def _bind(
        self, keys: PodKeys, report: Report, member: Member, entry: bytes, now: BootNs
    ) -> None:
        life, first = member.life, self.known.by_instance.get(member.key_id)
        if first is not None and self._is_confirmed(first.keys, member.report):
            self._postpone(keys)
            return
        is_proven = self._is_confirmed(keys, member.report) or self._is_confirmed(keys, report)
        if first is not None and not is_proven:
            is_outdated = first.read_at == self._began and not first.entry.startswith(life.hint)
            is_outdated = is_outdated and not first.is_proven
            if not (self.is_silent(first) or (is_outdated and report == member.report)):
                return  # the name may be the pod's own, so the next pass tries it again
        self.known.add(KnownPod(keys, member.key_id, life, entry, now, now, now, is_proven))
        if entry and (first is not None or not life.entry):
            life.entry = entry

    def _is_confirmed(self, keys: PodKeys, report: Report) -> bool:
        return name_proof.counter_name(self._peer, keys) in report.body.counters
