"""Run one scenario: first with faults, then without, and check the recovery."""

import gc
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Any

from sidecar.core.instant import NS_PER_MS
from tests.system.simulation import memo
from tests.system.simulation.catching_up.operators import Operators
from tests.system.simulation.ceremony import Root
from tests.system.simulation.look import ViolationError, violated
from tests.system.simulation.machine import Machine
from tests.system.simulation.office import Attacker, Office, make_trust
from tests.system.simulation.peers import Library
from tests.system.simulation.region import Region
from tests.system.simulation.scenario import Scenario, draw
from tests.system.simulation.thief import Thief
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

COLLECT_AFTER = 100_000  # objects


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a run.

    Attributes:
        scenario: What it was made of.
        digest: One number for all that happened.
        steps: Entries taken from the heap.
        virtual_ms: How much time passed in it.
        decisions: Decisions on requests by reason code, or `permit`.
        promised: Requests that had to be permitted.
        broken: Those of them that were denied: false containment.
        violation: The invariant that does not hold and the facts, or None.
        tail: The last lines of the trace.
    """

    scenario: Scenario
    digest: str
    steps: int
    virtual_ms: float
    decisions: Counter[str]
    promised: int
    broken: int
    violation: str | None
    tail: tuple[str, ...]

    @property
    def invariant(self) -> str | None:
        """The name of the violated invariant, or None."""
        return None if self.violation is None else self.violation.partition(":")[0]


def run(
    seed: int,
    tell: Callable[[str], None] | None = None,
    introduce: Callable[[Scenario], None] | None = None,
    **fixed: Any,
) -> Outcome:
    """Simulate one seed.

    Args:
        seed: The whole run follows from it.
        tell: Takes each line of the trace.
        introduce: Takes the scenario before anything happens.
        fixed: Options that are not drawn.
    """
    rng = Random(seed)
    scenario = draw(seed, rng, **fixed)
    if introduce is not None:
        introduce(scenario)
    world = World(rng, tell)
    stage = Stage(world, scenario)
    try:
        with memo.remembering(), few_collections():
            stage.play()
        violation = None
    except ViolationError as error:
        violation = str(error)
        world.say("checker", violation)
    except OSError:
        raise  # core does no I/O: this is about whoever reads the trace
    except Exception as error:  # noqa: BLE001 - whatever the code under test raises is a finding
        violation = f"{type(error).__name__}: {error}"
        for line in traceback.format_exc().splitlines():
            world.say("raised", line)
    decisions: Counter[str] = Counter()
    for sidecar in stage.sidecars:
        decisions += sidecar.tally
    return Outcome(
        scenario,
        world.digest,
        world.steps,
        world.now_ns / NS_PER_MS,
        decisions,
        sum(region.promise.promised for region in stage.regions),
        sum(region.promise.broken for region in stage.regions),
        violation,
        tuple(world.tail),
    )


@contextmanager
def few_collections() -> Iterator[None]:
    """Run the garbage collector rarely, which saves a tenth of the time."""
    before = gc.get_threshold()
    gc.set_threshold(COLLECT_AFTER, *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)


class Stage:
    """All actors of a run, and its faults."""

    def __init__(self, world: World, scenario: Scenario) -> None:
        library = Library()
        self._world = world
        self._scenario = scenario
        self._truth = truth = Truth(make_trust(scenario))
        self.regions: list[Region] = []
        for number in range(1, scenario.regions + 1):
            hostile = self.regions[0].hostile if self.regions else None
            self.regions.append(Region(number, world, scenario, truth, library, hostile))
        self._peers = tuple(peer for region in self.regions for peer in region.peers)
        self._authorities = [one for region in self.regions for one in region.authorities]
        self.sidecars = [sidecar for region in self.regions for sidecar in region.sidecars]
        self.office = Office(world, [region.network for region in self.regions], scenario, truth)
        self._attacker = Attacker(world, truth, library)
        self._thief = Thief(world, scenario, truth, library, self._peers)
        self._root = Root(world, scenario, truth, self.office, self._authorities, self._thief)
        self._operators = Operators(world, scenario, truth, self.regions, self.office)

    def start(self) -> None:
        """Publish the first epoch, and start all processes within one beat interval."""
        world = self._world
        if self._scenario.untidy:  # any authority that has ever run has written it to the peers
            self.office.publish_trust(self._truth.trust)
        self.office.advance()
        starts = [actor.start for actor in self._authorities]
        if self._scenario.standbys and world.rng.random() < 0.5:
            while starts:  # in the same instant
                world.after(0, starts.pop())
        for start in (*starts, *(actor.start for actor in self.sidecars)):
            world.after(world.rng.randrange(self._scenario.interval_ms * NS_PER_MS), start)

    def play(self) -> None:
        """Run with faults, then without; raise ViolationError when an invariant is violated."""
        world, scenario = self._world, self._scenario
        faults_ns = scenario.faults_ms * NS_PER_MS
        self.start()
        self._plan_faults(faults_ns)
        end_ns = faults_ns + scenario.calm_ms * NS_PER_MS
        for sidecar in self.sidecars:
            world.every(scenario.ttl_ms / 30, end_ns, sidecar.ask)
        if scenario.hostile_every_ms:  # the others have to recover while it goes on
            world.every(scenario.hostile_every_ms, end_ns, self.regions[0].hostile.strike)
        world.run(faults_ns)
        self._calm_down()
        world.run(end_ns)
        self._restart_after_wrong_clocks()
        if scenario.untidy:
            self._check_caught_up()
            self._check_new_pods()
            return
        for sidecar in self.sidecars:
            if sidecar.promise.can_be_served(sidecar):
                sidecar.check_recovered()

    def _check_caught_up(self) -> None:
        """Check C1 and C2, which demand more than L1."""
        for authority in self._authorities:
            authority.check_caught_up()
        for sidecar in self.sidecars:
            if difference := sidecar.find_difference():
                violated("C1", f"{sidecar.name} {difference}")

    def _check_new_pods(self) -> None:
        """Check that the peers of each region still have all that a new pod needs."""
        world, scenario = self._world, self._scenario
        for region in self.regions:
            self._operators.replace_pod(region)
        end_ns = world.now_ns + scenario.calm_ms * NS_PER_MS
        while world.now_ns < end_ns and any(one.find_difference() for one in self.sidecars):
            world.run(world.now_ns + scenario.interval_ms * NS_PER_MS)
        self._check_caught_up()

    def _restart_after_wrong_clocks(self) -> None:
        """Restart the sidecars for which the runbook `wrong-clock` advises it, and wait again."""
        misled = [
            sidecar
            for sidecar in self.sidecars
            if sidecar.keeps_a_wrong_time and not sidecar.promise.gets_proofs(sidecar)
        ]
        for sidecar in misled:
            self._world.say("people", f"restart {sidecar.name}, which finds all beats too old")
            sidecar.crash()
        if misled:
            self._world.run(self._world.now_ns + self._scenario.calm_ms * NS_PER_MS)

    def _plan_faults(self, until_ns: int) -> None:
        world, scenario, rng = self._world, self._scenario, self._world.rng
        untidily, anywhere = self._operators.untidily, self._in_any_region
        for mean_ms, fault in (
            (scenario.crash_every_ms, lambda: rng.choice(self.sidecars).crash()),
            (scenario.authority_crash_every_ms, lambda: rng.choice(self._authorities).crash()),
            (scenario.wipe_every_ms, lambda: rng.choice(self._peers).wipe(world.now_ns)),
            (scenario.step_every_ms, self._step_clock),
            (scenario.cut_every_ms, anywhere(Region.cut)),
            (scenario.pause_every_ms, self._pause),
            (scenario.stop_every_ms, self._stop_machine),
            (scenario.misset_every_ms, lambda: rng.choice(self.sidecars).misset_clock()),
            (scenario.liars and scenario.ttl_ms, anywhere(Region.lie)),
            (scenario.advance_every_ms, untidily(self.office.advance, 2)),
            (scenario.halt_every_ms, untidily(self.office.halt)),
            (scenario.clear_every_ms, untidily(self._clear)),
            (scenario.attack_every_ms, self._attacker.attack),
            (scenario.twin_every_ms, self.office.twin),
            (scenario.theft_every_ms, self._thief.strike),
            (scenario.raid_every_ms, self._thief.raid),
            (scenario.tamper_every_ms, self._thief.tamper),
            (scenario.rotate_every_ms, untidily(self._root.rotate, 6)),
            (scenario.lied_every_ms, self._lie_about_the_time),
            (scenario.creep_every_ms, lambda: rng.choice(self.sidecars).creep_back()),
            (scenario.drop_every_ms, anywhere(Region.drop)),
            (scenario.unnamed_every_ms, anywhere(Region.hide_a_name)),
            (scenario.accounts == "moving" and scenario.move_every_ms, anywhere(_move_accounts)),
            (scenario.downgrade_every_ms, lambda: rng.choice(self._authorities).change_version()),
            (scenario.evict_every_ms, lambda: rng.choice(self._peers).evict()),
            (scenario.drill_every_ms, untidily(self.office.drill)),
            (scenario.compact_every_ms, untidily(self.office.compact)),
            (scenario.restart_peers_every_ms, anywhere(self._operators.restart_peers)),
            (scenario.new_pod_every_ms, anywhere(self._operators.replace_pod)),
        ):
            if mean_ms:
                world.every(mean_ms, until_ns, fault)
        if scenario.authority_stops:
            world.after(int(rng.uniform(0.3, 0.8) * until_ns), self._stop_authorities)

    def _in_any_region(self, fault: Callable[[Region], None]) -> Callable[[], None]:
        """Return a fault that strikes one region. If there is only one, no number is drawn."""
        regions, rng = self.regions, self._world.rng
        return lambda: fault(rng.choice(regions) if len(regions) > 1 else regions[0])

    def _step_clock(self) -> None:
        if self._scenario.wild_clocks and self._world.rng.random() < 0.3:
            self._world.rng.choice(self._authorities).step_clock()
        else:
            self._world.rng.choice(self.sidecars).step_clock()

    def _lie_about_the_time(self) -> None:
        """Let the time server of the fleet be wrong for a while."""
        rng, ttl_ns = self._world.rng, self._scenario.ttl_ms * NS_PER_MS
        ahead_ns = int(rng.choice((2, 20, 3600)) * rng.uniform(0.5, 1) * ttl_ns)
        for_ns = int(rng.uniform(0.2, 2) * ttl_ns)
        self._world.say("people", f"all clocks are {ahead_ns / NS_PER_MS:.3f} ms ahead for a while")
        for machine in (*self.sidecars, *self._authorities):
            machine.clocks.set_wall(ahead_ns)
            self._world.after(for_ns, machine.clocks.put_right)

    def _pause(self) -> None:
        self._anybody().pause(self._while_ns())

    def _stop_machine(self) -> None:
        self._anybody().stop_machine(self._while_ns(), synced=self._scenario.stop_synced)

    def _anybody(self) -> Machine:
        return self._world.rng.choice((*self.sidecars, *self.sidecars, *self._authorities))

    def _while_ns(self) -> int:
        """Return a random duration, which ends before the calm period."""
        share = self._world.rng.random() ** 2
        left_ns = self._scenario.faults_ms * NS_PER_MS - self._world.now_ns
        return min(int(share * 1.5 * self._scenario.ttl_ms * NS_PER_MS), left_ns) + 1

    def _clear(self) -> None:
        for sidecar in self.sidecars:
            self.office.latches.update((item.evidence, None) for item in sidecar.conflicts)
        self.office.clear()

    def _stop_authorities(self) -> None:
        for authority in self._authorities:
            authority.stop()

    def _calm_down(self) -> None:
        self._world.say("world", "calm")
        for region in self.regions:
            region.calm_down()
        self._root.recover()
        self._root.hand_over()
        self._operators.start_all()
        for authority in self._authorities:
            authority.revive()
        self.office.complete()
        if self._scenario.may_lose_objects or not self._scenario.untidy:
            self.office.republish()
        if self._scenario.untidy:
            self.office.settle_void_orders()
        if self._scenario.clear_every_ms:
            self._clear()
            self.office.clear_everything()
        if self._scenario.restart_peers_every_ms:
            for region in self.regions:
                self._operators.restart_peers(region)


def _move_accounts(region: Region) -> None:
    region.rollout.move()
