"""Planted bugs, to show that the invariants of the simulation notice them.

Each bug changes the source text of one or two functions for one test. The violated invariant is
named, so that a bug that is noticed for another reason doesn't count.

A bug whose text is no longer in the function fails its test. This also happens if `make mutants`
has removed the text, and then says nothing about the invariants.
"""

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from textwrap import dedent
from types import CodeType, FunctionType
from typing import Any

import pytest

from sidecar.core import envelope
from sidecar.core.decision import gate, partial_halts
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.follower.equivocation import SeenBeats
from sidecar.core.follower.follower import Follower
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.reply_verifier import ReplyVerifier
from sidecar.core.follower.reports import Reporter
from sidecar.core.follower.state import FollowerState
from sidecar.core.issuer import state as issued
from sidecar.core.issuer.standby.election import Election
from sidecar.core.issuer.state import IssuerState
from sidecar.core.lease import lease, quorum
from sidecar.core.lease.clock_watch import ClockWatch
from sidecar.core.lease.lease import LeaseCandidates
from sidecar.core.objects import halt, trust
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Trust
from sidecar.core.peers import high_water_marks
from sidecar.core.peers.content_store import ContentStore

Change = tuple[Any, str, str]


@dataclass(frozen=True, slots=True)
class Planted:
    """A planted bug.

    Attributes:
        name: Its name in the results of the tests.
        meaning: What the code does wrong.
        changes: Function or property, text in its source, and the text that replaces it.
        breaks: The invariant that has to catch it.
        options: What differs from a calm run of one sidecar.
        seed: The first that is known to show it. The search begins there: what was changed since
            may need a later one.
    """

    name: str
    meaning: str
    changes: Sequence[Change]
    breaks: str
    options: Mapping[str, Any] = field(default_factory=dict)
    seed: int = 0

    def plant(self, patch: pytest.MonkeyPatch) -> None:
        """Compile the changed functions, and use them until the patch is undone."""
        sources: dict[FunctionType, str] = {}
        for target, old, new in self.changes:
            function = getattr(target, "fget", None) or getattr(target, "func", target)
            source = sources.get(function) or dedent(inspect.getsource(function))
            if (times := source.count(old)) != 1:
                detail = f"{function.__qualname__} has its text {times} times, not once: {old!r}"
                raise LookupError(f"{self.name}: {detail}")
            sources[function] = source.replace(old, new)
        for function, source in sources.items():
            compiled = compile(source, inspect.getfile(function), "exec").co_consts
            codes = {code.co_name: code for code in compiled if isinstance(code, CodeType)}
            # Unlike a new function, this also reaches modules that have imported the name.
            patch.setattr(function, "__code__", codes[function.__name__])


HOSTILE = {"liars": 3, "lie": "forge", "attack_every_ms": 200}
TORN = {"torn_rate": 1.0, "store_ms": 60.0, "calm_ms": 5000}
NONCE = {"freshness": "nonce", "reports": True}
TWO = {"authorities": 2, "beat_threshold": 2}
SCOPED = {"halt_every_ms": 400, "scoped_rate": 1.0, "clear_every_ms": 800}
STOLEN = {"rotate_every_ms": 900, "revoke_rate": 1.0, "clear_every_ms": 500}
STOLEN_EPOCHS = {
    **STOLEN, "rotated": "epoch", "thief": "epochs", "theft_every_ms": 500, "calm_ms": 4000,
}  # fmt: skip

LEASES = (
    Planted("counted_from_the_reply", "The boot deadline counts from the reply, not the send.", [
        (Follower._on_reply, "current_round = self._round\n",
         "current_round = self._round\n"
         "    current_round.sent = Now(now.boot, current_round.sent.wall)\n"),
    ], "I5", {"delay_ms": 20.0}, 1),
    Planted("counted_from_the_read", "A lease lasts ttl from the read of a beat of any age.", [
        (lease.grant, "beat.body.issued_at + ttl_ms - terms.skew_ms", "sent.wall + ttl_ms"),
    ], "I5"),
    Planted("skew_ignored", "The skew of the wall clock is ignored.", [
        (lease.grant, "ttl_ms - terms.skew_ms", "ttl_ms"),
    ], "I5", {"skew_ms": 100, "extreme_clocks": True, "sidecars": 3}, 2),
    Planted("drift_ignored", "The drift of the boot clock is ignored.", [
        (lease._add_with_drift, "(PPM - terms.drift_ppm)", "PPM"),
    ], "I5", {"drift_ppm": 20_000, "extreme_clocks": True, "sidecars": 3}),
    # The simulation once found this bug.
    Planted("begun_millisecond_counted", "The rounding of the wall clock is ignored.", [
        (lease.grant, "- sent.wall - 1", "- sent.wall"),
    ], "I5", {"skew_ms": 100, "drift_ppm": 0, "extreme_clocks": True, "sidecars": 3}, 2),
    Planted("wall_deadline_left_out", "The wall deadline is too late by a ttl.", [
        (lease.grant, "min(end for _, end in deadlines)",
         "min(end for _, end in deadlines) + ttl_ms"),
    ], "I5"),
    Planted("beat_used_again", "Reading a beat again extends the lease.", [
        (FollowerState.is_newer, "beat.seq > mark.seq", "beat.seq >= mark.seq"),
        (LeaseCandidates.offer, "beat.seq > candidate", "beat.seq >= candidate"),
        (LeaseEvaluator._choose_leases, "best[-1].beat.sha256 == current.beat.sha256", "False"),
    ], "I5", {"drift_ppm": 20_000}, 7),
    Planted("nonce_counted_from_the_send", "A lease by nonce counts from the send of its round.", [
        (lease.grant, "nonce.boot, ttl_ms, terms), WallMs(nonce.wall",
         "sent.boot, ttl_ms, terms), WallMs(sent.wall"),
    ], "N3", NONCE),
    Planted("drift_ignored_by_nonce", "A lease by nonce ignores the drift of the boot clock.", [
        (lease._add_with_drift, "(PPM - terms.drift_ppm)", "PPM"),
    ], "N1", {**NONCE, "drift_ppm": 20_000, "extreme_clocks": True, "sidecars": 3}),
    Planted("one_issuer_is_enough", "The threshold of the role beat is ignored.", [
        (LeaseEvaluator._choose_leases, "self.trust.role_keys(Role.BEAT).threshold", "1"),
    ], "S4", TWO),
    Planted("as_long_as_the_longest", "Leases of several issuers last as long as the longest.", [
        (lease.combine_leases, "min(granted[-1].deadline", "min(granted[0].deadline"),
        (lease.combine_leases, "*(item.wall_deadline for item in granted)",
         "granted[0].wall_deadline"),
        (lease.combine_leases, "replace(\n        granted[-1]", "replace(granted[0]"),
    ], "S1", {**TWO, "authority_stops": True}),
    Planted("deadline_left_to_a_timer", "The gate does not compare clocks and deadlines.", [
        (gate.closed_reason, "now.boot >= lease.deadline or now.wall >= lease.wall_deadline",
         "False"),
    ], "I2", {"authority_stops": True}),
    Planted("boot_clock_alone", "A machine that was stopped continues after the wall deadline.", [
        (gate.closed_reason, " or now.wall >= lease.wall_deadline", ""),
    ], "I2", {"stop_every_ms": 700, "stop_synced": True}, 6),
    Planted("wall_clock_alone", "A wall clock that is set back extends the lease.", [
        (gate.closed_reason, "now.boot >= lease.deadline or ", ""),
    ], "I2", {"creep_every_ms": 500, "authority_stops": True, "faults_ms": 3000}, 8),
    Planted("clocks_not_watched", "A clock step ends no lease.", [
        (ClockWatch.compare, "if before is None:", "if True:"),
    ], "I20", {"misset_every_ms": 700}),
)  # fmt: skip

PEERS = (
    Planted("quorum_counts_one_less", "The quorum is too small by one.", [
        (quorum.tally, "len(peers) >= need", "len(peers) >= need - 1"),
    ], "S4", {"cut": "majority", "cut_every_ms": 500}),
    Planted("one_peer_votes_twice", "Beats are counted instead of peers.", [
        (quorum.tally, "if len(peers) >= need", "if sum(map(len, peers.values())) >= need"),
    ], "S4", {"authorities": 2, "cut": "majority", "cut_every_ms": 500}),
    Planted("late_reply_counted", "A reply to an earlier round counts for the current one.", [
        (Follower.handle, "event.round != self._round.number or ", ""),
    ], "S4", {"slow_rate": 0.4}),
    Planted("contradiction_ignored", "Two beats with one number are accepted.", [
        (FollowerState.check_equivocation, "return self._seen_beats", "self._seen_beats"),
    ], "S5", {"twin_every_ms": 500}, 6),
    Planted("evidence_by_number", "Envelopes are found by number, which two beats may share.", [
        (SeenBeats.envelope, "self._envelopes[beat.sha256]",
         "self._by_number[beat.issuer, beat.seq][1]"),
    ], "S5", {"twin_every_ms": 500}),
    Planted("a_lease_ends_a_latch", "A conflict permits leases, and a new one ends its hold.", [
        (FollowerState.is_quarantined, "return any(", "return False and any("),
        (FollowerState.accept, "self._last_wall = now.wall",
         "self._last_wall, self._latches = now.wall, ()"),
    ], "I12", {"twin_every_ms": 500}),
    Planted("every_beat_covers", "Each beat counts as covering a report.", [
        (Reporter.reported_at, "self._covered.get(beat.sha256)",
         "next(iter(self._sent.values())).at"),
    ], "N2", {**NONCE, "crash_every_ms": 500}),
    Planted("proof_not_verified", "Proofs that a beat covers a report are not verified.", [
        (Reporter._read_report_proof,
         "report.verify_proof(proof, beat.body.fleet.size, beat.body.fleet.root)", "pass"),
    ], "N3", {**NONCE, "liars": 3, "lie": "cover", "attack_every_ms": 100}),
    Planted("report_of_an_earlier_process_counts", "Reports of the previous process count.", [
        (Reporter._check_unknown_report, "self._unknown[beat.issuer] = (beat.sha256, accusers)",
         "self._covered[beat.sha256] = next(iter(self._sent.values())).at"),
    ], "N2", {**NONCE, "crash_every_ms": 300}),
)  # fmt: skip

EPOCHS = (
    Planted("old_epoch_renewed", "A beat for a higher epoch permits renewal under a lower one.", [
        (LeaseEvaluator.observe_beat,
         "self.newest_epoch.observe(beat, lambda one: self.is_live(one, now))", "pass"),
    ], "R6", {"advance_every_ms": 200, "slow_rate": 0.3, "sidecars": 3}, 45),
    Planted("immediate_ignored", "An immediate epoch does not end the older lease.", [
        (LeaseEvaluator._find_immediate, 'activation.mode != "immediate"', "True"),
    ], "R6", {"advance_every_ms": 600, "immediate_rate": 1.0, "slow_rate": 0.2}),
    Planted("older_epochs_accepted", "The mark of the epoch is ignored.", [
        (FollowerState.is_rollback, "named.seq < self.epoch.seq", "False"),
    ], "I3", {
        "thief": "beat", "theft_every_ms": 100, "advance_every_ms": 500, "authority_stops": True,
    }, 3),
    Planted("newer_epoch_forgotten_in_the_store", "During a store, newer epochs are ignored.", [
        (Follower._publish_lease, "superseded or ", ""),
    ], "R6", {"advance_every_ms": 300, "store_ms": 60.0, "slow_rate": 0.2}, 17),
)  # fmt: skip

STORED_STATE = (
    Planted("marks_forgotten", "A restart ignores the stored marks.", [
        (FollowerState.__init__, "{} if stored is None else dict(stored.beats)", "{}"),
        (FollowerState.__init__, "None if stored is None else stored.epoch", "None"),
    ], "I5", {"crash_every_ms": 500}, 2),
    Planted("latches_forgotten", "A restart ends latched holds.", [
        (FollowerState.__init__, "() if stored is None else stored.latches", "()"),
    ], "S5", {"twin_every_ms": 500, "crash_every_ms": 500}),
    Planted("corrupt_taken_for_absent", "Corrupt state counts as a first start.", [
        (high_water_marks.decode,
         'raise ProtocolError(Reason.STATE_CORRUPT, "the digest does not match")', "return None"),
    ], "S8", {**TORN, "crash_every_ms": 300}),
    Planted("digest_not_compared", "The digest of the state file is not checked.", [
        (high_water_marks.decode, 'if line != canonical.digest(body).encode() + b"\\n":',
         "if False:"),
    ], "S8", {**TORN, "crash_every_ms": 300}, 11),
    Planted("published_before_stored", "A lease is published before the state is stored.", [
        (Follower._try_lease, "self._store_state(grant)",
         "[*self._store_state(grant), *self._publish_lease(grant, now)]"),
    ], "S9"),
    Planted("failed_store_taken_for_done", "A failed store counts as successful.", [
        (Follower._on_stored, "isinstance(event, ev.StoreFailed)", "False"),
    ], "S9", {"store_failure_rate": 0.3}),
    Planted("raises", "The follower raises an exception at an event.", [
        (Follower._on_stored, "stored = self._pending_store\n",
         "raise LookupError(event.generation)\n"),
    ], "LookupError"),
)  # fmt: skip

HALTS = (
    Planted("halt_needs_a_quorum", "A halt counts only if two replies in a row contain it.", [
        (FollowerState.add_orders, "if orders is self._latest_orders:", "if False:"),
        (FollowerState.add_orders, "halts.union(orders)",
         "halts.union(order for order in orders if order in self._latest_orders)"),
    ], "S4", {"halt_every_ms": 1000}),
    Planted("withheld_orders_not_missed", "A beat that names withheld orders closes no gate.", [
        (FollowerState.holds_from_beat, "return tuple(holds)", "return ()"),
    ], "S4", {"halt_every_ms": 1000, "liars": 3, "lie": "hide-orders"}, 1),
    Planted("halt_waits_for_the_round", "A halt is published only at the end of the round.", [
        (FollowerState.add_orders, "return True", "return False"),
    ], "S4", {"halt_every_ms": 500}, 2),
    Planted("hinted_halt_ignored", "The halt in a hint closes no gate.", [
        (ReplyVerifier.verify_hinted_halt, "return (order,)", "return ()"),
    ], "S4", {"halt_every_ms": 500, "hint_rate": 1.0}, 2),
    Planted("one_clear_ends_all", "A clear ends all halts.", [
        (OrderSet.active, "order.body.halt_id not in cleared", "not cleared"),
    ], "I12", {"halt_every_ms": 300, "clear_every_ms": 500}),
    Planted("halt_key_may_clear", "Halt keys can sign clears.", [
        (halt.open_order, "else CLEAR_ROLES", "else (*CLEAR_ROLES, Role.HALT)"),
    ], "I4", {"thief": "halt", "theft_every_ms": 400}),
    Planted("scoped_orders_ignored", "Partial halts are ignored.", [
        (PartialHalts.check_request, "if route.name in self.routes:\n        return _HALTED",
         "return None"),
    ], "W", SCOPED),
    Planted("scoped_orders_stop_all", "Partial halts stop everything.", [
        (PartialHalts.check_request, "if route.name in self.routes:", "if True:"),
    ], "W", SCOPED),
    Planted("instance_not_meant", "A sidecar ignores halts of its instance.", [
        (partial_halts.halt_reason, 'scope.value in ("", instance) or not instance',
         "not scope.value"),
    ], "S4", SCOPED),
)  # fmt: skip

AUTHORITIES = (
    Planted("numbers_forgotten", "A restarted authority uses its numbers again.", [
        (IssuerState.__init__, "self.used = self._reserved", "self.used = 0"),
        (IssuerState.observe_own_beat, "self.used = max(self.used, own.seq)", "pass"),
        (IssuerState.skip_to, "max(self.used, number)", "self.used"),
        (Election.confirm, " and self._taken == known < self._first", ""),
    ], "A1", {"authority_crash_every_ms": 1000}),
    Planted("peers_not_believed", "An authority ignores the numbers of its beats on peers.", [
        (IssuerState.observe_own_beat, "self.used = max(self.used, own.seq)", "pass"),
        (IssuerState.skip_to, "max(self.used, number)", "self.used"),
        (Election.confirm, " and self._taken == known < self._first", ""),
    ], "A1", {"authority_crash_every_ms": 400, "old_state_rate": 1.0}),
    Planted("claims_not_compared", "A claim holds whatever another process has claimed.", [
        (Election.confirm, " and self._taken == known < self._first", ""),
    ], "A6", {"standbys": 2, "equal_skips": True}, 1),
    Planted("claim_on_one_peer", "A claim holds although too few peers have stored it.", [
        (Election.confirm, "if copies >= need and", "if"),
    ], "A6", {"standbys": 2, "equal_skips": True, "loss_rate": 0.4, "faults_ms": 2000}, 17),
    Planted("signed_before_stored", "A beat names a new epoch before the epoch is stored.", [
        (IssuerState.must_store, "self.dirty or ", ""),
    ], "A2", {"advance_every_ms": 1000}),
    Planted("orders_pinned_before_stored", "A beat names orders before they are stored.", [
        (IssuerState.add_orders, "self.dirty = self.dirty or changed", "pass"),
    ], "A2", {"halt_every_ms": 500}),
    Planted("vouched_epoch_forgotten", "A restarted authority forgets its epoch.", [
        (IssuerState.__init__, "None if stored is None else stored.epoch", "None"),
    ], "A3", {"authority_crash_every_ms": 400, "advance_every_ms": 300, "stale_rate": 0.5}, 31),
    Planted("damaged_state_begins_anew", "For an authority, corrupt state is a first start.", [
        (issued.decode, 'raise ProtocolError(Reason.STATE_CORRUPT, "the digest does not match")',
         "return None"),
    ], "S8", {**TORN, "authority_crash_every_ms": 300, "advance_every_ms": 200}),
)  # fmt: skip

KEYS = (
    Planted("signatures_not_counted", "Signatures are not checked.", [
        (envelope.signed_by, " and verify(public, message, signature)", ""),
    ], "I4", {**HOSTILE, "attack_every_ms": 100}),
    Planted("revoked_key_trusted", "Revocations are ignored.", [
        (trust._role_keys, " if key not in revoked", ""),
    ], "I4", HOSTILE, 1),
    Planted("one_signature_is_enough", "Sidecars ignore the threshold of epoch keys.", [
        (ContentStore._open_payload, "self._trust.open(",
         "(self._trust.open if self._workload is UNKNOWN_WORKLOAD else self._trust.open_single)("),
    ], "I4", {"thief": "epoch+beat", "theft_every_ms": 300}),
    Planted("one_signature_is_enough_to_vouch", "Authorities ignore the threshold of epoch keys.", [
        (ContentStore._open_payload, "self._trust.open(",
         "(self._trust.open_single if self._workload is UNKNOWN_WORKLOAD else self._trust.open)("),
    ], "A4", {"thief": "epoch", "theft_every_ms": 300}),
    Planted("root_threshold_not_counted", "The threshold of root keys is ignored.", [
        (Trust.open, "return self.open_any(",
         "return None if role is Role.ROOT else self.open_any("),
    ], "T2", {**HOSTILE, "attack_every_ms": 100}),
    Planted("trust_used_before_stored", "A new trust document is used before it is stored.", [
        (Follower._store_next_trust, "return self._store_state()",
         "return [*self._store_state(), *self._adopt_trust()]"),
    ], "T3", {"rotate_every_ms": 1000}),
    Planted("authority_uses_trust_before_it_is_stored", "A beat names trust that is not stored.", [
        (IssuerState.add_trust, "self.dirty = True", "pass"),
    ], "T3", {"rotate_every_ms": 1000}),
    Planted("stored_trust_forgotten", "A restart uses the pinned trust document.", [
        (high_water_marks.trust_in_force, "stored.trust.version < pinned.version", "True"),
    ], "T1", {"rotate_every_ms": 1000, "crash_every_ms": 500}),
    Planted("lease_outlives_its_issuer", "A lease remains after its beat key lost its role.", [
        (Follower._adopt_trust, "self._revoke_lease(Reason.KEY_REVOKED)", "pass"),
    ], "T2", {**STOLEN, "rotated": "beat"}),
    # The simulation once found this bug.
    Planted("lease_outlives_its_epoch_keys", "A lease remains after its epoch was dropped.", [
        (Follower._adopt_trust, "self._revoke_lease(Reason.EPOCH_SUPERSEDED)", "pass"),
    ], "T2", STOLEN_EPOCHS),
    Planted("marks_do_not_fall_to_the_floor", "A rotation of epoch keys does not lower the mark.", [
        (FollowerState._marks_under, "self._trust.has_other_keys(after, Role.EPOCH)", "False"),
    ], "T2", STOLEN_EPOCHS),
    Planted("revoked_halt_key_obeyed", "Orders of revoked keys that once had the role count.", [
        (Trust._former_keys_after, " | successor.revoked", ""),
    ], "T2", {**STOLEN, "rotated": "halt", "thief": "halt", "theft_every_ms": 60, "faults_ms": 2000,
              "calm_ms": 2500, "cut": "one", "cut_every_ms": 400}, 51),
)  # fmt: skip

PLANTED = (*LEASES, *PEERS, *EPOCHS, *STORED_STATE, *HALTS, *AUTHORITIES, *KEYS)
