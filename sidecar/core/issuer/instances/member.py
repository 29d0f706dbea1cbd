"""What is known of one instance, and how a new report compares with it."""

from dataclasses import dataclass, field

from sidecar.core.decision import report_counters
from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.issuer.instances.verifier import hint_of
from sidecar.core.log import merkle
from sidecar.core.objects import fleet_leaves
from sidecar.core.objects.report import AuditHead, Report, ReportBody

NEVER = BootNs(-(1 << 62))
OUTDATED_MAX = 8
RENEWED_MS = 45_000  # a living pod has replaced its report after this time
WAITING_MAX_MS = 240_000  # no overload keeps a report for longer than this


@dataclass(slots=True)
class Life:
    """What the nonce entries of one instance have shown. Each read changes it.

    Attributes:
        hint: How an entry begins that names the newest verified report.
        leaf_start: The bytes that are hashed for a leaf with that report, before the nonce.
        entry: The entry whose nonce goes into the next leaf; empty if there has been none.
        changed_at: When an entry was last seen to change. The first one on a peer is no change,
            because the pod may have ended long ago.
        named_at: The same for entries that name the newest verified report.
        read_at: When an entry was last read on any peer.
        checked_at: When a peer's reply for a report that an entry has named was last verified.
        body: The newest verified report.
        outdated: Boot IDs of the last processes that were replaced although their dates were later.
        is_contested: Whether another process of the instance waits for this one to fall silent.
    """

    hint: bytes = b""
    leaf_start: bytes = b""
    entry: bytes = b""
    changed_at: BootNs = NEVER
    named_at: BootNs = NEVER
    read_at: BootNs = NEVER
    checked_at: BootNs = NEVER
    body: ReportBody | None = None
    outdated: tuple[str, ...] = ()
    is_contested: bool = False

    def is_next(self, body: ReportBody) -> bool:
        """Return whether a report replaces the newest one even while its process is running.

        The date of an outdated process stays later, so a copy of its report would win each time.
        """
        if self.body is None:
            return True
        is_outdated = body.boot_id != self.body.boot_id and body.boot_id in self.outdated
        return not is_outdated and is_newer(body, self.body)

    def set_report(self, report: Report) -> None:
        """Take the newest verified report."""
        if self.body is not None and not is_newer(report.body, self.body):
            self.outdated = (*self.outdated, self.body.boot_id)[-OUTDATED_MAX:]
        self.body, self.hint, self.is_contested = report.body, hint_of(report), False
        self.leaf_start = merkle.LEAF + fleet_leaves.LEAF_PREFIX + bytes.fromhex(report.sha256)


@dataclass(frozen=True, slots=True)
class Member:
    """The newest report of one instance.

    Attributes:
        report: The verified report.
        key_id: ID of the key of the instance.
        seen_at: Boot time at which this authority first saw the report.
        log: Checkpoint of the longest audit log that the instance has reported, or None.
        shrunk: How its audit log became shorter or was replaced; empty if it did not.
        has_account: Whether the report was below the prefix of its service, which proves the
            service. Reports in the hash can say any service.
        life: Its nonce entries. All reports of an instance share this object.
        waited_ms: How long the report of a pod can have been on the peers before `seen_at`.
    """

    report: Report
    key_id: KeyId
    seen_at: BootNs
    log: AuditHead | None = None
    shrunk: str = ""
    has_account: bool = False
    life: Life = field(default_factory=Life, compare=False)
    waited_ms: int = 0

    @property
    def name(self) -> str:
        """Name of the instance."""
        return self.report.body.instance

    @property
    def writes_only_pod_keys(self) -> bool:
        """Whether the report says that the sidecar uses the account of its service on all peers."""
        counters = self.report.body.counters
        return "pod-key-peers" in counters and not report_counters.writes_shared_keys(counters)

    @property
    def alive_at(self) -> BootNs:
        """Boot time of the last new report or changed nonce entry."""
        return max(self.seen_at, self.life.changed_at)

    def is_waiting(self, now: BootNs) -> bool:
        """Return whether its entries name a new report for which the reader has had no time yet."""
        return (
            self.life.changed_at > max(self.seen_at, self.life.named_at)
            and self.life.checked_at < self.seen_at + RENEWED_MS * NS_PER_MS
            and self.age_ms(now) <= WAITING_MAX_MS
        )

    def silent_ms(self, now: BootNs) -> int:
        """Return the milliseconds since `alive_at`."""
        return (now - self.alive_at) // NS_PER_MS

    def age_ms(self, now: BootNs) -> int:
        """Return the milliseconds since this report was first seen."""
        return (now - self.seen_at) // NS_PER_MS


def compare_logs(member: Member | None, body: ReportBody) -> tuple[AuditHead | None, str]:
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


def is_newer(one: ReportBody, other: ReportBody) -> bool:
    """Return whether one report of an instance was made after another."""
    if one.boot_id == other.boot_id:
        return one.seq > other.seq
    return (one.sent_at, one.seq) > (other.sent_at, other.seq)
