"""Reads the next records of a log from a cursor on. It blocks, so run it in a thread.

* Each line must continue the previous one: in its number and in the digest. Lines that do not are
  never sent.
* If the segment of the cursor and all earlier ones are missing, the log was pruned. Reading
  continues with the oldest existing record, and the result contains the number of skipped ones. A
  missing segment between others means that the log is damaged.
* A batch is limited to a size that receivers usually accept, but contains at least one record.
"""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec

from sidecar.audit.format import segments
from sidecar.audit.sinks.cursor import Cursor
from sidecar.core.reason import ProtocolError, Reason

BATCH_RECORDS = 256
BATCH_BYTES = 512 * 1024


class _Links(msgspec.Struct):
    prev: str
    seq: int
    ts: int


_links = msgspec.json.Decoder(_Links).decode


@dataclass(frozen=True, slots=True)
class Entry:
    """One record.

    Attributes:
        seq: Its index.
        ts: Its time in ms since 1970.
        line: Its bytes without the newline.
        segment: Number of the segment that contains it.
    """

    seq: int
    ts: int
    line: bytes
    segment: int = 0


@dataclass(frozen=True, slots=True)
class Batch:
    """Some records, with the cursors before and after them.

    Attributes:
        entries: The records, oldest first.
        before: Position of the first record: the requested cursor, or the oldest existing record.
        after: Position of the record after the last one.
        skipped: Number of pruned records between the requested cursor and `before`.
    """

    entries: tuple[Entry, ...]
    before: Cursor
    after: Cursor
    skipped: int = 0


def read(folder: Path, cursor: Cursor, signed_size: int, records: int = BATCH_RECORDS) -> Batch:
    """Return the next signed records.

    Args:
        folder: Folder of the journal.
        cursor: Where to start.
        signed_size: Number of records under the newest checkpoint; more than `cursor.seq`.
        records: Maximum number of records.

    Raises:
        ProtocolError: the log is damaged, or contains fewer records than were signed.
        OSError: the log cannot be read.
    """
    before, skipped = _skip_pruned(folder, cursor)
    entries: list[Entry] = []
    after, size = before, 0
    for line, number, offset in _lines(folder, before.number, before.offset):
        size += len(line)
        is_full = len(entries) >= records or (entries and size > BATCH_BYTES)
        if is_full or after.seq >= signed_size:
            break
        entry = _check_entry(line, number, after)
        entries.append(entry)
        digest = hashlib.sha256(line).hexdigest()
        after = Cursor(log=cursor.log, number=number, offset=offset, prev=digest, seq=entry.seq + 1)
    if not entries and before.seq < signed_size:
        problem = f"{signed_size} records are signed, but only {before.seq} can be read"
        raise ProtocolError(Reason.AUDIT_TRUNCATED, problem)
    return Batch(tuple(entries), before, after, skipped)


def _check_entry(line: bytes, segment: int, cursor: Cursor) -> Entry:
    links = _parse_links(line)
    if (links.seq, links.prev) != (cursor.seq, cursor.prev):
        problem = f"record {links.seq} does not continue the {cursor.seq} records sent before"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, problem)
    return Entry(links.seq, links.ts, line, segment)


def _parse_links(line: bytes) -> _Links:
    try:
        return _links(line)
    except msgspec.MsgspecError as error:
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, f"invalid record: {error}") from None


def _lines(folder: Path, number: int, offset: int) -> Iterator[tuple[bytes, int, int]]:
    """Yield complete lines without newlines, each with its segment number and end offset."""
    while (path := folder / segments.name(number)).exists():
        for line in segments.read(path, offset):
            if not line.endswith(b"\n"):
                return
            offset += len(line)
            yield line[:-1], number, offset
        number, offset = number + 1, 0


def _skip_pruned(folder: Path, cursor: Cursor) -> tuple[Cursor, int]:
    """Return the cursor, moved to the oldest existing record, and the number of skipped records."""
    if (folder / segments.name(cursor.number)).exists():
        return cursor, 0
    numbers = sorted(int(path.stem) for path in folder.glob("[0-9]*.jsonl") if path.stem.isdigit())
    if not numbers or numbers[0] < cursor.number:
        problem = f"{segments.name(cursor.number)} is missing"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, problem)
    line = next(_lines(folder, numbers[0], 0), None)
    if line is None:
        problem = f"{segments.name(numbers[0])}, the oldest segment, contains no record"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, problem)
    links = _parse_links(line[0])
    skipped = links.seq - cursor.seq
    if skipped < 0 or (skipped == 0 and links.prev != cursor.prev):
        problem = f"record {links.seq} does not continue the {cursor.seq} records sent before"
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, problem)
    return Cursor(
        log=cursor.log, number=numbers[0], offset=0, prev=links.prev, seq=links.seq
    ), skipped
