"""CPU time and memory are those of the process, and are summed over workers."""

import os
import time

import pytest

from benchmarks.usage import rss_mib
from sidecar.runtime.telemetry import aggregation, process_metrics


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
