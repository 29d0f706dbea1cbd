"""What a sidecar adds to its reports.

`tests/system/integration/test_fleet_view.py` has the real holds.
"""

from sidecar.core.decision import report_counters
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.reason import Reason
from sidecar.gate.status.gate_report import GateReport, WorkerFaults
from sidecar.runtime.config.sections import Sync
from tests.runtime.telemetry.test_observer import World
from tests.support.builders import now


def no_details():
    return {}, None


def test_an_open_gate_that_can_record_no_request_is_reported_as_held() -> None:
    world, times = World(), iter(range(0, 10_000, 250))
    sync = Sync((), 2, 4000, 500, 2000)
    gate_report = GateReport(sync, Gate(), world.metrics, world.observer, lambda: now(next(times)))

    def reported(*ends: tuple[str, Reason | None]) -> list[str]:
        for outcome, reason in ends:
            world.observer.on_request_end(outcome, reason, 0, 0, 0, 0)
        status = gate_report.status(WorkerFaults(), (), no_details)
        return [hold.reason.code for hold in status.holds]

    unrecorded = ("deny", Reason.AUDIT_UNWRITABLE)
    assert reported(("deny", Reason.POLICY_DENY)) == []
    assert reported(unrecorded) == ["EG702"]
    assert reported() == []
    assert reported(unrecorded, ("permit", None)) == []


def test_a_sidecar_that_polls_rarely_says_when_it_is_silent() -> None:
    world, sync = World(), Sync((), 2, 60_000, 500, 2000, poll_ms=5000)
    gate_report = GateReport(sync, Gate(), world.metrics, world.observer, now)
    assert (
        report_counters.decode(gate_report.counters(WorkerFaults(), ())).silent_after_ms == 10_300
    )


def test_the_status_stays_the_same_object_until_something_changes() -> None:
    world, gate = World(), Gate()
    gate_report = GateReport(Sync((), 2, 4000, 500, 2000), gate, world.metrics, world.observer, now)
    workers, late_sinks = [WorkerFaults()], []

    def status():
        return gate_report.status(workers[-1], list(late_sinks), no_details)

    for change in (
        lambda: world.observer.on_request_end("permit", None, 200, 0, 0, 0),
        lambda: world.observer.on_round_end({"a": "timeout"}, "agreed", 1),
        lambda: gate.place_hold(Hold(Reason.DRAINING, HoldKind.PASSING)),
        lambda: late_sinks.append("copy"),
        lambda: workers.append(WorkerFaults((), 2, 1)),
    ):
        before = status()
        assert status() is before
        change()
        assert status() != before
    assert status().traffic == report_counters.Traffic(1, 0)
    assert gate_report.counters(workers[-1], late_sinks)["ok"] == 1
