"""Keep the newest report of each sidecar, and build the Merkle tree over them for a beat.

Rules:

* A report is verified with the key that it contains, identical bytes only once. For each peer, only
  a limited number of invalid and of new reports is verified for one beat, so that no peer can delay
  it. The next beats continue with the others.
* The newest report of each key counts. Reports of one process are ordered by their numbers, those
  of different processes by their dates. A later process with an earlier date counts once the
  previous one is silent. An older report that is served again replaces nothing.
* The age of a report is measured on the boot clock of the authority from when it first saw the
  report. The date in the report is not used for that, because the sidecar's clock may be wrong.
* Dropped reports are remembered for some time, so that an old copy on a peer does not return them.
* A shorter audit log, or another one of the same length, is reported as a condition: see
  `_compare_logs`.
* If the epoch lists its instances, only their keys count. An instance that a halt names is left out
  of the tree, so no beat proves freshness to it. So is an instance without a follower, which
  reports only to be seen by operators.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from sidecar.core import canonical
from sidecar.core.decision import report_counters
from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.log import merkle
from sidecar.core.objects import beat, report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import AuditHead, Report
from sidecar.core.objects.trust import Mark, TrustRef
from sidecar.core.reason import ProtocolError

INSTANCES_MAX = 4096  # sidecars of one domain: as many as one reply of a peer may hold
FORGERIES_MAX = 16  # invalid reports checked for each peer and beat
NEW_MAX = 1536  # new reports verified for each beat, shared equally by the peers: 0.3 s of work
KEEP_TTLS = 5  # a sidecar is dropped after this many lifetimes of a beat without a new report
KEEP_MIN_MS = 10_000  # but not before this time
GONE_KEEPS = 6  # and remembered for this many times as long


@dataclass(frozen=True, slots=True)
class Member:
    """The newest report of one instance.

    Attributes:
        report: The verified report.
        key_id: ID of the key of the instance.
        seen_at: Boot time at which this authority first saw the report.
        log: Checkpoint of the longest audit log that the instance has reported, or None.
        shrunk: How its audit log became shorter or was replaced; empty if it did not.
    """

    report: Report
    key_id: KeyId
    seen_at: BootNs
    log: AuditHead | None = None
    shrunk: str = ""

    @property
    def name(self) -> str:
        """Name of the instance."""
        return self.report.body.instance

    def age_ms(self, now: BootNs) -> int:
        """Return the milliseconds since this report was first seen."""
        return (now - self.seen_at) // NS_PER_MS


@dataclass(frozen=True, slots=True)
class FleetTree:
    """The Merkle tree over the reports that one beat covers.

    Attributes:
        members: The covered instances, sorted by name, in the order of the leaves.
        tree: All hashes, level by level, leaves first.
        summary: Summary of the fleet for the beat.
    """

    members: tuple[Member, ...]
    tree: Sequence[Sequence[bytes]]
    summary: beat.FleetSummary

    def proofs(self, beat_sha256: str) -> list[tuple[str, bytes]]:
        """Return the name of each instance with the proof that the beat covers its report.

        Args:
            beat_sha256: Digest of the beat that contains `summary`, in hex.
        """
        # Formatted here for speed, because a beat may need a thousand proofs. A test checks that
        # `canonical.dump(report.Proof(...))` returns the same bytes.
        words = [[f'"{item.hex()}"' for item in level] for level in self.tree]
        return [
            (
                member.name,
                f'{{"beat":"{beat_sha256}","index":{index},"path":[{_path(words, index)}],'
                f'"report":"{member.report.sha256}"}}'.encode(),
            )
            for index, member in enumerate(self.members)
        ]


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

    Attributes:
        verified: Number of reports verified since the start.
        delay_ms: How long a new report can be on the peers before an update adds it.
        last_read: The latest update, or None.
    """

    def __init__(self, domain: str, keep_ms: int, new_max: int | None = None) -> None:
        self._domain = domain
        self.keep_ms = keep_ms
        self._keep_ns = keep_ms * NS_PER_MS
        self._silent_ns = self._keep_ns // KEEP_TTLS
        self._members: dict[KeyId, Member] = {}
        self._gone: dict[KeyId, Member] = {}
        self._seen: dict[str, None] = {}  # digests of the reports read last time
        self._unlisted: dict[str, None] = {}  # names whose reports can be removed from the peers
        self._turn = 0
        self._new_max = new_max
        self._updated_at: BootNs | None = None
        self._refused: dict[str, None] = {}  # names that the full fleet could not take
        self.verified = self.delay_ms = 0
        self.last_read: FleetRead | None = None

    @property
    def members(self) -> list[Member]:
        """All instances that reported lately, sorted by name, even if beats don't cover them."""
        return sorted(self._members.values(), key=lambda member: member.name)

    def update(self, answers: Iterable[Sequence[bytes]], now: Now) -> None:
        """Add the reports of all peers, one reply for each, and drop silent instances."""
        replies = list(answers)
        share = (self._new_max or NEW_MAX) // max(1, len(replies))
        seen: dict[str, None] = {}
        for raws in replies:
            self._merge(raws, share, seen, now)
        self._seen = seen
        self._turn += share
        self._drop(now.boot)
        updates = max(1, math.ceil(max(map(len, replies), default=0) / max(1, share)))
        if self._updated_at is not None:
            self.delay_ms = updates * (now.boot - self._updated_at) // NS_PER_MS
        self._updated_at = now.boot
        self.last_read = FleetRead(len(replies), now.wall - (self.delay_ms if updates > 1 else 0))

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
        return ", ".join(f"{member.name}: {member.shrunk}" for member in shrunk)

    def build_tree(self, current: Epoch, under: TrustRef, orders: OrderSet) -> FleetTree:
        """Return the tree of reports for the next beat.

        Args:
            current: The epoch that the beat names.
            under: The trust document that the beat names.
            orders: All known orders.
        """
        roster = frozenset(current.predicate.scope.instances)
        halted = {
            order.body.scope.value for order in orders.active if order.body.scope.kind == "instance"
        }
        members = tuple(
            member
            for member in self.members
            if member.name not in halted
            and (not roster or member.key_id in roster)
            and report_counters.has_follower(member.report.body.counters)
        )
        tree = merkle.levels([report.leaf_hash(member.report.sha256) for member in members])
        epoch = Mark(seq=current.seq, sha256=current.sha256)
        summary = beat.FleetSummary(
            root=(tree[-1][0] if members else merkle.EMPTY_ROOT).hex(),
            size=len(members),
            expected=len(roster) or len(members),
            diverged=sum(_diverged(member.report.body, epoch, under) for member in members),
        )
        return FleetTree(members, tree, summary)

    def _merge(self, raws: Sequence[bytes], share: int, seen: dict[str, None], now: Now) -> None:
        # Each call starts at another place. Otherwise the end of a long reply would never be read.
        start = self._turn % len(raws) if raws else 0
        forgeries = 0
        for raw in (*raws[start:], *raws[:start]):
            key = canonical.digest(raw)
            if key in seen:
                continue
            if key not in self._seen:
                if share == 0 or forgeries == FORGERIES_MAX:
                    continue
                share -= 1
                forgeries += not self._add_report(raw, now.boot)
            seen[key] = None

    def _add_report(self, raw: bytes, now: BootNs) -> bool:
        try:
            opened = report.open_report(raw, self._domain)
        except ProtocolError:
            return False
        self.verified += 1
        previous = self._members.get(opened.key_id) or self._gone.get(opened.key_id)
        new = Member(opened, opened.key_id, now, *_compare_logs(previous, opened.body))
        if previous is not None and not _newer(opened.body, previous.report.body):
            # A new process whose clock was set back counts once the previous one is silent.
            is_same_process = opened.body.boot_id == previous.report.body.boot_id
            if (
                is_same_process
                or new.key_id in self._gone
                or now - previous.seen_at <= self._silent_ns
            ):
                return True
        if new.key_id not in self._members and len(self._members) >= INSTANCES_MAX:
            if len(self._refused) < INSTANCES_MAX:
                self._refused[new.name] = None
            return True
        if previous is not None and previous.name != new.name:
            self._unlisted[previous.name] = None
        self._gone.pop(new.key_id, None)
        self._unlisted.pop(new.name, None)
        self._members[new.key_id] = new
        return True

    def _drop(self, now: BootNs) -> None:
        for key_id, member in tuple(self._members.items()):
            if now - member.seen_at > self._keep_ns:
                self._gone[key_id] = self._members.pop(key_id)
                self._unlisted[member.name] = None
        for key_id, member in tuple(self._gone.items()):
            if now - member.seen_at > GONE_KEEPS * self._keep_ns:
                del self._gone[key_id]
        while len(self._gone) > INSTANCES_MAX:
            del self._gone[next(iter(self._gone))]


def _compare_logs(member: Member | None, body: report.ReportBody) -> tuple[AuditHead | None, str]:
    """Return the longest audit log of an instance, and how its current one differs from it.

    A log only grows. If the folder of a log was emptied or restored, the sidecar doesn't know what
    is missing, so the authority remembers it. New records don't end the condition.
    """
    longest, shrunk = (None, "") if member is None else (member.log, member.shrunk)
    current = body.audit
    if current is None or longest is None or current.origin != longest.origin:
        return current or longest, shrunk
    if current.size < longest.size:
        return longest, f"{current.size} records after {longest.size}"
    if current.size == longest.size and current.root != longest.root:
        return longest, f"different records up to number {longest.size}"
    return current, shrunk


def _newer(one: report.ReportBody, other: report.ReportBody) -> bool:
    if one.boot_id == other.boot_id:
        return one.seq > other.seq
    return (one.sent_at, one.seq) > (other.sent_at, other.seq)


def _diverged(body: report.ReportBody, epoch: Mark, under: TrustRef) -> bool:
    return body.epoch != epoch or body.trust != under


def _path(words: Sequence[Sequence[str]], index: int) -> str:
    siblings = []
    for level in words[:-1]:
        if (sibling := index ^ 1) < len(level):
            siblings.append(level[sibling])
        index >>= 1
    return ",".join(siblings)
