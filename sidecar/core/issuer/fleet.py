"""Keep the newest report of each sidecar, and the nonce for its leaf in the next beat.

Rules:

* A report is verified with the key that it contains, identical bytes only once. For each peer, only
  a limited number of new reports is verified for one beat, valid or not, so that no peer can delay
  it. The next beats continue with the others.
* The newest report of each key counts. Reports of one process are ordered by their numbers, those
  of different processes by their dates. A later process with an earlier date counts once the
  previous one is silent. An older report that is served again replaces nothing.
* The age of a report is measured on the boot clock of the authority from when it first saw the
  report. The date in the report is not used for that, because the sidecar's clock may be wrong.
* Dropped reports are remembered for some time, so that an old copy on a peer does not return them.
* A shorter audit log, or another one of the same length, is reported as a condition: see
  `compare_logs`.
* An instance that brings new reports through the hash of any peer keeps the leaf of its report,
  which every sidecar can check. Otherwise a peer could copy the report of an old sidecar to the key
  of a pod, and the sidecar would get no proof.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from sidecar.core import canonical
from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.issuer.instances.fleet_tree import FleetTree, TreeBuilder
from sidecar.core.issuer.instances.member import Member, compare_logs, is_newer
from sidecar.core.issuer.instances.places import Places
from sidecar.core.issuer.instances.turns import rotated
from sidecar.core.objects import report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import Report
from sidecar.core.objects.trust import TrustRef
from sidecar.core.reason import ProtocolError, Reason

__all__ = ["FleetTree", "Member", "is_newer"]

INSTANCES_MAX = 4096  # sidecars of one domain; more need a larger `NEW_MAX` or fewer reports
NEW_MAX = 1536  # new reports verified for each beat, shared equally by the peers: 0.3 s of work
JUNK_BYTES = 4096  # junk that is refused before its signature counts as one report per this size
KEEP_TTLS = 5  # a sidecar is dropped after this many lifetimes of a beat without anything new
KEEP_MIN_MS = 10_000  # but not before this time
GONE_KEEPS = 10  # and remembered for this many times as long, which outlasts its report on a peer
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
        verified: Number of reports verified since the start.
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
        self._domain = domain
        self.keep_ms = keep_ms
        self._keep_ns = keep_ms * NS_PER_MS
        self.silent_ns = self._keep_ns // KEEP_TTLS
        self._members: dict[KeyId, Member] = {}
        self._gone: dict[KeyId, Member] = {}
        self._seen: dict[str, Report | None] = {}  # what was read last time, by its digest
        self._early: dict[str, tuple[Report | None, float]] = {}  # see `verify_early`
        self._instances_max = instances_max
        self._places, self._trees = Places(), TreeBuilder()
        self._hashed: dict[KeyId, tuple[Report, BootNs]] = {}  # the newest report in any hash
        self._nonces: Mapping[KeyId, tuple[bytes, BootNs]] = {}
        self._with_nonce_leaf: dict[KeyId, bytes] = {}
        self._unlisted: dict[str, None] = {}  # names whose reports can be removed from the peers
        self._turn = 0
        self._new_max = new_max
        self._updated_at: BootNs | None = None
        self._refused: dict[str, None] = {}  # names that the full fleet could not take
        self.verified = self.delay_ms = 0
        self.last_read: FleetRead | None = None

    def __contains__(self, key_id: KeyId) -> bool:
        return key_id in self._members

    def __getitem__(self, key_id: KeyId) -> Member:
        return self._members[key_id]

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
        return f"{limit}; the newest instances of {services} are left out" if services else ""

    @property
    def members(self) -> list[Member]:
        """All instances that reported lately, sorted by name, even if beats don't cover them."""
        return sorted(self._members.values(), key=lambda member: member.name)

    def share(self, peers: int) -> int:
        """Return the number of new reports that one update verifies for each of so many peers."""
        return (self._new_max or NEW_MAX) // max(1, peers)

    def update(self, answers: Iterable[Sequence[bytes]], now: Now) -> None:
        """Add the reports in the hashes of all peers, one reply for each."""
        # Each call starts at another place. Otherwise the end of a long reply would never be read.
        offers = [list(map(Offer, rotated(raws, self._turn))) for raws in answers]
        self._turn += self.share(len(offers))
        self.take(offers, now, len(offers))

    def verify_early(self, raw: bytes) -> None:
        """Verify a report now, so that the next `take` does not have to.

        The caller can then look at the clock between reports. It has to keep to the share.
        """
        key = canonical.digest(raw)
        if key not in self._seen and key not in self._early:
            self._early[key] = self._open(raw)

    def take(
        self, offers: Sequence[Sequence[Offer]], now: Now, replies: int, behind_ms: int = 0,
        reads_for_all: int = 1,
    ) -> None:  # fmt: skip
        """Judge the offers of each peer in their order, and drop silent instances.

        Args:
            offers: The reports of each peer.
            now: Both clocks.
            replies: Number of peers that were read without a failure.
            behind_ms: How long ago the last complete search for new instances began.
            reads_for_all: How many reads the reader needs at present for all reports.
        """
        share = self.share(len(offers))
        seen: dict[str, Report | None] = {}
        for peer, of_peer in enumerate(offers):
            self._merge(of_peer, peer if len(offers) > 1 else None, share, seen, now.boot)
        self._seen, self._early = seen, {}
        self._drop(now.boot)
        longest = max(len(self._members), *map(len, offers)) if offers else 0
        updates = math.ceil(min(longest, 2 * self.instances_max) / max(1, share))
        updates = max(1, updates, reads_for_all)
        if self._updated_at is not None:
            self.delay_ms = updates * (now.boot - self._updated_at) // NS_PER_MS
        self._updated_at = now.boot
        self.last_read = FleetRead(
            replies, now.wall - max(behind_ms, self.delay_ms * (updates > 1))
        )

    def set_nonces(self, nonces: Mapping[KeyId, tuple[bytes, BootNs]], now: Now) -> None:
        """Take the nonce of each instance that writes entries, and when it last wrote a new one."""
        self._nonces = nonces
        self._with_nonce_leaf = {
            key_id: nonce
            for key_id, (nonce, _) in nonces.items()
            if key_id not in self._hashed or now.boot - self._hashed[key_id][1] > self.silent_ns
        }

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
        shrunk = [member for member in self.members if member.shrunk]
        return _first_of([f"{member.name}: {member.shrunk}" for member in shrunk])

    def build_tree(self, current: Epoch, under: TrustRef, orders: OrderSet) -> FleetTree:
        """Return the tree of reports for the next beat.

        Args:
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        self._places.roster = frozenset(current.predicate.scope.instances)
        return self._trees.build(self.members, self._with_nonce_leaf, current, under, orders)

    def _merge(
        self,
        offers: Sequence[Offer],
        peer: int | None,
        budget: float,
        seen: dict[str, Report | None],
        now: BootNs,
    ) -> None:
        for offer in offers:
            key = canonical.digest(offer.raw)
            is_new = key not in seen and key not in self._seen
            if not is_new:
                opened = seen[key] if key in seen else self._seen[key]
            elif budget > 0 or key in self._early:
                opened, cost = self._early.get(key) or self._open(offer.raw)
                budget -= cost
            else:
                continue
            offer.is_checked = True
            if opened is not None and offer.service and not _is_of(opened, offer.service):
                continue  # not remembered, because the same bytes count under their own service
            seen[key] = offer.report = opened
            if opened is None:
                continue
            in_hash, key_id = offer.service is None, opened.key_id
            if is_new or self._places.is_left_out(key_id):
                self._add(opened, peer, now, in_hash=in_hash)
            if in_hash and key_id in self._members:
                before = self._hashed.get(key_id)
                is_current = opened.sha256 == self._members[key_id].report.sha256
                if before is None or (
                    before[0].sha256 != opened.sha256
                    and (is_current or is_newer(opened.body, before[0].body))
                ):
                    self._hashed[key_id] = opened, now

    def _open(self, raw: bytes) -> tuple[Report | None, float]:
        """Return the verified report or None, and the part of the budget that it took."""
        try:
            opened = report.open_report(raw, self._domain)
        except ProtocolError as error:
            size = min(len(raw), report.MAX_BYTES) + JUNK_BYTES // 16
            return None, max(error.reason is Reason.SIG_INVALID, size / JUNK_BYTES)
        self.verified += 1
        return opened, 1

    def _add(self, opened: Report, peer: int | None, now: BootNs, *, in_hash: bool) -> None:
        previous = self._members.get(opened.key_id) or self._gone.get(opened.key_id)
        logs = compare_logs(previous, opened.body)
        new = Member(opened, opened.key_id, now, *logs, has_account=not in_hash)
        if previous is not None and not is_newer(opened.body, previous.report.body):
            # A new process whose clock was set back counts once the previous one is silent.
            is_same_process = opened.body.boot_id == previous.report.body.boot_id
            if (
                is_same_process
                or new.key_id in self._gone
                or now - previous.seen_at <= self.silent_ns
            ):
                return
        if new.key_id not in self._members:
            if len(self._members) >= self.instances_max:
                displaced = self._places.find_displaced(opened, peer, in_hash=in_hash)
                if displaced is None:
                    self._leave_out(opened, peer, now)
                    return
                self._leave_out(self._remove(displaced).report, None, now)
            self._places.add(opened, in_hash=in_hash)
        if previous is not None and previous.name != new.name:
            self._unlisted[previous.name] = None
        self._gone.pop(new.key_id, None)
        self._unlisted.pop(new.name, None)
        self._members[new.key_id] = new

    def _leave_out(self, opened: Report, peer: int | None, now: BootNs) -> None:
        self._places.leave_out(opened, peer, now)
        if len(self._refused) < self.instances_max:
            self._refused[opened.body.instance] = None

    def _remove(self, key_id: KeyId) -> Member:
        self._places.remove(key_id)
        self._hashed.pop(key_id, None)
        return self._members.pop(key_id)

    def _drop(self, now: BootNs) -> None:
        for key_id, member in tuple(self._members.items()):
            _, nonce_at = self._nonces.get(key_id, (b"", member.seen_at))
            has_nonces = now - nonce_at <= self._keep_ns and member.age_ms(now) <= REPORT_AGE_MAX_MS
            if now - member.seen_at > self._keep_ns and not has_nonces:
                self._gone[key_id] = self._remove(key_id)
                self._unlisted[member.name] = None
        self._unlisted |= dict.fromkeys(self._places.forget_silent(now - self._keep_ns))
        for key_id, member in tuple(self._gone.items()):
            if now - member.seen_at > GONE_KEEPS * self._keep_ns:
                del self._gone[key_id]
        for name in list(self._unlisted)[: -2 * self.instances_max]:  # if nobody takes them
            del self._unlisted[name]
        while len(self._gone) > self.instances_max:
            del self._gone[next(iter(self._gone))]


def _is_of(opened: Report, service: str) -> bool:
    name = report.instance_name(service, opened.key_id)
    return (opened.body.service, opened.body.instance) == (service, name)


def _first_of(texts: Sequence[str]) -> str:
    more = len(texts) - NAMES_TOLD
    return ", ".join(texts[:NAMES_TOLD]) + (" and others" if more > 0 else "")
