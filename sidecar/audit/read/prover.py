"""Makes inclusion proofs and exports of a journal or an export, which others can verify alone.

Both read the records under the newest checkpoint once and calculate their root on the way. If the
records do not match the signed root, nothing is handed out. A caller that makes many proofs can
keep the roots of subtrees, so that only a few records are read for each proof.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.format.log_start import LogStart
from sidecar.audit.read import lookup
from sidecar.core.log import merkle, proof
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.log.tiles import WIDTH, Tiler
from sidecar.core.log.tlog_proof import TlogProof
from sidecar.core.reason import ProtocolError, Reason

PROGRESS_RECORDS = 50_000

Progress = Callable[[int, int], None]  # number of records and bytes so far
RunRoot = Callable[[LogStart, proof.Run], bytes]  # returns the root over a run of records


class NotYetError(Exception):
    """No checkpoint covers the record yet, or there is no checkpoint."""


class NoRecordError(NotYetError):
    """The log ends before the record. It is an older copy, or it has lost records."""


class PrunedError(Exception):
    """The record was pruned."""


@dataclass(frozen=True, slots=True)
class ProvedRecord:
    """A record with its inclusion proof.

    Attributes:
        record: The record without its newline.
        proof: Inclusion proof under `checkpoint`.
        checkpoint: The verified checkpoint.
    """

    record: bytes
    proof: TlogProof
    checkpoint: Checkpoint


def prove(folder: Path, index: int, key: NoteKey, progress: Progress | None = None) -> ProvedRecord:
    """Return the proof that a record is in the log.

    The proof uses the cosigned checkpoint if it covers the record, else the newest one.

    Args:
        folder: Folder of the journal; it may be in use.
        index: Index of the record, from 0.
        key: Key of the log.
        progress: Called from time to time.

    Raises:
        NoRecordError: the log ends before the record.
        NotYetError: no checkpoint covers the record.
        PrunedError: the record was pruned.
        ProtocolError: the checkpoint is not signed by the key, or the records do not match it.
        OSError: the folder cannot be read.
    """
    return log_start.retry_if_pruned(
        folder, lambda start: _prove(folder, start, index, key, progress)
    )


def prove_from_roots(folder: Path, index: int, key: NoteKey, run_root: RunRoot) -> ProvedRecord:
    """Return the same proof as `prove`, with the hashes that `run_root` returns.

    The hashes need not be trusted, because the proof is verified before it is returned. The errors
    are those of `prove`.
    """

    def prove_from(start: LogStart) -> ProvedRecord:
        raw, checkpoint = _covering_checkpoint(folder, start, index, key)
        line = next(lookup.lines_between(folder, index, index + 1), b"")
        hashes = tuple(run_root(start, run) for run in proof.inclusion_runs(index, checkpoint.size))
        leaf = merkle.leaf_hash(line)
        if not merkle.verify_inclusion(index, checkpoint.size, leaf, hashes, checkpoint.root):
            raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, "the records do not match the checkpoint")
        return ProvedRecord(line, TlogProof(index, hashes, raw), checkpoint)

    return log_start.retry_if_pruned(folder, prove_from)


def _covering_checkpoint(
    folder: Path, start: LogStart, index: int, key: NoteKey
) -> tuple[bytes, Checkpoint]:
    raw, checkpoint = _cosigned_checkpoint(folder, start, index, key) or _newest_checkpoint(
        folder, key
    )
    if index >= checkpoint.size:
        if next(lookup.lines_between(folder, index, index + 1), None) is None:
            raise NoRecordError(
                f"the log has no record {index}; its checkpoint covers {checkpoint.size}"
            )
        raise NotYetError(f"record {index}: the newest checkpoint covers {checkpoint.size} records")
    if index < start.pruned:
        raise PrunedError(f"record {index} was pruned, as record {start.record} documents")
    return raw, checkpoint


def _prove(
    folder: Path, start: LogStart, index: int, key: NoteKey, progress: Progress | None
) -> ProvedRecord:
    raw, checkpoint = _covering_checkpoint(folder, start, index, key)
    boundary = start.boundary
    roots = proof.RunRoots(
        proof.inclusion_runs(index, checkpoint.size), boundary.size, boundary.subtrees
    )
    found_line = b""
    for position, (line, leaf) in enumerate(
        _signed_records(folder, start, checkpoint, progress), boundary.size
    ):
        if position == index:
            found_line = line
        roots.take(leaf if roots.needs_leaf else None)
    return ProvedRecord(found_line, TlogProof(index, tuple(roots.hashes()), raw), checkpoint)


def export(folder: Path, to: Path, key: NoteKey, progress: Progress | None = None) -> Checkpoint:
    """Copy the log as static files in the format C2SP tlog-tiles. The checkpoint follows its tiles.

    Args:
        folder: Folder of the journal; it may be in use.
        to: Target folder; created if it does not exist. Files of an older copy of the same log are
            kept or replaced by files with the same content.
        key: Key of the log. It is written to `log.vkey` beside the checkpoint.
        progress: Called from time to time.

    Raises:
        NotYetError: there is no checkpoint.
        PrunedError: the oldest records were pruned; tiles must contain the whole log.
        ProtocolError: as for `prove`; no checkpoint was written.
        OSError: a file cannot be read or written.
    """
    return log_start.retry_if_pruned(
        folder, lambda start: _export(folder, start, to, key, progress)
    )


def _export(
    folder: Path, start: LogStart, to: Path, key: NoteKey, progress: Progress | None
) -> Checkpoint:
    # Read first, so that it covers no more records than the checkpoint.
    cosigned = checkpoints.read_cosigned_raw(folder)
    raw, checkpoint = _newest_checkpoint(folder, key)
    if start.pruned:
        raise PrunedError(f"records 0 to {start.pruned - 1} were pruned")
    to.mkdir(0o750, parents=True, exist_ok=True)  # records can contain personal data
    tiler, size, lines = Tiler(), 0, segments.first_lines(folder, 0, checkpoint.size)
    while entries := list(islice(lines, WIDTH)):
        for name, content in tiler.extend(entries, list(map(merkle.leaf_hash, entries))):
            _replace_file(to / name, content)
        size += sum(map(len, entries)) + len(entries)
        if progress is not None and tiler.size % PROGRESS_RECORDS < len(entries):
            progress(tiler.size, size)
    _check_root(tiler.size, tiler.root(), checkpoint)
    for name, content in tiler.partial_files():
        _replace_file(to / name, content)
    _replace_file(to / checkpoints.VKEY, f"{key}\n".encode())
    _replace_file(to / checkpoints.CHECKPOINT, raw)
    if cosigned is not None:
        _replace_file(to / checkpoints.COSIGNED, cosigned)
    return checkpoint


def _cosigned_checkpoint(
    folder: Path, start: LogStart, index: int, key: NoteKey
) -> tuple[bytes, Checkpoint] | None:
    """Return the cosigned checkpoint if it covers both the record and the last `prune` record."""
    raw = checkpoints.read_cosigned_raw(folder)
    checkpoint = None if raw is None else checkpoints.verify(raw, key)
    return (
        None
        if raw is None or checkpoint is None or checkpoint.size <= max(index, start.record)
        else (raw, checkpoint)
    )


def _newest_checkpoint(folder: Path, key: NoteKey) -> tuple[bytes, Checkpoint]:
    raw = checkpoints.read_raw(folder)
    if raw is None:
        raise NotYetError("there is no checkpoint yet")
    return raw, checkpoints.verify(raw, key)


def _signed_records(
    folder: Path, start: LogStart, checkpoint: Checkpoint, progress: Progress | None
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the signed records with their leaf hashes.

    Raises:
        ProtocolError: at the end, if the records do not match the checkpoint.
    """
    if start.pruned and start.record >= checkpoint.size:
        detail = f"record {start.record}, which documents the pruning, is not under the checkpoint"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    tree, size = merkle.Tree(start.boundary.size, start.boundary.subtrees), 0
    for line in segments.first_lines(
        folder, start.boundary.segment, checkpoint.size - start.pruned
    ):
        if start.pruned and tree.size == start.record:
            start.check_record(line)
        leaf = merkle.leaf_hash(line)
        tree.append(leaf)
        size += len(line) + 1
        yield line, leaf
        if progress is not None and tree.size % PROGRESS_RECORDS == 0:
            progress(tree.size, size)
    _check_root(tree.size, tree.root(), checkpoint)


def _check_root(size: int, root: bytes, checkpoint: Checkpoint) -> None:
    if size < checkpoint.size:
        detail = f"{size} records, but the checkpoint covers {checkpoint.size}"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
    if root != checkpoint.root:
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, "the records do not match the checkpoint")


def _replace_file(path: Path, content: bytes) -> None:
    # Replace the file atomically, because others may be reading it. Keep it if nothing changed.
    if path.exists() and path.read_bytes() == content:
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_name(f"{path.name}.new")
    temporary.write_bytes(content)
    temporary.replace(path)
