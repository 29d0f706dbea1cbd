"""Lists the thousand files of the code only when they may have changed, and once in each period.

A watch is created for the result of one listing, and counts only if the next listing has the same
result. No file can therefore appear unnoticed between the two.

Rules:

* The watch never decides that a file has changed, and it supplies no digest. It only says whether
  nothing has happened. Any event, including an overflow of the kernel's queue, means a new listing.
* Each file has a watch of its own, because a write through another hard link causes no event in
  this folder. Any new or removed mount counts as an event. So does another folder at the path of
  the root, as after a parent folder or a link on the way was replaced.
* There is no watch for symbolic links, for file systems that other machines or programs can change
  (such as NFS and FUSE), and where the kernel refuses one. The files are then listed each time.
* The kernel reports no write through a memory mapping before the mapping ends, and no change below
  an overlay. The listing in each period finds these.

Source: inotify(7); proc_pid_mounts(5); statfs(2).
"""

import ctypes
import os
import select
import stat
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path

from sidecar.core.instant import BootNs
from sidecar.gate.integrity.measured_tree import MeasuredTree

MOUNTS = "/proc/self/mounts"
# linux/magic.h: ext2 to ext4, XFS, Btrfs, F2FS, tmpfs, overlay, SquashFS, EROFS; and ZFS
LOCAL_FILE_SYSTEMS = frozenset(
    {
        0xEF53,
        0x58465342,
        0x9123683E,
        0xF2F52010,
        0x01021994,
        0x794C7630,
        0x73717368,
        0xE0F5E1E2,
        0x2FC12FC1,
    }
)
# linux/inotify.h: all events up to IN_MOVE_SELF but IN_ACCESS, IN_CLOSE_NOWRITE and IN_OPEN
_CHANGES = 0xFFF & ~(0x1 | 0x10 | 0x20)
_STATFS_LONGS = 64  # more than `struct statfs` has; its first field is the type

_libc = ctypes.CDLL(None, use_errno=True)


class CodeLister:
    """Keeps the list of the files of one tree up to date.

    Args:
        tree: The code.
        period_ns: Longest time between two listings, even if the watch reports nothing.
    """

    def __init__(self, tree: MeasuredTree, period_ns: int) -> None:
        self._tree = tree
        self._period_ns = period_ns
        self._watch: ChangeWatch | None = None
        self._listed_at = self._next_attempt = 0

    def refresh(self, now: BootNs) -> None:
        """List the files again, unless it is known that nothing has happened to them."""
        tree = self._tree
        if self._watch is None or not self._watch.is_quiet():
            self.close()
            # There is no watch before the first digest, because the first lease may wait for that.
            if tree.sha256 is not None and now >= self._next_attempt:
                self._start_watch(now)
        elif tree.sha256 is not None and now - self._listed_at < self._period_ns:
            return
        folders, self._listed_at = tree.folders, now
        tree.refresh()
        if tree.sha256 is None or tree.folders != folders:  # a file or a folder has no watch yet
            self.close()

    def close(self) -> None:
        """End the watch."""
        if self._watch is not None:
            self._watch.close()
            self._watch = None

    def _start_watch(self, now: BootNs) -> None:
        tree, root = self._tree, self._tree.files.root
        with suppress(OSError):
            self._watch = ChangeWatch(
                root, (f"{root}/{name}" for name in (*tree.folders, *tree.stamps))
            )
        if self._watch is None:
            self._next_attempt = now + self._period_ns


class ChangeWatch:
    """Watches some files and folders from now on.

    Args:
        root: The folder in which they are. Its path may contain symbolic links.
        paths: The files and the other folders, each folder before its content.

    Raises:
        OSError: changes of these files cannot be watched.
    """

    def __init__(self, root: Path, paths: Iterable[str]) -> None:
        if not hasattr(_libc, "inotify_init1"):
            raise OSError("this system has no inotify")
        self._root = os.fsencode(root)
        self._events = select.poll()
        self._devices: set[int] = set()
        with ExitStack() as opened:
            mounts = os.open(MOUNTS, os.O_RDONLY | os.O_CLOEXEC)
            opened.callback(os.close, mounts)
            self._events.register(mounts, select.POLLPRI)
            self._inotify = _checked(_libc.inotify_init1(os.O_CLOEXEC))
            opened.callback(os.close, self._inotify)
            self._events.register(self._inotify, select.POLLIN)
            self._identity = _identity(self._root)
            self._add(self._root + b"/.")
            for path in paths:
                self._add(os.fsencode(path))
            self._opened = opened.pop_all()
        self._is_quiet = True

    def is_quiet(self) -> bool:
        """Return whether nothing has happened to the files since the watch was created."""
        try:
            is_same = self._is_quiet and _identity(self._root) == self._identity
        except OSError:
            is_same = False
        self._is_quiet = is_same and not self._events.poll(0)
        return self._is_quiet

    def close(self) -> None:
        """End the watch."""
        self._is_quiet = False
        self._opened.close()

    def _add(self, path: bytes) -> None:
        status = os.lstat(path)
        if stat.S_ISLNK(status.st_mode):
            raise OSError("a symbolic link can change its target without an event")
        if status.st_dev not in self._devices:
            file_system = (ctypes.c_long * _STATFS_LONGS)()
            _checked(_libc.statfs(path, file_system))
            if file_system[0] & 0xFFFFFFFF not in LOCAL_FILE_SYSTEMS:
                raise OSError("this file system can change without an event")
            self._devices.add(status.st_dev)
        _checked(_libc.inotify_add_watch(self._inotify, path, _CHANGES))


def _identity(folder: bytes) -> tuple[int, int]:
    status = os.stat(folder)  # noqa: PTH116, a `Path` would take longer than the system call
    return status.st_dev, status.st_ino


def _checked(result: int) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
