"""Adds up the metrics of several processes of one sidecar.

* Most metrics are summed. Those of the follower (state, lease, peers, rounds) come from the one
  process that runs it.
* Counters never decrease: the last values of a process that has ended still count. Events after its
  last report, less than a second before the end, are missing.
* Audit logs outlive their processes, so the next writer's figures for a log replace the last ones.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

import msgspec

from sidecar.runtime.telemetry.series import Counter, Gauge, Histogram

Series = Counter | Gauge | Histogram
_Labelled = list[tuple[tuple[str, ...], float]]

# Figures of an audit log. They stay true after its writer has ended, until another one reports
# them.
LOG_SERIES = frozenset(
    {
        "epochgate_audit_records_total",
        "epochgate_audit_chain_size",
        "epochgate_audit_disk_bytes",
        "epochgate_audit_disk_budget_bytes",
        "epochgate_audit_budget_used_ratio",
        "epochgate_audit_low_space_logs",
        "epochgate_audit_pruned_records",
    }
)
# The minimum counts here, because it shows if any log has no recent checkpoint, or little time.
MINIMUM_SERIES = frozenset(
    {
        "epochgate_audit_last_checkpoint_timestamp_seconds",
        "epochgate_audit_budget_left_seconds",
        "epochgate_audit_prunes_at_budget",
    }
)
# Each log has a budget of its own, so the fullest log counts.
MAXIMUM_SERIES = frozenset({"epochgate_audit_budget_used_ratio"})
# Prefixes of the metrics that come from the process with the follower.
_FOLLOWER = (
    "epochgate_build_info",
    "epochgate_gate_state",
    "epochgate_lease_",
    "epochgate_epoch_",
    "epochgate_beat_",
    "epochgate_halts_",
    "epochgate_trust_",
    "epochgate_policy_",
    "epochgate_peer_",
    "epochgate_round",
    "epochgate_quorum_",
    "epochgate_validation",
    "epochgate_worker",
    "epochgate_integrity_",
    "epochgate_sink_",
    "epochgate_expiry_",
    "epochgate_gate_hold",
    "epochgate_authorit",
    "epochgate_clock_",
)


class Figures(msgspec.Struct, frozen=True):
    """The values of all metrics of one process, by name.

    Attributes:
        counters: For each name, the label values and their counts.
        gauges: For each name, the label values and their values.
        histograms: For each name, the counts by bound, and the sum in nanoseconds.
    """

    counters: dict[str, _Labelled] = {}
    gauges: dict[str, _Labelled] = {}
    histograms: dict[str, tuple[list[int], int]] = {}


def read_figures(series: Iterable[Series]) -> Figures:
    """Return the current values, without those of the follower."""
    counters: dict[str, _Labelled] = {}
    gauges: dict[str, _Labelled] = {}
    histograms: dict[str, tuple[list[int], int]] = {}
    for item in series:
        if item.name.startswith(_FOLLOWER):
            continue
        match item:
            case Counter():
                counters[item.name] = list(item.values.items())
            case Gauge():
                gauges[item.name] = list(item.values.items())
            case Histogram():
                histograms[item.name] = (list(item.counts), item.sum_ns)
    return Figures(counters, gauges, histograms)


def aggregate(own: Series, others: Sequence[Figures]) -> Series:
    """Return a metric with the values of several processes."""
    if isinstance(own, Histogram):
        return _add_histograms(own, [figures.histograms.get(own.name) for figures in others])
    values = [
        (figures.counters if isinstance(own, Counter) else figures.gauges).get(own.name, [])
        for figures in others
    ]
    if isinstance(own, Counter):
        counter = Counter(own.name, own.about, *own.labels, per_unit=own.per_unit)
        counter.values = {key: int(value) for key, value in _sum(own.values, values).items()}
        return counter
    gauge = Gauge(own.name, own.about, *own.labels)
    if own.name in MINIMUM_SERIES | MAXIMUM_SERIES:
        gauge.values = _extreme(min if own.name in MINIMUM_SERIES else max, own.values, values)
    else:
        gauge.values = _sum(own.values, values)
    return gauge


def add_ended_process(kept: Figures, last: Figures) -> Figures:
    """Return the figures of all processes that have ended.

    Args:
        kept: The figures of those that had ended before.
        last: The last figures of the one that has just ended.
    """
    counters = {
        name: list(_sum(dict(kept.counters.get(name, [])), [values]).items())
        for name, values in last.counters.items()
        if name not in LOG_SERIES
    }
    histograms = {}
    for name, (counts, sum_ns) in last.histograms.items():
        before, before_ns = kept.histograms.get(name, ([0] * len(counts), 0))
        total = [one + other for one, other in zip(before, counts, strict=True)]
        histograms[name] = (total, before_ns + sum_ns)
    return Figures(counters, {}, histograms)


def select_log_figures(last: Figures) -> Figures:
    """Return the figures of the audit log from the last figures of a process that has ended."""
    return Figures(
        {name: values for name, values in last.counters.items() if name in LOG_SERIES},
        {
            name: values
            for name, values in last.gauges.items()
            if name in LOG_SERIES | MINIMUM_SERIES
        },
    )


def _add_histograms(own: Histogram, others: Iterable[tuple[list[int], int] | None]) -> Histogram:
    total = Histogram(own.name, own.about, own.bounds_ns)
    total.counts, total.sum_ns = list(own.counts), own.sum_ns
    for other in others:
        if other is not None and len(other[0]) == len(total.counts):
            total.counts = [a + b for a, b in zip(total.counts, other[0], strict=True)]
            total.sum_ns += other[1]
    return total


def _sum(
    own: Mapping[tuple[str, ...], float], others: Iterable[_Labelled]
) -> dict[tuple[str, ...], float]:
    total = dict(own)
    for values in others:
        for key, value in values:
            total[key] = total.get(key, 0) + value
    return total


def _extreme(
    choose: Callable[[float, float], float],
    own: Mapping[tuple[str, ...], float],
    others: Iterable[_Labelled],
) -> dict[tuple[str, ...], float]:
    chosen = dict(own)
    for values in others:
        for key, value in values:
            chosen[key] = choose(chosen.get(key, value), value)
    return chosen
