"""Events of a sidecar become metrics and log lines."""

from dataclasses import replace
from typing import get_args

import pytest

from sidecar.core.decision.outcome import RESULT_OF, Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot
from sidecar.core.follower.events import Conflict, RoundEnded
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.halt import NO_HALTS, Scope
from sidecar.core.peers.fault import PeerProblem
from sidecar.core.reason import Reason
from sidecar.runtime.telemetry.metrics import Metrics
from sidecar.runtime.telemetry.observer import Observer
from tests.runtime.telemetry.test_logs import Lines
from tests.runtime.telemetry.test_metrics import Clock, running, scrape
from tests.support import builders


class World:
    """An observer with its metrics and its log."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.metrics = Metrics(self.clock, ["r1", "r2"])
        self.lines = Lines()
        self.observer = Observer(self.metrics, self.lines.log, self.clock)

    def events(self) -> list[str]:
        return [line["event"] for line in self.lines.read()]


@pytest.fixture
def world() -> World:
    return World()


def test_a_change_of_state_is_one_line_with_reason_and_causes(world: World) -> None:
    world.observer.on_snapshot(running(), builders.now())
    contained = Snapshot(
        no_lease_reason=Reason.QUORUM_LOST, faults=(Reason.BEAT_STALE, Reason.SIG_INVALID)
    )
    for ms in (100, 200, 300):
        world.observer.on_snapshot(contained, builders.now(ms))
    opened, closed = (line for line in world.lines.read() if line["event"] == "gate_state")
    assert (opened["from"], opened["to"], opened["level"]) == ("starting", "running", "info")
    assert opened["lease_ms"] == 3499
    assert (closed["to"], closed["reason"], closed["level"]) == ("contained", "EG801", "warning")
    assert closed["causes"] == ["EG103", "EG601"]
    found = scrape(world.metrics)
    assert found["epochgate_gate_state_changes_total", "starting", "running"] == 1
    assert found["epochgate_gate_state_changes_total", "running", "contained"] == 1


def test_the_same_snapshot_can_later_mean_another_state(world: World) -> None:
    snapshot = running()
    world.observer.on_snapshot(snapshot, builders.now())
    world.observer.on_snapshot(snapshot, builders.now(5000))
    last = world.lines.read()[-1]
    assert (last["to"], last["reason"]) == ("contained", "EG102")


def test_another_reason_in_the_same_state_is_logged_but_not_counted(world: World) -> None:
    world.observer.on_snapshot(Snapshot(no_lease_reason=Reason.QUORUM_LOST), builders.now())
    world.observer.on_snapshot(Snapshot(no_lease_reason=Reason.EPOCH_EXPIRED), builders.now())
    assert [line["reason"] for line in world.lines.read()] == ["EG801", "EG109"]
    found = scrape(world.metrics)
    assert ("epochgate_gate_state_changes_total", "contained", "contained") not in found


def test_a_new_epoch_is_logged_once(world: World) -> None:
    first = running()
    second = replace(first, epoch=builders.make_epoch(builders.make_trust(), first.epoch))
    for snapshot in (first, first, second):
        world.observer.on_snapshot(snapshot, builders.now())
    assert [line["seq"] for line in world.lines.read() if line["event"] == "epoch"] == [1, 2]


def test_a_sidecar_is_ready_after_its_first_lease_and_stays_ready(world: World) -> None:
    observer = world.observer
    assert observer.not_ready_reason() is Reason.STARTING
    observer.on_snapshot(Snapshot(no_lease_reason=Reason.QUORUM_LOST), builders.now())
    assert observer.not_ready_reason() is Reason.QUORUM_LOST
    observer.on_snapshot(running(), builders.now())
    assert observer.not_ready_reason() is None
    observer.on_snapshot(Snapshot(no_lease_reason=Reason.QUORUM_LOST), builders.now(1))
    assert observer.not_ready_reason() is None


def test_a_hold_before_the_first_lease_is_not_ready(world: World) -> None:
    held = replace(running()).with_holds(Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, "h"))
    world.observer.on_snapshot(held, builders.now())
    assert world.observer.not_ready_reason() is Reason.HALT_GLOBAL
    assert world.lines.read()[0]["evidence"] == ["h"]


@pytest.mark.parametrize(
    ("outcome", "reason", "decision"),
    [
        ("permit", None, ("permit", "none")),
        ("exempt", None, ("exempt", "none")),
        ("deny", Reason.LEASE_EXPIRED, ("deny", "EG102")),
        ("deny", Reason.REQUEST_MALFORMED, None),
        ("abort", Reason.LEASE_EXPIRED, ("deny", "EG102")),
        ("cut", Reason.LEASE_EXPIRED, ("permit", "none")),
        ("late", Reason.LEASE_EXPIRED, ("permit", "none")),
        ("failed", Reason.UPSTREAM_TIMEOUT, ("permit", "none")),
        ("gone", None, ("permit", "none")),
    ],
)
def test_a_request_counts_once_with_its_decision(
    outcome: str, reason: Reason | None, decision: tuple[str, str] | None, world: World
) -> None:
    before = scrape(world.metrics)
    world.observer.on_request_end(outcome, reason, 200, 1_000_000, 0, 0)
    after = scrape(world.metrics)
    grown = {key for key in after if after[key] != before.get(key, 0) and "total" in key[0]}
    grown.discard(("process_cpu_seconds_total",))
    late = {("epochgate_late_writes_total",)} if outcome == "late" else set()
    decided = {("epochgate_decisions_total", *decision)} if decision is not None else set()
    assert grown == late | decided | {("epochgate_requests_total", RESULT_OF[outcome])}
    assert grown <= before.keys(), "every series was there at 0 before"
    assert after["epochgate_request_duration_seconds_count",] == 1
    assert after["epochgate_overhead_seconds_count",] == 0


@pytest.mark.parametrize(
    ("outcome", "decision"),
    [
        ("permit", ("observe", "EG204")),
        ("cut", ("observe", "EG204")),
        ("gone", ("observe", "EG204")),
        ("abort", ("deny", "EG102")),
    ],
)
def test_an_observed_denial_is_counted_only_as_observed(
    outcome: str, decision: tuple[str, str], world: World
) -> None:
    before = scrape(world.metrics)
    world.observer.on_request_end(
        outcome, Reason.LEASE_EXPIRED, 200, 1, 0, 0, observed=Reason.POLICY_DENY
    )
    after = scrape(world.metrics)
    name = "epochgate_decisions_total"
    grown = {key for key in after if key[0] == name and after[key] != before[key]}
    assert grown == {(name, *decision)}


def test_every_outcome_of_the_data_plane_is_counted() -> None:
    assert set(RESULT_OF) == set(get_args(Outcome))


def test_a_malformed_request_is_counted_by_its_reason(world: World) -> None:
    world.observer.on_malformed_request(Reason.REQUEST_MALFORMED)
    found = scrape(world.metrics)
    assert found["epochgate_http_parse_rejections_total", "EG001"] == 1


def test_a_cut_stream_is_counted_by_its_reason(world: World) -> None:
    world.observer.on_stream_cut(Reason.LEASE_EXPIRED)
    assert scrape(world.metrics)["epochgate_streams_cut_total", "EG102"] == 1


def test_requests_are_not_logged_but_bugs_and_late_writes_are(world: World) -> None:
    world.observer.on_request_end("permit", None, 200, 1, 0, 0)
    world.observer.on_request_end("deny", Reason.LEASE_EXPIRED, 503, 1, 0, 0)
    assert world.events() == []
    world.observer.on_request_end("deny", Reason.INTERNAL_ERROR, 503, 1, 0, 0)
    world.observer.on_request_end("late", Reason.LEASE_EXPIRED, 503, 9_000_000, 8_000_000, 0)
    assert world.events() == ["internal_error", "late_write"]
    found = scrape(world.metrics)
    assert found["epochgate_late_writes_total",] == 1
    assert found["epochgate_overhead_seconds_sum",] == 0.008


def test_rounds_are_counted_and_only_changes_of_a_peer_are_logged(world: World) -> None:
    r1, r2 = PeerId("r1"), PeerId("r2")
    for results in ({r1: "ok", r2: "timeout"}, {r1: "ok", r2: "timeout"}, {r1: "ok", r2: "EG601"}):
        world.observer.on_event(RoundEnded(1, results, "agreed", 20, ()))
    found = scrape(world.metrics)
    assert found["epochgate_rounds_total", "agreed"] == 3
    assert found["epochgate_round_duration_seconds_sum",] == 0.06
    assert found["epochgate_peer_reads_total", "r1", "ok"] == 3
    assert found["epochgate_peer_reads_total", "r2", "timeout"] == 2
    assert (found["epochgate_peer_up", "r1"], found["epochgate_peer_up", "r2"]) == (1, 0)
    last = found["epochgate_peer_last_success_timestamp_seconds", "r1"]
    assert last == builders.NOW / 1000
    assert [(line["peer"], line["result"]) for line in world.lines.read()] == [
        ("r1", "ok"),
        ("r2", "timeout"),
        ("r2", "EG601"),
    ]
    assert world.observer.peers() == {
        "r1": {"result": "ok", "last_success": builders.NOW},
        "r2": {"result": "EG601", "last_success": None},
    }


def test_each_finding_of_a_peer_is_counted_and_the_first_is_its_result(world: World) -> None:
    """Otherwise a stale beat would hide that another authority misses reports."""
    r1 = PeerId("r1")
    found = {r1: ("EG103", "EG502", "EG504")}
    world.observer.on_event(RoundEnded(1, {r1: "EG103"}, "agreed", 20, (), found))
    counted = scrape(world.metrics)
    assert [counted["epochgate_peer_reads_total", "r1", code] for code in found[r1]] == [1, 1, 1]
    assert [line["result"] for line in world.lines.read()] == ["EG103"]


def test_the_way_of_writing_to_a_peer_is_shown_and_logged_when_it_changes(world: World) -> None:
    r1 = PeerId("r1")
    for way in ("shared-keys", "pod-keys", "pod-keys", "denied"):
        world.observer.on_event(RoundEnded(1, {r1: "ok"}, "agreed", 20, (), ways={r1: way}))
        assert world.observer.peers()["r1"]["writes"] == way
    assert [(line["writes"], line["level"]) for line in world.lines.read()] == [
        ("shared-keys", "info"), ("pod-keys", "info"), ("denied", "warning"),
    ]  # fmt: skip


def test_the_problem_of_a_peer_is_logged_once_and_shown_until_it_succeeds(world: World) -> None:
    r1 = PeerId("r1")

    def end(result: str) -> None:
        world.observer.on_event(RoundEnded(1, {r1: result}, "agreed", 20, ()))

    end("ok")
    for why in ("has expired", "has expired", "unknown authority"):
        world.observer.on_event(PeerProblem(r1, "refused", why))
        end("refused")
    assert world.observer.peers()["r1"]["problem"] == "unknown authority"
    end("EG601")
    assert "problem" not in world.observer.peers()["r1"], "that was another failure"
    end("ok")
    told = [(line["result"], line.get("problem")) for line in world.lines.read()]
    assert told == [
        ("ok", None), ("refused", "has expired"), ("refused", "unknown authority"),
        ("EG601", None), ("ok", None),
    ]  # fmt: skip


def test_a_conflict_is_an_error_with_its_evidence(world: World) -> None:
    world.observer.on_event(Conflict(Reason.EQUIVOCATION, "ab" * 16, (b"secret bytes",)))
    (line,) = world.lines.read()
    assert (line["level"], line["reason"], line["evidence"]) == ("error", "EG803", "ab" * 16)
    assert "secret bytes" not in world.lines.stream.getvalue()


def test_an_order_is_logged_once_with_its_scope(world: World) -> None:
    order = builders.make_order(builders.make_trust(), scope=Scope(kind="route", value="chat"))
    quiet = replace(running(), orders=NO_HALTS)
    world.observer.on_snapshot(quiet, builders.now())
    before = len(world.lines.read())
    for _ in range(2):
        halted = replace(quiet, orders=NO_HALTS.union([order]))
        world.observer.on_snapshot(halted, builders.now())
    (line,) = world.lines.read()[before:]
    assert (line["event"], line["level"], line["action"]) == ("order", "warning", "halt")
    assert (line["id"], line["scope"], line["value"]) == (order.body.halt_id, "route", "chat")


def test_nothing_is_logged_before_the_first_snapshot(world: World) -> None:
    world.observer.on_snapshot(CLOSED, builders.now())
    assert world.events() == []


def test_a_cause_that_is_found_after_the_gate_has_closed_is_logged_once(world: World) -> None:
    for faults in ((), (Reason.EPOCH_EXPIRED,), (), (Reason.EPOCH_EXPIRED,)):
        snapshot = Snapshot(no_lease_reason=Reason.LEASE_EXPIRED, faults=faults)
        world.observer.on_snapshot(snapshot, builders.now())
    assert [line["causes"] for line in world.lines.read()] == [[], ["EG109"]]


def test_failures_of_the_upstream_get_one_line_a_second(world: World) -> None:
    for ms in (0, 1, 999, 1000):
        problem = Problem(f"at {ms}", "127.0.0.1:8000")
        world.observer.on_upstream_failure(Reason.UPSTREAM_INVALID, problem, "id", builders.now(ms))
    lines = [(line["address"], line["problem"], line["not_logged"]) for line in world.lines.read()]
    assert lines == [("127.0.0.1:8000", "at 0", 0), ("127.0.0.1:8000", "at 1000", 2)]


def test_a_cause_that_time_brings_about_gets_a_line(world: World) -> None:
    snapshot = replace(running(), trust_expires=builders.now(9000).wall)
    for ms in (5000, 9000, 9100):
        world.observer.on_snapshot(snapshot, builders.now(ms))
    lines = [line for line in world.lines.read() if line["event"] == "gate_state"]
    assert [(one["cause"], one["retryable"]) for one in lines] == [
        ("EG102", True),
        ("EG606", False),
    ]
