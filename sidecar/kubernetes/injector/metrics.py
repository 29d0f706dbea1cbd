"""The metrics of the injector."""

from collections.abc import Iterator

from sidecar.runtime.telemetry import process_metrics
from sidecar.runtime.telemetry.series import (
    INVALID_REQUESTS,
    Buckets,
    Counter,
    Gauge,
    Histogram,
    Metric,
)

RESULTS = ("injected", "unchanged", "refused", "invalid", "overloaded")


class InjectorMetrics:
    """All metrics of one injector."""

    def __init__(self) -> None:
        self.reviews = Counter(
            "epochgate_injector_reviews_total",
            f"Admission requests by result: {', '.join(RESULTS)}.",
            "result",
        )
        for result in RESULTS:
            self.reviews.start(result)
        self.duration = Histogram(
            "epochgate_injector_review_duration_seconds",
            "Time from the head of an admission request to its response.",
            Buckets.ROUND_NS,
        )

    def series(self) -> Iterator[Counter | Gauge | Histogram]:
        """Yield each metric."""
        yield from (self.reviews, self.duration, INVALID_REQUESTS, *process_metrics.series())

    def collect(self) -> Iterator[Metric]:
        """Yield the current samples."""
        return (series.family() for series in self.series())
