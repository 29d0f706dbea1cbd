"""Run the chosen parts of the benchmark, and find the figures that show a failure."""

import contextlib
import math
import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

import click
from redis.exceptions import RedisError

from benchmarks.fleet import followers, halts, large, meter, references, together
from benchmarks.fleet.deployment import Deployment, Setup, deployed
from benchmarks.fleet.replay import TooFastError, replaying
from benchmarks.progress import Progress
from sidecar.terminal import CliError

HALTED = 50  # sidecars that get the halts, if so many run
SLOWDOWNS = (1, 2, 4)
BUSY_MAX = 0.4  # of all cores, for idle sidecars; the rest is for those that start, and for peers
LONG = "first sidecars"
PER_POD = ("CPU, ms per s", "memory, MiB", "payload, KB per s")
# A figure with one of these endings has to be 0.
FAULTS = (
    "changes of a gate's state", "missing leaves",
    "refused commands", "refused or evicted connections", "evicted keys",
    "wrongly named or unnamed instances",
)  # fmt: skip
# Expected seconds, for the estimate of the remaining time.
_FLEET_S, _SIDECAR_S, _HALT_S, _RECORDING_S, _POD_S, _BEYOND_S = 4, 0.3, 2, 6, 0.0006, 25


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What to measure. The attributes are the options of the command; the default is everything."""

    followers: tuple[int, ...] = (20, 50, 150)
    halts: int = 60
    replayed: tuple[int, ...] = (1000, 2000, 5000, 10_000, 20_000)
    together: int = 2000
    beyond_limit: bool = True
    compare: bool = True
    seconds: float = 15


class Run:
    """One run.

    Attributes:
        figures: What was measured.
        failures: Why a part has ended early, and the figures that should have been 0.
    """

    def __init__(self, plan: Plan, setup: Setup) -> None:
        self._plan, self._setup = plan, setup
        self.figures: dict[str, float] = {}
        self.failures: list[str] = []
        self._replay_s = plan.seconds * 0.4  # All pods of a replay behave alike, so less is enough.
        self._compared_halts = math.ceil(plan.halts / 4)
        self._progress = Progress(self._planned_s())

    def measure(self) -> None:
        """Run each part. A part that fails does not prevent the others."""
        plan = self._plan
        parts: tuple[tuple[str, object, Callable[[], None]], ...] = (
            ("real sidecars", plan.followers, self._real_sidecars),
            ("starting together", plan.together, self._together),
            ("replayed fleets", plan.replayed or plan.beyond_limit, self._replayed),
        )
        for name, is_wanted, part in parts:
            try:
                if is_wanted:
                    part()
            except (click.ClickException, CliError, OSError, RedisError) as error:
                self.failures.append(f"{name}: {error or type(error).__name__}")
        self.failures += faults(self.figures)

    def _real_sidecars(self) -> None:
        plan = self._plan
        self._progress.step("starting the fleet", _FLEET_S * (1 + plan.compare))
        with deployed(self._setup) as fleet:
            starts = min(followers.TIMED_STARTS, *plan.followers)
            self.figures |= followers.timed_starts(fleet, starts)
            compared = (
                references.running(self.figures) if plan.compare else contextlib.nullcontext({})
            )
            with compared as others:
                too_large = self._idle(fleet, others)
            while len(fleet.sidecars) > HALTED:
                fleet.sidecars.pop().end()
            size, times_ms = len(fleet.sidecars), self._halts(fleet, 0)
        while len(times_ms[halts.USUAL]) < plan.halts:
            self._progress.step("a new fleet for halts", _FLEET_S + size * _SIDECAR_S)
            with deployed(self._setup) as fleet:
                followers.grow(fleet, size)
                time.sleep(followers.SETTLE_S)
                times_ms[halts.USUAL] += self._halts(fleet, len(times_ms[halts.USUAL]))[halts.USUAL]
        if plan.halts:
            self.figures |= {"halt: sidecars": size, **halts.percentiles(times_ms)}
        if plan.compare and (count := self._compared_halts):
            self._progress.step("halts of both releases", 2 * _FLEET_S + 4 * count * _HALT_S)
            self.figures |= references.compare_halts(count)
        if too_large:
            self._idle_at_slower_pace(too_large)

    def _idle(self, fleet: Deployment, others: Mapping[str, Sequence[int]]) -> Sequence[int]:
        """Measure each size, and return those that the machine cannot run at the default pace."""
        plan, first, groups = self._plan, {}, []
        for size in plan.followers:
            each_ms = self.figures[f"{groups[-1]}: {PER_POD[0]}"] if groups else 0
            if size * each_ms > _budget_ms():
                break
            planned_s = (size - len(fleet.sidecars)) * _SIDECAR_S + plan.seconds
            self._progress.step(f"{size} sidecars", planned_s)
            self._add(f"{size} sidecars", followers.idle(fleet, size, plan.seconds, others))
            first = first or meter.read([sidecar.pid for sidecar in fleet.sidecars])
            groups.append(f"{size} sidecars: sidecar")
        too_large = plan.followers[len(groups) :]
        # Some work is done only once a minute. The first sidecars have run long enough to show it.
        if len(groups) > 1:
            used = list(meter.since(first).values())
            self.figures |= {**followers.means(LONG, used), f"{LONG}: time, s": used[0].seconds}
            groups.append(LONG)
        for name in PER_POD:
            highest = max(self.figures[f"{group}: {name}"] for group in groups)
            self.figures[f"idle sidecar: {name}"] = highest
        return too_large

    def _idle_at_slower_pace(self, sizes: Sequence[int]) -> None:
        """Measure fleets with longer intervals. Their figures count for no target."""
        needed = max(sizes) * self.figures[f"idle sidecar: {PER_POD[0]}"] / _budget_ms()
        slowdown = next((one for one in SLOWDOWNS[1:] if one >= needed), SLOWDOWNS[-1])
        with deployed(replace(self._setup, slowdown=slowdown)) as fleet:
            for size in sizes:
                self._progress.step(f"{size} sidecars at a slower pace", size * _SIDECAR_S)
                figures = followers.idle(fleet, size, self._plan.seconds, {})
                self._add(f"{size} sidecars", {**figures, "slowdown": slowdown})

    def _halts(self, fleet: Deployment, sent: int) -> dict[str, list[float]]:
        """Send the next series of usual halts; after the first one, also all other halts."""
        count = min(halts.SERIES, self._plan.halts - sent)
        if not count:
            return {halts.USUAL: []}
        others = 0 if sent else math.ceil(self._plan.halts / halts.OTHER_HALTS)
        self._progress.step("halts", (count + 4 * others) * _HALT_S)
        times_ms = {halts.USUAL: halts.send(fleet, count)}
        return times_ms | (halts.under_bad_conditions(fleet, others) if others else {})

    def _together(self) -> None:
        count = self._plan.together
        self._progress.step(f"{count} pods that start together", _FLEET_S * 2 + _RECORDING_S)
        with deployed(self._setup) as fleet, replaying(fleet) as replay:
            self.figures |= together.measure(fleet, replay, count)

    def _replayed(self) -> None:
        """Replay at the default pace, and go on at half the pace whenever that is too fast."""
        plan = self._plan
        sizes = list(plan.replayed)
        for slowdown in SLOWDOWNS:
            self._progress.step("recording a sidecar", _FLEET_S + _RECORDING_S * slowdown)
            try:
                self._replay(replace(self._setup, slowdown=slowdown), sizes)
            except TooFastError as error:
                if slowdown == SLOWDOWNS[-1]:
                    raise
                click.echo(f"{error.message}; doubling all intervals", err=True)
            else:
                return
            finally:
                if done := [size for size in plan.replayed if size not in sizes]:
                    self.figures |= large.growth(self.figures, done)

    def _replay(self, setup: Setup, sizes: list[int]) -> None:
        """Measure the sizes, and remove each from the list when it is done."""
        with deployed(setup) as fleet, replaying(fleet) as replay:
            while sizes:
                size, seconds = sizes[0], self._replay_s * setup.slowdown
                self._progress.step(f"{size} replayed instances", self._size_s(size))
                self._add(f"{size} replayed", large.measure(fleet, replay, size, seconds))
                sizes.pop(0)
            if self._plan.beyond_limit:
                self._progress.step("a fleet beyond the limit", _BEYOND_S)
                self.figures |= large.beyond_the_limit(fleet, replay)

    def _add(self, prefix: str, figures: Mapping[str, float]) -> None:
        self.figures |= {f"{prefix}: {name}": value for name, value in figures.items()}

    def _size_s(self, size: int) -> float:
        return _FLEET_S + self._replay_s + size * _POD_S

    def _planned_s(self) -> float:
        plan = self._plan
        real_s = _FLEET_S * (1 + plan.compare) + plan.halts * 1.4 * _HALT_S
        real_s += plan.compare * 4 * self._compared_halts * _HALT_S
        halted = min(HALTED, max(plan.followers, default=0))
        real_s += max(0, plan.halts - 1) // halts.SERIES * (_FLEET_S + halted * _SIDECAR_S)
        real_s += max(plan.followers, default=0) * _SIDECAR_S + len(plan.followers) * plan.seconds
        replay_s = _FLEET_S + _RECORDING_S + sum(map(self._size_s, plan.replayed))
        return (
            bool(plan.followers) * real_s
            + bool(plan.together) * (_FLEET_S * 2 + _RECORDING_S)
            + bool(plan.replayed or plan.beyond_limit) * replay_s
            + plan.beyond_limit * _BEYOND_S
        )


def _budget_ms() -> float:
    """Return the CPU time per second that all idle sidecars together may need."""
    return BUSY_MAX * 1000 * len(os.sched_getaffinity(0))


def faults(figures: Mapping[str, float]) -> list[str]:
    """Return a line for each figure that should have been 0."""
    return [
        f"{name}: {value:g}" for name, value in figures.items() if value and name.endswith(FAULTS)
    ]
