"""The cores of an authority and of sidecars on peers in memory, under one clock that can skip."""

from collections import deque

from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.follower.reports import Identity
from sidecar.core.issuer import state as issued
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects import report
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import DOMAIN, PEERS, World
from tests.support import builders


class Authority(World):
    """The authority, with its peers and the clock."""

    def __init__(self):
        super().__init__(empty=True, governed=True)

    def step(self):
        """Run one beat, and forget the commands, of which there would be millions."""
        self.beat()
        self.log.clear()
        for peer in self.peers.values():
            peer.asked.clear()

    def restart_with(self, pinned):
        config, state = self.issuer.key_change.config, issued.decode(self.disk, DOMAIN, None)
        self.start(issued.trust_in_force(pinned, state, self.now().wall), config, state)
        self.let_beats_age()


class Pod:
    """A sidecar with its state folder."""

    def __init__(self, world, number):
        self._world, self._key = world, builders.instance_key(number)
        self.name = report.instance_name("chat", self._key.key_id)
        self.disk, self._starts = None, 0

    def start(self, pinned):
        self._starts += 1
        identity = Identity(
            self.name, self._key.key_id, self._key.public.hex(), f"{self._starts:032x}", "chat",
            "here", "simulated", lambda kind, body: sign(kind, body, self._key),
        )  # fmt: skip
        config = FollowerConfig(
            service="chat", region="here", peers=PEERS, quorum=2, poll_ms=250, instance=self.name,
            terms=LeaseTerms(4000, 500, 2000, "clock"), identity=identity,
        )  # fmt: skip
        marks = self.disk and high_water_marks.decode(self.disk, DOMAIN)
        trust = high_water_marks.trust_in_force(marks, pinned, self._world.now().wall)
        self.follower = Follower(trust, config, marks)
        return self

    @property
    def state(self) -> State:
        return self.follower.snapshot.state(self._world.now())

    def run_round(self):
        self.handle(ev.RoundDue(0.5, self._world.ms.to_bytes(32)))

    def handle(self, event):
        events = deque([event])
        while events:
            for command in self.follower.handle(events.popleft(), self._world.now()):
                if isinstance(command, ev.ReadPeer):
                    events.append(self._read(command))
                elif isinstance(command, ev.Store):
                    self.disk = command.body
                    events.append(ev.Stored(command.generation))

    def _read(self, command):
        peer = self._world.peers[command.peer]
        values = peer.read(command)
        for key, field in command.fields:
            value = peer.hashes.get(key, {}).get(field)
            values[redis_keys.field_name(key, field)] = (value,) if value else ()
        lengths = {key: len(peer.hashes.get(key, ())) for key in command.lengths}
        return ev.PeerReplied(command.peer, command.round, values, lengths=lengths, connection=1)
