import pytest

from sidecar.audit_report.period import Period


def test_adjacent_periods_share_no_moment_and_leave_none_out():
    earlier, later = Period(None, 10), Period(10, None)
    assert [(at in earlier, at in later) for at in (9, 10)] == [(True, False), (False, True)]


@pytest.mark.parametrize(
    ("first", "last", "expected"),
    [(0, 9, False), (0, 10, True), (19, 30, True), (20, 30, False), (0, None, True), (0, 30, True)],
)
def test_a_span_overlaps_if_one_of_its_moments_is_in_the_period(first, last, expected):
    assert Period(10, 20).overlaps(first, last) is expected
