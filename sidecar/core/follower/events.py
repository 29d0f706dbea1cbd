"""Events that the follower handles, and commands that it returns.

The follower does no I/O itself. Some commands are answered by an event:

    ReadPeer   -> PeerReplied | PeerFailed
    Store      -> Stored | StoreFailed
    WakeAfter  -> RoundDue
    CheckAfter -> CheckDue
    Publish, RoundEnded, Conflict, LifecycleTrace, TrustAdopted -> nothing

The events `PeerHinted`, `HaltHinted`, `Measured` and `Ticked` have no command. `Ticked` precedes
each `RoundDue`.

In production a driver turns commands into Redis reads, writes to disk and timers. The simulation
puts them on a queue of its own.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from sidecar.core.decision.local_status import LocalStatus as LocalStatus  # noqa: PLC0414
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower.peer_messages import PeerReplied as PeerReplied  # noqa: PLC0414
from sidecar.core.follower.peer_messages import ReadPeer as ReadPeer  # noqa: PLC0414
from sidecar.core.follower.peer_messages import WriteCommand as WriteCommand  # noqa: PLC0414
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.lease.authority_watch import BeatsRead
from sidecar.core.lease.quorum import PeerId
from sidecar.core.reason import Reason

Writes = tuple[WriteCommand, ...]


NO_STATUS = LocalStatus()


@dataclass(frozen=True, slots=True)
class RoundDue:
    """It is time to read all peers.

    Attributes:
        jitter: Random number from 0 to 1; varies the pause after the round.
        nonce: 32 new random bytes for a report; empty if none is to be made.
        status: Status for the report.
    """

    jitter: float
    nonce: bytes = b""
    status: LocalStatus = NO_STATUS


@dataclass(frozen=True, slots=True)
class PeerHinted:
    """A peer hints that something has changed. The hint itself is not trusted; it starts a read.

    Attributes:
        jitter: As in `RoundDue`.
        nonce: As in `RoundDue`.
        status: As in `RoundDue`.
        peer: The peer that sent the hint, or None.
    """

    jitter: float
    nonce: bytes = b""
    status: LocalStatus = NO_STATUS
    peer: PeerId | None = None


@dataclass(frozen=True, slots=True)
class HaltHinted:
    """A peer has sent these untrusted bytes in a hint. They count only if they are a valid halt."""

    raw: bytes


@dataclass(frozen=True, slots=True)
class CheckDue:
    """It is time to compare the two clocks, and to ask the peers for the number of orders."""


@dataclass(frozen=True, slots=True)
class Ticked:
    """It is time to compare the two clocks."""


@dataclass(frozen=True, slots=True)
class PeerFailed:
    """A read failed, and its connection was closed.

    Attributes:
        peer: The peer.
        round: Number of the round that the read belonged to.
        kind: The kind of failure for metrics, such as `timeout`; see `PeerFault`.
    """

    peer: PeerId
    round: int
    kind: str


@dataclass(frozen=True, slots=True)
class Stored:
    """The state with this generation is durable."""

    generation: int


@dataclass(frozen=True, slots=True)
class StoreFailed:
    """The state with this generation could not be stored."""

    generation: int


@dataclass(frozen=True, slots=True)
class Measured:
    """A new measurement of code, configuration and models. It replaces the one before."""

    measurement: Measurement


Event = (
    RoundDue
    | PeerHinted
    | HaltHinted
    | CheckDue
    | Ticked
    | Measured
    | PeerReplied
    | PeerFailed
    | Stored
    | StoreFailed
)


@dataclass(frozen=True, slots=True)
class WakeAfter:
    """Send `RoundDue` after a delay in milliseconds. This replaces an earlier `WakeAfter`."""

    delay_ms: int


@dataclass(frozen=True, slots=True)
class CheckAfter:
    """Send `CheckDue` after a delay in milliseconds. This replaces an earlier `CheckAfter`."""

    delay_ms: int


@dataclass(frozen=True, slots=True)
class Store:
    """Store these bytes durably, and answer with `Stored` or `StoreFailed`."""

    generation: int
    body: bytes


@dataclass(frozen=True, slots=True)
class Publish:
    """Give this snapshot to the gate."""

    snapshot: Snapshot


@dataclass(frozen=True, slots=True)
class RoundEnded:
    """The result of a round, for logs and metrics.

    Attributes:
        round: Number of the round.
        results: Peer -> `ok`, `empty`, a reason code, or the kind of failure.
        outcome: `agreed`, or the code of the reason why there is no agreement.
        duration_ms: Milliseconds from the send to the last reply.
        faults: Reasons why parts of replies were dropped or no lease was granted, sorted by code.
        findings: Peer -> all its results. `results` contains only the first one.
        beats: The verified beats of each peer, from which operators learn who is at fault.
        ways: Peer -> where the sidecar writes on it: `shared-keys`, `pod-keys` or `denied`.
    """

    round: int
    results: Mapping[PeerId, str]
    outcome: str
    duration_ms: int
    faults: tuple[Reason, ...]
    findings: Mapping[PeerId, tuple[str, ...]] = field(default_factory=dict)
    beats: BeatsRead | None = field(default=None, compare=False, repr=False)
    ways: Mapping[PeerId, str] = field(default_factory=dict, compare=False)


@dataclass(frozen=True, slots=True)
class Conflict:
    """Two signed objects contradict each other.

    Attributes:
        reason: Reason code for the contradiction.
        evidence: ID that a clear has to name.
        envelopes: The envelopes of both objects, as evidence.
    """

    reason: Reason
    evidence: str
    envelopes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class LifecycleStep:
    """One step of the lifecycle of EG-PROTOCOL-001 section 9.

    Attributes:
        number: Number of the step, 1 to 10.
        ok: Whether the step succeeded.
        spent_ms: Milliseconds since the step before it.
        evidence: Digests, numbers and reason codes that the result is based on.
    """

    number: int
    ok: bool
    spent_ms: int
    evidence: Mapping[str, str | int | list[str]]


@dataclass(frozen=True, slots=True)
class LifecycleTrace:
    """The steps of one pass through the lifecycle up to the last or a failed one, for the log."""

    steps: tuple[LifecycleStep, ...]


@dataclass(frozen=True, slots=True)
class TrustAdopted:
    """A newer trust document is stored and in force.

    Attributes:
        version: Version of the document.
        sha256: Digest of the document, in hex.
        before: Digest of the previous document.
        raw: Envelope of the document.
    """

    version: int
    sha256: str
    before: str
    raw: bytes


Notification = RoundEnded | Conflict | LifecycleTrace | TrustAdopted
Command = ReadPeer | WakeAfter | CheckAfter | Store | Publish | Notification
