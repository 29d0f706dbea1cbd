"""The statistics find a real difference, and rarely report one that does not exist."""

import itertools
import random
from dataclasses import astuple, replace

import pytest

from sidecar.cli.bench import table
from sidecar.deployment.bench.client import Usage
from sidecar.deployment.bench.comparison import CPU_ROW, PAIRS_MIN, compare
from sidecar.deployment.bench.estimates import estimate
from sidecar.deployment.bench.load import Schedule, Timing, Turn


def test_the_estimate_is_that_of_the_example_of_r():
    """wilcox.test(x, y, paired = TRUE, conf.int = TRUE), data of Hollander and Wolfe (1973)."""
    x = (1.83, 0.50, 1.62, 2.48, 1.68, 1.88, 1.55, 3.06, 1.30)
    y = (0.878, 0.647, 0.598, 2.05, 1.06, 1.29, 1.06, 3.14, 1.29)
    found = estimate([a - b for a, b in zip(x, y, strict=True)], 0.05)
    assert astuple(found) == pytest.approx((0.46, 0.010, 0.786))


def test_the_interval_misses_zero_for_just_under_five_percent_of_all_signs():
    choices = itertools.product(*((-(2**n), 2**n) for n in range(10)))
    assert sum(estimate(signs, 0.05).excludes_zero for signs in choices) == 50  # of 1024
    assert estimate([1, 2, 3, 4, 5], 0.05) is None


def turn(chance, delay_ms=0, usage=(None, None), observed_ms=1000):
    requests = []
    for _ in range(5):
        steps = [delay_ms + chance.gauss(50, 0.3), *(chance.gauss(20, 0.3) for _ in range(4))]
        times = list(itertools.accumulate(steps))
        requests.append(Timing(0, 0, 1, times, times[-1]))
    return Turn(requests, chance.gauss(1000, 1), observed_ms, usage)


def rounded(found, step_ms):
    """Return a turn as a coarse clock would have measured it, so that many values are equal."""
    requests = []
    for request in found.requests:
        times = [round(one / step_ms) * step_ms for one in request.tokens_ms]
        requests.append(replace(request, tokens_ms=times, total_ms=times[-1]))
    return replace(found, requests=requests, busy_ms=round(found.busy_ms / step_ms) * step_ms)


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("step_ms", "second_ms"),
    [(0.25, 0), (0.001, 3)],
    ids=["coarse clock", "the second turn is slower"],
)
def test_equal_sides_show_a_difference_for_at_most_five_percent_of_all_orders(step_ms, second_ms):
    """Chance decides which side gets which turn of a pair, so this share is the exact risk."""
    chance = random.Random(1)
    pairs = [
        [rounded(turn(chance, delay_ms), step_ms) for delay_ms in (0, second_ms)]
        for _ in range(PAIRS_MIN)
    ]
    runs = [compare(one, 5) for one in itertools.product(*((two, two[::-1]) for two in pairs))]
    assert {len(run.rows) for run in runs} == {6}
    false = sum(any(row.added.excludes_zero for row in run.rows) for run in runs)
    assert 0 < false <= 0.05 * len(runs)


def test_one_stalled_turn_does_not_move_the_estimate():
    chance = random.Random(1)
    pairs = [(turn(chance), turn(chance, delay)) for delay in (*[1] * 11, 900)]
    result = compare(pairs, 5)
    assert result.rows[0].added.value == pytest.approx(1, abs=0.2)
    assert ["no difference" in line for line in table.lines(result)[1:4]] == [False, False, True]


@pytest.mark.parametrize(("pairs", "rows"), [(PAIRS_MIN, 7), (40, 9)])
def test_the_idle_cpu_time_is_not_counted_for_requests(pairs, rows):
    chance = random.Random(1)
    direct = turn(chance, usage=(Usage(30 + 5 * 2, None), Usage(30, 1)))
    gated = turn(chance, usage=(Usage(60, None), Usage(60 + 5 * 3, 2)), observed_ms=2000)
    result = compare([(direct, gated)] * pairs, 5)
    assert astuple(result.cost) == ((3, 3, 3), 30, 2)
    assert (len(result.rows), result.rows[-1].name, result.rows[-1].added.value) == (
        rows,
        CPU_ROW,
        1,
    )


@pytest.mark.parametrize("rate", [0.05, 0.3, 10])
def test_a_turn_keeps_the_rate(rate):
    schedule = Schedule(rate, 12, 5000)
    assert 1000 * len(schedule.arrivals_ms()) / schedule.span_ms == pytest.approx(rate)
