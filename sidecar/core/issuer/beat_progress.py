"""Track the current step of a beat: its phase, the peers that it waits for, and their replies.

Each step has a number. Replies with another number are late replies to an earlier step and are
ignored.
"""

from collections.abc import Iterable, Mapping
from enum import Enum

from sidecar.core.follower.events import PeerFailed, PeerReplied, ReadPeer
from sidecar.core.issuer.events import PeerWrote, WriteCommand, WritePeer
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.halt import REPLY_MAX_BYTES


class Phase(Enum):
    """What the current step waits for."""

    IDLE = 0
    READING_PEERS = 1
    FETCHING_EPOCHS = 2
    STORING = 3
    REPAIRING = 4
    READING_REPORTS = 5
    SIGNING = 6
    WRITING = 7
    RECORDING = 8
    CLAIMING = 9


class BeatProgress:
    """The progress of one beat.

    Attributes:
        phase: The current phase.
        number: Number of the current step.
        waiting: Peers that have not replied yet.
        replies: Peer -> values that were read.
        acks: Peers that accepted their writes.
        replaced: Peer -> the value that its write replaced, if the write asked for it.
    """

    def __init__(self) -> None:
        self.phase = Phase.IDLE
        self.number = 0
        self.waiting: set[PeerId] = set()
        self.replies: dict[PeerId, Mapping[str, tuple[bytes, ...]]] = {}
        self.acks: list[PeerId] = []
        self.replaced: dict[PeerId, bytes] = {}

    def enter(self, phase: Phase, peers: Iterable[PeerId]) -> None:
        """Begin a step that waits for these peers."""
        self.phase = phase
        self.number += 1
        self.waiting = set(peers)
        self.replies, self.acks, self.replaced = {}, [], {}

    def read(
        self,
        phase: Phase,
        peers: tuple[PeerId, ...],
        strings: tuple[str, ...],
        hashes: tuple[str, ...] = (),
        writes: tuple[WriteCommand, ...] = (),
    ) -> list[ReadPeer]:
        """Begin a step that runs `writes` on each peer and then reads keys; return its commands."""
        self.enter(phase, peers)
        return [
            ReadPeer(peer, self.number, strings, hashes, REPLY_MAX_BYTES, (), writes)
            for peer in peers
        ]

    def write(
        self, phase: Phase, lines: Mapping[PeerId, tuple[WriteCommand, ...]]
    ) -> list[WritePeer]:
        """Begin a step that writes to each peer that has lines; return its commands."""
        self.enter(phase, (peer for peer in lines if lines[peer]))
        return [WritePeer(peer, self.number, lines[peer]) for peer in lines if lines[peer]]

    def accept(self, event: PeerReplied | PeerWrote | PeerFailed) -> bool:
        """Add a reply, and return whether it belongs to the current step."""
        if event.round != self.number or event.peer not in self.waiting:
            return False
        self.waiting.remove(event.peer)
        if isinstance(event, PeerWrote):
            self.acks.append(event.peer)
            if event.replaced is not None:
                self.replaced[event.peer] = event.replaced
        elif isinstance(event, PeerReplied):
            self.replies[event.peer] = event.values
        return True
