"""Build one region: its peers, its authorities and its sidecars, and the faults between them.

The processes of a region reach only its own peers. Only the operators reach all regions.
"""

from sidecar.core.follower.follower import FollowerConfig
from sidecar.core.instant import NS_PER_MS
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.lease.quorum import PeerId
from tests.system.simulation.actors import SimulatedSidecar
from tests.system.simulation.authority import SimulatedAuthority
from tests.system.simulation.clocks import WILD_NS, NodeClocks
from tests.system.simulation.network import Network
from tests.system.simulation.peers import Library, SimulatedPeer
from tests.system.simulation.pods.hostile import HostilePod
from tests.system.simulation.pods.isolation import Isolation
from tests.system.simulation.pods.rollout import Rollout
from tests.system.simulation.promise import Promise
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World


class Region:
    """The peers and processes of one region.

    Args:
        number: From 1. Sidecars and authorities are dealt to the regions in turn.
        world: Time and randomness.
        scenario: How many there are.
        truth: What was signed.
        library: Material for lying peers, also from other regions.
        hostile: The hostile pod of the first region, or None if this is the first.
    """

    def __init__(
        self,
        number: int,
        world: World,
        scenario: Scenario,
        truth: Truth,
        library: Library,
        hostile: HostilePod | None,
    ) -> None:
        self._world = world
        self._scenario = scenario
        self._truth = truth
        first = (number - 1) * scenario.peers + 1
        names = tuple(PeerId(f"peer{at}") for at in range(first, first + scenario.peers))
        self.peers = tuple(SimulatedPeer(name, library, world) for name in names)
        self.network = network = Network(world, scenario, self.peers)
        keys = range(number, max(scenario.authorities, scenario.regions) + 1, scenario.regions)
        standbys = range(1, scenario.standbys + 1) if number == 1 else ()
        self.authorities = [
            SimulatedAuthority(
                key, world, network, scenario, truth, self._clocks(), standby=standby
            )
            for key, standby in (*((key, 0) for key in keys), *((1, one) for one in standbys))
        ]
        self.promise = Promise(world, network, scenario, truth, self.authorities)
        self.sidecars = [
            self._sidecar(one, f"region{number}")
            for one in scenario.sidecar_numbers[number - 1 :: scenario.regions]
        ]
        self.rollout = Rollout(world, network, scenario, self.sidecars, self.authorities)
        self.hostile = hostile or HostilePod(world, scenario, truth, self.peers)
        self._watch_pods()

    def _sidecar(self, number: int, region: str) -> SimulatedSidecar:
        scenario = self._scenario
        config = FollowerConfig(
            service="model",
            region=region if scenario.regions > 1 else "here",
            peers=tuple(self.network.peers),
            quorum=scenario.quorum,
            terms=LeaseTerms(
                scenario.ttl_ms, scenario.skew_ms, scenario.drift_ppm, scenario.freshness
            ),
            poll_ms=scenario.poll_ms,
            timeout_ms=scenario.timeout_ms,
        )
        return SimulatedSidecar(
            number,
            self._world,
            self.network,
            scenario,
            config=config,
            truth=self._truth,
            clocks=self._clocks(),
            promise=self.promise,
        )

    def _clocks(self) -> NodeClocks:
        rng, scenario = self._world.rng, self._scenario
        half_ns = scenario.skew_ms * NS_PER_MS // 2  # two clocks then differ by the skew at most
        share, pace = rng.uniform(-1, 1), rng.uniform(-1, 1)
        if scenario.extreme_clocks:
            share, pace = rng.choice((-1.0, 1.0)), rng.choice((-1.0, 1.0))
        if scenario.wild_clocks:
            half_ns = WILD_NS
        return NodeClocks(
            self._world,
            offset_ns=int(share * half_ns),
            half_skew_ns=half_ns,
            rate_ppm=int(pace * scenario.drift_ppm),
            zero_ns=rng.randrange(10**15),
            wild=scenario.wild_clocks,
        )

    def _watch_pods(self) -> None:
        self.promise.rollout = self.rollout
        isolation = Isolation(
            self._world, self._scenario, self._truth, promise=self.promise, sidecars=self.sidecars,
            hostile=self.hostile,
        )  # fmt: skip
        for authority in self.authorities:
            authority.beat_built = isolation.beat_built
        for peer in self.peers:
            peer.published, peer.order_stored = self._published, isolation.order_stored

    def _published(self, peer: PeerId, content: bytes) -> None:
        if self._scenario.hint_rate:
            for sidecar in self.sidecars:
                sidecar.hinted(peer, content)

    def drop(self) -> None:
        """Drop one connection."""
        rng = self._world.rng
        machine = rng.choice((*self.sidecars, *self.sidecars, *self.authorities))
        self.network.links.drop(machine.name, rng.choice(self.peers).name)

    def hide_a_name(self) -> None:
        """Drop the connections to a peer, and let DNS fail for its name."""
        hanging, now_ns = self.network.links.hanging, self._world.now_ns
        if any(until_ns > now_ns for until_ns in hanging.values()):
            return
        peer = self._world.rng.choice(self.peers).name
        left_ns = self._scenario.faults_ms * NS_PER_MS - now_ns
        hanging[peer] = now_ns + min(left_ns, 5 * self._scenario.ttl_ms * NS_PER_MS)
        self._world.say("network", f"nobody can look up {peer}")
        for machine in (*self.sidecars, *self.authorities):
            self.network.links.drop(machine.name, peer)

    def cut(self) -> None:
        """Cut off some nodes from some peers for a while."""
        rng, scenario = self._world.rng, self._scenario
        count = {
            "one": 1,
            "minority": scenario.peers - scenario.quorum,
            "majority": scenario.quorum,
            "authority": scenario.quorum,
            "all": scenario.peers,
        }[scenario.cut]
        away = rng.sample([peer.name for peer in self.peers], count)
        nodes = [sidecar.name for sidecar in self.sidecars]
        if scenario.cut == "authority":
            nodes = [authority.name for authority in self.authorities]
        else:
            nodes = rng.sample(nodes, rng.randint(1, len(nodes)))
        pairs = {(node, peer) for node in nodes for peer in away}
        self._world.say("network", f"cut {nodes} from {away}")
        self.network.cut |= pairs
        for_ns = int(rng.uniform(0.2, 2) * scenario.ttl_ms * NS_PER_MS)
        self._world.after(for_ns, lambda: self.network.cut.difference_update(pairs))

    def lie(self) -> None:
        """Choose other lying peers, sometimes none."""
        rng, scenario = self._world.rng, self._scenario
        chosen = rng.sample(self.peers, scenario.liars) if rng.random() < 0.7 else []
        for peer in self.peers:
            peer.begin_lie(scenario.lie if peer in chosen else "")
        self._world.say("peers", f"liars: {[peer.name for peer in chosen]}")

    def calm_down(self) -> None:
        """End the faults of the network, the machines and the peers."""
        self.network.faulty = False
        for machine in (*self.sidecars, *self.authorities):
            machine.faulty = False
            machine.clocks.put_right()
        self.network.cut.clear()
        self.rollout.mend_logins()
        self.hostile.uses_shared_account = False
        for peer in self.peers:
            peer.restarts += bool(peer.lie or peer.raided)
            peer.lie, peer.raided = "", False
            peer.troubled_ns = self._world.now_ns
