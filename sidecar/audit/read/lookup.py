"""Finds records by their index, without reading the log from its start. Nothing is verified.

The lines of a journal are ordered by `seq`, so a binary search finds the segment and the line. In
an export, the index gives the file.
"""

import bisect
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

import msgspec

from sidecar.audit.format import exports, segments
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import bounded_read

_END = 2**63  # stands for the index of a line that is not written yet


class _Indexed(msgspec.Struct):
    seq: int


_decode = msgspec.json.Decoder(_Indexed).decode


def lines_between(folder: Path, first: int, end: int) -> Iterator[bytes]:
    """Yield the records from index `first` to before `end` without newlines, except pruned ones.

    Raises:
        ProtocolError: AUDIT_CHAIN_BREAK if a segment is missing or a line is no record.
        OSError: a segment cannot be read, for example because it is being pruned.
    """
    if segments.is_export(folder):
        yield from exports.entries(folder, first, end)
        return
    paths = segments.find(folder)
    start = max(0, bisect.bisect_right(paths, first, key=_first_index) - 1)
    for path in paths[start:]:
        with bounded_read.open_regular(path) as file:
            _seek_record(file, first, path.stat().st_size)
            while line := file.readline(segments.LINE_MAX):
                if _index(line) >= end:
                    return
                yield line[:-1]


def _first_index(path: Path) -> int:
    with bounded_read.open_regular(path) as file:
        return _index(file.readline(segments.LINE_MAX))


def _seek_record(file: BinaryIO, seq: int, size: int) -> None:
    """Move to the first line of a segment whose index is at least `seq`."""

    def index_after(offset: int) -> int:
        _seek_line(file, offset)
        return _index(file.readline(segments.LINE_MAX))

    _seek_line(file, bisect.bisect_left(range(size), seq, key=index_after))


def _seek_line(file: BinaryIO, offset: int) -> None:
    """Move to the first line that begins at or after an offset."""
    file.seek(max(0, offset - 1))
    if offset:
        file.readline(segments.LINE_MAX)


def _index(line: bytes) -> int:
    if not line.endswith(b"\n"):
        return _END
    try:
        return _decode(line).seq
    except msgspec.MsgspecError as error:
        raise ProtocolError(Reason.AUDIT_CHAIN_BREAK, f"invalid record: {error}") from None
