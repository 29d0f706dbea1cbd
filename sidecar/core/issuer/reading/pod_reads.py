"""Find the pods that write with the account of their service on one peer, and read them.

Rules:

* Known pods are read by name in a batch of their own, so other keys can't hide them.
* GETRANGE limits each value before the peer sends it.
* New names are found with SCAN. A pass continues over several reads if it is long. In one read,
  each service gets only a limited number of new names looked at.
* A name becomes known if its report is valid and says the service of the key. If an instance has
  two names, the first one stays until it is silent, or until the other one brings a newer report
  or is the only one whose entry repeats the nonce of the report. So a copy displaces nobody.
* Keys that no sidecar writes, invalid reports and the entries of dropped instances are removed.
  Checkpoints are left to expire, because their pod may come back.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import WriteCommand
from sidecar.core.instant import BootNs, Now
from sidecar.core.issuer.fleet import Fleet, Offer, is_newer
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.batches import VALUE_MAX_BYTES, Batch, Steps, is_denied, values_in
from sidecar.core.objects import fleet_leaves
from sidecar.core.objects.fleet_leaves import NonceEntry
from sidecar.core.objects.report import Report
from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import Kind, PodKeys
from sidecar.core.peers.replies import BatchReply

SCAN_COUNT = 4096  # keys that the peer looks at for one SCAN
SCAN_MAX_BYTES = 2 * 1024 * 1024
NEW_SHARES = 4  # all services together get this many times as many new names as one of them
REFUSED_READS = 4  # a refused SCAN is tried again after this many reads
POSTPONED_READS = 8  # and so is a name that did not become known
REMEMBERED_MAX = 16_384  # postponed names, and keys that wait for their removal
SILENT_READS = 3  # a name without a new nonce for this many reads can be replaced

_CURSOR = re.compile(rb"[0-9]{1,20}")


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
    """

    keys: PodKeys
    report: Report
    entry: NonceEntry | None = None
    changed_in: int = 0
    changed_at: BootNs | None = None
    checked_in: int = 0


class PodReads:
    """Reads the keys of pods on one peer.

    Args:
        domain: Domain of the fleet.
        services: The services to read, or none for all of them.
        only_reports: See `FleetReader`.

    Attributes:
        known: The known pods by the key of their instance, oldest first.
        is_refused: Whether the account may not use SCAN.
        searched_from: Boot time at which the last complete pass began, or None.
        unread: Number of new names that this read has seen but not verified.
        junk: Number of invalid keys and reports that this read has seen.
    """

    def __init__(self, domain: str, services: frozenset[str], *, only_reports: bool) -> None:
        self._domain, self._services, self._only_reports = domain, services, only_reports
        self.known: dict[KeyId, KnownPod] = {}
        self._holders: dict[PodKeys, KnownPod] = {}
        self._postponed: dict[PodKeys, int] = {}  # name -> the read in which it was tried
        self._removable: list[str | bytes] = []
        self._found: dict[PodKeys, tuple[Offer, NonceEntry | None]] = {}
        self._entries: list[tuple[KnownPod, NonceEntry]] = []
        self._taken: Counter[str] = Counter()
        self._read = self._share = 0
        self._began = BootNs(0)
        self._may_write = False
        self.is_refused = False
        self.searched_from: BootNs | None = None
        self.unread = self.junk = 0

    def begin(self, share: int, now: Now, *, may_write: bool) -> None:
        """Begin a read in which up to `share` reports of this peer are verified."""
        self._read += 1
        self._share, self._began, self._may_write = share, now.boot, may_write
        self._found, self._entries, self._taken = {}, [], Counter()
        self.unread = self.junk = 0

    def read_known(self) -> Steps:
        """Read the nonce entries of all known pods, and as many reports as can be verified."""
        while True:
            if self.known:
                pods = [] if self._only_reports else list(self.known.values())
                due = self._due_reports()
                commands = [_get_entry(pod.keys) for pod in pods]
                replies = yield Batch([*commands, *(_get_report(pod.keys) for pod in due)])
                for pod, reply in zip(pods, replies or (), strict=False):
                    if entry := _entry(reply):
                        self._entries.append((pod, entry))
                for pod, reply in zip(due, (replies or ())[len(pods) :], strict=False):
                    pod.checked_in = pod.checked_in if reply else self._read
                    self._offer(pod.keys, reply, None)
            yield None

    def search(self) -> Steps:
        """Look for new names, pass after pass, and read their reports."""
        start = pod_keys.prefix(self._domain) + _match_services(self._services)
        pattern = f"{start}*:{Kind.REPORT.value}" if self._only_reports else f"{start}*"
        cursor, began, count = b"0", self._began, SCAN_COUNT
        while True:
            began = self._began if cursor == b"0" else began
            scan = ("SCAN", cursor, "MATCH", pattern, "COUNT", str(count))
            replies = yield Batch([*self._take_removals(), scan], SCAN_MAX_BYTES)
            self.is_refused = replies is not None and is_denied(replies[-1])
            page = None if replies is None else _page(replies[-1])
            if page is None:
                count = count if self.is_refused else max(1, count // 4)
                for _ in range(REFUSED_READS if self.is_refused else 1):
                    yield None
                continue
            cursor, count = page[0], min(SCAN_COUNT, count * 2)
            if new := self._choose_new(page[1]):
                commands = [get(pod) for pod in new for get in (_get_entry, _get_report)]
                replies = yield Batch(commands)
                if replies is None:
                    self.unread += len(new)
                    yield None
                    continue
                for pod, entry, raw in zip(new, replies[::2], replies[1::2], strict=True):
                    self._offer(pod, raw, _entry(entry))
            if cursor == b"0":
                self.searched_from = began
                yield None

    def offers(self) -> list[Offer]:
        """Return the reports that were read, in the order in which they are to be verified."""
        known: defaultdict[str, list[Offer]] = defaultdict(list)
        new: defaultdict[str, list[Offer]] = defaultdict(list)
        for keys, (offer, _) in self._found.items():
            (known if keys in self._holders else new)[keys.service].append(offer)
        return in_turn(in_turn((known[name], new[name])) for name in {**known, **new})

    def settle(self, fleet: Fleet, now: Now) -> None:
        """Update the known names after the fleet has judged the offers."""
        for pod, entry in self._entries:
            self._set_entry(pod, entry, now)
        for keys, (offer, first_entry) in self._found.items():
            if offer.is_checked:
                self._settle_name(keys, offer.report, first_entry, fleet, now)
            elif keys not in self._holders:
                self.unread += 1
        for key_id in [key_id for key_id in self.known if key_id not in fleet]:
            keys = self._unbind(key_id)
            self._remove((keys.report, keys.nonce))
        for keys in list(self._postponed)[:-REMEMBERED_MAX]:
            del self._postponed[keys]

    def _settle_name(
        self, keys: PodKeys, report: Report | None, entry: NonceEntry | None, fleet: Fleet, now: Now
    ) -> None:
        holder = self._holders.get(keys)
        if holder is not None:
            holder.checked_in = self._read
        if report is None:
            self.junk += 1
            self._remove((keys.report, keys.nonce))
        elif holder is not None and holder.report.key_id == report.key_id:
            if not is_newer(holder.report.body, report.body):
                holder.report = report
        elif report.key_id in fleet and (bound := self._bind(keys, report, entry)):
            self._set_entry(bound, entry, now)
        # A name that lost against a copy may be the pod's own, so the next read tries it again.
        has_rival = report is not None and report.key_id in self.known
        if keys not in self._holders and not has_rival:
            self._postponed.pop(keys, None)
            self._postponed[keys] = self._read

    def _due_reports(self) -> list[KnownPod]:
        """Return the pods whose reports are read this time.

        In each service, every third place goes to the pods that have been known longest. So
        instances that one of them invents later can't use up the share of the service.
        """
        services: defaultdict[str, list[KnownPod]] = defaultdict(list)
        for pod in self.known.values():
            services[pod.keys.service].append(pod)
        queues = []
        for pods in services.values():
            waiting = sorted(pods, key=lambda pod: (pod.checked_in, pod.keys.name))
            mixed = in_turn((pods, waiting[::2], waiting[1::2]))
            queues.append(list({id(pod): pod for pod in mixed}.values()))
        queues.sort(key=lambda queue: max(pod.checked_in for pod in queue))
        return in_turn(queues)[: self._share]

    def _choose_new(self, keys: Iterable[bytes]) -> list[PodKeys]:
        services: defaultdict[str, list[PodKeys]] = defaultdict(list)
        for key in keys:
            parsed = pod_keys.parse_key(self._domain, key)
            if parsed is None:
                # The prefix is checked so that a peer can't have other keys removed.
                if key.startswith(pod_keys.prefix(self._domain).encode()):
                    self.junk += 1
                    self._remove((key,))
            elif parsed.kind is Kind.REPORT and self._is_new(parsed.pod):
                services[parsed.pod.service].append(parsed.pod)
        shares = (pods[: self._share - self._taken[name]] for name, pods in services.items())
        chosen = in_turn(shares)[: NEW_SHARES * self._share - self._taken.total()]
        self._taken.update(pod.service for pod in chosen)
        self.unread += sum(map(len, services.values())) - len(chosen)
        return chosen

    def _is_new(self, pod: PodKeys) -> bool:
        tried_in = self._postponed.get(pod)
        return (
            pod not in self._holders
            and (not self._services or pod.service in self._services)
            and (tried_in is None or self._read - tried_in >= POSTPONED_READS)
        )

    def _offer(self, keys: PodKeys, reply: BatchReply, entry: NonceEntry | None) -> None:
        if isinstance(reply, bytes) and reply:  # GETRANGE returns nothing for a missing key
            self._found[keys] = Offer(reply, keys.service), entry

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
        pod = KnownPod(keys, report, changed_in=self._read, checked_in=self._read)
        self.known[report.key_id] = self._holders[keys] = pod
        return pod

    def _unbind(self, key_id: KeyId) -> PodKeys:
        keys = self.known.pop(key_id).keys
        del self._holders[keys]
        return keys

    def _set_entry(self, pod: KnownPod, entry: NonceEntry | None, now: Now) -> None:
        if entry is not None and entry != pod.entry:
            pod.entry, pod.changed_in, pod.changed_at = entry, self._read, now.boot

    def _remove(self, keys: Sequence[str | bytes]) -> None:
        if self._may_write and len(self._removable) < REMEMBERED_MAX:
            self._removable += keys

    def _take_removals(self) -> list[WriteCommand]:
        keys, self._removable = self._removable, []
        return [("UNLINK", *keys)] if keys and self._may_write else []


def _repeats_nonce(entry: NonceEntry | None, report: Report) -> bool:
    return entry is not None and report.body.nonce.startswith(entry.nonce.hex())


def _match_services(services: Iterable[str]) -> str:
    """Return a pattern for the start of these names, so that a peer sends few names of others."""
    columns = zip(*(f"{service}:" for service in services), strict=False)
    return "".join("[\\" + "\\".join(sorted(set(letters))) + "]" for letters in columns)


def _get_entry(pod: PodKeys) -> WriteCommand:
    return "GETRANGE", pod.nonce, "0", str(fleet_leaves.ENTRY_BYTES - 1)


def _get_report(pod: PodKeys) -> WriteCommand:
    return "GETRANGE", pod.report, "0", str(VALUE_MAX_BYTES - 1)


def _entry(reply: BatchReply) -> NonceEntry | None:
    return fleet_leaves.parse_entry(reply) if isinstance(reply, bytes) else None


def _page(reply: BatchReply) -> tuple[bytes, list[bytes]] | None:
    match reply:
        case [bytes(cursor), list(keys)] if _CURSOR.fullmatch(cursor):
            return cursor, values_in(keys)
        case _:
            return None
