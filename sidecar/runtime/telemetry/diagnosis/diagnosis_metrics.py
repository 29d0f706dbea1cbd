"""The metrics about the authorities, the clock and the holds of a sidecar."""

from collections.abc import Iterator

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.lease.authority_watch import AuthorityState, AuthorityWatch
from sidecar.runtime.telemetry.series import Gauge

_MS_PER_S = 1000


def series(watch: AuthorityWatch, snapshot: Snapshot) -> Iterator[Gauge]:
    """Yield the metrics. They are made anew, so a removed key or a lifted hold leaves no sample."""
    hold = Gauge(
        "epochgate_gate_hold",
        "1 for each reason that holds the gate of the sidecar, or of one of its workers, closed. "
        "The series ends with the hold.",
        "reason",
    )
    for item in snapshot.holds:
        hold.set(1, item.reason.code)
    yield hold
    yield from _authority_series(watch)
    yield from _clock_series(watch)


def _authority_series(watch: AuthorityWatch) -> Iterator[Gauge]:
    up = Gauge(
        "epochgate_authority_up",
        "1 while new beats of this authority arrive, 0 while it is silent. There is no series "
        "while too few peers answer. The label is the beginning of the ID of the beat key.",
        "authority",
    )
    required = Gauge(
        "epochgate_authorities_required",
        "Number of authorities that must sign beats before the sidecar gets a lease.",
    )
    for authority in watch.authorities:
        if authority.state in (AuthorityState.UP, AuthorityState.SILENT):
            up.set(int(authority.state is AuthorityState.UP), authority.name)
    if watch.latest is not None:
        required.set(watch.latest.threshold)
    yield from (up, required)


def _clock_series(watch: AuthorityWatch) -> Iterator[Gauge]:
    offset = Gauge(
        "epochgate_clock_offset_seconds",
        "How far the clock of the sidecar is ahead of the authority whose clock is closest. The "
        "value is negative if the sidecar is behind.",
    )
    offsets = Gauge(
        "epochgate_authority_clock_offset_seconds",
        "How far the clock of the sidecar is ahead of the clock of this authority.",
        "authority",
    )
    limit = Gauge(
        "epochgate_clock_offset_limit_seconds",
        "Largest difference between two clocks that leases permit. There is no series with "
        "`sync.freshness: nonce`.",
    )
    closest = watch.closest
    for authority in watch.authorities:
        if authority.ahead_ms is not None:
            offsets.set(authority.ahead_ms / _MS_PER_S, authority.name)
            if authority is closest:
                offset.set(authority.ahead_ms / _MS_PER_S)
    if watch.offset_limit_ms is not None:
        limit.set(watch.offset_limit_ms / _MS_PER_S)
    yield from (offset, offsets, limit)
