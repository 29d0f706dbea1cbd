"""CPU time and memory of this process, under the names that all Prometheus clients use.

The collector of prometheus_client counts CPU time in steps of 10 ms, which is too coarse for
`epochgate bench`, and its values cannot be summed over workers.
"""

import contextlib
import resource
from collections.abc import Iterator
from pathlib import Path

from sidecar.telemetry.series import Counter, Gauge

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
