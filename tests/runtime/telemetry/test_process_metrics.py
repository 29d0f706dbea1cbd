"""CPU time and memory are those of the process, and are summed over workers."""

import math
import os
import time
from types import SimpleNamespace

import prometheus_client
import pytest

from benchmarks.usage import rss_mib
from sidecar.runtime.telemetry import aggregation, process_metrics
from sidecar.runtime.telemetry.series import Counter, Gauge, Histogram


def value(series):
    return series.family().samples[0].value


def test_the_values_are_in_seconds_and_bytes():
    cpu, memory = map(value, process_metrics.series())
    assert cpu == pytest.approx(time.process_time(), abs=0.5)
    assert memory / 2**20 == pytest.approx(rss_mib(os.getpid()), rel=0.05)


def test_a_worker_that_has_ended_counts_for_the_cpu_time_but_not_for_the_memory():
    own = list(process_metrics.series())
    worker = aggregation.read_figures(own)
    others = [worker, aggregation.add_ended_process(aggregation.Figures(), worker)]
    factors = [value(aggregation.aggregate(one, others)) / value(one) for one in own]
    assert factors == pytest.approx([3, 2])


class Awkward(process_metrics.ProcessMetrics):
    """Metrics of each type, with all characters and numbers that have a special form."""

    def collect(self):
        counter = Counter("a_total", 'A "b" \\ c\nd.', "z", "y")
        counter.add('"\\\n', "ä{},=", count=3)
        gauge = Gauge("b", "B.", "n")
        for number in (0, -1.5, 1e-9, 1e22, math.inf, -math.inf, math.nan):
            gauge.set(number, str(number))
        histogram = Histogram("c_seconds", "C.", (1000, 10**9))
        histogram.observe(5000)
        return (one.family() for one in (counter, gauge, Gauge("empty", "E."), histogram))


def as_the_reference_writes(accept):
    families = []
    for metric in Awkward().collect():
        families.append(prometheus_client.Metric(metric.name, metric.documentation, metric.type))
        for sample in metric.samples:
            families[-1].add_sample(sample.name, sample.labels, sample.value)
    encode, content_type = prometheus_client.exposition.choose_encoder(accept)
    return encode(SimpleNamespace(collect=lambda: families)), content_type


@pytest.mark.parametrize(
    "accept",
    [
        "",
        "*/*",
        "text/plain;version=0.0.4;q=1,*/*;q=0.1",
        "text/plain; version=1.0.0; escaping=unknown",
        "application/openmetrics-text",
        "application/openmetrics-text;version=0.0.1,text/plain;version=0.0.4;q=0.5",
        "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,*/*;q=0.2",
        "application/vnd.google.protobuf;encoding=delimited,application/openmetrics-text;version=1.0.0",
    ],
)
def test_format_and_text_are_those_of_the_prometheus_client(accept):
    assert Awkward().render(accept) == as_the_reference_writes(accept)
