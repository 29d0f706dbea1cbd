"""Adds the decisions of segments to the index, and removes them. The caller commits."""

import functools
import os
import re
import sqlite3
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import msgspec

from sidecar.audit.subjects.digest import KEY_ID_FIELD
from sidecar.console.lineage.database import OFFSET_BITS, DamagedIndexError, key
from sidecar.console.lineage.segment_reader import Batch, Position
from sidecar.core.log.record import (
    CALLER_ANNOTATION,
    DecisionRecord,
    OutcomeRecord,
    StateChangeRecord,
)

_INSERT = f"""
INSERT INTO decisions VALUES (
    {"?, " * 27} EXISTS (SELECT 1 FROM decisions WHERE id = ?2 AND checksum = ?3)
)"""  # noqa: S608 (only constants)
_SET_OUTCOME = """
UPDATE decisions SET outcome = ?, status = ?, dur_us = ?, end_reason = ?, grpc_status = ?
WHERE id = ? AND outcome IS NULL"""
_OUTCOMES_OF_COPIES = """
SELECT outcome, status, dur_us, end_reason, grpc_status, id FROM decisions
WHERE n BETWEEN ? AND ? AND is_copy AND outcome IS NOT NULL"""
_COUNT = """
SELECT count(*), coalesce(sum(denied), 0) FROM decisions WHERE n BETWEEN ? AND ? AND NOT is_copy"""
_REPLACE_BY_COPIES = """
UPDATE decisions SET is_copy = 0 WHERE n IN (
    SELECT min(other.n) FROM decisions AS removed
    CROSS JOIN decisions AS other INDEXED BY by_id USING (id, checksum)
    WHERE removed.n BETWEEN ?1 AND ?2 AND NOT removed.is_copy AND other.n NOT BETWEEN ?1 AND ?2
    GROUP BY removed.n
)"""


@dataclass(slots=True)
class Segment:
    """A row of the table `segments`."""

    id: int
    position: Position


def load_segments(connection: sqlite3.Connection) -> dict[Path, dict[int, Segment]]:
    """Return the indexed segments by folder and number.

    Raises:
        DamagedIndexError: a row is invalid.
    """
    logs: dict[Path, dict[int, Segment]] = {}
    rows = connection.execute("SELECT id, folder, number, position FROM segments")
    try:
        for segment_id, folder, number, position in rows:
            segment = Segment(segment_id, msgspec.json.decode(position, type=Position))
            logs.setdefault(Path(os.fsdecode(folder)), {})[number] = segment
    except (msgspec.MsgspecError, TypeError, ValueError):
        raise DamagedIndexError("it contains an invalid row") from None
    return logs


def add_segment(connection: sqlite3.Connection, folder: Path, number: int) -> Segment:
    """Add a segment of which nothing is read yet."""
    row = (os.fsencode(folder), number, msgspec.json.encode(Position()))
    cursor = connection.execute("INSERT INTO segments(folder, number, position) VALUES(?,?,?)", row)
    assert cursor.lastrowid is not None
    return Segment(cursor.lastrowid, Position())


def remove_segment(connection: sqlite3.Connection, segment: Segment) -> None:
    """Remove a segment. Searches still find those of its decisions that another folder has."""
    keys = (segment.id << OFFSET_BITS, (segment.id + 1 << OFFSET_BITS) - 1)
    connection.execute(_REPLACE_BY_COPIES, keys)
    connection.execute("DELETE FROM decisions WHERE n BETWEEN ? AND ?", keys)
    connection.execute("DELETE FROM setups WHERE n BETWEEN ? AND ?", keys)
    connection.execute("DELETE FROM segments WHERE id = ?", (segment.id,))


def add_batch(connection: sqlite3.Connection, segment: Segment, batch: Batch) -> None:
    """Add new records, and store the position after them."""
    outcomes, start = dict(batch.outcomes), segment.id << OFFSET_BITS
    rows = [
        (start + offset, *_columns(entry, checksum, outcomes.pop(entry.decision_id, None)))
        for offset, checksum, entry in batch.decisions
    ]
    connection.executemany(_INSERT, rows)
    setups = [(start + offset, *_setup_columns(entry)) for offset, entry in batch.setups]
    connection.executemany("INSERT INTO setups VALUES (?, ?, ?, ?, ?, ?)", setups)
    keys = (rows[0][0], rows[-1][0]) if rows else (0, 0)
    # The other folder may end between a decision and its outcome.
    late = connection.execute(_OUTCOMES_OF_COPIES, keys).fetchall()
    late += [(*_outcome_columns(outcome), name) for name, outcome in outcomes.items()]
    connection.executemany(_SET_OUTCOME, late)
    counts = connection.execute(_COUNT, keys).fetchone()
    connection.execute(
        "UPDATE segments SET decisions = decisions + ?, denied = denied + ?, size = ?, "
        "position = ? WHERE id = ?",
        (*counts, segment.position.offset, msgspec.json.encode(segment.position), segment.id),
    )


def _columns(
    entry: DecisionRecord, checksum: int, outcome: OutcomeRecord | None
) -> Iterable[object]:
    tenant = entry.tenant_h if isinstance(entry.tenant_h, str) else None
    instance = _instance(entry.inst)
    caller = (entry.annotations or {}).get(CALLER_ANNOTATION)
    texts = (
        entry.parent_id,
        entry.trace_id,
        entry.subject_h,
        tenant,
        entry.route,
        instance,
        caller,
    )
    return (
        entry.decision_id,
        checksum,
        entry.ts,
        int(entry.decision == "deny"),
        entry.reason,
        entry.method,
        entry.path,
        *texts,
        *map(key, texts),
        *_outcome_columns(outcome),
    )


def _setup_columns(entry: StateChangeRecord) -> Iterable[object]:
    key_id, *tables = map(entry.detail.get, (KEY_ID_FIELD, "settings", "models"))
    return (
        entry.ts,
        _instance(entry.inst),
        key_id if isinstance(key_id, str) else None,
        *(msgspec.json.encode(one) if isinstance(one, dict) else None for one in tables),
    )


@functools.lru_cache(maxsize=64)
def _instance(log_name: str) -> str:
    """Return the instance in a name such as `epochgate/prod/INSTANCE-worker-0`."""
    return re.sub(r"\Aepochgate/[^/]+/|-worker-[0-9]+\Z", "", log_name)


def _outcome_columns(outcome: OutcomeRecord | None) -> Iterable[object]:
    if outcome is None:
        return None, None, None, None, None
    if outcome.is_delegated:
        return "delegated", None, None, None, None
    grpc_status = None if (code := outcome.grpc_code) is None else code.name
    return outcome.outcome, outcome.status, outcome.dur_us, outcome.reason, grpc_status
