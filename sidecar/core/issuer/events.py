"""Events that the issuer handles, and commands that it returns, beyond those of the follower.

Some commands are answered by an event:

    ReadPeer  -> PeerReplied | PeerFailed
    AskPeer   -> PeerAnswered | PeerFailed
    WritePeer -> PeerWrote | PeerFailed
    Sign      -> Signed | SignFailed
    Record    -> Recorded | RecordFailed
    Store     -> Stored | StoreFailed
    WakeAfter -> BeatDue
    Tell, BeatEnded -> nothing
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Literal

from sidecar.core.canonical import Json
from sidecar.core.follower.events import (
    PeerFailed,
    PeerReplied,
    ReadPeer,
    Store,
    Stored,
    StoreFailed,
    WakeAfter,
    WriteCommand,
)
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.beat import FleetSummary
from sidecar.core.objects.trust import LogHead
from sidecar.core.peers.replies import BatchReply

__all__ = ["WriteCommand"]


class Condition(Enum):
    """A condition of an authority that operators are told; the value is its name in logs."""

    NO_EPOCH = "no-epoch"  # there is no epoch that beats could name
    EPOCH_ADOPTED = "epoch-adopted"
    EPOCH_DENIED = "epoch-denied"  # a peer names an invalid epoch
    EPOCH_PENDING = (
        "epoch-pending"  # an epoch is not valid yet, or the peers lack its policy or routes
    )
    EPOCH_CONFLICT = "epoch-conflict"  # two epochs have one number; no beats
    HALTED = "halted"  # a halt is in force
    HALTS_CHANGED = "halts-changed"
    TOO_FEW_PEERS = "too-few-peers"  # too few peers replied; no beat
    STREAM_AHEAD = "stream-ahead"  # a peer holds a later beat of this authority than its state
    STREAM_FORKED = "stream-forked"  # a peer holds another beat with a number of this authority
    STREAM_FULL = "stream-full"  # no numbers are left; the key has to be replaced
    NUMBERS_LOW = "numbers-low"  # new sidecars will soon refuse the numbers of this key
    STANDBY = "standby"  # another process signs with the beat key; no beats until it is silent
    KEY_SHARED = "key-shared"  # this process signs, and another one with its beat key waits
    CLOCK_OFF = "clock-off"  # the wall clock differs from those of sidecars and peers
    UNCOMMITTED = "uncommitted"  # too few peers accepted the latest beat
    STORE_FAILED = "store-failed"
    SIGN_FAILED = "sign-failed"
    OVERDUE = "overdue"  # a beat took longer than the interval
    TRUST_ADOPTED = "trust-adopted"  # a newer trust document is in force
    TRUST_CONFLICT = "trust-conflict"  # two documents follow the one in force; no beats
    KEY_ADOPTED = "key-adopted"  # a new key from a key file is in use
    KEY_PENDING = "key-pending"  # a new beat key can't be used yet
    KEY_FILE_UNUSED = "key-file-unused"  # a key file can't be used; the previous key signs
    KEY_RETIRED = "key-retired"  # the trust document has removed the role beat from the key
    KEY_EXPIRED = "key-expired"  # the key has expired, or will within a few beats
    KEY_EXPIRING = "key-expiring"  # the key expires soon
    REPORTS_UNREAD = "reports-unread"  # the reports of the fleet could not be read from a peer
    FLEET_FULL = "fleet-full"  # more instances report than beats can cover
    PEER_JUNK = "peer-junk"  # a peer holds reports or checkpoints that no sidecar has written
    HEADS_LARGE = "heads-large"  # a peer holds very many checkpoints
    ACCOUNT_OLD = "account-old"  # the account of the authority may not remove junk from a peer
    LOG_SHRUNK = "log-shrunk"  # a sidecar reports a shorter audit log than before
    GOVERNANCE_UNWRITTEN = "governance-unwritten"  # the governance log can't be written; no beat
    GOVERNANCE_LOST = "governance-lost"  # the governance log lost records; no beat
    GOVERNANCE_RESTORED = "governance-restored"  # missing records were fetched from the peers
    GOVERNANCE_FORKED = "governance-forked"  # the log key has signed two histories
    GOVERNANCE_RETIRED = "governance-retired"  # its key has no longer the role log
    INSTANCES_UNWRITTEN = "instances-unwritten"  # the list of instances can't be written
    INSTANCES_SURPLUS = "instances-surplus"  # more instances have reported than the list takes


@dataclass(frozen=True, slots=True)
class Conflict:
    """Several signed objects of one kind have the same number.

    Attributes:
        what: Their kind: trust, epoch or beat.
        number: Their number.
        sha256: The digest of each.
    """

    what: str
    number: int
    sha256: tuple[str, ...]

    def __str__(self) -> str:
        word = "version" if self.what == "trust" else "number"
        return f"{word} {self.number}: {' and '.join(sha256[:16] for sha256 in self.sha256)}"


@dataclass(frozen=True, slots=True)
class BeatDue:
    """It is time for the next beat."""


@dataclass(frozen=True, slots=True)
class PeerWrote:
    """A peer accepted all commands of a `WritePeer`.

    Attributes:
        peer: The peer.
        round: Number of the step that the write belonged to.
        replaced: The untrusted value that a SET with the option GET replaced, or None.
    """

    peer: PeerId
    round: int
    replaced: bytes | None = None


@dataclass(frozen=True, slots=True)
class PeerAnswered:
    """A peer replied to an `AskPeer`.

    Attributes:
        peer: The peer.
        round: Number of the batch.
        replies: One untrusted reply for each command.
    """

    peer: PeerId
    round: int
    replies: Sequence[BatchReply]


@dataclass(frozen=True, slots=True)
class Signed:
    """The signed envelope."""

    envelope: bytes


@dataclass(frozen=True, slots=True)
class SignFailed:
    """Signing failed; `detail` says why."""

    detail: str


@dataclass(frozen=True, slots=True)
class Recorded:
    """All entries are durable in the governance log, under this signed checkpoint."""

    head: LogHead


@dataclass(frozen=True, slots=True)
class RecordFailed:
    """Writing to the governance log failed; `detail` says why and what to do."""

    detail: str


Reply = PeerReplied | PeerAnswered | PeerWrote | PeerFailed
Event = BeatDue | Reply | Signed | SignFailed | Stored | StoreFailed | Recorded | RecordFailed


class Lane(Enum):
    """What a batch reads. Only the replies for known pods have a size that no pod can raise."""

    KNOWN_PODS = "known-pods"
    POD_SEARCH = "pod-search"
    HASH = "hash"
    HASH_SEARCH = "hash-search"


@dataclass(frozen=True, slots=True)
class AskPeer:
    """Run commands on a peer, and return each reply, also if it is an error or too long.

    Attributes:
        peer: The peer.
        round: Number to repeat in the reply.
        lane: Batches of different lanes can run at the same time, on connections of their own.
        commands: Redis commands with their arguments. Without any, the issuer only wants to pause.
        max_bytes: Limit of all replies together.
        value_max_bytes: Limit of one value.
    """

    peer: PeerId
    round: int
    lane: Lane
    commands: tuple[WriteCommand, ...]
    max_bytes: int
    value_max_bytes: int


@dataclass(frozen=True, slots=True)
class WritePeer:
    """Run these commands on a peer, in order.

    Attributes:
        peer: The peer.
        round: Number to repeat in the reply.
        commands: Redis commands with their arguments.
    """

    peer: PeerId
    round: int
    commands: tuple[WriteCommand, ...]


@dataclass(frozen=True, slots=True)
class Sign:
    """Sign these bytes with the beat key of this authority."""

    payload_type: str
    payload: bytes


EntryKind = Literal["trust", "epoch", "halt", "clear", "conflict"]


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry for the governance log.

    Attributes:
        kind: Kind of the record.
        detail: Fields of the record. Each kind has `number`, `sha256` (several for a conflict) and
            `by`, the IDs of the keys that signed.
    """

    kind: EntryKind
    detail: Mapping[str, Json]


@dataclass(frozen=True, slots=True)
class Record:
    """Write these entries to the governance log. Without entries, return its checkpoint only."""

    entries: tuple[Entry, ...]


@dataclass(frozen=True, slots=True)
class Tell:
    """A condition has begun, changed or ended; for logs and metrics.

    Attributes:
        condition: The condition.
        detail: One line that describes it.
        over: Whether it has ended.
    """

    condition: Condition
    detail: str
    over: bool = False


@dataclass(frozen=True, slots=True)
class BeatEnded:
    """A beat was written; for logs and metrics.

    Attributes:
        seq: Number of the beat.
        epoch_seq: Number of its epoch.
        issued_at: Its date, in milliseconds since 1970.
        acks: Number of peers that accepted it.
        committed: Whether `w` peers accepted it.
        fleet: Its summary of the fleet.
    """

    seq: int
    epoch_seq: int
    issued_at: int
    acks: int
    committed: bool
    fleet: FleetSummary


Command = ReadPeer | AskPeer | WritePeer | Sign | Store | Record | WakeAfter | Tell | BeatEnded


class ConditionTracker:
    """Returns a `Tell` only when a condition begins, changes or ends."""

    def __init__(self) -> None:
        self._told: dict[Condition, str] = {}

    def set(self, condition: Condition, detail: str) -> list[Command]:
        """Set the detail of a condition; an empty one ends it."""
        before = self._told.get(condition, "")
        if before == detail:
            return []
        if detail:
            self._told[condition] = detail
            return [Tell(condition, detail)]
        return [Tell(condition, self._told.pop(condition), over=True)]
