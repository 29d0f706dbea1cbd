"""Keep the state of one round: one read of all peers.

A lease counts from the time at which the reads of the round were sent. So only replies to this
round are entered here.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower.events import ReadPeer, RoundEnded
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease import quorum
from sidecar.core.lease.authority_watch import Beats, BeatsRead
from sidecar.core.lease.quorum import Agreement, NoQuorum, PeerId, Split, Vote
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import BLOB_MAX_BYTES
from sidecar.core.peers.content_store import Missing
from sidecar.core.reason import BY_CODE, Reason

AGREED = "agreed"
OBJECT_MAX_BYTES = 2 * BLOB_MAX_BYTES  # of an epoch in its envelope, or of a blob

Values = Mapping[str, tuple[bytes, ...]]


class Reply(NamedTuple):
    """The reply of a peer with all beats in their whole form.

    Attributes:
        peer: The peer.
        values: Redis key -> untrusted values.
        new_beats: Its verified beats that the peer did not serve at the read before.
        writes_accepted: Whether the peer accepted all writes.
        asked: The read that it answers.
    """

    peer: PeerId
    values: Values
    new_beats: Sequence[Beat]
    writes_accepted: bool
    asked: ReadPeer


class Round:
    """The state of one round.

    Args:
        number: Number of the round, repeated in every reply.
        sent: Both clocks, read before the first request was sent.
        jitter: 0 to 1; varies the pause after the round.
        peers: The peers to read.

    Attributes:
        waiting: Peer without a reply yet -> key of the object being fetched, or None while its
            beats and orders are being read.
        votes: Peer -> its vote.
        verified_beats: Peer -> its beats with a valid signature, also those that are too old.
        results: Peer -> `ok`, `empty`, the kind of failure, or the sorted codes of its faults.
        faults: Reasons why parts of replies were dropped, in the order of their appearance.
        fetched_keys: (peer, key) that was requested -> reason to report if the content is wrong.
        acked: Peers that accepted all writes.
        is_reporting: Whether the round writes a report.
        is_steady: Whether the round before it renewed the lease and found nothing wrong.
        asked: Peer -> the latest read of its beats and orders.
        proving_peer: The only peer that is asked for proofs, or None.
        deferred: Peer -> its reply, which waits for those proofs. The peer counts as waiting.
        read_twice: Peers that were asked again because a write was denied or a leaf has moved.
        fetches_from_all: Whether a fetch was slow or brought nothing, so that all peers are asked.
        is_settled: Whether the round has granted a lease, and each reply since was a repetition.
        steady_ms: How long that lease lets the next round wait for a beat, or None if it does not.
        unmet: Reasons why no lease was granted, in the order of their appearance.
        is_void: Whether the trust document or a clock has changed since the round was sent. Such a
            round grants no lease.
    """

    __slots__ = (
        "_no_quorum_cause",
        "acked",
        "asked",
        "deferred",
        "faults",
        "fetched_keys",
        "fetches_from_all",
        "is_reporting",
        "is_settled",
        "is_steady",
        "is_void",
        "jitter",
        "number",
        "proving_peer",
        "read_twice",
        "results",
        "sent",
        "steady_ms",
        "unmet",
        "verified_beats",
        "votes",
        "waiting",
    )

    def __init__(self, number: int, sent: Now, jitter: float, peers: Sequence[PeerId]) -> None:
        self.number = number
        self.sent = sent
        self.jitter = jitter
        self.waiting: dict[PeerId, str | None] = dict.fromkeys(peers)
        self.votes: dict[PeerId, Vote] = {}
        self.verified_beats: dict[str, Beats] = {}
        self.results: dict[PeerId, tuple[str, ...]] = {}
        self.faults: dict[Reason, None] = {}
        self.fetched_keys: dict[tuple[PeerId, str], Reason] = {}
        self.acked: set[PeerId] = set()
        self.unmet: dict[Reason, None] = {}
        self._no_quorum_cause: Reason | None = None
        self.is_void = self.is_reporting = self.is_steady = self.fetches_from_all = False
        self.asked: dict[PeerId, ReadPeer] = {}
        self.proving_peer: PeerId | None = None
        self.deferred: dict[PeerId, Reply] = {}
        self.is_settled = False
        self.steady_ms: int | None = None
        self.read_twice: set[PeerId] = set()

    def tally(self, need: int) -> Agreement | NoQuorum | Split:
        """Count the votes so far; `need` is the number of peers that must agree."""
        return quorum.tally(self.votes, need)

    def add_fault(self, reason: Reason) -> None:
        """Add a reason why a part of a reply was dropped."""
        self.faults[reason] = None

    def add_unmet(self, reason: Reason) -> None:
        """Add a reason why no lease has been granted so far."""
        self.unmet[reason] = None

    def clear_unmet(self) -> None:
        """Forget why no lease was granted: the latest reply has brought what was missing."""
        self.unmet.clear()

    def fetch(self, missing: Missing, *, from_all: bool = False) -> list[ReadPeer]:
        """Return the reads that fetch an object from peers that have voted and are not busy.

        One peer is asked at first: the one that has replied first. If it is slow or lacks the
        object, all others are asked, also for the other objects of this round.
        """
        commands = []
        if missing.key not in self.waiting.values():
            self.fetches_from_all |= any(
                (peer, missing.key) in self.fetched_keys for peer in self.votes
            )
        for peer in self.votes:
            if not (from_all or self.fetches_from_all) and missing.key in self.waiting.values():
                break
            if peer not in self.waiting and (peer, missing.key) not in self.fetched_keys:
                self.fetched_keys[peer, missing.key] = missing.mismatch
                self.waiting[peer] = missing.key
                commands.append(ReadPeer(peer, self.number, (missing.key,), (), OBJECT_MAX_BYTES))
        if not commands and not any(key == missing.key for key in self.waiting.values()):
            self.add_unmet(missing.reason)
        return commands

    @property
    def is_fetching(self) -> bool:
        """Whether an object is being fetched."""
        return any(self.waiting.values())

    def on_fetched(self, peer: PeerId, key: str, *, is_valid: bool) -> None:
        """Add a fault if a peer served an object that does not match the digest in its key."""
        if not is_valid:
            reason = self.fetched_keys[peer, key]
            self.add_fault(reason)
            codes = [code for code in self.results.get(peer, ()) if code in BY_CODE]
            self.results[peer] = tuple(sorted({*codes, reason.code}))

    def finish(self, need: int) -> str:
        """Return the outcome: `agreed`, or the code of the reason why there is no agreement."""
        result = self.tally(need)
        if isinstance(result, Agreement):
            return AGREED
        if isinstance(result, Split):
            self.add_unmet(Reason.AUTHORITY_CONFLICT)
            return Reason.AUTHORITY_CONFLICT.code
        if len({beat.body.epoch.seq for vote in self.votes.values() for beat in vote.beats}) > 1:
            self.add_unmet(Reason.PEER_DIVERGENCE)
        for reason in self.faults:
            self.unmet[reason] = None
        self.add_unmet(Reason.QUORUM_LOST)
        self._no_quorum_cause = self._blame(need)
        return Reason.QUORUM_LOST.code

    def _blame(self, need: int) -> Reason:
        """Return the fault that so many peers share that the others are too few for a quorum.

        So one peer with damaged data is not blamed while two others are down.
        """
        found = Counter(
            BY_CODE[code]
            for peer, vote in self.votes.items()
            for code in self.results.get(peer, ())
            if not vote.beats and code in BY_CODE
        )
        shared = [reason for reason, count in found.items() if count > len(self.results) - need]
        # If one authority is late and another has a wrong key, waiting for the first can help.
        shared.sort(key=lambda reason: (not reason.retryable, reason.code))
        if shared:
            return shared[0]
        differ = Reason.PEER_DIVERGENCE in self.unmet
        return Reason.PEER_DIVERGENCE if differ else Reason.QUORUM_LOST

    def spent_ms(self, now: Now) -> int:
        """Return the milliseconds since the round was sent."""
        return (now.boot - self.sent.boot) // NS_PER_MS

    def summary(
        self,
        outcome: str,
        spent_ms: int,
        beats: BeatsRead | None = None,
        ways: Mapping[PeerId, str] | None = None,
    ) -> RoundEnded:
        """Return what operators are told about the round."""
        first = {peer: results[0] for peer, results in self.results.items()}
        faults, results = self.sorted_faults, dict(self.results)
        return RoundEnded(self.number, first, outcome, spent_ms, faults, results, beats, ways or {})

    def with_faults(self, snapshot: Snapshot) -> Snapshot:
        """Return a snapshot that shows the faults and unmet conditions of this round."""
        unmet = self.sorted_unmet
        # With a quorum, each of the reasons prevents a lease, so the most lasting one is the cause.
        cause = self._no_quorum_cause or min(unmet, key=lambda one: one.retryable, default=None)
        faults = self.sorted_faults
        if (faults, unmet, cause) == (snapshot.faults, snapshot.unmet, snapshot.cause):
            return snapshot
        return replace(snapshot, faults=faults, unmet=unmet, cause=cause)

    @property
    def sorted_faults(self) -> tuple[Reason, ...]:
        """All faults and unmet conditions, sorted by code."""
        return tuple(sorted(self.faults | self.unmet, key=lambda reason: reason.code))

    @property
    def sorted_unmet(self) -> tuple[Reason, ...]:
        """Why no lease was granted, sorted by code."""
        return tuple(sorted(self.unmet, key=lambda reason: reason.code))
