"""What `status` and `check` say about the time that an audit log has left."""

import pytest

from sidecar.audit.write.disk_usage import NEVER_S
from sidecar.cli.output import audit_space
from sidecar.gate.recording.audit_log import add_states

FIGURES = {
    "budget_left_s": 9 * 86_400, "growth_bytes_per_s": 11_000, "prunes_at_budget": 0,
    "disk_limited_logs": 0,
}  # fmt: skip


@pytest.mark.parametrize(
    ("changes", "says", "closes_soon"),
    [
        ({}, "11.0 KB/s, the audit log will use up its budget in 9 days; the gate then", True),
        ({"disk_limited_logs": 2}, "its disk in 9 days; the gate then closes (EG702)", True),
        ({"budget_left_s": 90 * 86_400}, "in 90 days; the gate then closes (EG708)", False),
        ({"prunes_at_budget": 1}, "in 9 days; the sidecar deletes the oldest records", False),
        ({"budget_left_s": NEVER_S}, "will not use up its budget", False),
        ({"budget_left_s": 0}, "has used up its budget", True),
    ],
)
def test_the_forecast_names_the_time_and_what_happens_then(changes, says, closes_soon):
    forecast = audit_space.read_forecast(FIGURES | changes)
    assert (says in forecast.text, forecast.closes_soon) == (True, closes_soon)


def test_a_sidecar_of_an_earlier_release_has_no_forecast():
    assert audit_space.read_forecast({"disk_bytes": 1}) is None


def test_the_worker_with_the_least_time_counts():
    idle = FIGURES | {"budget_left_s": NEVER_S, "growth_bytes_per_s": 0, "prunes_at_budget": 1}
    assert add_states(add_states(idle, FIGURES), {}) == FIGURES
