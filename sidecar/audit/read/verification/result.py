"""The result of verifying one log: its first fault, and what was and was not checked."""

from dataclasses import dataclass, field

from sidecar.audit.format import checkpoints, log_start
from sidecar.audit.format.log_start import LogStart
from sidecar.core.log.checkpoint import Checkpoint


@dataclass(slots=True)
class JournalFault:
    """The first fault in a journal.

    Attributes:
        index: Index of the first invalid record; None if the fault is not about one record.
        where: File, and byte offset in it.
        why: One line of explanation.
    """

    index: int | None
    where: str
    why: str


@dataclass(slots=True)
class VerificationReport:
    """The result of a verification.

    Attributes:
        records: Number of records that were read and follow each other.
        pruned: Number of pruned records before them.
        bytes_read: Bytes read from all segments.
        segments: Number of segments; for an export, of bundles.
        is_export: Whether the log is an export.
        checkpoint: The newest checkpoint, if the key signed it.
        tail_records: Number of records after the checkpoint: in the hash chain, but not signed yet.
        torn_bytes: Bytes after the last newline.
        ended: Number of requests by outcome: permit, deny, abort, error, late.
        counted_denials: Denials without a record of their own; `ended` includes them.
        interrupted: Permits whose process ended before the request did.
        running: Permits without an outcome yet.
        fault: The first fault, or None.
        unverified_records: Records after the fault that `after_fault` got.
        unreadable_lines: Lines after the fault that are no records; counted with `after_fault`.
        wanted_sizes: The sizes that the caller has asked for.
        roots: The Merkle root at each of these sizes that the reading has reached.
        checked: What was verified, one line each.
        unchecked: What could not be verified, and why.
    """

    records: int = 0
    pruned: int = 0
    bytes_read: int = 0
    segments: int = 0
    is_export: bool = False
    checkpoint: Checkpoint | None = None
    tail_records: int = 0
    torn_bytes: int = 0
    ended: dict[str, int] = field(default_factory=dict)
    counted_denials: int = 0
    interrupted: int = 0
    running: int = 0
    fault: JournalFault | None = None
    unverified_records: int = 0
    unreadable_lines: int = 0
    wanted_sizes: frozenset[int] = frozenset()
    roots: dict[int, bytes] = field(default_factory=dict)
    checked: list[str] = field(default_factory=list)
    unchecked: list[str] = field(default_factory=list)

    @property
    def size(self) -> int:
        """Return the number of records in the log, including pruned ones."""
        return self.pruned + self.records

    @property
    def verified(self) -> bool:
        """Return whether there is no fault and a signed checkpoint."""
        return self.fault is None and self.checkpoint is not None


def summarize(start: LogStart, report: VerificationReport) -> None:
    """Complete the report of a log whose records were all read without a fault."""
    checkpoint = report.checkpoint
    report.checked += [
        f"{report.records} records are canonical and complete",
        f"their indexes continue from {report.pruned} without a gap",
        "each contains the SHA-256 of the previous one",
        "no request ended twice, and none without a decision",
    ]
    signed_size = report.size if checkpoint is None else checkpoint.size
    if start.pruned and start.record >= signed_size:
        why = f"record {start.record}, which documents the pruning, is not under the checkpoint"
        report.fault = JournalFault(start.record, log_start.BASE, why)
        return
    if start.pruned:
        report.checked.append(
            f"record {start.record} says that records 0 to {start.pruned - 1} were pruned"
        )
        report.unchecked.append(f"these {start.pruned} records: only their root is known")
    if report.counted_denials:
        report.unchecked.append(
            f"{report.counted_denials} denials without their own record: they were only counted"
        )
    if report.interrupted or report.running:
        report.unchecked.append(
            f"how {report.interrupted + report.running} permitted requests ended: "
            f"{report.running} may be running, {report.interrupted} ended with their process"
        )
    if report.torn_bytes:
        report.unchecked.append(
            f"the last {report.torn_bytes} bytes: an incomplete record (being written, or torn)"
        )
    if checkpoint is None:
        return
    if report.size < checkpoint.size:
        why = f"{report.size} records, but the checkpoint covers {checkpoint.size}"
        report.fault = JournalFault(report.size, checkpoints.CHECKPOINT, why)
        return
    report.tail_records = report.size - checkpoint.size
    report.checked.append(f"the checkpoint over {checkpoint.size} records is signed by the key")
    report.checked.append("their RFC 6962 root matches the signed one")
    if report.is_export:
        report.checked.append("the tiles of hashes match the records")
    report.unchecked.append(
        f"the {report.tail_records} records after the checkpoint, and whether there were more"
    )
    report.unchecked.append(
        "whether a newer checkpoint existed: only a party that remembers one can tell"
    )
