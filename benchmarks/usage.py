"""CPU time and memory of processes, from their CPU clocks and from /proc."""

import os
import time
from collections.abc import Iterable
from pathlib import Path

PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
NS_PER_US = 1000
_PARENT = 1  # field of /proc/PID/stat, counted after the command name
_SCHED = 2  # CPUCLOCK_SCHED: the clock of a process that counts CPU time


def cpu_us(pids: Iterable[int]) -> float:
    """Return user and system time of processes and their descendants in microseconds.

    It does not come from /proc/PID/stat, which counts in steps of 10 ms.
    """
    return sum(own_cpu_us(pid) for pid in family(pids))


def own_cpu_us(pid: int) -> float:
    """Return user and system time of one process in microseconds."""
    # The ID of the CPU clock of a process, as clock_getcpuclockid(3) returns it.
    return time.clock_gettime_ns((~pid << 3) | _SCHED) / NS_PER_US


def resident_mib(pids: Iterable[int]) -> float:
    """Return the resident memory of processes and their descendants in MiB."""
    return sum(rss_mib(pid) for pid in family(pids))


def rss_mib(pid: int) -> float:
    """Return the resident memory of one process in MiB."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * PAGE_BYTES / 1024**2


def family(pids: Iterable[int]) -> set[int]:
    """Return the IDs of processes and their descendants."""
    known = set(pids)
    parents = _parents()
    while True:
        more = {pid for pid, parent in parents.items() if parent in known} - known
        if not more:
            return known
        known |= more


def _parents() -> dict[int, int]:
    found = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            found[int(path.parent.name)] = int(path.read_text().rpartition(")")[2].split()[_PARENT])
        except OSError:
            continue  # it has ended meanwhile
    return found
