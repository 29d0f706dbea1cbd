"""Remembers which records of a log a receiver has rejected, in a small file beside the cursor.

The cursor of a sink moves past a rejected record, so it alone would say that the receiver has the
record. The `prune` record that announces the deletion of such records therefore names them.

* A receiver that discards a part of a batch says how many records it discarded, but not which. The
  file therefore contains ranges of records, each with the number of rejected records in it.
* The oldest ranges are joined when there are more than `RANGES_MAX`. The result may then name too
  many records, but never too few.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Literal

from sidecar.core import canonical
from sidecar.core.canonical import Count, Json, Strict
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import atomic_file

RANGES_MAX = 256
MAX_BYTES = RANGES_MAX * 128


class RefusedRange(Strict, frozen=True):
    """Of the records with the indexes `first` to `last`, at most `records` were rejected."""

    first: Count
    last: Count
    records: Count


class _File(Strict, frozen=True):
    ranges: tuple[RefusedRange, ...]
    v: Literal[1] = 1


def add(known: Iterable[RefusedRange], new: Iterable[RefusedRange]) -> list[RefusedRange]:
    """Return all ranges in order. Ranges that overlap or have no gap between them are joined."""
    ranges: list[RefusedRange] = []
    for one in sorted([*known, *new], key=lambda each: each.first):
        is_joined = bool(ranges) and one.first <= ranges[-1].last + 1
        ranges.append(_join([ranges.pop(), one]) if is_joined else one)
    if (surplus := len(ranges) - RANGES_MAX) > 0:
        ranges[: surplus + 1] = [_join(ranges[: surplus + 1])]
    return ranges


def store(cursor_path: Path, new: list[RefusedRange]) -> None:
    """Add ranges to the file. Call it before the cursor is stored. Blocks.

    Raises:
        OSError: the ranges were not stored.
    """
    ranges = add(_load(cursor_path, max(one.last for one in new)), new)
    atomic_file.replace(_path(cursor_path), canonical.dump(_File(tuple(ranges))), spare=True)


def describe(cursor_path: Path, first: int, last: int) -> Json:
    """Return which of the records `first` to `last` were rejected, or None if none was. Blocks."""
    inside = [
        RefusedRange(max(one.first, first), min(one.last, last), one.records)
        for one in _load(cursor_path, last)
        if one.first <= last and one.last >= first
    ]
    if not inside:
        return None
    joined = _join(inside)
    return {"at_most": joined.records, "first": joined.first, "last": joined.last}


def _load(cursor_path: Path, last: int) -> tuple[RefusedRange, ...]:
    """Return the stored ranges. If they are unreadable, any record up to `last` may be rejected."""
    try:
        return canonical.load(_path(cursor_path).read_bytes(), _File, MAX_BYTES).ranges
    except FileNotFoundError:
        return ()
    except (OSError, ProtocolError) as error:
        if isinstance(error, OSError) and error.errno in atomic_file.NO_DESCRIPTOR:
            raise  # the file is intact, and the caller tries again
        return (RefusedRange(0, last, last + 1),)


def _join(ranges: list[RefusedRange]) -> RefusedRange:
    first, last = min(one.first for one in ranges), max(one.last for one in ranges)
    return RefusedRange(first, last, min(sum(one.records for one in ranges), last - first + 1))


def _path(cursor_path: Path) -> Path:
    return cursor_path.with_suffix(".refused.json")
