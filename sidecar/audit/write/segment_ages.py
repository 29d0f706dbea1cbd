"""Finds how old the full segments of a journal are, so that one wrong clock cannot make them old.

Two clocks measure the age: the time in the beats, and the wall clock of the sidecar. A segment has
a date by each of them, and its age is the smaller of the two results.

* Its date by the wall clock is the latest time in its records, wherever that record is.
* Its date by the beats is the time of the beat under which the sidecar first saw the segment full.
  The file `ages` keeps these dates. It is not signed, because the records have to be old too.
  Segments that were full before the file existed have only the date of their records.
* A date that lies more than the retention in the future comes from a wrong clock. The date of a
  later segment is then used instead, so that the wrong date does not stop pruning for years.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from sidecar.audit.format import segments
from sidecar.runtime.host import atomic_file, bounded_read

FILE = "ages"
_TIME_FIELD = b',"ts":'  # only texts and the version follow it in a record


class Times(NamedTuple):
    """One moment by the beats and by the wall clock of the sidecar; ms since 1970."""

    beat_ms: int
    wall_ms: int


class _File(msgspec.Struct):
    """`dates` are by the number of the segment. Each segment from `first` on needs one."""

    first: int
    dates: dict[int, int]
    v: Literal[1]


def newest_record_ms(folder: Path, segment: int) -> int:
    """Return the latest time in the records of a segment; ms since 1970. Blocks.

    Raises:
        OSError: the segment cannot be read.
    """
    newest_ms = 0
    for line in segments.read(folder / segments.name(segment), 0):
        digits = line.rpartition(_TIME_FIELD)[2].partition(b",")[0]
        with suppress(ValueError):  # a damaged line has no time
            newest_ms = max(newest_ms, int(digits))
    return newest_ms


class SegmentAges:
    """The dates of the full segments of one journal. All methods block.

    Args:
        folder: Folder of the journal.
        current: Number of the segment that is being written.
        retention_ms: Age at which records are removed.
    """

    def __init__(self, folder: Path, current: int, retention_ms: int) -> None:
        self._folder = folder
        self._retention_ms = retention_ms
        self._file = _File(current, {}, 1)
        self._is_loaded = False
        self._stored = b""
        self._full: Sequence[int] = ()
        self._newest_ms: dict[int, int] = {}  # each segment is read only once

    def update(self, full: Sequence[int], beat_ms: int | None) -> None:
        """Give the present time to the full segments that have no date yet.

        Args:
            full: Numbers of the full segments that the journal has now.
            beat_ms: The time of the current beat, or None without a lease.

        Raises:
            OSError: the file cannot be read.
        """
        if not self._is_loaded:
            self._load()
        self._full, known = full, self._file.dates
        dates = {
            number: known.get(number, beat_ms) for number in full if number >= self._file.first
        }
        self._file.dates = {number: date for number, date in dates.items() if date is not None}
        self._newest_ms = {one: self._newest_ms[one] for one in full if one in self._newest_ms}
        if (body := msgspec.json.encode(self._file)) != self._stored:
            # The next call tries again. A full disk must not keep pruning from making room.
            with suppress(OSError):
                atomic_file.replace(self._folder / FILE, body, segments.FILE_MODE)
                self._stored = body

    def age_ms(self, segment: int, now: Times) -> int:
        """Return the time for which a segment has been full at least; 0 if that is unknown.

        Call `update` with the same time first.

        Raises:
            OSError: a segment cannot be read.
        """
        age_ms = self._age_by_clock_ms(segment, now.beat_ms, self._beat_date_ms)
        if age_ms <= self._retention_ms:
            return age_ms  # it is too young anyway, so its records need not be read
        return min(age_ms, self._age_by_clock_ms(segment, now.wall_ms, self._wall_date_ms))

    def _age_by_clock_ms(self, segment: int, now_ms: int, date_of: Callable[[int], int]) -> int:
        for number in self._full[self._full.index(segment) :]:
            if (age_ms := now_ms - date_of(number)) >= -self._retention_ms:
                return max(age_ms, 0)
        return 0

    def _beat_date_ms(self, segment: int) -> int:
        is_dated = segment >= self._file.first
        return self._file.dates[segment] if is_dated else self._wall_date_ms(segment)

    def _wall_date_ms(self, segment: int) -> int:
        if segment not in self._newest_ms:
            self._newest_ms[segment] = newest_record_ms(self._folder, segment)
        return self._newest_ms[segment]

    def _load(self) -> None:
        try:
            with bounded_read.open_regular(self._folder / FILE) as file:
                self._stored = file.read()
            self._file = msgspec.json.decode(self._stored, type=_File)
        except FileNotFoundError:
            pass
        except msgspec.DecodeError:
            self._file.first = 0  # the dates are lost, so all segments get new ones
        self._is_loaded = True
