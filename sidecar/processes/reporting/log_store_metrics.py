"""All metrics of a log store. The figures are read from the store at each scrape."""

from collections.abc import Iterator, Mapping
from typing import Protocol

from prometheus_client.metrics_core import Metric

from sidecar.telemetry import process_metrics
from sidecar.telemetry.series import INVALID_REQUESTS, Counter, Gauge

_PREFIX = "epochgate_log_store_"


class Figures(Protocol):
    """The figures of a log store that become metrics."""

    records: int
    logs: int
    used_bytes: int
    deleted_bytes: int
    set_aside: int

    @property
    def free_bytes(self) -> int:
        """How much more the budget and the volume can take."""


class LogStoreMetrics(process_metrics.ProcessMetrics):
    """All metrics of one log store.

    Args:
        figures: The figures of the store.
        refused: Number of refused requests by reason.
    """

    def __init__(self, figures: Figures, refused: Mapping[str, int]) -> None:
        self._figures = figures
        self._refused = refused

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics with their present values."""
        for series in (*self.series(), INVALID_REQUESTS, *process_metrics.series()):
            yield series.family()

    def series(self) -> Iterator[Counter | Gauge]:
        """Yield the series that only a log store has."""
        now = self._figures
        for name, about, value in (
            ("logs", "Number of logs in the store.", now.logs),
            ("used_bytes", "Space that the logs take.", now.used_bytes),
            ("free_bytes", "Space that is left in `diskBudget` and on the volume.", now.free_bytes),
        ):
            gauge = Gauge(_PREFIX + name, about)
            gauge.set(value)
            yield gauge
        for name, about, value in (
            ("records_total", "Records that were stored, without duplicates.", now.records),
            ("deleted_bytes_total", "Space that deleting old records freed.", now.deleted_bytes),
            ("set_aside_logs_total", "Logs that had a gap or were damaged.", now.set_aside),
        ):
            counter = Counter(_PREFIX + name, about)
            counter.add(count=value)
            yield counter
        refused = Counter(f"{_PREFIX}refused_batches_total", "Refused requests.", "reason")
        for reason, count in self._refused.items():
            refused.add(reason, count=count)
        yield refused
