"""The figures about the gate in a report, and the parts that they name."""

import pytest

from sidecar.core.decision import faults, report_counters
from sidecar.core.decision.report_counters import GateFigures, Traffic
from tests.support import builders

FULL = GateFigures(
    silent_after_ms=1500, recent=Traffic(9, 2), recent_ms=700, clock_ahead_ms=-3000,
    wrong_clocks=("ab",), is_clock_wrong=True, failing_peers=("r1", "r2"),
    silent_authorities=("cd",), late_sinks=("siem",), workers=4, failing_workers=1,
    has_follower=False,
)  # fmt: skip


@pytest.mark.parametrize("figures", [FULL, GateFigures(), GateFigures(clock_ahead_ms=0)])
def test_figures_survive_a_signed_report(figures: GateFigures) -> None:
    report = builders.make_report(counters=report_counters.encode(figures))
    assert report_counters.decode(report.body.counters) == figures


def test_no_name_makes_a_report_invalid_or_too_long() -> None:
    names = tuple(f"{number} Zürich/{'x' * 80}" for number in range(500))
    figures = GateFigures(
        failing_peers=names, late_sinks=names, silent_authorities=names, wrong_clocks=names
    )
    counters = builders.make_report(counters=report_counters.encode(figures)).body.counters
    assert report_counters.decode(counters).failing_peers[0].startswith("0-z-rich-x")


def test_error_responses_count_as_denials_and_probes_as_no_requests() -> None:
    counters = {"ok": 5, "cut": 1, "denied": 2, "upstream-error": 1, "exempt": 99, "mirrored": 99}
    assert report_counters.total_traffic(counters) == Traffic(9, 3)


@pytest.mark.parametrize(
    ("codes", "figures", "parts"),
    [
        (["EG703"], GateFigures(), ["disk"]),
        (["EG703"], GateFigures(late_sinks=("siem",)), ["sink siem"]),
        (["EG105"], GateFigures(wrong_clocks=("ab",), is_clock_wrong=True), ["clock"]),
        ([], GateFigures(wrong_clocks=("ab",)), ["clock of authority ab"]),
        (["EG102"], GateFigures(silent_authorities=("cd",)), ["authority cd"]),
        (["EG904"], GateFigures(workers=2, failing_workers=2), []),
    ],
)
def test_the_part_at_fault_is_named(
    codes: list[str], figures: GateFigures, parts: list[str]
) -> None:
    assert faults.name_faults(codes, figures) == parts
