"""Replaces small files so that they survive a crash at any point.

    write a temporary file -> fsync it -> rename it over the old one -> fsync the folder

When `replace` returns, the new content is durable; before that, the old content is still in place.
Errors are raised and never retried here, because after a failed fsync the state of the disk is
unknown.

A full disk is an exception. A process that replaces a file repeatedly can keep the previous one as
a spare (`spare=True`, `<name>.spare`). If there is no room for a new file, the spare is overwritten
instead, because its space is already reserved.

A process that replaces a file several times a second uses `AlternatingFile`, which creates no file
and removes none:

    overwrite the spare -> fdatasync it -> exchange the two names -> fsync the folder

Source: fsync(2); rename(2); link(2); fallocate(2).
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import stat
from pathlib import Path

# A full disk, a quota or a limit on the file size: these errors may be temporary.
NO_SPACE = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
# The process or the system has no descriptor left. Nothing is wrong with the disk.
NO_DESCRIPTOR = frozenset({errno.EMFILE, errno.ENFILE})
PASSING = NO_SPACE | NO_DESCRIPTOR

MARGIN_BYTES = 16 * 1024  # extra space of a spare, because the next file may be longer
_KEEP_SIZE = 1  # FALLOC_FL_KEEP_SIZE, linux/falloc.h

_libc = ctypes.CDLL(None, use_errno=True)
_fallocate = getattr(_libc, "fallocate", None)  # only Linux has it
if _fallocate is not None:
    _fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_longlong, ctypes.c_longlong)

_renameat2 = getattr(_libc, "renameat2", None)  # only Linux has it
_EXCHANGE = 2  # RENAME_EXCHANGE, linux/fs.h

_FULL_SYNC: int | None = getattr(fcntl, "F_FULLFSYNC", None)  # only macOS has it
_NO_FULL_SYNC = frozenset({errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL})

_FLAGS = os.O_WRONLY | os.O_NOFOLLOW | os.O_CLOEXEC


def replace(path: Path, body: bytes, mode: int = 0o600, *, spare: bool = False) -> None:
    """Replace the content of a file durably. Blocks; run it outside the event loop.

    Args:
        path: The file; its folder must exist.
        body: The complete new content.
        mode: Permissions of the new file, independent of the umask.
        spare: Keep the previous file as a spare, and use the spare when the disk is full.

    Raises:
        OSError: the file has its old or its new content, and neither is damaged.
    """
    temporary, kept = path.with_name(path.stem + ".new"), path.with_name(path.stem + ".spare")
    try:
        margin = MARGIN_BYTES if spare else 0
        _write_file(temporary, body, mode, os.O_CREAT | os.O_TRUNC, margin)
    except OSError as error:
        if not spare or error.errno not in NO_SPACE or not _is_spare(kept):
            raise
        kept.replace(temporary)  # this also frees the space of the incomplete file
        try:
            _write_file(temporary, body, mode, 0)
        except OSError:
            temporary.replace(kept)  # keep the spare for a shorter file
            raise
    if spare:
        _keep_spare(path, kept, mode)
    temporary.replace(path)
    sync_folder(path.parent)


class AlternatingFile:
    """A file that is replaced often. It has the guarantees of `replace` with `spare=True`.

    The spare may be overwritten only if it is durable that the name of the file does not lead to
    it. That is unknown at the start and after an error, so `replace` is used then. It is also used
    where the file system cannot exchange names.

    Args:
        path: The file; its folder must exist. No other process may write it.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._folder = os.fsencode(path.parent)
        self._name = os.fsencode(path.name)
        self._spare = os.fsencode(path.stem + ".spare")
        self._temporary = os.fsencode(path.stem + ".new")
        self._can_exchange = _renameat2 is not None
        self._are_names_durable = False

    def replace(self, body: bytes) -> None:
        """Replace the content durably. Blocks; run it outside the event loop.

        Raises:
            OSError: the file has its old or its new content, and neither is damaged.
        """
        may_overwrite = self._are_names_durable and self._can_exchange
        self._are_names_durable = False
        if not (may_overwrite and self._exchange(body)):
            replace(self._path, body, spare=True)
        self._are_names_durable = True

    def _exchange(self, body: bytes) -> bool:
        """Replace the file by its spare. Return False if it is unchanged and needs `replace`."""
        assert _renameat2 is not None, "the caller has checked this"
        folder = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            # `replace` uses up a temporary file that was left over, or reports what is in its way.
            if os.access(self._temporary, os.F_OK, dir_fd=folder):
                return False
            if not self._overwrite_spare(folder, body):
                return False
            if _renameat2(folder, self._spare, folder, self._name, _EXCHANGE) != 0:
                self._can_exchange = ctypes.get_errno() in {errno.ENOENT, *NO_SPACE}
                return False
            sync(folder)
        finally:
            os.close(folder)
        return True

    def _overwrite_spare(self, folder: int, body: bytes) -> bool:
        try:
            descriptor = os.open(self._spare, _FLAGS | os.O_NONBLOCK, dir_fd=folder)
        except OSError:
            return False
        try:
            status = os.fstat(descriptor)
            # Another name of the spare may be the file itself, or may belong to a backup.
            is_usable = status.st_nlink == 1 and status.st_mode == stat.S_IFREG | 0o600
            if not is_usable or os.write(descriptor, body) != len(body):
                return False
            if status.st_size > len(body):
                os.ftruncate(descriptor, len(body))
            if status.st_size != len(body):
                allocate(descriptor, len(body) + MARGIN_BYTES)
            sync_data(descriptor)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            return False
        finally:
            os.close(descriptor)
        return True


def allocate(descriptor: int, size: int) -> int:
    """Reserve the space of a file without changing its size; return 0 or an error number.

    Args:
        descriptor: Descriptor that is open for writing.
        size: Bytes from the start of the file.
    """
    if _fallocate is None:
        return errno.ENOSYS
    while _fallocate(descriptor, _KEEP_SIZE, 0, size) != 0:
        number = ctypes.get_errno()
        if number != errno.EINTR:
            return number
    return 0


def _is_spare(path: Path) -> bool:
    # If a process died while replacing the file, both names may refer to the current file.
    try:
        return path.lstat().st_nlink == 1
    except FileNotFoundError:
        return False


def _write_file(path: Path, body: bytes, mode: int, flags: int, margin: int = MARGIN_BYTES) -> None:
    descriptor = os.open(path, _FLAGS | flags, mode)
    try:
        os.fchmod(descriptor, mode)
        view = memoryview(body)
        while view:
            view = view[os.write(descriptor, view) :]
        if os.fstat(descriptor).st_size > len(body):
            os.ftruncate(descriptor, len(body))
        if margin:
            # an error is ignored: the extra space is optional
            allocate(descriptor, len(body) + margin)
        sync(descriptor)
    finally:
        os.close(descriptor)


def _keep_spare(path: Path, kept: Path, mode: int) -> None:
    """Give the current file a second name, so that its space stays reserved after the rename."""
    # Processes that have just opened the file can still read it: a spare is overwritten at the
    # earliest by the next replacement.
    try:
        kept.unlink(missing_ok=True)
        os.link(path, kept, follow_symlinks=False)
    # without a file, or without support for links: create an empty file with reserved space
    except OSError:
        with contextlib.suppress(OSError):
            descriptor = os.open(kept, _FLAGS | os.O_CREAT | os.O_EXCL, mode)
            allocate(descriptor, 2 * MARGIN_BYTES)
            os.close(descriptor)


def sync(descriptor: int) -> None:
    """Make a file durable. On macOS, fsync alone would leave it in the cache of the drive.

    Raises:
        OSError: it is unknown whether the file is durable.
    """
    if _FULL_SYNC is not None:
        try:
            fcntl.fcntl(descriptor, _FULL_SYNC)
        except OSError as error:
            if error.errno not in _NO_FULL_SYNC:  # some network file systems have only fsync
                raise
        else:
            return
    os.fsync(descriptor)


def sync_data(descriptor: int) -> None:
    """Make content and size of a file durable, but not necessarily its dates.

    Raises:
        OSError: it is unknown whether the content is durable.
    """
    if _FULL_SYNC is None and hasattr(os, "fdatasync"):
        os.fdatasync(descriptor)
    else:
        sync(descriptor)


def sync_folder(folder: Path) -> None:
    """Make created, renamed and removed files in a folder durable.

    Raises:
        OSError: it is unknown whether the changes are durable.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sync(descriptor)
    finally:
        os.close(descriptor)
