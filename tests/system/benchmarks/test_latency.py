"""When `make latency` fails, and how results of `epochgate bench` are shown."""

import pytest

from benchmarks import figures, latency, own_server, report
from sidecar.deployment.bench.comparison import CPU_ROW, Comparison, Row
from sidecar.deployment.bench.estimates import Estimate

FIRST, BETWEEN = latency.LIMITS_MS


def result(worse=None, value=0.6, low=0.1):
    rows = [
        Row(name, 2, 2, Estimate(value, low, 9) if name == worse else Estimate(0, -1, 1), [])
        for name in (FIRST, BETWEEN, CPU_ROW)
    ]
    return Comparison(20, rows, 1, (1, 1), None)


@pytest.mark.parametrize(
    ("run", "found"),
    [
        (result(FIRST, value=0.5), set()),
        (result(FIRST, low=-0.1), set()),
        (result(BETWEEN), {BETWEEN}),
        (result(CPU_ROW, value=0.19), set()),
        (result(CPU_ROW, value=0.21), {CPU_ROW}),
    ],
)
def test_a_regression_is_large_and_certain(run, found):
    assert latency.regressions(run) == found


def test_the_page_shows_the_stored_results_and_the_plot_has_a_dot_for_each_pair():
    documents = own_server.read(figures.RESULTS)
    assert all(own_server.section(one) in report.PAGE.read_text() for one in documents)
    differences, *_ = own_server.plot(documents).panels[0].rows["first token, p50"]
    assert len(differences) == documents[0]["pairs"]
