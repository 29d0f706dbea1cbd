"""Simulate the network between processes and peers, with its faults.

A read consists of two messages. If the reply is late, the read fails with a timeout, and the late
reply may still arrive afterwards. The real reader closes its connection in that case.
"""

from collections.abc import Callable, Sequence
from typing import TypeVar

from sidecar.core.follower.events import PeerReplied, ReadPeer, WriteCommand
from sidecar.core.instant import NS_PER_MS
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal
from tests.system.simulation.links import Links
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.pods import commands
from tests.system.simulation.pods.acl import WRITER
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.world import World

T = TypeVar("T")


class Network:
    """The network between nodes and peers.

    Args:
        world: Time and randomness.
        scenario: Rates.
        peers: All of them, in order.

    Attributes:
        faulty: Whether faults still happen.
        cut: Pairs of node and peer that cannot reach each other.
        links: The connections between them.
        users: Such a pair -> name of the account, if it is not that of authorities.
        troubled_ns: Such a pair -> true time of the last message between them that was lost, late
            or stale.
        slow_ns: Such a pair -> true time of the last reply that took more than half a timeout.
    """

    def __init__(self, world: World, scenario: Scenario, peers: tuple[SimulatedPeer, ...]) -> None:
        self._world = world
        self._scenario = scenario
        self._timeout_ns = scenario.timeout_ms * NS_PER_MS
        self.peers = {peer.name: peer for peer in peers}
        self.faulty = True
        self.cut: set[tuple[str, PeerId]] = set()
        self.links = Links()
        self.users: dict[tuple[str, PeerId], str] = {}
        self.troubled_ns: dict[tuple[str, PeerId], int] = {}
        self.slow_ns: dict[tuple[str, PeerId], int] = {}
        self._arrives_ns: dict[tuple[str, PeerId, int], int] = {}  # the last read on a connection

    def user(self, node: str, peer: PeerId) -> str:
        """Return the name of the account that a process uses on a peer."""
        return self.users.get((node, peer), WRITER)

    def read(
        self,
        node: str,
        want: ReadPeer,
        answered: Callable[[PeerReplied], None],
        failed: Callable[[str], None],
    ) -> None:
        """Read a peer. One callback is called in time; `answered` may be called again later.

        Args:
            node: Who asks.
            want: What to write and to read, and whom to ask.
            answered: Takes the reply.
            failed: Takes the kind of failure.
        """
        rng = self._world.rng
        strings = (
            *want.strings,
            *(redis_keys.field_name(key, field) for key, field in want.fields),
        )

        def ask(there: SimulatedPeer) -> PeerReplied:
            user = self.user(node, there.name)
            commands.check_reads(there, user, want)
            before = there.get(want.before_writes, (), rng, stale=False)
            replies = [commands.answer(there, user, line, node) for line in want.writes]
            faults = [reply.fault for reply in replies if isinstance(reply, Refusal)]
            stale = self._is_stale(node, there.name)
            counted = commands.countable(there, user, want.lengths)
            hashes = tuple(dict.fromkeys((*want.hashes, *counted)))
            if there.lie and not node.startswith("authority"):
                found = there.misstate((*want.before_writes, *strings), hashes, rng)
            else:
                found = before | there.get(strings, hashes, rng, stale=stale)
            lengths = {key: len(found.get(key, ())) for key in counted}
            for key in counted:
                if key not in want.hashes:
                    found.pop(key, None)
            connection = 1 + there.restarts + self.links.closed(node, there.name)
            is_denied = PeerFault.DENIED in faults
            return PeerReplied(
                want.peer, want.round, found, not faults, is_denied, lengths, connection
            )

        self._exchange(node, want.peer, ask, answered, failed)

    def run(
        self,
        node: str,
        peer: PeerId,
        lines: Sequence[WriteCommand],
        answered: Callable[[list[BatchReply]], None],
        failed: Callable[[str], None],
    ) -> None:
        """Run any commands on a peer. The callbacks are called as in `read`."""

        def ask(there: SimulatedPeer) -> list[BatchReply]:
            user, stale = self.user(node, peer), self._is_stale(node, peer)
            return [commands.answer(there, user, line, node, stale=stale) for line in lines]

        self._exchange(node, peer, ask, answered, failed)

    def _is_stale(self, node: str, peer: PeerId) -> bool:
        is_stale = self.faulty and self._world.rng.random() < self._scenario.stale_rate
        if is_stale:
            self.troubled_ns[node, peer] = self._world.now_ns
        return is_stale

    def _exchange(
        self,
        node: str,
        peer: PeerId,
        ask: Callable[[SimulatedPeer], T],
        answered: Callable[[T], None],
        failed: Callable[[str], None],
    ) -> None:
        world, there = self._world, self.peers[peer]
        if not self.links.connected(node, peer, world.now_ns):
            self._unconnected(node, peer, failed)
            return
        going_ns, sent_ns = self._delay(), world.now_ns
        if node.startswith("sidecar"):  # it has one connection, so no read overtakes another
            link = (node, peer, self.links.closed(node, peer))
            going_ns = max(going_ns, self._arrives_ns.get(link, 0) - sent_ns)
            self._arrives_ns[link] = sent_ns + going_ns
        in_time = self._timer(node, peer, failed)

        def arrive() -> None:
            if self._lost(node, peer) or not self._may_log_in(node, there):
                in_time(None)
                return
            reply = ask(there)
            coming_ns = self._delay()
            in_time(coming_ns)
            if 2 * (going_ns + coming_ns) > self._timeout_ns:
                self.slow_ns[node, peer] = sent_ns + going_ns + coming_ns
            world.after(coming_ns, lambda: back(reply))

        def back(reply: T) -> None:
            if self._lost(node, peer):
                in_time(None)
            else:
                answered(reply)

        in_time(going_ns)
        world.after(going_ns, arrive)

    def _may_log_in(self, node: str, there: SimulatedPeer) -> bool:
        return there.accounts is None or self.user(node, there.name) in there.accounts

    def write(
        self,
        node: str,
        peer: PeerId,
        change: Callable[[SimulatedPeer], None],
        answered: Callable[[], None],
        failed: Callable[[str], None],
    ) -> None:
        """Write to a peer. After a failure, the value may or may not have changed."""
        world, there = self._world, self.peers[peer]
        if not self.links.connected(node, peer, world.now_ns):
            self._unconnected(node, peer, failed)
            return
        going_ns = self._delay()
        in_time = self._timer(node, peer, failed)

        def arrive() -> None:
            if self._lost(node, peer):
                in_time(None)
                return
            change(there)
            coming_ns = self._delay()
            if in_time(coming_ns):
                world.after(coming_ns, back)

        def back() -> None:
            if self._lost(node, peer):
                in_time(None)
            else:
                answered()

        in_time(going_ns)
        world.after(going_ns, arrive)

    def _unconnected(self, node: str, peer: PeerId, failed: Callable[[str], None]) -> None:
        if self.links.hanging.get(peer, -1) > self._world.now_ns:
            self.troubled_ns[node, peer] = self._world.now_ns  # else nothing is wrong with the peer
        self._world.after(self._timeout_ns, lambda: failed("timeout"))

    def hint(self, node: str, peer: PeerId, heard: Callable[[], None]) -> None:
        """Deliver a message of a channel, which may be lost without an error."""
        if self._lost(node, peer) or self._world.rng.random() >= self._scenario.hint_rate:
            return
        self._world.after(self._delay(), heard)

    def _timer(
        self, node: str, peer: PeerId, failed: Callable[[str], None]
    ) -> Callable[[int | None], bool]:
        """Return a timer that is scheduled only if the timeout will occur, which is faster.

        Returns:
            A function that is told how long the next message takes, None when it is lost, and says
            whether it comes in time.
        """
        world = self._world
        end_ns = world.now_ns + self._timeout_ns

        def in_time(takes_ns: int | None) -> bool:
            if world.now_ns >= end_ns:
                return False  # planned before
            if takes_ns is not None and world.now_ns + takes_ns < end_ns:
                return True
            self.troubled_ns[node, peer] = end_ns
            world.at(end_ns, lambda: self.links.close(node, peer))
            world.at(end_ns, lambda: failed("timeout"))
            return False

        return in_time

    def _delay(self) -> int:
        rng = self._world.rng
        if self.faulty and rng.random() < self._scenario.slow_rate:
            return int(rng.random() * 2 * self._timeout_ns)
        return int(rng.expovariate(1 / self._scenario.delay_ms) * NS_PER_MS)

    def _lost(self, node: str, peer: PeerId) -> bool:
        if not self.faulty:
            return False
        return (node, peer) in self.cut or self._world.rng.random() < self._scenario.loss_rate
