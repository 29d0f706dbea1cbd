"""The time and the memory that a decoder may take for one input."""

import re
import resource
import time
from collections.abc import Callable
from pathlib import Path

CPU_MAX_S = 1.0
MEMORY_MAX_BYTES = 200_000_000


def limit_memory() -> None:
    """Let this process get `MEMORY_MAX_BYTES` more than it has; more raises MemoryError."""
    used = re.findall(r"VmData:\s+(\d+) kB", Path("/proc/self/status").read_text())[0]
    hard = resource.getrlimit(resource.RLIMIT_DATA)[1]
    resource.setrlimit(resource.RLIMIT_DATA, (1024 * int(used) + MEMORY_MAX_BYTES, hard))


def check(decode: Callable[[bytes], object], data: bytes) -> None:
    """Run the check of a decoder, and fail if it takes too long."""
    # A slow input runs again, because the first run may include imports or a garbage collection.
    for _ in range(2):
        began_s = time.thread_time()
        decode(data)
        if (spent_s := time.thread_time() - began_s) <= CPU_MAX_S:
            return
    raise AssertionError(f"{len(data)} bytes took {spent_s:.1f} s of CPU time")
