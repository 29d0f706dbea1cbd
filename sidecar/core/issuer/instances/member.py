"""What is known of one instance, and how a new report compares with it."""

from dataclasses import dataclass

from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.objects.report import AuditHead, Report, ReportBody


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
    """

    report: Report
    key_id: KeyId
    seen_at: BootNs
    log: AuditHead | None = None
    shrunk: str = ""
    has_account: bool = False

    @property
    def name(self) -> str:
        """Name of the instance."""
        return self.report.body.instance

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
