"""Ask each peer for as little as is needed, and for everything when that was too little.

A full read asks for the whole beats, all orders, and the proofs that beats cover a report. A steady
round (`pace.py`) asks for short beats and the number of orders instead.

Rules:

* A reply counts only when it says as much as a full one. Otherwise the peer is read in full in the
  same round, and only the orders of its first reply count.
* A peer is also read again if it denied the write, or if the leaf of this sidecar has moved to
  another group. That happens at most once in a round.
* A round waits for all peers, so a slow peer must not be able to double each of them. After a
  second read of a slow peer, it is read in full, and only once, for `SLOW_GAP_MS`.
* In one of `WHOLE_ROUNDS` rounds, one peer in turn is asked for its whole beats all the same. A
  whole beat that is damaged, or that contradicts the short one, would otherwise never be seen.
* An order check asks every peer that owes no orders, because a halt may be on one peer only. A
  slow peer is asked for the orders at once, because a second read would delay a halt.
* If leases depend on proofs, a steady round reads them from one prompt peer in turn. The replies of
  the others wait for that one. If its proofs don't cover their beats, they are read in full.
* Otherwise proofs only reveal faults (EG502, EG504). They are read every `PROOFS_GAP_MS`, and in
  each round for as long after one that was wrong or missing.
"""

from collections.abc import Sequence

from sidecar.core.follower import events as ev
from sidecar.core.follower.earlier_keys import EarlierKeys
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.reading.beat_forms import BeatForms
from sidecar.core.follower.reading.order_counts import OrderCounts
from sidecar.core.follower.reply_verifier import ReplyVerifier
from sidecar.core.follower.round import Reply, Round, Values
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.halt import REPLY_MAX_BYTES
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason

ORDERS_READ = 0  # in place of a round number: a read of the orders of one peer, outside a round
SLOW_GAP_MS = 10_000
PROOFS_GAP_MS = 3_000
WHOLE_ROUNDS = 11  # a prime, so that each peer has its turn

Reads = list[ev.ReadPeer]

_PROOF_FAULTS = frozenset((Reason.TELEMETRY_GAP, Reason.REPORT_MISMATCH))


class PeerReads:
    """Makes the reads of rounds and order checks, and tells whether a reply is enough.

    Args:
        peers: All peers, in a fixed order.
        state: The state of the follower.
        evaluator: Has the trust document in force, the pace and the reporter.
        verifier: Verifies replies under that document.

    Attributes:
        earlier_keys: What the replies have shown of earlier trust documents.
    """

    def __init__(
        self,
        peers: Sequence[PeerId],
        state: FollowerState,
        evaluator: LeaseEvaluator,
        verifier: ReplyVerifier,
    ) -> None:
        self._peers = peers
        self._state = state
        self._lease_evaluator = evaluator
        self._pace = evaluator.pace
        self._reporter = evaluator.reporter
        self._is_prompt: dict[PeerId, bool] = {}  # for each peer that answered its last read
        self._connected: set[PeerId] = set()  # peers that have not failed since their last round
        self._slow_until: dict[PeerId, int] = {}  # boot time
        self._order_reads: dict[PeerId, tuple[ev.ReadPeer, BootNs]] = {}  # without a reply yet
        self._proofs_due_at = self._proofs_needed_until = 0  # boot time
        self.set_trust(evaluator.trust, verifier)

    def set_trust(self, trust: Trust, verifier: ReplyVerifier) -> None:
        """Forget what was verified under the previous trust document."""
        self._halts = (redis_keys.halts_key(trust.domain),)
        self._successor = redis_keys.trust_key(trust.domain, trust.version + 1)
        self.earlier_keys = EarlierKeys(trust)
        self.set_verifier(verifier)

    def set_verifier(self, verifier: ReplyVerifier) -> None:
        """Forget what the previous verifier has accepted and refused."""
        self._verifier, self._issuers = verifier, verifier.issuers
        self._beats = BeatForms(self.earlier_keys.trust.domain, verifier)
        self._counts = OrderCounts(self._halts[0], verifier)

    def start_round(self, current: Round) -> Reads:
        """Return the commands that write the report of a round to each peer, and read the peer."""
        sent, is_steady = current.sent.boot, current.is_steady
        prompt = [peer for peer in self._peers if self._is_prompt.get(peer)] or self._peers
        turn = prompt[current.number % len(prompt)]
        wants_all = not is_steady or self._are_all_proofs_due(sent)
        if not wants_all and current.is_reporting and self._lease_evaluator.needs_proofs:
            current.proving_peer = turn
        reads = []
        for peer in self._peers:
            is_short = is_steady and peer in self._connected and not self._is_slow(peer, sent)
            is_whole = not is_short or (peer == turn and current.number % WHOLE_ROUNDS == 0)
            keys = self._beats.keys_to_read(peer, is_steady=not is_whole, has_turn=peer == turn)
            with_proofs = wants_all or not is_short or peer == current.proving_peer
            reads.append(self._read(peer, current, keys, counts=is_short, with_proofs=with_proofs))
        return reads

    def _are_all_proofs_due(self, now: BootNs) -> bool:
        if self._reporter is None:
            return False
        if now >= self._proofs_due_at and not self._lease_evaluator.needs_proofs:
            self._proofs_due_at = now + PROOFS_GAP_MS * NS_PER_MS
            return True
        return now < self._proofs_needed_until or self._reporter.needs_all_proofs

    def on_counted(self, reply: Reply, faults: Sequence[Reason], now: Now) -> None:
        """Read all proofs in the next rounds if one in this reply was wrong or missing."""
        evaluator = self._lease_evaluator
        if not reply.asked.fields or evaluator.needs_proofs:
            return
        is_missing = any(evaluator.reported_at(beat) is None for beat in reply.new_beats)
        if is_missing or not _PROOF_FAULTS.isdisjoint(faults):
            self._proofs_needed_until = now.boot + PROOFS_GAP_MS * NS_PER_MS

    def _is_slow(self, peer: PeerId, now: BootNs) -> bool:
        return now < self._slow_until.get(peer, now)

    def _read(
        self, peer: PeerId, current: Round, beats: list[str], *, counts: bool, with_proofs: bool
    ) -> ev.ReadPeer:
        reporter = self._reporter if current.is_reporting else None
        counts = counts and self._can_count(peer)
        own = reporter.take_keys_to_inspect(peer) if reporter else ()
        earlier = self.earlier_keys.keys_to_read if self._verifier.has_unknown_signers else ()
        read = current.asked[peer] = ev.ReadPeer(
            peer,
            current.number,
            (*beats, *earlier, self._successor),
            () if counts else self._halts,
            REPLY_MAX_BYTES,
            reporter.proof_fields(peer, self._issuers) if reporter and (with_proofs or own) else (),
            reporter.writer.commands(peer) if reporter else (),
            own,
            self._halts if counts else (),
        )
        return read

    def _can_count(self, peer: PeerId) -> bool:
        return self._is_prompt.get(peer, False) and self._counts.is_known(peer)

    def take(self, event: ev.PeerReplied, current: Round, now: Now) -> Reply | Reads:
        """Return the reply with whole beats, or the next read of its peer; no read if it waits."""
        peer, asked = event.peer, current.asked[event.peer]
        self._is_prompt[peer] = self._pace.is_prompt(current.sent.boot, now)
        if event.connection:
            self._connected.add(peer)
        if self._verifier.has_unknown_signers:
            self.earlier_keys.take(event.values)
        has_orders = self._has_orders(event, asked)
        found = self._beats.complete(peer, asked.strings, event.values, now)
        wants_repeat = self._follow_writes(event, asked) and peer not in current.read_twice
        if wants_repeat and (self._is_prompt[peer] or not self._is_slow(peer, now.boot)):
            current.read_twice.add(peer)
            return self._read_in_full(peer, current, now)
        if found is None or not has_orders:
            return self._read_in_full(peer, current, now)
        values, new_beats = found
        must_wait = not asked.fields and current.proving_peer in current.waiting
        if (must_wait or not asked.hashes) and any(map(self._state.holds_from_beat, new_beats)):
            return self._read_in_full(peer, current, now)
        reply = Reply(peer, values, new_beats, event.writes_accepted, asked)
        if asked.fields or not current.is_reporting:
            return reply
        # Another epoch or trust document may end the lease, so it waits for no other peer.
        if must_wait and not values.get(self._successor) and self._name_epoch(new_beats):
            current.waiting[peer], current.deferred[peer] = None, reply
            return []
        return self._check_cover(reply, current, now)

    def take_deferred(self, current: Round, now: Now) -> Reply | Reads | None:
        """Return what `take` returns for a reply that waits no longer, or None without one."""
        if not current.deferred or current.proving_peer in current.waiting:
            return None
        peer = next(iter(current.deferred))
        del current.waiting[peer]
        return self._check_cover(current.deferred.pop(peer), current, now)

    def _check_cover(self, reply: Reply, current: Round, now: Now) -> Reply | Reads:
        """Return a reply without proofs if it needs none, and else a full read of its peer."""
        evaluator, beats = self._lease_evaluator, reply.new_beats
        # Another epoch may need proofs although the current one does not.
        needs_proofs = evaluator.needs_proofs or not self._name_epoch(beats)
        if needs_proofs and any(evaluator.reported_at(beat) is None for beat in beats):
            return self._read_in_full(reply.peer, current, now)
        return reply

    def _name_epoch(self, beats: Sequence[Beat]) -> bool:
        """Return whether all these beats name the accepted epoch."""
        mark = self._state.epoch
        return mark is not None and all(beat.body.epoch.sha256 == mark.sha256 for beat in beats)

    def _follow_writes(self, event: ev.PeerReplied, asked: ev.ReadPeer) -> bool:
        """Return whether the way of writing or the group of the own leaf has changed."""
        reporter, values = self._reporter, event.values
        if reporter is None or not asked.writes:
            return False
        has_new_way = reporter.writer.on_written(
            event.peer,
            is_accepted=event.writes_accepted,
            is_denied=event.writes_denied,
            connection=event.connection,
        )
        if not asked.fields:
            return has_new_way
        return reporter.leaves.follow_indexes(event.peer, values, self._issuers) or has_new_way

    def _read_in_full(self, peer: PeerId, current: Round, now: Now) -> Reads:
        if not self._is_prompt.get(peer):
            self._slow_until[peer] = now.boot + SLOW_GAP_MS * NS_PER_MS
        current.waiting[peer] = None
        keys = self._beats.keys_to_read(peer, is_steady=False, has_turn=True)
        return [self._read(peer, current, keys, counts=False, with_proofs=True)]

    def _has_orders(self, event: ev.PeerReplied, asked: ev.ReadPeer) -> bool:
        """Return whether a reply has all orders of its peer, or says that they are the same."""
        if not asked.hashes:
            return self._counts.is_unchanged(event)
        self._counts.on_orders(event)
        return True

    def on_failed(self, peer: PeerId) -> None:
        """Read a peer in full next, because a read has failed."""
        self._is_prompt.pop(peer, None)
        self._connected.discard(peer)
        self._counts.forget(peer)

    def check_orders(self, current: Round, now: Now) -> Reads:
        """Return the reads of an order check."""
        return [read for peer in self._peers for read in self._read_orders(peer, current, now)]

    def on_hint(self, peer: PeerId, current: Round, now: Now) -> Reads:
        """Return a read of all orders of a peer, unless one will follow the reply that it owes."""
        self._counts.forget(peer)
        return self._read_orders(peer, current, now)

    def _read_orders(self, peer: PeerId, current: Round, now: Now) -> Reads:
        # The reply of a round contains the orders. Those of a long chain of fetches do not.
        owes_orders = current.waiting.get(peer, "") is None and peer not in current.deferred
        if peer in self._order_reads or owes_orders:
            return []
        hashes, lengths = ((), self._halts) if self._can_count(peer) else (self._halts, ())
        read = ev.ReadPeer(peer, ORDERS_READ, (), hashes, REPLY_MAX_BYTES, lengths=lengths)
        self._order_reads[peer] = (read, now.boot)
        return [read]

    def take_orders(
        self, event: ev.PeerReplied | ev.PeerFailed, current: Round, now: Now
    ) -> tuple[Values, Reads]:
        """Return the values of a reply outside a round, and the next read of its peer, if any."""
        asked, sent = self._order_reads.pop(event.peer, (None, now.boot))
        if asked is None:
            return {}, []
        if isinstance(event, ev.PeerFailed):
            self.on_failed(event.peer)
            return {}, []
        self._is_prompt[event.peer] = self._pace.is_prompt(sent, now)
        if self._has_orders(event, asked):
            return event.values, []
        return {}, self._read_orders(event.peer, current, now)
