"""Appends records to the segments of a journal folder.

* `append` writes a record with one `pwrite`. When it returns, the record survives the death of this
  process. After the next flush, it survives a power loss.
* `defer` accepts records that nothing waits for. They join the hash chain at once and are written
  with the next record or by `write_deferred`, in order.
* The journal uses `pwrite` instead of a memory mapping, so that a full, read-only or broken disk
  raises an error at once instead of a signal.
* If there is no room for a write, nothing of it is kept and `is_full` becomes true. Nothing is
  written until `retry_writing` finds room, which then writes the deferred records in order.
* Any other error ends writing for good and sets `failed`. After a failed fsync it is unknown
  whether an unsynced page was lost, so the journal never retries.
* A journal that was not recovered cannot be written either.
* Only one process can write a journal: it holds a `flock` on the file `lock`. A second process gets
  an error instead of waiting.
* The next segment is created while the current one fills, with all the space that it may need. If
  there is no room for it, `lacks_segment_space` is set, and the journal tries again later.

The slow work is in `flush.py`, which runs in a thread and does not touch the journal object.
`finish_flush` takes over its result in the event loop.
"""

import contextlib
import errno
import hashlib
import os
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Final, NoReturn

from sidecar.audit.format import segments
from sidecar.audit.format.segments import NoSpaceError
from sidecar.audit.write import journal_folder
from sidecar.audit.write.flush import Flush
from sidecar.audit.write.recovery import Recovery, read_journal, recovered_record
from sidecar.core.instant import Now
from sidecar.core.log import record
from sidecar.core.log.note import NoteKey
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.signer import Signer

FLUSHES_BEFORE_RETRY: Final = 64  # after a segment could not be created for lack of space

_pwrite: Final = os.pwrite
_sha256: Final = hashlib.sha256


class Journal:
    """A journal folder that this process has locked and writes to.

    Args:
        folder: Folder of the journal; created if it does not exist.
        segment_bytes: Size at which the next segment starts, once it is prepared.

    Attributes:
        seq: Index of the next record.
        prev: SHA-256 of the last record, hex.
        unsequenced: Records that the sequencer has not hashed yet, oldest first.
        durable: Number of records that survive a power loss.
        recovery: Result of `recover`, or None.
        on_flush_wanted: Called when a callback waits for the disk.
        lacks_segment_space: Whether the last attempt to create a segment failed for lack of space.
        can_preallocate: Whether the file system can reserve space in advance.
        new_segments: Segments that the sequencer has not seen yet: number, index of the first
            record, and the `prev` of that record.
        on_work: Called when a record arrives while `unsequenced` is empty, and when writing stops.
        segment_number: Number of the segment that is being written.

    Raises:
        BlockingIOError: another process writes this journal.
        OSError: the folder cannot be used.
    """

    __slots__ = (
        "_checked_offset",
        "_deferred",
        "_durable_callbacks",
        "_earlier_bytes",
        "_flushes_before_retry",
        "_full_segments",
        "_lock",
        "_next_segment",
        "_offset",
        "_open_later",
        "_segment",
        "_segment_bytes",
        "_synced_bytes",
        "_write_error",
        "can_preallocate",
        "durable",
        "folder",
        "lacks_segment_space",
        "new_segments",
        "on_flush_wanted",
        "on_work",
        "prev",
        "recovery",
        "segment_number",
        "seq",
        "unsequenced",
    )

    def __init__(self, folder: Path, segment_bytes: int) -> None:
        self._lock = journal_folder.lock(folder)
        self.folder = folder
        self.seq = self.durable = 0
        self.prev = record.FIRST_PREV
        self.unsequenced: deque[bytes] = deque()
        # The error that prevents writing, or None. The hot path needs only this one check.
        error = OSError(errno.EBADF, "log was not recovered", str(folder))
        self._write_error: OSError | None = error
        self.recovery: Recovery | None = None
        self.on_flush_wanted = self.on_work = _ignore_event
        self._open_later: Callable[[], None] = _ignore_event
        self._durable_callbacks: deque[tuple[int, Callable[[], None]]] = deque()
        self._segment_bytes = segment_bytes
        self._segment = -1
        self._deferred: list[bytes] = []
        self._next_segment: int | None = None
        self.segment_number = -1
        self.new_segments: deque[tuple[int, int, str]] = deque()
        self.lacks_segment_space = False
        self.can_preallocate = True
        self._flushes_before_retry = 0
        self._offset = self._checked_offset = 0
        self._synced_bytes = 0  # counts each earlier segment with its nominal size
        self._earlier_bytes = 0  # of the segments that this process has filled
        self._full_segments: list[int] = []

    @property
    def is_full(self) -> bool:
        """Return whether there was no room for the last write."""
        return isinstance(self._write_error, NoSpaceError)

    @property
    def failed(self) -> OSError | None:
        """Return the error that ended writing for good, or None."""
        return None if self.is_full else self._write_error

    @property
    def written_bytes(self) -> int:
        """Return a total that grows by the size of each written record."""
        return self._earlier_bytes + self._offset

    @property
    def unsynced_bytes(self) -> int:
        """Return how many bytes a power loss may cost.

        The value ignores by how much segments exceed their nominal size.
        """
        return self.segment_number * self._segment_bytes + self._offset - self._synced_bytes

    def recover(
        self,
        signer: Signer,
        origin: str,
        boot_id: str,
        instance: str,
        now: Now,
        *,
        wait_for_room: bool = False,
    ) -> Recovery:
        """Verify the content of the folder and make the journal writable.

        Args:
            signer: The instance key.
            origin: Name of the log.
            boot_id: Boot ID of this process, for the `recovered` record.
            instance: Name of the log in the `recovered` record.
            now: Both clocks.
            wait_for_room: If the disk has no room for the files of a new journal, start as a full
                journal, and let `retry_writing` create them.

        Raises:
            ProtocolError: AUDIT_CHAIN_BREAK; the folder is unchanged and nothing can be written.
            OSError: the disk failed; nothing can be written.
        """
        key = NoteKey(origin, signer.public)
        recovery = read_journal(self.folder, key)
        is_new = recovery.segment_number < 0
        try:
            self._open_files(recovery, signer, key)
        except OSError as error:
            if not (wait_for_room and is_new and error.errno in atomic_file.NO_SPACE):
                raise
            self._write_error = _typed_error(error, self.folder)
            self._open_later = lambda: self._open_files(recovery, signer, key)
        if is_new:
            self.new_segments.append((0, 0, record.FIRST_PREV))
        self.segment_number = max(recovery.segment_number, 0)
        self._offset = self._checked_offset = recovery.offset
        self._synced_bytes = self.segment_number * self._segment_bytes + self._offset
        self.seq = self.durable = recovery.chain.tree.size
        self.prev = recovery.chain.prev
        if recovery.torn_write is not None:
            torn_write = recovery.torn_write
            line = recovered_record(torn_write, boot_id, instance, self.prev, self.seq, now)
            try:
                self.append(line)
            except NoSpaceError:
                self.defer(line)
        self.recovery = recovery
        return recovery

    def _open_files(self, recovery: Recovery, signer: Signer, key: NoteKey) -> None:
        journal_folder.prepare(self.folder, recovery, signer, key)
        if recovery.segment_number < 0:
            self._segment = segments.create(self.folder, 0)
        else:
            path = self.folder / segments.name(recovery.segment_number)
            self._segment = segments.open_segment(path)
        try:
            self.can_preallocate = segments.reserve(self._segment, self._segment_bytes)
        except NoSpaceError:
            self.lacks_segment_space = True
        self._write_error = None

    def append(self, line: bytes) -> None:
        """Write the next record.

        Args:
            line: Canonical JSON without a newline, with the current `seq` and `prev`.

        Raises:
            NoSpaceError: the record was not written; the next record may use the same `seq`.
            OSError: the record was not written and writing has ended; see `failed`.
        """
        self._write(self._deferred_bytes() + line + b"\n" if self._deferred else line + b"\n")
        self._add_to_chain(line)
        if self._next_segment is not None and self._offset >= self._segment_bytes:
            self._begin_segment(self._next_segment)

    def defer(self, line: bytes) -> None:
        """Accept the next record, to be written later.

        It is written together with the next record, by `write_deferred`, or by `retry_writing`.

        Args:
            line: As for `append`.

        Raises:
            OSError: writing has ended; see `failed`.
        """
        if self._write_error is not None and not self.is_full:
            self._raise_write_error()
        self._deferred.append(line)
        self._add_to_chain(line)

    def write_deferred(self) -> None:
        """Write the deferred records.

        Raises:
            NoSpaceError: the records were not written and stay deferred.
            OSError: the records were not written and writing has ended; see `failed`.
        """
        if self._deferred:
            self._write(self._deferred_bytes())
            if self._next_segment is not None and self._offset >= self._segment_bytes:
                self._begin_segment(self._next_segment)

    def retry_writing(self) -> bool:
        """Resume writing if there is room again; return whether the journal can be written."""
        if not self.is_full:
            return self._write_error is None
        try:
            if self._segment < 0:
                self._open_later()
            segments.reserve(self._segment, self._offset + len(self._deferred_bytes()))
        except OSError as error:
            if error.errno not in atomic_file.NO_DESCRIPTOR:
                self._write_error = _typed_error(error, self.folder)
            return False
        self._write_error, self._flushes_before_retry = None, 0
        with contextlib.suppress(OSError):  # then `_write_error` is set again
            self.write_deferred()
        return self._write_error is None

    def _deferred_bytes(self) -> bytes:
        return b"\n".join([*self._deferred, b""])

    def _write(self, data: bytes) -> None:
        if self._write_error is not None:
            self._raise_write_error()
        size = len(data)
        try:
            written = _pwrite(self._segment, data, self._offset)
        except OSError as error:
            self._stop_writing(error)
        if written != size:
            self._undo_partial_write()
        self._offset += size
        self._deferred.clear()

    def also_on_work(self, callback: Callable[[], None]) -> None:
        """Call a function whenever the present `on_work` is called."""
        earlier = self.on_work

        def both() -> None:
            earlier()
            callback()

        self.on_work = both

    def _add_to_chain(self, line: bytes) -> None:
        self.seq += 1
        self.prev = _sha256(line).hexdigest()
        if not self.unsequenced:
            self.on_work()
        self.unsequenced.append(line)

    def _raise_write_error(self) -> NoReturn:
        error = self._write_error
        assert error is not None, "the caller has checked this"
        raise type(error)(error.errno, error.strerror, str(self.folder))

    def _undo_partial_write(self) -> NoReturn:
        """Remove a record that was written only in part. It would separate two valid records."""
        try:
            os.ftruncate(self._segment, self._offset)
        except OSError as error:
            problem = f"an incomplete write could not be removed: {error.strerror}"
            self._stop_writing(OSError(errno.EIO, problem))
        self._stop_writing(OSError(errno.ENOSPC, "short write"))

    def _stop_writing(self, error: OSError) -> NoReturn:
        """Stop writing and raise the error. Only lack of space can be retried."""
        self._write_error = _typed_error(error, self.folder)
        self.on_work()  # the sequencer may be waiting for records
        raise self._write_error

    def _begin_segment(self, descriptor: int) -> None:
        # Only a prepared segment is used: creating a file here would delay a request by an fsync.
        # Until the next flush has prepared one, the full segment keeps growing. Nothing is deferred
        # at this point, so the next record is the first one of the new segment, and the sequencer
        # has not seen it yet.
        self._full_segments.append(self._segment)
        self._earlier_bytes += self._offset
        self._segment, self._next_segment = descriptor, None
        self.segment_number += 1
        self._offset = self._checked_offset = 0
        self.new_segments.append((self.segment_number, self.seq, self.prev))

    @property
    def has_waiters(self) -> bool:
        """Return whether a callback waits for the disk."""
        return bool(self._durable_callbacks)

    def when_durable(self, then: Callable[[], None]) -> None:
        """Call `then` in the event loop once all records so far are durable; never, if that fails.

        Args:
            then: Must not raise an exception.
        """
        if self.durable >= self.seq:
            then()
            return
        self._durable_callbacks.append((self.seq, then))
        self.on_flush_wanted()

    def start_flush(self) -> Flush:
        """Return the flush that makes all records so far durable; run it in a thread.

        Raises:
            OSError: the deferred records could not be written and never will be.
        """
        with contextlib.suppress(NoSpaceError):  # earlier records still need the flush
            self.write_deferred()
        written_records = self.seq - len(self._deferred)
        is_half_full = self._offset * 2 > self._segment_bytes
        next_number = None
        if is_half_full and self._next_segment is None:
            if self._flushes_before_retry:
                self._flushes_before_retry -= 1
            else:
                next_number = self.segment_number + 1
        return Flush(
            written_records,
            tuple(self._full_segments),
            self._segment,
            self._checked_offset,
            self._offset,
            self.segment_number,
            self.folder,
            next_number,
            self._segment_bytes,
        )

    def finish_flush(self, flush: Flush, next_segment: int | None) -> None:
        """Take over the result of a flush, in the event loop."""
        self.durable = max(self.durable, flush.records)
        self._synced_bytes = flush.segment_number * self._segment_bytes + flush.offset
        self._checked_offset = flush.offset if flush.segment_number == self.segment_number else 0
        for descriptor in flush.full_segments:
            self._full_segments.remove(descriptor)
            os.close(descriptor)
        if next_segment is not None:
            self._next_segment = next_segment
        if flush.next_number is not None:
            self.lacks_segment_space = next_segment is None
            self._flushes_before_retry = FLUSHES_BEFORE_RETRY if self.lacks_segment_space else 0
        while self._durable_callbacks and self._durable_callbacks[0][0] <= self.durable:
            self._durable_callbacks.popleft()[1]()

    def fail(self, error: OSError) -> None:
        """End writing because of an error outside this class."""
        if self.failed is None:
            self._write_error = error

    def close(self) -> None:
        """Write what is deferred, then close all files and release the lock.

        Records that were not flushed are still with the kernel.
        """
        with contextlib.suppress(OSError):  # a failed journal has reported its error already
            self.retry_writing()
            self.write_deferred()
        self.fail(OSError(errno.EBADF, "log is closed", str(self.folder)))
        for descriptor in (*self._full_segments, self._segment, self._next_segment, self._lock):
            if descriptor is not None and descriptor >= 0:
                with contextlib.suppress(OSError):  # unused reserved space does no harm
                    segments.release_space(descriptor)
                os.close(descriptor)
        self._full_segments, self._segment, self._next_segment, self._lock = [], -1, None, -1


def _ignore_event() -> None:
    """Do nothing; the default of all callbacks."""


def _typed_error(error: OSError, folder: Path) -> OSError:
    kind = NoSpaceError if error.errno in atomic_file.NO_SPACE else OSError
    return kind(error.errno, error.strerror, str(folder))
