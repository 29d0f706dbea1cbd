"""Simulate the one connection of a sidecar to a peer, on which several reads may be under way.

Each read is answered once, and in the order in which the reads were sent. If one fails, the
connection is closed, so all that were sent after it fail as well.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from sidecar.core.follower.events import Command, PeerFailed, PeerReplied, ReadPeer
from sidecar.core.lease.quorum import PeerId
from tests.system.simulation.rounds.short_beats import BEAT, SHORT

Result = PeerReplied | PeerFailed


@dataclass(slots=True, eq=False)
class Read:
    """A read that was sent, and its result once that has arrived."""

    want: ReadPeer
    result: Result | None = None


class Connection:
    """The reads of one process that one peer has not answered yet.

    Args:
        deliver: Takes each result, in order.
        when_running: Calls a function now, or when the pause of the process is over.
    """

    def __init__(
        self, deliver: Callable[[Result], None], when_running: Callable[[Callable[[], None]], None]
    ) -> None:
        self._deliver = deliver
        self._when_running = when_running
        self._reads: deque[Read] = deque()

    def send(self, want: ReadPeer) -> Read:
        """Add a read."""
        self._reads.append(read := Read(want))
        return read

    def end(self, read: Read, result: Result) -> None:
        """Take the result of a read, and deliver all results that are next."""
        read.result = result
        if isinstance(result, PeerFailed):
            for later in list(self._reads)[self._reads.index(read) :]:
                later.result = PeerFailed(result.peer, later.want.round, result.kind)
        self._deliver_next()

    def _deliver_next(self) -> None:
        if self._reads and (result := self._reads[0].result) is not None:
            self._reads.popleft()
            self._deliver(result)
            self._when_running(self._deliver_next)


def as_old_sidecar_reads(reply: PeerReplied) -> PeerReplied:
    """Return a reply without what version 0.1.0 does not ask for or learn."""
    values = {key: found for key, found in reply.values.items() if SHORT not in key}
    return PeerReplied(reply.peer, reply.round, values, reply.writes_accepted)


def repeated_peers(commands: Sequence[Command]) -> list[PeerId]:
    """Return the peers whose beats are read again after a reply."""
    reads = (command for command in commands if isinstance(command, ReadPeer))
    return [read.peer for read in reads if any(BEAT in key or SHORT in key for key in read.strings)]
