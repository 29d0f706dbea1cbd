"""Evaluate the reply of one peer: which of its beats may extend a lease, and what is wrong with it.

`reply_verifier` checks signatures and dates. This module compares the verified objects with the
stored state and with earlier replies, and applies the freshness that the terms require. It decides
and stores nothing.

A peer is asked a second time in one round if it denied the write, or if the leaf of this sidecar
has moved to another group. Only the orders of its first reply count then.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from sidecar.core.follower.events import Conflict, PeerReplied, ReadPeer, RoundEnded, WriteCommand
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.reply_verifier import ReplyVerifier, VerifiedReply
from sidecar.core.follower.round import Round
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.lease.authority_watch import BeatsRead
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError, Reason

READ_MAX_BYTES = 4 * 1024 * 1024  # of one reply; 256 halts and a few beats need less than 3 MiB
PROMPT_PART = 4  # a reply is prompt if it takes less than the poll interval divided by this
SLOW_REPEAT_GAP_MS = 10_000  # between two second reads of a peer whose reply was not prompt


@dataclass(frozen=True, slots=True)
class EvaluatedReply:
    """What one reply contributes to the round.

    Attributes:
        beats: Beats that may extend a lease.
        orders: Verified halts and clears.
        conflicts: Pairs of beats with one number and different content.
        successor: The next trust document, verified, or None.
        faults: Reasons why other parts were dropped, in the order of their appearance.
        results: The sorted codes of all faults. Without a fault: `ok`, or `empty` without beats.
            `ok` also precedes the codes of beats that a stopped authority has left behind.
        verified_beats: All beats with a valid signature and a possible number, whatever their age.
    """

    beats: tuple[Beat, ...]
    orders: tuple[Order, ...]
    conflicts: tuple[Conflict, ...]
    successor: Trust | None
    faults: tuple[Reason, ...]
    results: tuple[str, ...]
    verified_beats: tuple[Beat, ...]


class ReplyEvaluator:
    """Evaluates replies under the trust document in force.

    Args:
        state: The state of the follower.
        evaluator: Tells which beats are fresh and which reports they cover.
    """

    def __init__(self, state: FollowerState, evaluator: LeaseEvaluator) -> None:
        self._state = state
        self._lease_evaluator = evaluator
        self._reporter = evaluator.reporter
        self._slow_repeat_at: dict[PeerId, BootNs] = {}
        self.set_trust(evaluator.trust)

    def set_trust(self, trust: Trust) -> None:
        """Evaluate replies under this trust document from now on."""
        self._trust = trust
        self._verifier = ReplyVerifier(trust, self._lease_evaluator.terms)

    def read_round(self, peer: PeerId, number: int, writes: tuple[WriteCommand, ...]) -> ReadPeer:
        """Return the command that reads a peer in a round.

        Args:
            peer: The peer.
            number: Number of the round.
            writes: Commands that write the report of this sidecar, to run before the read. If there
                are any, the proofs that beats cover a report are read as well.
        """
        strings, hashes = self._verifier.keys_to_read()
        strings = (*strings, self._successor_key)
        if self._reporter is None or not writes:
            return ReadPeer(peer, number, strings, hashes, READ_MAX_BYTES, (), writes)
        fields = self._reporter.proof_fields(peer, self._verifier.issuers)
        own = self._reporter.take_keys_to_inspect(peer)
        return ReadPeer(peer, number, strings, hashes, READ_MAX_BYTES, fields, writes, own)

    def read_peer(self, peer: PeerId, current: Round) -> ReadPeer:
        """Return the command that writes the report of a round to a peer, and reads the peer."""
        reporter = self._reporter if current.is_reporting else None
        writes = () if reporter is None else reporter.writer.commands(peer)
        return self.read_round(peer, current.number, writes)

    def read_again(self, event: PeerReplied, current: Round, now: Now) -> ReadPeer | None:
        """Return the second read of a peer in this round, or None if its reply counts as it is."""
        peer, reporter = event.peer, self._reporter
        if reporter is None or not current.is_reporting:
            return None
        has_new_way = reporter.writer.on_written(
            peer, is_accepted=event.writes_accepted, is_denied=event.writes_denied
        )
        has_moved = reporter.leaves.follow_indexes(peer, event.values, self._verifier.issuers)
        if not (has_new_way or has_moved) or peer in current.read_twice:
            return None
        # A round waits for all peers, so a slow peer must not be able to double each of them.
        if current.spent_ms(now) * PROMPT_PART >= self._lease_evaluator.poll_ms:
            last = self._slow_repeat_at.get(peer)
            if last is not None and now.boot - last < SLOW_REPEAT_GAP_MS * NS_PER_MS:
                return None
            self._slow_repeat_at[peer] = now.boot
        current.read_twice.add(peer)
        current.waiting[peer] = None
        return self.read_peer(peer, current)

    def summary(self, ended: Round, outcome: str, spent_ms: int) -> RoundEnded:
        """Return what operators are told about a round."""
        summary = ended.summary(outcome, spent_ms, self.beats_read(ended))
        ways = {} if self._reporter is None else self._reporter.writer.ways
        return replace(summary, ways=ways)

    def read_orders(self, peer: PeerId, number: int) -> ReadPeer:
        """Return the command that reads only the halts and clears of a peer."""
        return ReadPeer(peer, number, (), self._verifier.keys_to_read()[1], READ_MAX_BYTES)

    def trim_caches(self) -> None:
        """Drop the oldest cached results; called once a round."""
        self._verifier.trim_caches()

    def verify_orders(self, event: PeerReplied, now: Now) -> tuple[Order, ...]:
        """Return the verified orders of a reply, without evaluating its beats."""
        return self._verifier.verify(event.values, now.wall).orders

    def evaluate(self, event: PeerReplied, now: Now) -> EvaluatedReply:
        """Return what the reply of one peer contributes to the round."""
        verified = self._verifier.verify(event.values, now.wall)
        faults = dict.fromkeys(verified.faults)
        conflicts = self._find_conflicts(verified)
        proofs = self._read_proofs(event, verified)
        self._mark_stale_beats(verified, now)
        usable = tuple(
            beat for beat, _ in verified.beats if self._is_usable(beat, proofs, faults, now)
        )
        are_older = [self._state.is_older(beat) for beat, _ in verified.stale]
        if any(are_older):
            # The peer serves an older beat than one used before, which says more than BEAT_STALE.
            # A beat of another authority may still be merely stale.
            faults[Reason.ROLLBACK] = None
            if all(are_older):
                faults.pop(Reason.BEAT_STALE, None)
        successor = self._find_successor(event, faults, now)
        no_fault = "ok" if verified.beats or faults else "empty"
        results = tuple(sorted(reason.code for reason in faults)) or (no_fault,)
        if faults and self._are_left_behind(faults, verified, usable, now):
            results = ("ok", *results)
        beats = (beat for beat, _ in (*verified.beats, *verified.stale))
        return EvaluatedReply(
            usable, verified.orders, conflicts, successor, tuple(faults), results,
            tuple(beat for beat in beats if not self._state.is_fast_forward(beat)),
        )  # fmt: skip

    def beats_read(self, ended: Round) -> BeatsRead:
        """Return the beats of a round, with what is needed to tell who is at fault."""
        trust, evaluator = self._trust, self._lease_evaluator
        reported = {
            beat.sha256: reported_at
            for beats in ended.verified_beats.values()
            for beat in beats
            if (reported_at := evaluator.reported_at(beat)) is not None
        }
        return BeatsRead(
            ended.sent, ended.verified_beats, sorted(trust.usable_keys(Role.BEAT, ended.sent.wall)),
            trust.role_keys(Role.BEAT).threshold, evaluator.quorum, evaluator.lease_terms, reported,
        )  # fmt: skip

    def _are_left_behind(
        self,
        faults: Mapping[Reason, None],
        reply: VerifiedReply,
        usable: tuple[Beat, ...],
        now: Now,
    ) -> bool:
        """Return whether the peer has enough beats, and the last beat of a key explains the faults.

        Such a beat stays on every peer after a rotation, and while one authority is down.
        """
        trust = self._trust
        expected = {Reason.BEAT_STALE, Reason.NONCE_MISSING, Reason.ROLLBACK}
        if trust.usable_keys(Role.BEAT, now.wall) != trust.keys[Role.BEAT]:
            expected.add(Reason.KEY_REVOKED)  # also the reason for an expired key
        return (
            len({beat.issuer for beat in usable}) >= trust.role_keys(Role.BEAT).threshold
            and expected.issuperset(faults)
            and not any(self._state.is_older(beat) for beat, _ in (*reply.beats, *reply.stale))
        )

    def _read_proofs(self, event: PeerReplied, reply: VerifiedReply) -> dict[str, Reason]:
        """Read the proofs that beats cover a report; return digest of the beat -> fault."""
        if self._reporter is None:
            return {}
        beats = [beat for beat, _ in (*reply.beats, *reply.stale)]
        read = self._reporter.read_proof
        faults = {beat.sha256: read(event.peer, event.values, beat) for beat in beats}
        return {sha256: reason for sha256, reason in faults.items() if reason is not None}

    def _mark_stale_beats(self, reply: VerifiedReply, now: Now) -> None:
        """Mark stale beats as used, unless an authority has corrected its clock since."""
        state, evaluator = self._state, self._lease_evaluator
        beats = [beat for beat, _ in (*reply.beats, *reply.stale)]
        if any(
            state.discard_wrong_clock(beat, evaluator.terms, evaluator.reported_at(beat))
            for beat in beats
        ):
            evaluator.clock_watch.forget_stored_time()
            return  # the next reply is evaluated with the corrected clock
        for beat in beats:
            if evaluator.check_freshness(beat, now) is Reason.BEAT_STALE:
                state.mark_stale_beat(beat)

    def _is_usable(
        self, beat: Beat, proofs: Mapping[str, Reason], faults: dict[Reason, None], now: Now
    ) -> bool:
        """Return whether a beat may extend a lease; if not, add the reason to `faults`."""
        proof_fault = proofs.get(beat.sha256)
        if proof_fault is not None:
            faults[proof_fault] = None
        stale = self._lease_evaluator.check_freshness(beat, now)
        if self._state.is_rollback(beat.body.epoch):
            faults[Reason.ROLLBACK] = None
        elif self._state.is_fast_forward(beat):
            faults[Reason.FAST_FORWARD] = None
        elif stale is not None:
            faults[proof_fault if proof_fault and stale is Reason.NONCE_MISSING else stale] = None
        else:
            self._lease_evaluator.observe_beat(beat, now)
            return True
        return False

    def _find_conflicts(self, reply: VerifiedReply) -> tuple[Conflict, ...]:
        conflicts = (
            self._state.check_equivocation(beat, raw) for beat, raw in (*reply.beats, *reply.stale)
        )
        return tuple(conflict for conflict in conflicts if conflict is not None)

    @property
    def _successor_key(self) -> str:
        return redis_keys.trust_key(self._trust.domain, self._trust.version + 1)

    def _find_successor(
        self, event: PeerReplied, faults: dict[Reason, None], now: Now
    ) -> Trust | None:
        for raw in event.values.get(self._successor_key, ()):
            try:
                return self._trust.open_successor(raw, now.wall)
            except ProtocolError as error:
                faults[error.reason] = None
        return None
