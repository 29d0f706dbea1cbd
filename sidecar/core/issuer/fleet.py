"""Keep the newest report of each sidecar, and the nonce for its leaf in the next beat.

Rules:

* For each peer, only a limited number of new reports is verified for one beat, valid or not, so
  that no peer can delay it. The next beats continue with the others.
* The newest report of each key counts. Reports of one process are ordered by their numbers, those
  of different processes by their dates. A later process with an earlier date counts once the
  previous one is silent. An older report that is served again replaces nothing.
* The age of a report is measured on the boot clock of the authority from when it first saw the
  report. The date in the report is not used for that, because the sidecar's clock may be wrong.
* A pod with an account is alive while its nonce entry changes and its report is recent. An
  authority that is too busy to read the next report does not hold that against the pod.
* A shorter audit log, or another one of the same length, is reported as a condition: see
  `compare_logs`.
* An instance that brings new reports through the hash of any peer keeps the leaf of its report,
  which every sidecar can check. Otherwise a peer could copy the report of an old sidecar to the key
  of a pod, and the sidecar would get no proof. This does not apply to a report which says that its
  sidecar writes only the keys of its pod. Otherwise a copy in the hash would hide its nonces.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import compress

from sidecar.core import canonical
from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.issuer.instances.departures import Departures
from sidecar.core.issuer.instances.fleet_tree import FleetTree, TreeBuilder
from sidecar.core.issuer.instances.member import Life, Member, compare_logs, is_newer
from sidecar.core.issuer.instances.places import Places
from sidecar.core.issuer.instances.verifier import Verifier
from sidecar.core.objects import report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import Report
from sidecar.core.objects.trust import TrustRef

__all__ = ["FleetTree", "Member", "is_newer"]

INSTANCES_MAX = 32_768  # sidecars of one domain
HASH_INSTANCES_MAX = 4096  # of them in the hash: each needs a new report and a proof for each beat
NEW_MAX = 1536  # new reports in the hash verified for each beat, shared by the peers: 0.3 s of work
POD_SHARES = 8  # times as many reports of pods, most of which are verified between beats
KEEP_TTLS = 5  # a sidecar is dropped after this many lifetimes of a beat without anything new
KEEP_MIN_MS = 10_000  # but not before this time
GONE_KEEPS = 10  # and remembered for this many times as long, which outlasts its report on a peer
GONE_MAX = 8192  # instances that are remembered in that way
REPORT_AGE_MAX_MS = 60_000  # nonce entries are not signed, so they keep a sidecar only this long
NAMES_TOLD = 8  # in the text of a condition


@dataclass(slots=True)
class Offer:
    """An unverified report from a peer, and what the fleet has found.

    Attributes:
        raw: Untrusted bytes.
        service: The service of its key; None if it was in the hash.
        is_checked: Whether it was looked at. The budget may have ended before.
        report: The report, if it is valid and says that service, also in its name.
    """

    raw: bytes
    service: str | None = None
    is_checked: bool = False
    report: Report | None = None


@dataclass(frozen=True, slots=True)
class FleetRead:
    """One update: the number of peers that replied, and up to when it has seen all instances."""

    replies: int
    until_ms: int


class Fleet:
    """The sidecars that report.

    Args:
        domain: Domain of the fleet.
        keep_ms: Milliseconds without a new report after which an instance is dropped.
        new_max: Number of new reports that one update verifies, if not `NEW_MAX`.
        instances_max: Number of instances that it holds, if not `INSTANCES_MAX`.

    Attributes:
        verifier: Verifies the reports.
        departures: The instances that it has dropped.
        forgotten: The instances whose names on the peers the latest update has made useless.
        silent_ns: Time without anything new after which a sidecar counts as silent.
        delay_ms: How long a new report can be on the peers before an update adds it.
        last_read: The latest update, or None.
    """

    def __init__(
        self,
        domain: str,
        keep_ms: int,
        new_max: int | None = None,
        instances_max: int | None = None,
    ) -> None:
        self.keep_ms = keep_ms
        self._keep_ns = keep_ms * NS_PER_MS
        self._age_max_ns = max(keep_ms, REPORT_AGE_MAX_MS) * NS_PER_MS
        self.silent_ns = self._keep_ns // KEEP_TTLS
        self._members: dict[KeyId, Member] = {}
        self._by_name: list[KeyId] | None = None
        self._keys: dict[str, KeyId] = {}  # by the name of the instance
        self._changed: dict[KeyId, None] | None = None  # since the last tree; None before the first
        self._shrunk: dict[KeyId, str] = {}
        self._next_drop = 0  # no instance can be dropped before this boot time
        self.departures = Departures()
        self.verifier = Verifier(domain)
        self.forgotten: list[KeyId] = []
        self._instances_max = instances_max
        self._places, self._trees = Places(), TreeBuilder()
        self._hashed: dict[KeyId, tuple[Report, BootNs]] = {}  # the newest report in any hash
        self._unlisted: dict[str, None] = {}  # names whose reports can be removed from the peers
        self._new_max = new_max
        self._updated_at: BootNs | None = None
        self._refused: dict[str, None] = {}  # names that the full fleet could not take
        self.delay_ms = 0
        self.last_read: FleetRead | None = None

    def __contains__(self, key_id: KeyId) -> bool:
        return key_id in self._members

    def __getitem__(self, key_id: KeyId) -> Member:
        return self._members[key_id]

    def find(self, key_id: KeyId) -> Member | None:
        """Return an instance whose nonce entries count, also if it has been dropped lately."""
        return self._members.get(key_id) or self.departures.paused.get(key_id)

    def named(self, name: str) -> Member | None:
        """Return the instance with a name, or None."""
        return self._members.get(self._keys[name]) if name in self._keys else None

    def sample(self, count: int) -> list[Member]:
        """Return all instances, or about `count` of them with some of each service."""
        keys = self._members if len(self._members) <= count else self._places.oldest(count)
        return [self._members[key_id] for key_id in keys]

    @property
    def verified(self) -> int:
        """The number of reports verified since the start."""
        return self.verifier.count

    @property
    def instances_max(self) -> int:
        """The number of instances that the fleet can hold."""
        return self._instances_max or INSTANCES_MAX

    @property
    def names_in_hash(self) -> list[str]:
        """The names of the instances that have reported through the hash."""
        return [self._members[key_id].name for key_id in self._hashed]

    @property
    def surplus(self) -> Mapping[str, list[str]]:
        """Service -> names of its instances that the full fleet leaves out."""
        return self._places.surplus

    @property
    def surplus_text(self) -> str:
        """The services with instances that are left out, or an empty string."""
        services = _first_of(list(self.surplus))
        limit = f"the limit of {self.instances_max} instances is reached"
        if len(self._members) < self.instances_max and self._places.in_hash >= HASH_INSTANCES_MAX:
            limit = (
                f"the limit of {HASH_INSTANCES_MAX} instances with the shared account is reached"
            )
        return f"{limit}; the newest instances of {services} are left out" if services else ""

    @property
    def members(self) -> list[Member]:
        """All instances that reported lately, sorted by name, even if beats don't cover them."""
        if self._by_name is None:
            self._by_name = sorted(self._members, key=lambda key_id: self._members[key_id].name)
        return list(map(self._members.__getitem__, self._by_name))

    def share(self, peers: int) -> int:
        """Return the number of new reports that one update verifies for each of so many peers."""
        return (self._new_max or NEW_MAX) // max(1, peers)

    def pod_share(self, peers: int) -> int:
        """Return the same for the reports of pods, if the reader verifies them before `take`."""
        return (self._new_max or POD_SHARES * NEW_MAX) // max(1, peers)

    def take(
        self,
        offers: Sequence[Sequence[Offer]],
        now: Now,
        replies: int,
        behind_ms: int = 0,
        reads_for_all: int = 1,
    ) -> None:
        """Judge the offers of each peer in their order, and drop silent instances.

        Args:
            offers: The reports of each peer.
            now: Both clocks.
            replies: Number of peers that were read without a failure.
            behind_ms: How long ago the last complete search for new instances began.
            reads_for_all: How many reads the reader needs at present for all reports.
        """
        share = self.share(len(offers))
        self.forgotten = []
        for peer, of_peer in enumerate(offers):
            self._merge(of_peer, peer if len(offers) > 1 else None, share, now.boot)
        self.verifier.end_update()
        self._drop(now.boot)
        in_hash = (sum(offer.service is None for offer in of_peer) for of_peer in offers)
        longest = max(self._places.in_hash, *in_hash) if offers else 0
        updates = math.ceil(min(longest, 2 * HASH_INSTANCES_MAX) / max(1, share))
        updates = max(1, updates, reads_for_all)
        if self._updated_at is not None:
            self.delay_ms = updates * (now.boot - self._updated_at) // NS_PER_MS
        self._updated_at = now.boot
        self.last_read = FleetRead(
            replies, now.wall - max(behind_ms, self.delay_ms if updates > 1 else 0)
        )

    def take_refused(self) -> tuple[str, ...]:
        """Return the names of new instances that the full fleet has refused since the last call."""
        names, self._refused = tuple(self._refused), {}
        return names

    def take_unlisted(self) -> tuple[str, ...]:
        """Return the names dropped since the last call. Their reports can be removed from peers."""
        names, self._unlisted = tuple(self._unlisted), {}
        return names

    @property
    def shrunk_logs(self) -> str:
        """The instances whose audit log became shorter or was replaced, or an empty string."""
        return _first_of(sorted(self._shrunk.values()))

    def build_tree(self, current: Epoch, under: TrustRef, orders: OrderSet) -> FleetTree:
        """Return the tree of reports for the next beat.

        Args:
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        self._places.roster = frozenset(current.predicate.scope.instances)
        since = (self._updated_at or 0) - self.silent_ns
        in_hash = {
            key_id: None
            for key_id, (_, seen_at) in self._hashed.items()
            if seen_at >= since and not self._members[key_id].writes_only_pod_keys
        }
        changed, self._changed = self._changed or (), {}
        return self._trees.build(self._members, changed, in_hash, current, under, orders)

    def _merge(self, offers: Sequence[Offer], peer: int | None, budget: float, now: BootNs) -> None:
        for offer in offers:
            key = canonical.digest(offer.raw)
            if budget <= 0 and not self.verifier.is_free(key):
                continue
            is_new = not self.verifier.is_repeated(key)
            opened, cost = self.verifier.verify(key, offer.raw)
            budget -= cost
            offer.is_checked = True
            if opened is not None and offer.service and not _is_of(opened, offer.service):
                continue  # not remembered, because the same bytes count under their own service
            offer.report = opened
            self.verifier.remember(key, opened)
            if opened is None:
                continue
            in_hash, key_id = offer.service is None, opened.key_id
            if is_new or not in_hash or self._places.is_left_out(key_id):
                self._add(opened, peer, now, in_hash=in_hash)
            if in_hash and key_id in self._members:
                before = self._hashed.get(key_id)
                is_current = opened.sha256 == self._members[key_id].report.sha256
                if before is None or (
                    before[0].sha256 != opened.sha256
                    and (is_current or is_newer(opened.body, before[0].body))
                ):
                    self._hashed[key_id] = opened, now

    def _add(self, opened: Report, peer: int | None, now: BootNs, *, in_hash: bool) -> None:
        key_id = opened.key_id
        previous = self.find(key_id) or self.departures.gone.get(key_id)
        life = Life() if previous is None else previous.life
        named_at = now if previous is None else max(previous.seen_at, life.named_at)
        if previous is not None and not life.is_next(opened.body):
            # A new process whose clock was set back counts once the previous one is silent.
            is_same_process = opened.body.boot_id == previous.report.body.boot_id
            is_gone = key_id in self.departures.gone
            if is_same_process or is_gone or now - named_at <= self.silent_ns:
                life.is_contested |= not is_same_process
                return
        waited_ms = 0 if in_hash else (now - named_at) // NS_PER_MS
        logs = compare_logs(previous, opened.body)
        key_id = key_id if previous is None else previous.key_id  # one string for all tables
        new = Member(opened, key_id, now, *logs, not in_hash, life, waited_ms)
        if key_id not in self._members and not self._find_place(new, peer, now):
            return
        if previous is not None:
            self.verifier.release(previous.report)
            if previous.name != new.name:
                self._unlisted[previous.name] = self._by_name = None
                self._keys.pop(previous.name, None)
        if not in_hash and new.writes_only_pod_keys:
            self._places.move_out_of_hash(opened)
            self._hashed.pop(key_id, None)
        self.verifier.hold(opened)
        life.set_report(opened)
        self._admit(new)

    def _find_place(self, new: Member, peer: int | None, now: BootNs) -> bool:
        in_hash = not new.has_account
        is_hash_full = in_hash and self._places.in_hash >= HASH_INSTANCES_MAX
        if is_hash_full or len(self._members) >= self.instances_max:
            key_id = self._places.find_displaced(new.report, peer, in_hash=in_hash)
            if key_id is None:
                self._leave_out(new, peer, now)
                self._forget(self.departures.paused.pop(new.key_id, None))
                return False
            displaced = self._remove(key_id)
            self._leave_out(displaced, peer=None, now=now)
            self._forget(displaced)
        self._places.add(new.report, in_hash=in_hash)
        return True

    def _leave_out(self, member: Member, peer: int | None, now: BootNs) -> None:
        self._places.leave_out(member.report, peer, now, in_hash=not member.has_account)
        if len(self._refused) < self.instances_max:
            self._refused[member.name] = None

    def _admit(self, member: Member) -> None:
        key_id = member.key_id
        if key_id not in self._members:
            self.departures.remove(key_id)
            self._by_name = None
        if member.shrunk:
            self._shrunk[key_id] = f"{member.name}: {member.shrunk}"
        self._unlisted.pop(member.name, None)
        self._members[key_id], self._keys[member.name] = member, key_id
        self._next_drop = min(self._next_drop, self._end_of(member))
        self._note_change(key_id)

    def _remove(self, key_id: KeyId) -> Member:
        self._places.remove(key_id)
        self._hashed.pop(key_id, None)
        self._shrunk.pop(key_id, None)
        self._keys.pop(self._members[key_id].name, None)
        self._by_name = None
        self._note_change(key_id)
        return self._members.pop(key_id)

    def _note_change(self, key_id: KeyId) -> None:
        if self._changed is not None:
            self._changed[key_id] = None
            if len(self._changed) > 2 * self.instances_max:  # nobody builds trees any more
                self._changed, self._trees = None, TreeBuilder()

    def _forget(self, member: Member | None) -> None:
        if member is not None:
            self.verifier.release(member.report)
            self.forgotten.append(member.key_id)

    def _end_of(self, member: Member) -> int:
        """Return the boot time after which an instance is dropped if nothing new comes."""
        return min(member.alive_at + self._keep_ns, member.seen_at + self._age_max_ns)

    def _drop(self, now: BootNs) -> None:
        departures, limit = self.departures, self.instances_max
        if now > self._next_drop:
            ends = list(map(self._end_of, self._members.values()))
            self._next_drop = min(ends, default=now)
            for one in list(compress(self._members.values(), (end < now for end in ends))):
                if now - one.alive_at > self._keep_ns or not one.is_waiting(now):
                    departures.paused[one.key_id] = self._remove(one.key_id)
                    self._unlisted[one.name] = None
        room = limit - len(self._members)
        self.forgotten += departures.end_pauses(now - self._age_max_ns, room)
        for member in list(departures.paused.values()):
            if self._end_of(member) >= now and self._find_place(member, peer=None, now=now):
                self._admit(member)
        for member in departures.forget(now - GONE_KEEPS * self._keep_ns, min(limit, GONE_MAX)):
            self.verifier.release(member.report)
        self._unlisted |= dict.fromkeys(self._places.forget_silent(now - self._keep_ns))
        for name in list(self._unlisted)[: -2 * limit]:  # if nobody takes them
            del self._unlisted[name]


def _is_of(opened: Report, service: str) -> bool:
    name = report.instance_name(service, opened.key_id)
    return (opened.body.service, opened.body.instance) == (service, name)


def _first_of(texts: Sequence[str]) -> str:
    more = len(texts) - NAMES_TOLD
    return ", ".join(texts[:NAMES_TOLD]) + (" and others" if more > 0 else "")
