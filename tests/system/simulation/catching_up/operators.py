"""Simulate untidy operators, who stop, start and replace processes while others sign.

* They stop a sidecar or an authority just before or during a ceremony, and leave it stopped for
  some of the next ones.
* They start it with its old `trust.file` or with any newer one, and an authority sometimes with an
  empty state folder.
* They restart the peers, which have no disk, one after the other.
* They replace a pod by a new one, which has the first trust document.
"""

from collections.abc import Callable, Sequence
from functools import partial

from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects.trust import Trust
from tests.system.simulation.actors import SimulatedSidecar
from tests.system.simulation.authority import SimulatedAuthority
from tests.system.simulation.office import Office
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.region import Region
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

REFILL_BEATS = 5  # that operators wait between the restarts of two peers

Process = SimulatedSidecar | SimulatedAuthority


class Operators:
    """The people who run the machines of all regions."""

    def __init__(
        self,
        world: World,
        scenario: Scenario,
        truth: Truth,
        regions: Sequence[Region],
        office: Office,
    ) -> None:
        self._world = world
        self._scenario = scenario
        self._truth = truth
        self._regions = regions
        self._office = office
        self._stopped: list[Process] = []
        self._restarting: list[Region] = []  # whose peers are being restarted

    def untidily(self, ceremony: Callable[[], None], weight: float = 1) -> Callable[[], None]:
        """Return a ceremony during which operators sometimes stop a process.

        With a `weight` above 1 they do so more often. If they did so at each frequent ceremony,
        processes would hardly run, and would have no state that a later step could outdate.
        """
        if not self._scenario.absence_rate:
            return ceremony

        def hold() -> None:
            rng, scenario = self._world.rng, self._scenario
            for region in self._regions:
                for process in (*region.sidecars, *region.authorities):
                    if rng.random() < weight * scenario.absence_rate:
                        # Later, it may have read or even stored a part of the ceremony.
                        later_ms = rng.choice((0.0, rng.random() * 2 * scenario.interval_ms))
                        self._world.after(int(later_ms * NS_PER_MS), partial(self._stop, process))
            ceremony()

        return hold

    def _stop(self, process: Process) -> None:
        if process.up and process.faulty:
            self._world.say("operators", f"stop {process.name}")
            process.stop()
            self._stopped.append(process)
            for_ms = self._world.rng.uniform(0.1, 3) * self._scenario.ttl_ms
            self._world.after(int(for_ms * NS_PER_MS), partial(self._start, process))

    def _start(self, process: Process) -> None:
        if process not in self._stopped:
            return
        self._stopped.remove(process)
        rng, scenario = self._world.rng, self._scenario
        if rng.random() < scenario.newer_file_rate:
            process.trust_file = self._choose_file(process.trust_file)
        if isinstance(process, SimulatedAuthority) and rng.random() < scenario.empty_state_rate:
            process.empty_state_folder()
        self._world.say("operators", f"start {process.name}, file {process.trust_file.version}")
        process.revive()

    def _choose_file(self, old: Trust) -> Trust:
        files = [one for one in self._truth.trusts.values() if one.version >= old.version]
        return self._world.rng.choice((files[-1], files[-1], self._world.rng.choice(files)))

    def start_all(self) -> None:
        """Start the processes that are still stopped."""
        for process in tuple(self._stopped):
            self._start(process)

    def replace_pod(self, region: Region) -> None:
        """Replace a running sidecar by a new pod with the first trust document."""
        sidecar = self._world.rng.choice(region.sidecars)
        if sidecar.up:
            self._world.say("operators", f"replace {sidecar.name} by a new pod")
            sidecar.stop()
            sidecar.replace_machine(self._truth.trusts[1])
            sidecar.revive()

    def restart_peers(self, region: Region) -> None:
        """Restart all peers of a region, each after an authority could refill the one before."""
        if region not in self._restarting:
            self._restarting.append(region)
            self._restart_next(region, self._world.rng.sample(region.peers, len(region.peers)))

    def _restart_next(self, region: Region, left: list[SimulatedPeer]) -> None:
        if not left:
            self._restarting.remove(region)
            return
        if self._may_restart_a_peer(region):
            self._world.say("operators", f"restart {left[0].name}")
            left.pop(0).wipe(self._world.now_ns)
        interval_ns = self._scenario.interval_ms * NS_PER_MS
        self._world.after(interval_ns, partial(self._restart_next, region, left))

    def _may_restart_a_peer(self, region: Region) -> bool:
        """Return whether an authority had the time to copy the peers and to refill them."""
        for_ns = REFILL_BEATS * self._scenario.interval_ms * NS_PER_MS
        return not self._office.is_incomplete(region.network) and any(
            region.promise.reaches_all_peers(authority, for_ns) and authority.has_refilled_trust
            for authority in region.authorities
        )
