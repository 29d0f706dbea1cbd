"""Evaluate the reply of one peer: which of its beats may extend a lease, and what is wrong with it.

`reply_verifier` checks signatures and dates. This module compares the verified objects with the
stored state and with earlier replies, and applies the freshness that the terms require. It decides
and stores nothing.

Peers usually serve the same. In a steady round, a reply that equals the one before it and has no
fault of its own is not evaluated again, as long as its beats are live.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from sidecar.core.follower.events import Conflict, RoundEnded
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.reply_verifier import ReplyVerifier, VerifiedReply
from sidecar.core.follower.round import Reply, Round, Values
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import Now, WallMs
from sidecar.core.lease.authority_watch import BeatsRead
from sidecar.core.lease.quorum import PeerId, Vote
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.halt import Order
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError, Reason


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

    Attributes:
        verifier: Verifies replies under the trust document in force.
    """

    def __init__(self, state: FollowerState, evaluator: LeaseEvaluator) -> None:
        self._state = state
        self._lease_evaluator = evaluator
        self._reporter = evaluator.reporter
        self.set_trust(evaluator.trust)

    def set_trust(self, trust: Trust) -> None:
        """Evaluate replies under this trust document from now on."""
        self._trust = trust
        self._successor_key = redis_keys.trust_key(trust.domain, trust.version + 1)
        self._latest: tuple[Reply, EvaluatedReply] | None = None
        self.verifier = ReplyVerifier(trust, self._lease_evaluator.terms)

    def verify_orders(self, values: Values, now: WallMs) -> tuple[Order, ...]:
        """Return the valid orders in a reply, under the trust document in force."""
        return self.verifier.verify_orders(values, now)

    def verify_hinted_halt(self, raw: bytes, now: WallMs) -> tuple[Order, ...]:
        """Return the halt in a hint if it is valid under the trust document in force."""
        return self.verifier.verify_hinted_halt(raw, now)

    def trim_caches(self) -> None:
        """Limit the memory that the results of earlier verifications take."""
        self.verifier.trim_caches()

    def summary(self, ended: Round, outcome: str, spent_ms: int) -> RoundEnded:
        """Return what operators are told about a round."""
        ways = {} if self._reporter is None else self._reporter.writer.ways
        return ended.summary(outcome, spent_ms, self.beats_read(ended), ways)

    def count(self, reply: Reply, current: Round, now: Now) -> EvaluatedReply | None:
        """Enter a reply into its round, and return its result; None if it repeats the last one."""
        peer, equal = reply.peer, self._find_equal(reply, current, now)
        result = equal or self.evaluate(
            peer, reply.values, now, with_proofs=bool(reply.asked.fields)
        )
        if reply.writes_accepted:
            current.acked.add(peer)
        current.votes[peer] = Vote(result.beats)
        current.verified_beats[peer] = result.verified_beats
        current.results[peer] = result.results
        if equal is not None:
            return None
        current.faults.update(dict.fromkeys(result.faults))
        current.is_settled = False
        is_plain = result.results[0] == "ok" and not result.conflicts and not result.successor
        self._latest = (reply, result) if is_plain else None
        return result

    def _find_equal(self, reply: Reply, current: Round, now: Now) -> EvaluatedReply | None:
        """Return the result of the previous reply in this round if it holds for this one too."""
        if self._latest is None or not current.is_steady or current.is_void or reply.asked.fields:
            return None
        before, result = self._latest
        if before.asked.round != current.number or before.values != reply.values:
            return None
        is_live = self._lease_evaluator.is_live
        for beat in result.beats:
            if not is_live(beat, now) or self._state.is_rollback(beat.body.epoch):
                return None
        return result

    def evaluate(
        self, peer: PeerId, values: Values, now: Now, *, with_proofs: bool = True
    ) -> EvaluatedReply:
        """Return what the reply of one peer contributes to the round."""
        verified = self.verifier.verify(values, now.wall)
        faults = dict.fromkeys(verified.faults)
        conflicts = self._find_conflicts(verified)
        proofs = self._read_proofs(peer, values, verified) if with_proofs else {}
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
        successor = self._find_successor(values, faults, now)
        no_fault = "ok" if verified.beats or faults else "empty"
        results = tuple(sorted(reason.code for reason in faults)) or (no_fault,)
        if faults and self._are_left_behind(faults, verified, usable, now):
            results = ("ok", *results)
        beats = (beat for beat, _ in (*verified.beats, *verified.stale))
        return EvaluatedReply(
            usable,
            verified.orders,
            conflicts,
            successor,
            tuple(faults),
            results,
            tuple(beat for beat in beats if not self._state.is_fast_forward(beat)),
        )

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
            ended.sent,
            ended.verified_beats,
            sorted(trust.usable_keys(Role.BEAT, ended.sent.wall)),
            trust.role_keys(Role.BEAT).threshold,
            evaluator.quorum,
            evaluator.lease_terms,
            reported,
        )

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

    def _read_proofs(self, peer: PeerId, values: Values, reply: VerifiedReply) -> dict[str, Reason]:
        """Read the proofs that beats cover a report; return digest of the beat -> fault."""
        if self._reporter is None:
            return {}
        beats = [beat for beat, _ in (*reply.beats, *reply.stale)]
        read = self._reporter.read_proof
        faults = {beat.sha256: read(peer, values, beat) for beat in beats}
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

    def _find_successor(self, values: Values, faults: dict[Reason, None], now: Now) -> Trust | None:
        for raw in values.get(self._successor_key, ()):
            try:
                return self._trust.open_successor(raw, now.wall)
            except ProtocolError as error:
                faults[error.reason] = None
        return None
