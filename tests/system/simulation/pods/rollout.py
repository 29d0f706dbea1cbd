"""Simulate which accounts the peers have, which of them each process uses, and how that changes.

The option `accounts` has these values:

    none      the peers permit everything
    first     the file of version 0.1.0, with its shared account
    shared    today's file, and all sidecars still use the shared account
    both      the same file; each sidecar uses one of its two accounts, on each peer
    service   today's file without the shared account
    moving    begins like `first`; then peers load other files and sidecars get other passwords, in
              any order and in both directions

Processes of version 0.1.0 run today's code without what that version lacks. Such a sidecar does not
learn that a write was denied, so it never writes its own keys. Such an authority has the
permissions of that version on each peer, so it can't read those keys.
"""

from collections.abc import Sequence

from sidecar.core.lease.quorum import PeerId
from tests.system.simulation.machine import Machine
from tests.system.simulation.network import Network
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.pods import acl
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.world import World

SERVICE, OTHER_SERVICE = "model", "other"
OWN = acl.service_user(SERVICE)
OLD_WRITER = "writer of version 0.1.0"
FILES = ("first", "both", "service")


class Rollout:
    """The accounts of a run."""

    def __init__(
        self,
        world: World,
        network: Network,
        scenario: Scenario,
        sidecars: Sequence[Machine],
        authorities: Sequence[Machine],
    ) -> None:
        self._world = world
        self._network = network
        self._scenario = scenario
        self._sidecars = sidecars
        self._files: dict[PeerId, str] = {}
        mode = scenario.accounts
        for peer in network.peers.values():
            self._load(peer, {"shared": "both", "moving": "first"}.get(mode, mode))
            for sidecar in sidecars:
                is_own = mode == "service" or (mode == "both" and world.rng.random() < 0.6)
                network.users[sidecar.name, peer.name] = OWN if is_own else acl.SHARED
            for authority in authorities:
                if authority.is_old:
                    network.users[authority.name, peer.name] = OLD_WRITER

    def _load(self, peer: SimulatedPeer, file: str) -> None:
        self._files[peer.name] = file
        if file == "none":
            return
        first = acl.first_accounts()
        today = acl.shipped_accounts((SERVICE, OTHER_SERVICE), has_shared=file == "both")
        peer.accounts = {**(first if file == "first" else today), OLD_WRITER: first[acl.WRITER]}

    def move(self) -> None:
        """Let one peer load another file, or give one sidecar another account on some peers."""
        rng, peers = self._world.rng, list(self._network.peers.values())
        is_back = rng.random() < 0.15
        if rng.random() < 0.5:
            peer = rng.choice(peers)
            step = FILES.index(self._files[peer.name]) + (-1 if is_back else 1)
            self._load(peer, FILES[max(0, min(step, len(FILES) - 1))])
            self._world.say(peer.name, f"loads the accounts {self._files[peer.name]}")
            self._world.after(int(rng.random() * 10**9), self.mend_logins)
            return
        sidecar, user = rng.choice(self._sidecars), acl.SHARED if is_back else OWN
        for peer in rng.sample(peers, rng.choice((1, len(peers)))):
            if user in (peer.accounts or ()):
                self._log_in(sidecar, peer.name, user)

    def mend_logins(self) -> None:
        """Give another account to each sidecar whose own has been removed from a peer."""
        for peer in self._network.peers.values():
            for sidecar in self._sidecars:
                if (
                    peer.accounts
                    and self._network.user(sidecar.name, peer.name) not in peer.accounts
                ):
                    self._log_in(sidecar, peer.name, OWN if OWN in peer.accounts else acl.SHARED)

    def _log_in(self, sidecar: Machine, peer: PeerId, user: str) -> None:
        link, scenario = (sidecar.name, peer), self._scenario
        self._network.users[link] = user
        self._network.links.close(*link)
        self._world.say(sidecar.name, f"uses the account {user} on {peer}")
        if scenario.old_sidecars or scenario.old_authorities:  # others need no time to change
            troubled_ns = self._network.troubled_ns
            troubled_ns[link] = max(troubled_ns.get(link, -1), self._world.now_ns)

    def delivers(self, sidecar: Machine, authority: Machine, peer: PeerId) -> bool:
        """Return whether an authority can read the reports of a sidecar on a peer."""
        user, accounts = self._network.user(sidecar.name, peer), self._network.peers[peer].accounts
        if accounts is not None and user not in accounts:
            return False
        return user == acl.SHARED or not (sidecar.is_old or authority.is_old)
