"""Run a sidecar on a disk that a check can watch, stall and fill.

    python -m sidecar.deployment.conformance.watched_disk LOG FOLDER run sidecar --config FILE

Killing a process does not show whether it flushes its files, because the kernel keeps what was
written. This program therefore wraps the interpreter's functions for fsync(2) and its relatives,
and then runs the unchanged sidecar. After each flush, it appends inode and size of the file to LOG.
A flush of audit records in FOLDER waits while a check has locked LOG.
"""

import asyncio
import contextlib
import fcntl
import os
import resource
import runpy
import shutil
import sys
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from typing import Any

from sidecar.audit.format.checkpoints import CHECKPOINT
from sidecar.deployment.conformance.check import expect, settle

LIMIT = ".limit"  # suffix of a file beside the log; it asks for a limit of file sizes


class WatchedDisk:
    """The flushes of one sidecar.

    Args:
        log: File that lists the flushes.
        journal: Folder of the sidecar's audit log.
    """

    def __init__(self, log: Path, journal: Path) -> None:
        self._log, self.journal = log, journal
        log.write_bytes(b"")
        log.with_suffix(LIMIT).write_text("")

    @property
    def program(self) -> tuple[str | Path, ...]:
        """The command line of an `epochgate` that uses this disk."""
        return sys.executable, "-m", __name__, self._log, self.journal

    def flushed_bytes(self, path: Path) -> int | None:
        """Return the size of a file or folder at its latest flush, or None without a flush."""
        *lines, _incomplete = self._log.read_text().split("\n")
        sizes = {int(inode): int(size) for inode, size in map(str.split, lines)}
        return sizes.get(path.stat().st_ino)

    def flushed_records(self) -> bytes:
        """Return the audit records that would survive a power loss."""
        return b"".join(self._flushed(path) for path in _segments(self.journal))

    def copy_after_power_loss(self, copy: Path) -> None:
        """Copy the audit log without the records and the checkpoint that were not flushed."""
        shutil.rmtree(copy, ignore_errors=True)
        copy.mkdir()
        for path in (self.journal / CHECKPOINT, *_segments(self.journal)):
            (copy / path.name).write_bytes(self._flushed(path))

    @contextlib.asynccontextmanager
    async def stalled(self) -> AsyncIterator[None]:
        """Let each flush of audit records wait until the block ends."""
        with self._log.open("ab") as log:
            await asyncio.to_thread(fcntl.flock, log, fcntl.LOCK_EX)
            yield

    async def fill(self, limit_s: float) -> None:
        """Let the kernel refuse to make the audit log longer. This waits for the next flush."""
        request = self._log.with_suffix(LIMIT)
        request.write_text(str(max(path.stat().st_size for path in _segments(self.journal))))

        async def look() -> None:
            expect(not request.read_text(), "the sidecar flushes no file")

        await settle(look, limit_s)

    def _flushed(self, path: Path) -> bytes:
        size = self.flushed_bytes(path) or 0
        return path.read_bytes()[:size]


def _segments(journal: Path) -> list[Path]:
    return sorted(journal.glob("*.jsonl"))


def _watch(log: Path, journal: Path, flush: Callable[[int], object], descriptor: int) -> None:
    if limit := log.with_suffix(LIMIT).read_text():  # only Linux can set this from outside
        resource.setrlimit(resource.RLIMIT_FSIZE, (int(limit), int(limit)))
        log.with_suffix(LIMIT).write_text("")
    status = os.fstat(descriptor)  # first, because the flush may miss what is written meanwhile
    with log.open("ab", buffering=0) as flushes:
        if any(os.path.samestat(status, path.stat()) for path in _segments(journal)):
            fcntl.flock(flushes, fcntl.LOCK_SH)
        flush(descriptor)
        flushes.write(b"%d %d\n" % (status.st_ino, status.st_size))


def main() -> None:
    """Wrap the functions that flush files, and run `epochgate` with the remaining arguments."""
    watch = partial(_watch, Path(sys.argv.pop(1)), Path(sys.argv.pop(1)))
    for name in ("fsync", "fdatasync"):
        if hasattr(os, name):
            setattr(os, name, partial(watch, getattr(os, name)))
    control = fcntl.fcntl

    def watched_control(descriptor: int, command: int, *arguments: Any) -> object:  # noqa: ANN401
        if command != getattr(fcntl, "F_FULLFSYNC", None):  # the flush of macOS
            return control(descriptor, command, *arguments)
        watch(lambda file: control(file, command), descriptor)
        return 0

    fcntl.fcntl = watched_control  # type: ignore[assignment]
    runpy.run_module("sidecar", run_name="__main__")


if __name__ == "__main__":
    main()
