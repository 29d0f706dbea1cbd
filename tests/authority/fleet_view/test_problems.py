"""Whom the fleet view names as the cause."""

from typing import Any

from sidecar.authority.fleet_view.instances import Instance
from sidecar.authority.fleet_view.problems import list_problems
from sidecar.core.decision import report_counters
from sidecar.core.decision.report_counters import GateFigures
from tests.cli.fleet_status.test_live_fleet import instance
from tests.core.lease.test_authority_watch import ONE, Reads


def sidecar(number: int, *reasons: str, **figures: Any) -> Instance:
    state, counters = (
        "contained" if reasons else "running",
        report_counters.encode(GateFigures(**figures)),
    )
    return instance(number=number, state=state, reasons=reasons, counters=counters)


def skewed(number: int) -> Instance:
    return sidecar(number, clock_ahead_ms=3000, wrong_clocks=(ONE,), is_clock_wrong=True)


def problems(*instances: Instance, authority_ahead_ms: int = 0) -> list[str]:
    reads = Reads()
    reads.run(2000, signing=(1,), ahead_ms={1: authority_ahead_ms})
    return [line.partition("; s")[0] for line in list_problems(instances, reads.watch)]


def test_a_working_fleet_has_no_problem() -> None:
    assert problems(sidecar(1, clock_ahead_ms=3), sidecar(2)) == []


def test_the_clock_that_differs_from_most_others_is_named() -> None:
    own = f"the clock of {skewed(1).name} is 3.0 s ahead of that of the authority"
    assert problems(skewed(1)) == [own]
    assert problems(skewed(1), sidecar(2, clock_ahead_ms=0)) == [own]
    text = f"the clock of authority {ONE} is 3.0 s behind the clocks of"
    assert problems(skewed(1), skewed(2)) == [f"{text} 2 of 2 sidecars"]
    assert problems(skewed(1), authority_ahead_ms=-3000) == [
        f"{text} 1 of 1 sidecars and of this machine"
    ]


def test_a_peer_is_named_with_the_sidecars_for_which_it_fails() -> None:
    one, two = sidecar(1, failing_peers=("r2", "r3")), sidecar(2, failing_peers=("r2",))
    assert [line.partition(";")[0] for line in problems(one, two)] == [
        "peer r2 fails for all sidecars", f"peer r3 fails for {one.name}",
    ]  # fmt: skip


def test_closed_gates_are_grouped_by_the_reason_that_says_most() -> None:
    one, two = sidecar(1, "EG102", "EG702"), sidecar(2, "EG102", "EG702")
    assert problems(one, two) == [
        f"{one.name}, {two.name} deny requests with EG702 (Audit log cannot be written); "
        "at fault: disk"
    ]


def test_a_silent_sidecar_is_a_problem_unless_it_was_shut_down() -> None:
    assert problems(instance(5000))[0].startswith(f"no new report from {instance().name}")
    assert problems(instance(5000, state="draining", reasons=("EG904",))) == []


def test_a_missing_worker_is_named_although_the_others_serve() -> None:
    (line,) = problems(sidecar(1, workers=4, failing_workers=1))
    assert "serves without 1 of 4 workers" in line
