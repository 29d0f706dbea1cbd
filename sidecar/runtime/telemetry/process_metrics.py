"""What the metrics of all processes share: the response to /metrics, CPU time and memory.

The response is written here, because importing prometheus_client would cost each process 2 MiB.
Names of metrics and labels are plain ASCII, so only help texts and label values are escaped.

CPU time and memory have the names that all Prometheus clients use. CPU time is counted in
microseconds, because steps of 10 ms are too coarse for `epochgate bench`.

Source: Prometheus, "Exposition formats" and "Scrape protocol content negotiation"; OpenMetrics 1.0.
"""

import contextlib
import resource
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path

from sidecar.runtime.telemetry.series import Counter, Gauge, Metric

CPU = "process_cpu_seconds_total"
MEMORY = "process_resident_memory_bytes"
_US_PER_S = 1_000_000
_PAGES = Path("/proc/self/statm")

_OPEN_METRICS = "application/openmetrics-text"
_ESCAPINGS = ("allow-utf-8", "underscores")  # the others would change names with an underscore
_NOT_FINITE = {"inf": "+Inf", "-inf": "-Inf", "nan": "NaN"}


class ProcessMetrics(ABC):
    """The base of the class that has all metrics of a process."""

    @abstractmethod
    def collect(self) -> Iterator[Metric]:
        """Yield the current samples."""

    def render(self, accept: str) -> tuple[bytes, str]:
        """Return the metrics as text, and the content type.

        Args:
            accept: The Accept header of the scraper, which selects text format or OpenMetrics.
        """
        content_type = _choose_content_type(accept)
        is_open_metrics = content_type.startswith(_OPEN_METRICS)
        lines = []
        for metric in self.collect():
            name = metric.name
            if metric.type == "counter" and not is_open_metrics:
                name += "_total"
            about = _escaped(metric.documentation, quotes=is_open_metrics)
            lines.append(f"# HELP {name} {about}\n# TYPE {name} {metric.type}\n")
            for sample in metric.samples:
                value = repr(float(sample.value))
                labels = _labels(sample.labels)
                lines.append(f"{sample.name}{labels} {_NOT_FINITE.get(value, value)}\n")
        if is_open_metrics:
            lines.append("# EOF\n")
        return "".join(lines).encode(), content_type


def _choose_content_type(accept: str) -> str:
    """Return the first format of version 1.0.0 in an Accept header, or else the oldest format."""
    for offer in accept.split(","):
        media_type, *rest = [part.strip() for part in offer.split(";")]
        parameters = {name: value for name, _, value in (part.partition("=") for part in rest)}
        if media_type == _OPEN_METRICS and "version" not in parameters:
            return f"{media_type}; version=1.0.0; charset=utf-8"
        if media_type in (_OPEN_METRICS, "text/plain") and parameters.get("version") == "1.0.0":
            wanted = parameters.get("escaping")
            escaping = wanted if wanted in _ESCAPINGS else "underscores"
            return f"{media_type}; version=1.0.0; charset=utf-8; escaping={escaping}"
    return "text/plain; version=0.0.4; charset=utf-8"


def _labels(labels: dict[str, str]) -> str:
    pairs = [f'{name}="{_escaped(value, quotes=True)}"' for name, value in sorted(labels.items())]
    return "{" + ",".join(pairs) + "}" if pairs else ""


def _escaped(text: str, *, quotes: bool) -> str:
    text = text.replace("\\", "\\\\").replace("\n", "\\n")
    return text.replace('"', '\\"') if quotes else text


def series() -> Iterator[Counter | Gauge]:
    """Yield both metrics. Without /proc, the memory has no sample."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    cpu = Counter(CPU, "User and system CPU time, including that of workers.", per_unit=_US_PER_S)
    cpu.add(count=round((usage.ru_utime + usage.ru_stime) * _US_PER_S))
    memory = Gauge(MEMORY, "Resident memory, including that of workers.")
    with contextlib.suppress(OSError):
        memory.set(int(_PAGES.read_bytes().split()[1]) * resource.getpagesize())
    yield from (cpu, memory)
