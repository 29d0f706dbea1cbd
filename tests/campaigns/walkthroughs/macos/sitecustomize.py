"""Remove from Python what it lacks on macOS. With this folder on PYTHONPATH, children lack it too.

The kernel is still Linux, so this shows no difference in the behaviour of system calls. It leaves
`sys.platform` alone, because the standard library would then import modules that only a Mac has.
"""

import ctypes
import errno
import importlib
import os
import re
import sys

ABSENT = {
    "time": "CLOCK_BOOTTIME|CLOCK_TAI|pthread_getcpuclockid",
    "os": "memfd_create|MFD_.*|posix_fa.*|fdatasync|sched_[gs]et[aps].*|pidfd_open|P_PIDFD|waitid"
    "|pipe2|eventfd.*|splice|copy_file_range|getrandom|.*xattr|[gs]etres[ug]id|unshare|setns"
    "|O_(TMPFILE|PATH|DIRECT|NOATIME)",
    "select": "epoll|EPOLL.*|POLLRDHUP",
    "fcntl": "F_.*SEAL.*|F_[GS]ETPIPE_SZ",
    "resource": "prlimit",
    "signal": "pidfd_send_signal|sigtimedwait|sigwaitinfo|SIGRTM..|SIGPWR",
    "socket": "TCP_(KEEPIDLE|USER_TIMEOUT|QUICKACK|CORK|INFO)|SO_PEERCRED|SOCK_(CLOEXEC|NONBLOCK)"
    "|AF_NETLINK",
}
ABSENT_IN_LIBC = {
    "fallocate", "posix_fallocate", "memfd_create", "prctl", "unshare", "setns", "renameat2",
    "inotify_init1",
}  # fmt: skip

for module_name, pattern in ABSENT.items():
    module = importlib.import_module(module_name)
    for name in filter(re.compile(pattern).fullmatch, dir(module)):
        delattr(module, name)


def find_function(library, name, find=ctypes.CDLL.__getitem__):
    if name in ABSENT_IN_LIBC:
        raise AttributeError(f"dlsym: symbol not found: {name}")
    return find(library, name)


def hide_kernel_files(event, arguments):
    is_read = event in {"open", "os.listdir", "os.scandir"}
    if is_read and re.match("/(proc|sys|dev/shm)(/|$)", str(arguments[0])):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), arguments[0])


ctypes.CDLL.__getitem__ = find_function
sys.addaudithook(hide_kernel_files)
darwin = os.uname_result(("Darwin", *os.uname()[1:]))
os.uname = lambda: darwin
