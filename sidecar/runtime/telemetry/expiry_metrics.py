"""The metrics about what expires, which are the same in sidecars and authorities."""

from collections.abc import Callable, Iterator, Sequence

from sidecar.core.expiry import Expiry
from sidecar.runtime.telemetry.series import Gauge

_MS_PER_S = 1000

Source = Callable[[], Sequence[Expiry]]  # returns the current list


def series(entries: Sequence[Expiry]) -> Iterator[Gauge]:
    """Yield the metrics of a list. They are made anew, so a replaced entry leaves no sample."""
    labels = ("kind", "name")
    ends = Gauge(
        "epochgate_expiry_timestamp_seconds",
        "Time at which the epoch, the trust document, a key or a certificate expires.",
        *labels,
    )
    warns = Gauge(
        "epochgate_expiry_warning_timestamp_seconds",
        "Time of the first warning about this expiry.",
        *labels,
    )
    required = Gauge(
        "epochgate_expiry_required",
        "0 for a key that other keys of its role can replace, otherwise 1.",
        *labels,
    )
    for entry in entries:
        ends.set(entry.not_after / _MS_PER_S, entry.kind.value, entry.name)
        warns.set(entry.warn_at / _MS_PER_S, entry.kind.value, entry.name)
        required.set(int(entry.required), entry.kind.value, entry.name)
    yield from (ends, warns, required)
