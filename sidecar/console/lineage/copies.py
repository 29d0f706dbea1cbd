"""Reads the record of a decision from the logs that contain it."""

import contextlib
import os
import re
import sqlite3
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from sidecar.audit.format import segments
from sidecar.audit.read import lookup
from sidecar.console.lineage import log_folders, writer
from sidecar.console.lineage.database import OFFSET_BITS
from sidecar.core.log import record
from sidecar.core.log.record import DecisionRecord
from sidecar.core.reason import ProtocolError

DECISION_ID = re.compile(r"[0-9a-f]{16}-[0-9]{1,16}")

_FIND = f"""
SELECT n, folder, number, (
    SELECT max(other.number * {2**OFFSET_BITS} + other.size) FROM segments AS other
    WHERE other.folder = segments.folder AND other.size
) AS end_of_log
FROM decisions INDEXED BY by_id CROSS JOIN segments ON segments.id = n >> {OFFSET_BITS}
WHERE decisions.id = ? ORDER BY end_of_log DESC, n LIMIT 20"""  # noqa: S608 (only constants)


@dataclass(frozen=True, slots=True)
class Location:
    """A decision in one folder.

    Attributes:
        folder: Folder of the log.
        line: The record as it is stored now, without its newline.
        record: The parsed line.
    """

    folder: Path
    line: bytes
    record: DecisionRecord


def find_indexed(connection: sqlite3.Connection, decision_id: str) -> list[Location]:
    """Return the decision from each folder in which the index has it; the longest log is first."""
    locations: list[Location] = []
    for n, raw_folder, number, _ in connection.execute(_FIND, (decision_id,)).fetchall():
        folder = Path(os.fsdecode(raw_folder))
        with contextlib.suppress(OSError, ProtocolError):
            line = _read_line(folder, number, n % 2**OFFSET_BITS, decision_id)
            locations += _locate(folder, line, decision_id)
    return locations


def _read_line(folder: Path, number: int, offset: int, decision_id: str) -> bytes:
    if segments.is_export(folder) and DECISION_ID.fullmatch(decision_id):
        seq = int(decision_id.rpartition("-")[2])
        return next(lookup.lines_between(folder, seq, seq + 1), b"")
    with (folder / segments.name(number)).open("rb") as file:
        file.seek(offset)
        return file.readline(segments.LINE_MAX)[:-1]


def find_unindexed(
    connection: sqlite3.Connection | None, folders: Sequence[Path], decision_id: str
) -> list[Location]:
    """Return the decision from each log that has it and has changed since it was indexed."""
    if not DECISION_ID.fullmatch(decision_id):
        return []
    seq, locations = int(decision_id.rpartition("-")[2]), list[Location]()
    indexed = {} if connection is None else writer.load_segments(connection)
    for log in log_folders.find(folders):
        stamps = {number: one.position.stamp for number, one in indexed.get(log.path, {}).items()}
        if stamps != log.stamps:
            with contextlib.suppress(OSError, ProtocolError):
                for line in lookup.lines_between(log.path, seq, seq + 1):
                    locations += _locate(log.path, line, decision_id)
    return locations


def _locate(folder: Path, line: bytes, decision_id: str) -> Iterator[Location]:
    with contextlib.suppress(ProtocolError):
        entry = record.parse(line)
        if isinstance(entry, DecisionRecord) and entry.decision_id == decision_id:
            yield Location(folder, line, entry)
