"""Buffers request bodies until they are decided on: the beginning in memory, the rest in a file.

* One thread writes and reads all files. A slow disk delays only requests whose bodies are in files.
* The files have no names, so the kernel removes them after a crash.
* Bodies never use the space that the audit log and the marks need: there is a limit for all files
  of a process, and a part of the file system always stays free.
* If there is no space, the rest of the body stays in memory, and the model counts as unknown.
"""

import asyncio
import errno
import logging
import os
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from enum import Enum
from io import FileIO
from pathlib import Path
from typing import Any

from sidecar.runtime.config import sections

log = logging.getLogger(__name__)

WRITE_BYTES = 64 * 1024  # written at a time
READ_BYTES = 256 * 1024
QUEUE_BYTES = 256 * 1024  # if more waits to be written, the client is paused


class NoSpace(Enum):
    """Why a body can't be buffered. Users see these texts."""

    MEMORY = "the body is longer than maxBytes"
    LIMIT = "the body is too large for the space that is left for waiting bodies"
    DISK = "the disk has no space left for the body"
    BROKEN = "the body could not be written to the disk"


class BodyFiles:
    """The files of all buffered bodies of this process.

    Args:
        folder: The folder for the files; None if bodies are buffered in memory only.
        limit_bytes: Maximum size of all files together.
        reserve_bytes: Space that has to stay free on the file system.

    Attributes:
        taken_bytes: Current size of all files together.
    """

    def __init__(self, folder: Path | None, limit_bytes: int, reserve_bytes: int) -> None:
        self._folder = folder
        self._limit_bytes = limit_bytes
        self._reserve_bytes = reserve_bytes
        self._thread: ThreadPoolExecutor | None = None
        self._fault = ""  # the last logged error
        self.taken_bytes = 0

    @classmethod
    def from_settings(cls, settings: sections.Proxy) -> "BodyFiles":
        """Return the files for a data plane with these settings."""
        limit_bytes = settings.limits.body_files_bytes
        return cls(settings.body_dir, limit_bytes, settings.body_reserve_bytes)

    def space_problem(self, size: int) -> NoSpace | None:
        """Return why `size` more bytes can't be buffered, or None if they probably can."""
        if self._folder is None:
            return NoSpace.MEMORY
        return NoSpace.LIMIT if self.taken_bytes + size > self._limit_bytes else None

    def run(self, step: Callable[[], Any], then: Callable[[asyncio.Future[Any]], None]) -> None:
        """Run `step` in the thread, then `then` in the event loop."""
        if self._thread is None:
            self._thread = ThreadPoolExecutor(1, "bodies")
        asyncio.get_running_loop().run_in_executor(self._thread, step).add_done_callback(then)

    def make(self) -> FileIO:
        """Return a new temporary file without a name.

        Raises:
            OSError: It can't be created.
        """
        return tempfile.TemporaryFile(buffering=0, dir=self._folder)

    def write(self, file: FileIO, data: bytes, offset: int) -> None:
        """Write all of the data.

        Raises:
            OSError: The disk failed, or less than the reserve would stay free.
        """
        system = os.fstatvfs(file.fileno())
        if system.f_bavail * system.f_frsize < self._reserve_bytes + len(data):
            raise OSError(errno.ENOSPC, "less space is free than the audit log may need")
        view = memoryview(data)
        while view:
            written = os.pwrite(file.fileno(), view, offset)
            view, offset = view[written:], offset + written

    def note(self, error: BaseException | None) -> None:
        """Log an error, unless it is the same as the last one. None stands for a success."""
        fault = (isinstance(error, OSError) and error.strerror) or str(error or "")
        if fault and fault != self._fault:
            log.warning("request bodies can't wait in files in %s: %s", self._folder, fault)
        self._fault = fault


class WaitingBody:
    """A buffered body: bytes are added as they arrive, and taken after the decision.

    Args:
        memory_bytes: How many bytes are kept in memory.
        files: Stores the rest; None if only memory is used.
        on_file_io: Called in the event loop after the thread has written or read bytes.

    Attributes:
        problem: Why no more bytes can be added, or None.
        is_empty: Whether all bytes were taken.
        is_busy: Whether the thread is writing or reading now.
    """

    __slots__ = (
        "_error",
        "_file",
        "_files",
        "_is_reading",
        "_memory",
        "_memory_bytes",
        "_on_file_io",
        "_queue",
        "_read",
        "_ready",
        "_writing",
        "_written",
        "is_busy",
        "is_empty",
        "problem",
    )

    def __init__(
        self, memory_bytes: int, files: BodyFiles | None, on_file_io: Callable[[], None]
    ) -> None:
        # The order of the bytes: `_memory`, `_ready`, the unread part of the file, `_writing`,
        # `_queue`.
        self._memory = bytearray()
        self._ready = b""
        self._written = 0
        self._read = 0
        self._writing = b""
        self._queue = bytearray()
        self._memory_bytes = memory_bytes
        self._files = files
        self._file: FileIO | None = None
        self._on_file_io = on_file_io
        self.is_busy = False
        self._is_reading = False
        self._error: BaseException | None = None  # while reading
        self.problem: NoSpace | None = None
        self.is_empty = False

    @property
    def is_full(self) -> bool:
        """Whether the client has to wait for the disk."""
        return self.problem is None and len(self._queue) + len(self._writing) >= QUEUE_BYTES

    @property
    def kept_bytes(self) -> int:
        """How much of the body is in memory now."""
        return len(self._memory) + len(self._ready) + len(self._writing) + len(self._queue)

    def add(self, data: bytes) -> None:
        """Add the next bytes."""
        in_memory = not (self._queue or self._writing or self._written)
        if in_memory and len(self._memory) + len(data) <= self._memory_bytes:
            self._memory += data
            return
        self._queue += data
        if self._files is None:
            self.problem = NoSpace.MEMORY
        else:
            self.problem = self.problem or self._files.space_problem(len(self._queue))
            self._write(self._files)

    def take(self) -> bytes:
        """Return the next bytes. If there are none yet, `on_file_io` is called later.

        Raises:
            OSError: The file can't be read.
        """
        if self._error is not None:
            raise self._error
        self._is_reading = True
        data = bytes(self._memory) + self._ready
        self._memory.clear()
        self._ready = b""
        if self.is_busy:
            return data
        if self._files is not None and self._read < self._written:
            self.is_busy = True
            self._files.run(self._load, self._loaded)
            return data
        data += self._queue
        self.close()
        return data

    def close(self) -> None:
        """Free memory and disk space. No more bytes can be taken."""
        if self.is_empty:
            return
        self.is_empty = True
        self._memory.clear()
        self._queue.clear()
        if self._files is not None and (self._file is not None or self._writing):
            self._files.taken_bytes -= self._written + len(self._writing)
            self._files.run(
                self._close_file, lambda _: None
            )  # after the current step of the thread

    # In the event loop.

    def _write(self, files: BodyFiles) -> None:
        if self.is_busy or self._is_reading or self.problem or len(self._queue) < WRITE_BYTES:
            return
        self.is_busy = True
        self._writing = bytes(self._queue)
        self._queue.clear()
        files.taken_bytes += len(self._writing)
        files.run(self._store, self._stored)

    def _stored(self, done: "asyncio.Future[None]") -> None:
        files, size, error = self._files, len(self._writing), done.exception()
        assert files is not None
        files.note(error)
        self.is_busy = False
        if self.is_empty:
            return
        if error is None:
            self._written += size
        else:
            is_full = isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)
            self.problem = NoSpace.DISK if is_full else NoSpace.BROKEN
            self._queue[:0] = self._writing
            files.taken_bytes -= size
        self._writing = b""
        self._write(files)
        self._on_file_io()

    def _loaded(self, done: "asyncio.Future[bytes]") -> None:
        self._error = done.exception()
        self.is_busy = False
        if self.is_empty:
            return
        if self._error is None:
            self._ready = done.result()
            self._read += len(self._ready)
        self._on_file_io()

    # In the thread.

    def _store(self) -> None:
        assert self._files is not None
        if self._file is None:
            self._file = self._files.make()
        self._files.write(self._file, self._writing, self._written)

    def _load(self) -> bytes:
        assert self._file is not None
        size = min(READ_BYTES, self._written - self._read)
        data = os.pread(self._file.fileno(), size, self._read)
        if not data:
            raise OSError(errno.EIO, "the file of a request body is shorter than it was")
        return data

    def _close_file(self) -> None:
        if self._file is not None:
            self._file.close()
