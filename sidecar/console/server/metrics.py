"""All metrics of a console. The figures are read at each scrape."""

from collections.abc import Callable, Iterator, Mapping

from sidecar.console.peers import PeerWatcher
from sidecar.runtime.telemetry import process_metrics
from sidecar.runtime.telemetry.series import INVALID_REQUESTS, Counter, Gauge, Metric

_PREFIX = "epochgate_console_"


class ConsoleMetrics:
    """All metrics of one console.

    Args:
        peers: The watcher of the peers.
        streams: Returns the number of open streams.
        refused: Number of refused requests by reason.
    """

    def __init__(
        self, peers: PeerWatcher, streams: Callable[[], int], refused: Mapping[str, int]
    ) -> None:
        self._peers, self._streams, self._refused = peers, streams, refused

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics with their present values."""
        answering = sum(status.is_up for status in self._peers.statuses)
        for name, about, value in (
            ("peers_up", "Number of peers that answer the console.", answering),
            ("has_quorum", "1 if a read quorum of peers answers.", int(self._peers.has_quorum)),
            ("streams", "Number of open streams of events.", self._streams()),
        ):
            gauge = Gauge(_PREFIX + name, about)
            gauge.set(value)
            yield gauge.family()
        refused = Counter(f"{_PREFIX}refused_requests_total", "Refused requests.", "reason")
        for reason, count in self._refused.items():
            refused.add(reason, count=count)
        for series in (refused, INVALID_REQUESTS, *process_metrics.series()):
            yield series.family()
