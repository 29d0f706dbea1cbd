"""Reads and writes the file `base`, which says where a journal starts after pruning.

The file states the number of removed records, their root, the digest of the last one, and the index
of the `prune` record that confirms this. The file itself is not signed. It is trusted only if a
signed checkpoint covers the `prune` record, the record agrees with the file, and the remaining
records lead from this start to the signed root. Old segments can therefore not disappear without a
signed record of it.

* If the `prune` record does not agree, or lies after the checkpoint, the journal is damaged.
* Each prune replaces `base`. The new root also covers the records of earlier prunes.
* Readers read `base` before the checkpoint and the segments. A journal in use may be pruned
  meanwhile, so its readers call `retry_if_pruned`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeVar

from sidecar.core import canonical
from sidecar.core.canonical import Count, Json, Sha256, Strict
from sidecar.core.log import record
from sidecar.core.log.merkle import Tree
from sidecar.core.log.record import FIRST_PREV, StateChangeRecord
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import bounded_read

BASE = "base"
MAX_BYTES = 16 * 1024

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class SegmentBoundary:
    """The position between two segments.

    Attributes:
        segment: Number of the segment after it.
        size: Number of records before it.
        prev: SHA-256 of the last record before it, hex.
        subtrees: State of the Merkle tree over the records before it; see `merkle.Tree`.
    """

    segment: int
    size: int
    prev: str
    subtrees: tuple[bytes, ...]

    @property
    def root(self) -> str:
        """Return the root over the records before this position, hex."""
        return Tree(self.size, self.subtrees).root().hex()


BEGINNING = SegmentBoundary(0, 0, FIRST_PREV, ())


@dataclass(frozen=True, slots=True)
class LogStart:
    """The start of a journal.

    Attributes:
        boundary: Position of the first record.
        record: Index of the `prune` record that confirms it; 0 if the journal was never pruned.
    """

    boundary: SegmentBoundary = BEGINNING
    record: int = 0

    @property
    def pruned(self) -> int:
        """Return the number of removed records."""
        return self.boundary.size

    def check_record(self, line: bytes) -> None:
        """Check that a record is the `prune` record that confirms this start.

        Args:
            line: The record with index `record`, without its newline.

        Raises:
            ProtocolError: AUDIT_CHAIN_BREAK.
        """
        parsed = record.parse(line)
        expected = describe_prune(self.boundary, 0, 0)
        if (
            isinstance(parsed, StateChangeRecord)
            and parsed.type == "prune"
            and parsed.seq == self.record
        ):
            segments = parsed.detail.get("segments")
            is_same = all(
                parsed.detail.get(name) == expected[name] for name in ("prev", "root", "size")
            )
            if (
                is_same
                and isinstance(segments, list)
                and segments[-1:] == [self.boundary.segment - 1]
            ):
                return
        raise ProtocolError(
            Reason.AUDIT_CHAIN_BREAK, f"record {self.record} does not say what {BASE} says"
        )


UNPRUNED = LogStart()


class LogStartBody(Strict, frozen=True):
    """Content of the file; see `SegmentBoundary` and `LogStart` for the fields."""

    prev: Sha256
    record: Count
    segment: Count
    size: Count
    subtrees: tuple[Sha256, ...]
    v: Literal[1]


def describe_prune(boundary: SegmentBoundary, first: int, before_ms: int) -> dict[str, Json]:
    """Return the detail of a `prune` record.

    Args:
        boundary: All records before it will be removed.
        first: Number of the oldest existing segment.
        before_ms: All removed records are older than this; ms since 1970.
    """
    return {
        "before": before_ms,
        "prev": boundary.prev,
        "root": boundary.root,
        "segments": [first, boundary.segment - 1],
        "size": boundary.size,
    }


def encode(start: LogStart) -> bytes:
    """Return the content of the file for a start."""
    boundary = start.boundary
    body = LogStartBody(
        prev=boundary.prev,
        record=start.record,
        segment=boundary.segment,
        size=boundary.size,
        subtrees=tuple(root.hex() for root in boundary.subtrees),
        v=1,
    )
    return canonical.dump(body) + b"\n"


def read_raw(folder: Path) -> bytes | None:
    """Return the unverified content of the file, or None if nothing was pruned."""
    try:
        with bounded_read.open_regular(folder / BASE) as file:
            # one byte more than permitted, so that the parser notices an oversized file
            return file.read(MAX_BYTES + 1)
    except FileNotFoundError:
        return None


def parse(raw: bytes | None) -> LogStart:
    """Parse the file. The result is trusted only after `LogStart.check_record`.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK.
    """
    if raw is None:
        return UNPRUNED
    try:
        body = canonical.load(raw.removesuffix(b"\n"), LogStartBody, MAX_BYTES)
    except ProtocolError as error:
        raise _chain_break(error.detail) from None
    if len(body.subtrees) != body.size.bit_count():
        raise _chain_break("the number of subtrees does not fit the size")
    if not body.segment or not body.size or body.record < body.size:
        raise _chain_break("it describes no pruned records, or the prune record itself was pruned")
    subtrees = tuple(bytes.fromhex(root) for root in body.subtrees)
    return LogStart(SegmentBoundary(body.segment, body.size, body.prev, subtrees), body.record)


def read(folder: Path) -> LogStart:
    """Return where a journal claims to start. Trust it only after `check_record` or with its root.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK.
        OSError: the file cannot be read.
    """
    return parse(read_raw(folder))


def first_segment(folder: Path) -> int:
    """Return the number of the first segment that belongs to the log.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK.
        OSError: the file cannot be read.
    """
    return read(folder).boundary.segment


def retry_if_pruned(folder: Path, read: Callable[[LogStart], T]) -> T:
    """Read a journal, and read it again if it failed because the journal was pruned meanwhile.

    Raises:
        ProtocolError, OSError: raised by `read` or `parse`.
    """
    while True:
        raw = read_raw(folder)
        try:
            return read(parse(raw))
        except (ProtocolError, FileNotFoundError):
            if read_raw(folder) == raw:
                raise


def _chain_break(detail: str) -> ProtocolError:
    return ProtocolError(Reason.AUDIT_CHAIN_BREAK, f"{BASE}: {detail}")
