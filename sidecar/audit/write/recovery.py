"""Reads a journal at start and decides whether writing may continue.

* The newest checkpoint is signed, so the records under it need no parsing: if their root matches
  the signed one, they are the bytes that were written. Each later record is verified in full.
* An incomplete last line after the checkpoint was never acknowledged. It may be removed; a
  `recovered` record then contains its length and digest.
* If the oldest segments were pruned, the log starts position the file `base` says, provided that a
  record under the checkpoint confirms it.
* Anything else is damage: another root, fewer records than were signed, an invalid line, a gap, or
  records without a checkpoint. The folder is then left unchanged as evidence.

Each start reads the whole journal once, which takes a few microseconds per record.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.format.hash_chain import HashChain
from sidecar.audit.format.log_start import UNPRUNED, LogStart, SegmentBoundary
from sidecar.audit.format.segments import TornWrite
from sidecar.audit.write.denial_share import DenialBytes
from sidecar.core import canonical
from sidecar.core.instant import Now
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.reason import ProtocolError, Reason


@dataclass(frozen=True, slots=True)
class Recovery:
    """The state of a journal after reading it.

    Attributes:
        chain: The hash chain and the Merkle tree at the end of the log.
        checkpoint: The newest checkpoint; None for a new folder.
        segment_number: Number of the last segment; -1 if there is none.
        offset: End of the last complete line in that segment; bytes.
        torn_write: An incomplete line that has to be removed, or None. It may be in the segment
            before an empty last one.
        start: Where the log starts.
        boundaries: The start of each segment, in order.
        denial_bytes: The space that denials take, by segment number.
    """

    chain: HashChain
    checkpoint: Checkpoint | None
    segment_number: int
    offset: int
    torn_write: TornWrite | None
    start: LogStart = UNPRUNED
    boundaries: tuple[SegmentBoundary, ...] = ()
    denial_bytes: Mapping[int, DenialBytes] = field(default_factory=dict)


def read_journal(folder: Path, key: NoteKey) -> Recovery:
    """Read and verify a journal without changing it.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK with the problem and its place.
        OSError: the journal cannot be read.
    """
    start = log_start.parse(log_start.read_raw(folder))
    checkpoint = _read_checkpoint(folder, key)
    paths = segments.find(folder, start.boundary.segment)
    _check_coverage(start, checkpoint, paths)
    chain, offset, torn_write = HashChain(start.boundary), 0, None
    boundaries: list[SegmentBoundary] = []
    denial_bytes = {segments.number_of(path): DenialBytes() for path in paths}
    for path in paths:
        if torn_write is not None and path.stat().st_size:
            raise _chain_break(f"{torn_write.path.name} ends within a record and is not the last")
        boundaries.append(chain.boundary(segments.number_of(path)))
        denials = denial_bytes[segments.number_of(path)]
        offset, segment_torn_write = _read_segment(path, chain, checkpoint, start, denials)
        torn_write = torn_write or segment_torn_write
    if checkpoint is not None and chain.tree.size < checkpoint.size:
        raise _chain_break(
            f"{chain.tree.size} records, but the checkpoint covers {checkpoint.size}"
        )
    number = boundaries[-1].segment if boundaries else -1
    return Recovery(
        chain, checkpoint, number, offset, torn_write, start, tuple(boundaries), denial_bytes
    )


def recovered_record(
    torn_write: TornWrite, boot_id: str, instance: str, prev: str, seq: int, now: Now
) -> bytes:
    """Return the record that documents a removed torn write.

    Args:
        torn_write: The bytes that were removed.
        boot_id: Boot ID of this process.
        instance: Name of the log.
        prev: SHA-256 of the previous record, hex.
        seq: Index of this record.
        now: Both clocks.
    """
    detail = {
        "offset": torn_write.offset,
        "segment": torn_write.path.name,
        "sha256": torn_write.sha256,
    }
    return canonical.dump(
        StateChangeRecord(
            boot=boot_id,
            detail={**detail, "size": torn_write.size},
            inst=instance,
            prev=prev,
            seq=seq,
            ts=now.wall,
            type="recovered",
            v=1,
        )
    )


def _check_coverage(start: LogStart, checkpoint: Checkpoint | None, paths: Sequence[Path]) -> None:
    """Check that a checkpoint exists if there are records, and that it covers the prune record."""
    if checkpoint is None and any(path.stat().st_size for path in paths):
        raise _chain_break("there are records, but no checkpoint")
    if start.pruned and (checkpoint is None or start.record >= checkpoint.size):
        raise _chain_break(
            f"{log_start.BASE}: no checkpoint covers record {start.record}, which confirms it"
        )


def _read_checkpoint(folder: Path, key: NoteKey) -> Checkpoint | None:
    try:
        return checkpoints.read(folder, key)
    except ProtocolError as error:
        raise _chain_break(f"checkpoint: {error.detail}") from None


def _read_segment(
    path: Path,
    chain: HashChain,
    checkpoint: Checkpoint | None,
    start: LogStart,
    denials: DenialBytes,
) -> tuple[int, TornWrite | None]:
    signed_size = 0 if checkpoint is None else checkpoint.size
    offset = 0
    for line in segments.read(path, 0):
        position = f"{path.name}, byte {offset}"
        if not line.endswith(b"\n"):
            torn_write = segments.read_torn_write(path, offset)
            if torn_write is None:
                raise _chain_break(f"{position}: longer than a record may be")
            return offset, torn_write
        if start.pruned and chain.tree.size == start.record:
            _check_prune_record(start, line[:-1], position)
        if chain.tree.size < signed_size:
            chain.append_unchecked(line[:-1])
        else:
            _append_checked(chain, line[:-1], position)
        offset += len(line)
        denials.add_line(line)
        if (
            checkpoint is not None
            and chain.tree.size == signed_size
            and chain.tree.root() != checkpoint.root
        ):
            raise _chain_break("the records do not match the checkpoint")
    return offset, None


def _check_prune_record(start: LogStart, line: bytes, position: str) -> None:
    try:
        start.check_record(line)
    except ProtocolError as error:
        raise _chain_break(f"{position}: {error.detail}") from None


def _append_checked(chain: HashChain, line: bytes, position: str) -> None:
    try:
        chain.append_checked(line)
    except ProtocolError as error:
        raise _chain_break(f"{position}: {error.detail}") from None


def _chain_break(detail: str) -> ProtocolError:
    return ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
