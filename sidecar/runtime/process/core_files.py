"""Keeps the memory of this process, with its keys and passwords, out of core files.

* The size limit prevents a core file. It is one byte, because Linux ignores every other limit when
  it pipes cores to a program, such as systemd-coredump or apport.
* The filter leaves all pages of memory out, should a core be written nevertheless.
* Programs that this process starts inherit both.

Only where the limit does not help does the process become undumpable. Its files in /proc then
belong to root, so tools such as lsof, strace and py-spy need CAP_SYS_PTRACE.

Source: core(5); prctl(2); setrlimit(2); fs/coredump.c of Linux.
"""

import contextlib
import os
import resource

FILTER = "/proc/self/coredump_filter"
PATTERN = "/proc/sys/kernel/core_pattern"

_PR_SET_DUMPABLE = 4  # linux/prctl.h
_PIPE, _SOCKET = b"|", b"@"  # how a pattern begins that does not name a file


def disable() -> None:
    """Prevent core files of this process and of the programs that it starts."""
    can_be_one = os.uname().sysname == "Linux" and resource.getrlimit(resource.RLIMIT_CORE)[1] != 0
    limit = 1 if can_be_one else 0
    resource.setrlimit(resource.RLIMIT_CORE, (limit, limit))
    # Without pathlib, which the agent does not import.
    with contextlib.suppress(OSError), open(FILTER, "wb") as file:  # noqa: PTH123
        file.write(b"0")
    target = b""
    with contextlib.suppress(OSError), open(PATTERN, "rb") as pattern:  # noqa: PTH123
        target = pattern.read(1)
    if target == _SOCKET or (target == _PIPE and not can_be_one):
        _become_undumpable()


def _become_undumpable() -> None:
    import ctypes  # noqa: PLC0415, few machines need it

    ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, *[ctypes.c_ulong(0)] * 4)
