"""The metrics that all processes have: CPU time and memory.

They have the names that all Prometheus clients use. CPU time is counted in
microseconds, because steps of 10 ms are too coarse for `epochgate bench`.
"""

import contextlib
import resource
from collections.abc import Iterator
from pathlib import Path

from sidecar.runtime.telemetry.series import Counter, Gauge

CPU = "process_cpu_seconds_total"
MEMORY = "process_resident_memory_bytes"
_US_PER_S = 1_000_000
_PAGES = Path("/proc/self/statm")


def series() -> Iterator[Counter | Gauge]:
    """Yield both metrics. Without /proc, the memory has no sample."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    cpu = Counter(CPU, "User and system CPU time, including that of workers.", per_unit=_US_PER_S)
    cpu.add(count=round((usage.ru_utime + usage.ru_stime) * _US_PER_S))
    memory = Gauge(MEMORY, "Resident memory, including that of workers.")
    with contextlib.suppress(OSError):
        memory.set(int(_PAGES.read_bytes().split()[1]) * resource.getpagesize())
    yield from (cpu, memory)
