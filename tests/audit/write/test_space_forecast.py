"""When a log will have used up its space."""

import pytest

from sidecar.audit.write.disk_usage import NEVER_S, FullSegment
from sidecar.audit.write.space_forecast import Growth, GrowthMeter, seconds_left

DAY_S, GB = 86_400, 10**9
GB_A_DAY = GB / DAY_S


def days_left(room_gb, others, *, denials=0, share_gb=0, ages=(), retention=30):
    """Rates are in GB a day. Each of the ages, in days, is that of a segment of 1 GB."""
    left_s = seconds_left(
        room_gb * GB, Growth(denials * GB_A_DAY, others * GB_A_DAY), share_gb * GB,
        [FullSegment(-age * DAY_S, GB) for age in ages], retention_s=retention * DAY_S, wall_s=0,
    )  # fmt: skip
    return None if left_s == NEVER_S else round(left_s / DAY_S)


@pytest.mark.parametrize(
    ("room_gb", "others", "options", "days"),
    [
        (8, 1, {}, 8),
        (0, 0, {}, 0),
        (8, 0, {}, None),
        (8, 0.2, {}, None),  # the retention removes records first
        (8, 0.2, {"retention": 0}, 41),
        (8, 0, {"denials": 100, "share_gb": 2}, None),
        (8, 1, {"denials": 100, "share_gb": 2}, 6),
        (8, 0.9, {"denials": 0.1, "share_gb": 2}, 8),
        (2, 0.2, {"ages": (29, 24, 19, 14, 9, 4)}, None),  # old records go as fast as new ones come
        (2, 0.2, {"ages": (3, 3, 3, 2, 2, 2)}, 10),  # those of a peak stay too long
        (2, 0.2, {"ages": (45, 40, 35, 30, 25, 0)}, 10),  # something keeps the pruner from working
    ],
)
def test_the_time_follows_from_rate_share_and_retention(room_gb, others, options, days):
    assert days_left(room_gb, others, **options) == days


def test_the_records_of_a_start_and_one_request_are_no_high_rate():
    meter = GrowthMeter()
    meter.update(0, 5000, 0, 5000)
    assert meter.update(0.1, 42_000, 0, 41_000) == Growth(0, 100 + 10)


def test_the_rate_follows_a_change_within_ten_minutes():
    meter, total = GrowthMeter(), 0
    for second in range(7200):
        total += 9000 if second < 6590 else 1000
        growth = meter.update(second, total, total // 4, 0)
    assert growth == Growth(250, 750)
