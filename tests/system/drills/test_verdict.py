"""The figures of a drill follow from its requests, and each limit is enforced."""

import pytest

from tests.system.drills.harness.load import PERIOD_S, Request
from tests.system.drills.harness.verdict import Outage, combine, judge

OUTAGE = Outage(began=1, closed_from=2, closed_until=4, repaired=5, ended=20)


def requests(denied_from=0, denied_until=0):
    """Return the requests of 30 seconds; the decision ID of each is its number."""
    times = [number * PERIOD_S for number in range(600)]
    return [
        Request(sent, sent + 0.001, "EG102" * (denied_from <= sent < denied_until), str(number))
        for number, sent in enumerate(times)
    ]


def test_a_sidecar_that_serves_every_request_passes():
    figures = judge("a", requests(), [], set())
    assert (figures.requests, figures.denied_s, figures.problems) == (600, 0, [])
    assert figures.after_command_s is None


def test_a_single_denial_without_an_outage_fails():
    figures = judge("a", requests(3, 3.01), [], set())
    assert figures.problems == ["a denied requests that it had to serve: 1 x EG102"]


def test_the_time_in_which_the_gate_had_to_be_closed_is_counted_apart():
    figures = judge("a", requests(2, 7), [OUTAGE], set())
    seconds = (figures.closed_s, figures.denied_s, figures.after_command_s)
    assert seconds == pytest.approx((2, 3, 2), abs=PERIOD_S)
    assert figures.problems == []


def test_denials_for_more_than_five_seconds_after_the_command_fail():
    assert judge("a", requests(2, 10), [OUTAGE], set()).problems == []
    problems = judge("a", requests(2, 10.12), [OUTAGE], set()).problems
    assert problems == ["a still denied 5.1 s after the command"]


@pytest.mark.parametrize("moment", [0.5, 25])
def test_an_outage_excuses_no_denial_before_or_after_it(moment):
    all_requests = [*requests(2, 6), Request(moment, moment, "EG801")]
    assert "1 x EG801" in judge("a", all_requests, [OUTAGE], set()).problems[0]


def test_a_request_that_was_served_while_the_gate_had_to_be_closed_fails():
    figures = judge("a", requests(2, 3.88), [OUTAGE], set())
    assert figures.problems == ["a forwarded 2 requests while it had to be closed"]


def test_a_denied_request_that_reached_the_upstream_while_the_gate_had_to_be_closed_fails():
    assert judge("a", requests(2, 6), [OUTAGE], {"0", "60"}).leaked == 1


def test_the_request_that_was_cut_when_the_gate_closed_may_have_reached_the_upstream():
    assert judge("a", requests(2, 6), [OUTAGE], {"40"}).leaked == 0
    assert judge("a", requests(2, 6), [OUTAGE], {"41"}).leaked == 1


def test_a_request_that_hangs_counts_with_its_whole_duration():
    assert judge("a", [Request(5, 8, "no response")], [OUTAGE], set()).denied_s == 3


def test_the_figures_of_a_fleet_are_those_of_the_sidecar_that_denied_longest():
    both = [judge("a", requests(), [], set()), judge("b", requests(3, 12), [OUTAGE], set())]
    figures = combine(both)
    assert (figures.requests, figures.denied_s) == (1200, both[1].denied_s)
    assert (figures.leaked, figures.problems) == (20, both[1].problems)
