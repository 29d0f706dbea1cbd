"""Makes the index agree with the log folders."""

import copy
import os
import sqlite3
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path

from sidecar.console.lineage import segment_reader, writer
from sidecar.console.lineage.log_folders import LogFolder
from sidecar.console.lineage.status import PROBLEMS_MAX, Problem, Status

_TOTALS = """
SELECT coalesce(sum(decisions), 0), coalesce(sum(denied), 0),
    (SELECT ts FROM decisions WHERE NOT is_copy ORDER BY ts LIMIT 1),
    (SELECT ts FROM decisions WHERE NOT is_copy ORDER BY ts DESC LIMIT 1)
FROM segments"""


class Updater:
    """Remembers what is indexed. After an error of SQLite, the caller must create a new one."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._indexed = writer.load_segments(connection)
        self._logs: Sequence[LogFolder] = ()

    def update(self, logs: Sequence[LogFolder]) -> Iterator[None]:
        """Index these logs and no others. Yields whenever the caller may commit."""
        self._logs = logs
        present = {log.path: log.stamps for log in logs}
        for folder, indexed in list(self._indexed.items()):
            self._remove(folder, sorted(indexed.keys() - present.get(folder, {}).keys()))
            if not indexed:
                del self._indexed[folder]
        yield
        # A large archive must not delay the logs that have only a few new records.
        for log in sorted(filter(self._has_changed, logs), key=self._unread_bytes):
            for number in sorted(log.stamps):
                try:
                    yield from self._update_segment(log, number)
                except FileNotFoundError:
                    break  # pruned or moved meanwhile
                except OSError as error:
                    log.problem = f"{log.name(number)} cannot be read: {error.strerror}."

    def _has_changed(self, log: LogFolder) -> bool:
        indexed = self._indexed.get(log.path, {})
        return log.stamps != {number: segment.position.stamp for number, segment in indexed.items()}

    def _unread_bytes(self, log: LogFolder) -> int:
        read = sum(segment.position.offset for segment in self._indexed.get(log.path, {}).values())
        return max(0, sum(stamp.size for stamp in log.stamps.values()) - read)

    def _update_segment(self, log: LogFolder, number: int) -> Iterator[None]:
        indexed, stamp = self._indexed.setdefault(log.path, {}), log.stamps[number]
        path, segment = log.file(number), indexed.get(number)
        if segment is not None and segment.position.stamp == stamp:
            return
        if segment is not None and not segment_reader.is_unchanged(path, segment.position, stamp):
            self._remove(log.path, [number])
        if number not in indexed:
            indexed[number] = writer.add_segment(self._connection, log.path, number)
        segment = indexed[number]
        while True:
            batch = self._read_batch(log, number)
            if batch.decisions:
                # Later segments are read again, because they may contain the outcomes. This
                # happens if a tool copies the files of a log in another order.
                later = [n for n in indexed if n > number and indexed[n].position.offset]
                self._remove(log.path, later)
            if batch.is_last:
                segment.position.stamp = stamp
            writer.add_batch(self._connection, segment, batch)
            yield
            if batch.is_last:
                return

    def _read_batch(self, log: LogFolder, number: int) -> segment_reader.Batch:
        segment, path = self._indexed[log.path][number], log.file(number)
        position = copy.copy(segment.position)  # the position must not advance if the read fails
        batch = segment_reader.read_batch(path, position, log.stamps[number].size)
        segment.position = position
        return batch

    def _remove(self, folder: Path, numbers: Sequence[int]) -> None:
        for number in numbers:
            writer.remove_segment(self._connection, self._indexed[folder].pop(number))

    def status(self, *, is_ready: bool) -> Status:
        """Return what the index contains now."""
        decisions, denied, first_ms, last_ms = self._connection.execute(_TOTALS).fetchone()
        positions = [s.position for indexed in self._indexed.values() for s in indexed.values()]
        problems = [
            Problem(os.fsencode(log.path).decode(errors="backslashreplace"), problem)
            for log in self._logs
            if (problem := log.problem or next(self._problems(log), None))
        ]
        return Status(
            state="ready" if is_ready else "indexing",
            logs=sum(bool(log.stamps) for log in self._logs),
            records=sum(position.records for position in positions),
            decisions=decisions,
            denied=denied,
            first_ms=first_ms,
            last_ms=last_ms,
            read_bytes=sum(position.offset for position in positions),
            total_bytes=sum(stamp.size for log in self._logs for stamp in log.stamps.values()),
            problems=tuple(problems[:PROBLEMS_MAX]),
            problem_count=len(problems),
        )

    def _problems(self, log: LogFolder) -> Iterator[str]:
        indexed = self._indexed.get(log.path, {})
        positions = [(log.name(n), indexed[n].position) for n in sorted(indexed)]
        for name, position in positions:
            if position.problem is not None:
                yield f"{name} is damaged: {position.problem}."
        for (name, before), (_, after) in pairwise(positions):
            is_read = before.stamp.inode and after.first_prev
            if is_read and before.last_digest != after.first_prev:
                yield f"{name} is damaged: its last records were changed or removed."
        if denials := sum(position.counted_denials for _, position in positions):
            yield f"The log had no space for some denials, and has only counted them ({denials:,})."
