"""Log lines, metrics and state about silent authorities and wrong clocks."""

from typing import Any

from sidecar.core.follower.events import RoundEnded
from sidecar.core.lease.quorum import PeerId
from sidecar.runtime.telemetry.diagnosis import diagnosis_metrics, problems
from sidecar.runtime.telemetry.diagnosis.diagnosis import Diagnosis
from tests.core.lease.test_authority_watch import ONE, TWO, Reads
from tests.runtime.telemetry.test_observer import World


class Rounds(Reads):
    """Reads that an observer gets."""

    def __init__(self) -> None:
        super().__init__()
        self.world = World()
        self.diagnosis = self.world.observer.diagnosis
        assert isinstance(self.diagnosis, Diagnosis)
        self.watch, self.update = self.diagnosis.watch, self.diagnosis.on_beats

    def logged(self, *fields: str) -> list[tuple[Any, ...]]:
        return [tuple(line.get(name) for name in fields) for line in self.world.lines.read()]

    def metric(self, name: str) -> dict[tuple[str, ...], float]:
        series = diagnosis_metrics.series(self.watch, self.world.metrics.snapshot)
        return next(gauge.values for gauge in series if gauge.name == f"epochgate_{name}")

    def peers_up(self, **findings: tuple[str, ...]) -> list[str]:
        found = {PeerId(peer): codes for peer, codes in findings.items()}
        results = {peer: codes[0] for peer, codes in found.items()}
        self.world.observer.on_event(RoundEnded(1, results, "EG801", 1, (), found))
        return [peer for peer in findings if self.world.metrics.peer_up.values[peer,]]


def test_a_silent_authority_is_logged_once_a_minute_and_when_it_is_back() -> None:
    rounds = Rounds()
    rounds.run(1000)
    rounds.run(70_000, signing=(1,))
    assert rounds.metric("authority_up") == {(ONE,): 1, (TWO,): 0}
    assert "(authorities that sign: 1, needed: 1)" in rounds.diagnosis.problems[0]
    assert problems.is_about_fleet(rounds.diagnosis.problems[0])
    rounds.run(500)
    silent = ("authority_state", "warning", TWO, "silent")
    assert rounds.logged("event", "level", "authority", "state") == [
        silent, silent, ("authority_state", "info", TWO, "up"),
    ]  # fmt: skip


def test_the_own_clock_is_blamed_only_if_no_authority_agrees_with_it() -> None:
    rounds = Rounds()
    rounds.run(2000, ahead_ms={2: 3000})
    (problem,) = rounds.diagnosis.problems
    assert problem.startswith(f"the clock of authority {TWO} is 3.0 s ahead of that of this")
    assert rounds.metric("clock_offset_seconds") == {(): 0.005}
    assert not problems.is_own_clock_wrong(rounds.watch)
    rounds.run(2000, ahead_ms={1: 3000, 2: 3000})
    assert rounds.diagnosis.problems[0].startswith("the clock of this machine is 3.0 s behind")
    assert rounds.diagnosis.state()["clock"] == {"offset_ms": -2995, "limit_ms": 500, "wrong": True}
    assert rounds.metric("clock_offset_seconds") == {(): -2.995}
    assert rounds.logged("event", "authority") == [("clock", TWO), ("clock", ONE)]


def test_peers_are_up_while_only_the_authority_is_away() -> None:
    rounds = Rounds()
    rounds.run(1000)
    rounds.run(5000, signing=())
    assert rounds.peers_up(a=("EG103",), b=("EG108",), c=("EG103", "EG601")) == ["a", "b"]
    assert rounds.world.observer.peers()["a"]["result"] == "ok"
    assert rounds.world.observer.failing_peers() == ("c",)


def test_a_peer_that_is_behind_is_down_even_while_a_clock_is_wrong() -> None:
    rounds = Rounds()
    rounds.run(1000, ahead_ms={1: -9000, 2: -9000})
    rounds.run(5000, ahead_ms={1: -9000, 2: -9000}, written=("a", "b"))
    assert rounds.peers_up(a=("EG103",), b=("EG108",), c=("EG103",)) == ["a"]
