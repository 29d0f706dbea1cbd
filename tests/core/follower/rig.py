"""A follower with simulated peers and a simulated disk, and the objects that its tests share."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Self, TypeVar

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.follower import events as ev
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.follower.reports import Identity
from sidecar.core.instant import Now
from sidecar.core.lease.lease import Freshness, Lease, LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.epoch import Activation, Epoch
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import high_water_marks, redis_keys
from tests.support import builders
from tests.support.builders import now

A, B, C = PEERS = tuple(PeerId(name) for name in "abc")
TRUST = builders.make_trust()
IMMEDIATE = Activation(mode="immediate", supersedes=True)
FIRST_RAW = builders.epoch_bytes(TRUST)
FIRST = builders.open_epoch(FIRST_RAW, TRUST)
NEXT_RAW = builders.epoch_bytes(TRUST, FIRST)
NEXT = builders.open_epoch(NEXT_RAW, TRUST)
NEXT_NOW_RAW = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE)
NEXT_NOW = builders.open_epoch(NEXT_NOW_RAW, TRUST)
HALT = builders.make_order(TRUST)
CLEAR = builders.make_order(TRUST, number=2, clears=HALT.body.halt_id)

C_ = TypeVar("C_")


def beat(current: Epoch, seq: int, at_ms: int = 0, number: int = 1, **changes: object) -> bytes:
    """Return a beat that the beat key `number` signs `at_ms` milliseconds after the start."""
    return builders.beat_bytes(
        TRUST, current, number=number, seq=seq, issued_at=now(at_ms).wall, **changes
    )


def make_objects(*epochs: bytes) -> dict[str, bytes]:
    """Return Redis key -> content of epochs and of the policy and routes that all of them name."""
    found = {
        redis_keys.blob_key("test", canonical.digest(blob)): blob
        for blob in (builders.POLICY, builders.ROUTES)
    }
    for raw in epochs:
        found[redis_keys.epoch_key("test", builders.open_epoch(raw, TRUST).sha256)] = raw
    return found


def make_reply(*beats: bytes, orders: Iterable[Order] = ()) -> dict[str, tuple[bytes, ...]]:
    """Return the reply of a peer with these beats and orders."""
    found = {redis_keys.halts_key("test"): tuple(order.raw for order in orders)}
    for raw in beats:
        sealed = envelope.parse(raw, 1 << 20)
        said = msgspec.json.decode(sealed.unverified_payload)
        found[redis_keys.beat_key("test", said["issuer"])] = (raw,)
    return found


@dataclass
class Rig:
    """A follower with simulated peers and a simulated disk.

    Attributes:
        objects: What fetches find.
        disk: The marks that are durable.
        answers_stores: Whether stores are answered at once; if not, they wait in `pending`.
        commands: All commands so far.
    """

    stored: bytes | None = None
    objects: dict[str, bytes] = field(default_factory=lambda: make_objects(FIRST_RAW, NEXT_RAW))
    quorum: int = 2
    trust: Trust = TRUST
    service: str = "model"
    instance: str = "model-1"
    freshness: Freshness = "clock"
    identity: Identity | None = None
    answers_stores: bool = True
    disk: bytes | None = None
    pending: list[ev.Store] = field(default_factory=list)
    commands: list[ev.Command] = field(default_factory=list)
    round: int = 0

    def __post_init__(self) -> None:
        kept = None if self.stored is None else high_water_marks.decode(self.stored, "test")
        self.disk = self.stored
        self.follower = Follower(
            self.trust,
            FollowerConfig(
                service=self.service,
                region="here",
                peers=PEERS,
                quorum=self.quorum,
                terms=LeaseTerms(4000, 500, 2000, self.freshness),
                poll_ms=250,
                instance=self.instance,
                identity=self.identity,
            ),
            kept,
        )
        self.gate = self.follower.snapshot

    def restarted(self) -> Self:
        """Return a new process that starts from the durable state."""
        return replace(self, stored=self.disk, pending=[], commands=[], round=0)

    def handle(self, event: ev.Event, at: Now) -> list[ev.Command]:
        """Handle an event, and answer the fetches and stores that follow from it at once."""
        commands = self.follower.handle(event, at)
        self.commands += commands
        answers: list[ev.Event] = []  # fed after every command was taken, as by the driver
        for command in commands:
            match command:
                case ev.Publish(snapshot=snapshot):
                    self.gate = snapshot
                case ev.ReadPeer(strings=(key,), hashes=()):
                    found = {key: (self.objects[key],)} if key in self.objects else {}
                    answers.append(ev.PeerReplied(command.peer, command.round, found))
                case ev.Store() if self.answers_stores:
                    self.disk = command.body
                    answers.append(ev.Stored(command.generation))
                case ev.Store():
                    self.pending.append(command)
                case _:
                    pass
        for answer in answers:
            commands = [*commands, *self.handle(answer, at)]
        return commands

    def start_round(self, ms: int) -> list[ev.Command]:
        """Start a round."""
        self.round += 1
        return self.handle(ev.RoundDue(0.5), now(ms))

    def reply(
        self, peer: PeerId, ms: int, *beats: bytes, orders: Iterable[Order] = ()
    ) -> list[ev.Command]:
        """Send the reply of one peer to the current round."""
        return self.handle(
            ev.PeerReplied(peer, self.round, make_reply(*beats, orders=orders)), now(ms)
        )

    def fail_read(self, peer: PeerId, ms: int) -> list[ev.Command]:
        """Let the read of one peer fail."""
        return self.handle(ev.PeerFailed(peer, self.round, "timeout"), now(ms))

    def run_round(
        self, ms: int, *beats: bytes, orders: Sequence[Order] = (), peers: int = 3
    ) -> list[ev.Command]:
        """Run a round in which the first `peers` peers serve the same and the others fail."""
        commands = self.start_round(ms)
        for number, peer in enumerate(PEERS):
            if number < peers:
                commands += self.reply(peer, ms, *beats, orders=orders)
            else:
                commands += self.fail_read(peer, ms)
        return commands

    @property
    def lease(self) -> Lease | None:
        """The lease in the current snapshot."""
        return self.gate.lease


def of_type(commands: Iterable[ev.Command], kind: type[C_]) -> list[C_]:
    return [command for command in commands if isinstance(command, kind)]


def last_round(commands: Iterable[ev.Command]) -> ev.RoundEnded:
    return of_type(commands, ev.RoundEnded)[-1]
