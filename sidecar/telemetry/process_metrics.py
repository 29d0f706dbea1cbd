"""What the metrics of all processes share: the response to /metrics, CPU time and memory.

CPU time and memory have the names that all Prometheus clients use. The collector of
prometheus_client counts CPU time in steps of 10 ms, which is too coarse for `epochgate bench`, and
its values cannot be summed over workers.
"""

import contextlib
import resource
from collections.abc import Iterator
from pathlib import Path

from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector

from sidecar.telemetry.series import Counter, Gauge

CPU = "process_cpu_seconds_total"
MEMORY = "process_resident_memory_bytes"
_US_PER_S = 1_000_000
_PAGES = Path("/proc/self/statm")


class ProcessMetrics(Collector):
    """The base of the class that has all metrics of a process. Subclasses implement `collect`."""

    def render(self, accept: str) -> tuple[bytes, str]:
        """Return the metrics as text, and the content type.

        Args:
            accept: The Accept header of the scraper, which selects text format or OpenMetrics.
        """
        encode, content_type = choose_encoder(accept)
        return encode(self), content_type


def series() -> Iterator[Counter | Gauge]:
    """Yield both metrics. Without /proc, the memory has no sample."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    cpu = Counter(CPU, "User and system CPU time, including that of workers.", per_unit=_US_PER_S)
    cpu.add(count=round((usage.ru_utime + usage.ru_stime) * _US_PER_S))
    memory = Gauge(MEMORY, "Resident memory, including that of workers.")
    with contextlib.suppress(OSError):
        memory.set(int(_PAGES.read_bytes().split()[1]) * resource.getpagesize())
    yield from (cpu, memory)
