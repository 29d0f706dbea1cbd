"""Check the invariants: one function for each, called after every event of a sidecar.

I and S concern one sidecar, R6 is rule 6 of the follower, A concerns an authority before it signs,
and L the recovery at the end. N, W and I20 are in `fresh.py`, T is in `succession.py`, B is in
`rounds/checkers.py`, C is in `catching_up/checkers.py`, and F, O and P are in `pods/isolation.py`.
Invariants of sockets, files and processes are tested elsewhere:

I1 I2 I3 I4 I5 S1 S4 S5 S8 S9 L1   here; S2 is I2 with I5, S3 is I3
I6  a record names the lease       tests/audit/write/test_recorder.py
I7  no request without its record  tests/campaigns/late/test_late.py,
                                   tests/gate/proxy/test_outcome_records.py
I8  records follow one another     tests/audit/format/test_hash_chain.py
I9  checkpoints only go forward    tests/audit/format/test_checkpoints.py, test_recovery.py,
                                   test_reader.py
I10 nothing written once closed    tests/gate/proxy/test_exchange.py,
                                   tests/campaigns/late/test_late.py
I11 equivocation closes            S5 here
I12 what may open a closed gate    here, for halts and latches
I13 memory of a connection         tests/gate/proxy/test_downstream.py, tests/system/hostile
I14 tasks end with a connection    tests/gate/proxy/test_connection_limit.py, test_shell.py
I15 one outcome for each request   tests/audit/read/test_outcomes.py,
                                   tests/gate/proxy/test_outcome_records.py
I16 clean connections only         tests/gate/proxy/upstream/test_connection.py
I17 our headers reach the service  tests/system/http (hop-by-hop and reserved fields)
I18 counters agree with records    tests/gate/test_run.py
I19 one signature for each number  A1 and A6 here
I20 incoherent clocks close        fresh.py; also I2 wants both clocks, S1 holds while one is sound
S6  each decision once             tests/audit/read/test_outcomes.py,
                                   tests/campaigns/late/test_late.py
S7  checkpoints and proofs         tests/core/log, tests/audit/read/test_verifier.py
S8  (journal, store)               also tests/core/peers/test_high_water_marks.py, test_issued.py,
                                   tests/audit

False denials are counted in `promise.py`, because some are unavoidable.
"""

import msgspec

from sidecar.core.decision.gate import Decision, Permit
from sidecar.core.decision.snapshot import HoldKind
from sidecar.core.follower.events import Conflict
from sidecar.core.instant import NS_PER_MS
from sidecar.core.issuer import state as issued
from sidecar.core.lease.lease import Lease
from sidecar.core.log import merkle
from sidecar.core.objects import beat, fleet_leaves, halt, report
from sidecar.core.objects.halt import NO_HALTS, is_void
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import RequestHead
from tests.system.simulation import fresh, succession
from tests.system.simulation.catching_up.checkers import c3_the_epoch_was_not_dropped
from tests.system.simulation.look import Look, ViolationError, violated
from tests.system.simulation.machine import Machine
from tests.system.simulation.rounds.checkers import b1_stored_beats_were_signed
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import WHOLE, Truth

__all__ = ["Look", "ViolationError"]

_MARKS = msgspec.json.Decoder(high_water_marks.Marks)


def check_decision(look: Look, decision: Decision, head: RequestHead, instance: str) -> None:
    """Check all invariants of a decision."""
    fresh.w_scoped_orders(look, decision, head, instance)
    if isinstance(decision, Permit):
        lease = i1_no_permit_without_a_lease(look, decision)
        i2_both_deadlines_are_ahead(look, lease)
        i3_epochs_never_go_back(look, lease)
        i4_all_of_it_was_signed(look, lease)
        i4_policy_belongs_to_the_epoch(look, decision, lease)
        fresh.i20_a_step_ends_a_lease(look)
        succession.t2_signers_have_their_role(look, lease)
        s1_epoch_was_vouched_for_within_ttl(look, lease)
        s4_a_halt_stops(look, lease, instance)
        s5_a_contradiction_stops(look)
        r6_an_immediate_epoch_ends_the_one_before(look, lease)


def check_publish(look: Look) -> None:
    """Check all invariants of a published snapshot."""
    i4_orders_were_signed(look)
    succession.check_trust(look)
    i12_a_hold_ends_with_its_clear(look)
    lease = look.snapshot.lease
    if lease is not None and lease != look.seen.lease:
        look.seen.lease_sent = look.seen.sent[look.seen.storing_round]
        i3_epochs_never_go_back(look, lease)
        i4_all_of_it_was_signed(look, lease)
        i5_deadlines_in_true_time(look, lease)
        i5_a_lease_needs_a_new_beat(look, lease)
        s4_a_quorum_agreed(look, lease)
        s4_enough_issuers_agreed(look, lease)
        fresh.n2_a_report_of_ours_is_behind_it(look, lease)
        c3_the_epoch_was_not_dropped(look.truth, look.name, look.trust.version, lease.epoch_sha256)
        succession.check_lease(look, lease)
        r6_no_renewal_under_an_older_epoch(look, lease)
        s9_stored_before_published(look, lease)
        look.seen.fetched.clear()
        look.seen.used.add(lease.beat.sha256)
        look.seen.served.add(lease.epoch_sha256)
        if look.truth.beats[lease.beat.sha256].dated_ns > look.true_ns:
            look.seen.misdated = lease.beat
    look.seen.lease = lease
    look.seen.holds = look.snapshot.holds
    epoch = look.snapshot.epoch
    in_force = (epoch.sha256 if epoch else "", look.snapshot.orders.sha256)
    if in_force != look.seen.in_force[0]:
        look.seen.in_force = (in_force, look.true_ns)


def i1_no_permit_without_a_lease(look: Look, permit: Permit) -> Lease:
    """I1: each permit has a lease and the current snapshot of the gate."""
    lease = permit.snapshot.lease
    if lease is None or permit.snapshot.holds:
        violated("I1", f"{look.name} permits with lease {lease}, holds {permit.snapshot.holds}")
    return lease


def i2_both_deadlines_are_ahead(look: Look, lease: Lease) -> None:
    """I2: a permit is created before both deadlines."""
    if look.now.boot >= lease.deadline or look.now.wall >= lease.wall_deadline:
        violated("I2", f"{look.name} permits at {look.now}, lease {lease.deadline}")


def i3_epochs_never_go_back(look: Look, lease: Lease) -> None:
    """I3: the epoch number of leases and permits never decreases, even after a restart."""
    if lease.epoch_seq < look.seen.best_seq:
        violated("I3", f"{look.name} serves epoch {lease.epoch_seq} after {look.seen.best_seq}")
    look.seen.best_seq = lease.epoch_seq


def i4_all_of_it_was_signed(look: Look, lease: Lease) -> None:
    """I4: the beat and the epoch of a lease were signed with keys that have the role."""
    signed = look.truth.beats.get(lease.beat.sha256)
    if signed is None:
        violated("I4", f"{look.name} leans on a beat that no authority signed")
    epoch = look.truth.by_sha.get(lease.epoch_sha256)
    named = (lease.epoch_seq, lease.epoch_sha256)
    if epoch is None or epoch.seq != lease.epoch_seq or signed.named != named:
        violated("I4", f"{look.name} serves epoch {lease.epoch_seq}, which is not what was signed")


def i4_orders_were_signed(look: Look) -> None:
    """I4: each order in force was signed with keys that have the role."""
    for order in look.snapshot.orders.with_drills:
        if order.raw not in look.truth.orders:
            violated("I4", f"{look.name} obeys an order that nobody signed")


def i4_policy_belongs_to_the_epoch(look: Look, permit: Permit, lease: Lease) -> None:
    """I4: the rule of a permit belongs to the epoch of the lease."""
    rule = permit.rule
    if rule is None or rule.name != look.truth.rules[lease.epoch_sha256]:
        violated("I4", f"rule {rule and rule.name} under epoch {lease.epoch_seq}")


def i5_deadlines_in_true_time(look: Look, lease: Lease) -> None:
    """I5: each deadline on its own is at most send + ttl, and at most signing + ttl in true time.

    A permit needs both clocks; but each of them must keep the bound alone, or it is no second line.
    """
    sent = look.seen.lease_sent
    assert sent is not None
    ttl_ns = look.scenario.ttl_ms * NS_PER_MS
    if lease.deadline > sent.now.boot + ttl_ns:
        over_ns = lease.deadline - sent.now.boot - ttl_ns
        violated("I5", f"{look.name}: deadline {over_ns} ns too far")
    end_ns = look.truth.beats[lease.beat.sha256].dated_ns + ttl_ns
    for clock, there_ns, sound in (
        ("boot", look.clocks.true_of_boot(lease.deadline), look.boot_sound),
        ("wall", look.clocks.true_of_wall(lease.wall_deadline), look.wall_deadline_sound),
    ):
        if sound and there_ns > end_ns:
            late_ms = (there_ns - end_ns) / NS_PER_MS
            violated("I5", f"{look.name}: {clock} deadline {late_ms:.6f} ms after signing + ttl")


def i5_a_lease_needs_a_new_beat(look: Look, lease: Lease) -> None:
    """I5: no beat gives two leases of one sidecar, even after a restart."""
    if lease.beat.sha256 in look.seen.used:
        violated("I5", f"{look.name} extends its lease with a beat it has used before")


def i12_a_hold_ends_with_its_clear(look: Look) -> None:
    """I12: only a clear that names a halt or latch ends it."""
    for hold in look.seen.holds:
        if hold.kind is HoldKind.PASSING or hold in look.snapshot.holds:
            continue
        if hold.evidence not in look.seen.cleared:
            violated("I12", f"{look.name} lifts {hold}")


def s1_epoch_was_vouched_for_within_ttl(look: Look, lease: Lease) -> None:
    """S1, the promise: no permit later than ttl after an authority last vouched for the epoch.

    One sound clock is enough: each deadline keeps the promise alone. Where several issuers are
    needed, it is that many of them who have vouched.
    """
    scenario, clocks = look.scenario, look.clocks
    made = None if scenario.freshness == "clock" else look.report_behind(lease)
    proved = made is not None and (
        clocks.stood_still_ns < made.true_ns or (look.wall_sound and clocks.set_ns < made.true_ns)
    )
    if not (proved or look.boot_sound or look.wall_deadline_sound):
        return
    named, need = (lease.epoch_seq, lease.epoch_sha256), scenario.beat_threshold
    last_ns = look.truth.vouched_ns(named, need, dated=not proved)
    late_ns = look.true_ns - last_ns - scenario.ttl_ms * NS_PER_MS
    if last_ns < 0 or late_ns >= 0:
        violated("S1", f"{look.name} permits {late_ns / NS_PER_MS:.6f} ms after vouching + ttl")


def s4_a_quorum_agreed(look: Look, lease: Lease) -> None:
    """S4: enough peers served a signed beat for the epoch of the lease in its round."""
    named = (lease.epoch_seq, lease.epoch_sha256)
    answers = look.seen.rounds.get(look.seen.storing_round, {})  # none at all, for one
    most = sum(named in served for served in answers.values())
    if most < look.scenario.quorum or len(set(lease.peers)) < look.scenario.quorum:
        violated("S4", f"{look.name} has {most} peers behind its lease, not {look.scenario.quorum}")


def s4_enough_issuers_agreed(look: Look, lease: Lease) -> None:
    """S4: a lease is based on as many issuers as the threshold of the role beat."""
    need, issuers = look.scenario.beat_threshold, set(lease.issuers)
    vouched = look.truth.vouched.get((lease.epoch_seq, lease.epoch_sha256), {})
    if len(issuers) < need or not issuers <= vouched.keys():
        violated("S4", f"{look.name} has {len(issuers)} issuers behind its lease, not {need}")


def s4_a_halt_stops(look: Look, lease: Lease, instance: str) -> None:
    """S4: no request is permitted after a peer served a halt or a beat named it, until a clear."""
    pinned = look.truth.active.get(lease.beat.body.halts.sha256, ())
    if not look.seen.active and not pinned:
        return
    unknown = [order for order in pinned if order.body.halt_id not in look.seen.cleared]
    for order in (*look.seen.active, *unknown):
        scope = order.body.scope
        if scope.kind in WHOLE and scope.value in ("", "model", instance):
            violated("S4", f"{look.name} permits under a halt: {scope}")


def s5_a_contradiction_stops(look: Look) -> None:
    """S5: no request is permitted after a conflict until its clear."""
    seen = look.seen
    held = [pair for pair in seen.conflicts if seen.told.get(pair) not in seen.cleared]
    if held:
        violated("S5", f"{look.name} permits after {len(held)} contradictions")


def r6_no_renewal_under_an_older_epoch(look: Look, lease: Lease) -> None:
    """R6: no new lease under an epoch while a live beat for a higher one is known."""
    seq = _newest_vouched(look)
    if seq > lease.epoch_seq:
        violated("R6", f"{look.name} renews epoch {lease.epoch_seq}, a live beat names {seq}")


def r6_an_immediate_epoch_ends_the_one_before(look: Look, lease: Lease) -> None:
    """R6: no permit under an epoch once a newer, immediate epoch has been read."""
    seq = lease.epoch_seq + 1
    if look.seen.fetched and seq in look.seen.ahead and seq == _newest_vouched(look):
        named = look.seen.ahead[seq].body.epoch.sha256  # a twin may name one that nobody signed
        epoch = look.truth.by_sha.get(named)
        if (
            epoch is not None
            and named in look.seen.fetched
            and epoch.predicate.activation.mode == "immediate"
            and epoch.predicate.prev_sha256 == lease.epoch_sha256
            and succession.may_enter(look, epoch)
        ):
            violated("R6", f"{look.name} serves epoch {lease.epoch_seq} after reading {seq}")


def _newest_vouched(look: Look) -> int:
    if not look.wall_sound:
        return 0  # which beat is live is judged by it
    for seq in sorted(look.seen.ahead, reverse=True):
        if look.seen.is_live(look.seen.ahead[seq], look.scenario, look.now):
            return seq
    return 0


def s5_evidence_is_genuine(look: Look, conflict: Conflict) -> None:
    """S5: a reported conflict consists of two different objects that were really signed."""
    truth, pair = look.truth, conflict.envelopes
    known = {raw for _, raw in truth.epochs_by_key.values()}
    known |= {trust.raw for trust in truth.trusts.values()}
    forged = [raw for raw in pair if raw not in truth.beats_by_raw and raw not in known]
    if forged or len(set(pair)) == 1:
        violated("S5", f"{look.name} tells of a contradiction that is none")
    look.seen.told.setdefault(frozenset(pair), conflict.evidence)
    look.seen.evidence.add(conflict.evidence)


def s9_stored_before_published(look: Look, lease: Lease) -> None:
    """S9: the state with a lease is durable before the lease is published."""
    # A restart reads the file the long way; here it is known to be ours.
    stored = None if look.disk is None else _MARKS.decode(look.disk[high_water_marks.DIGEST_LINE :])
    mark = None if stored is None else stored.beats.get(lease.beat.issuer)
    if stored is None or stored.epoch is None or mark is None:
        violated("S9", f"{look.name} publishes a lease before anything is stored")
    if stored.epoch.seq < lease.epoch_seq or mark.seq < lease.beat.seq:
        violated("S9", f"{look.name} publishes a lease above its stored marks")
    b1_stored_beats_were_signed(look, stored)


def stored_version(disk: bytes) -> int:
    """Return the version of the trust document in the stored state."""
    return _MARKS.decode(disk[high_water_marks.DIGEST_LINE :]).trust.version


def check_signing(truth: Truth, name: str, body: beat.BeatBody, state: issued.State | None) -> None:
    """Check all invariants of an authority before it signs."""
    succession.check_signing(truth, name, body, state)
    # Restored from an older file it still reads the beats that peers have committed.
    numbers = truth.committed if body.issuer in truth.restored else truth.numbers
    if (body.issuer, body.seq) in numbers and truth.signed_by[body.issuer, body.seq] == name:
        violated("A1", f"{name} signs number {body.seq} a second time")
    if state is None or state.epoch is None or body.seq > state.reserved:
        violated("A2", f"{name} signs number {body.seq}, which it has not stored")
    kept = NO_HALTS.union(halt.parse_unverified(raw.encode()) for raw in state.halts)
    if (state.epoch.seq, kept.sha256) != (body.epoch.seq, body.halts.sha256):
        violated("A2", f"{name} signs for an epoch or halts that it has not stored")
    truth.note_set(kept)
    if body.epoch.sha256 not in truth.by_sha:
        violated("A4", f"{name} vouches for an epoch that nobody signed")
    c3_the_epoch_was_not_dropped(truth, name, body.trust.version, body.epoch.sha256)
    if body.issuer in truth.restored:
        return  # it knows what its older file and the peers know; sidecars hold the rest
    latest = succession.lowest(truth, name, body)
    if body.epoch.seq < latest:
        violated("A3", f"{name} vouches for epoch {body.epoch.seq} after {latest}")
    truth.named_by[name, body.issuer] = body.epoch.seq


def a6_processes_share_no_number(
    truth: Truth, scenario: Scenario, name: str, body: beat.BeatBody
) -> None:
    """A6: two processes with one key never sign one number, while peers keep and show claims."""
    other = truth.signed_by.get((body.issuer, body.seq), name)
    truth.signed_by[body.issuer, body.seq] = name
    loses_claims = scenario.stale_rate or scenario.wipe_every_ms or scenario.tamper_every_ms
    if other != name and not (
        loses_claims or scenario.raid_every_ms or scenario.restart_peers_every_ms
    ):
        violated("A6", f"{name} signs number {body.seq}, which {other} has signed")


def a5_the_root_covers_its_members(body: beat.BeatBody, covered: list[tuple[str, bytes]]) -> None:
    """A5: the summary of the fleet in a beat belongs to the covered reports and their nonces."""
    leaves = [
        fleet_leaves.leaf_hash(*one) if one[1] else report.leaf_hash(one[0]) for one in covered
    ]
    tree = merkle.levels(leaves)
    root = tree[-1][0] if covered else merkle.EMPTY_ROOT
    if (body.fleet.size, body.fleet.root) != (len(covered), root.hex()):
        violated("A5", f"{body.issuer[:16]} signs a root that is not over its reports")


def s8_torn_is_never_whole(machine: Machine) -> None:
    """S8: a new process has read a complete state file, or there is none."""
    if machine.torn:
        violated("S8", f"{machine.name} starts from a torn file")


def s8_refused_as_corrupt(machine: Machine, error: ProtocolError) -> None:
    """S8: only a damaged state file is corrupt."""
    if not machine.torn or error.reason is not Reason.STATE_CORRUPT:
        violated("S8", f"{machine.name} refuses a file that is whole: {error}")


def _cannot_read_all(look: Look) -> bool:
    """Return whether beats name an order that this process can't verify.

    The key behind it was replaced, and the process began under a later document: only who has
    walked past a key knows that it once had the role. People have to order again.
    """
    seen, known = look.seen, {order.sha256 for order in look.seen.orders.orders}
    return any(
        order.sha256 not in known and not look.truth.readable(order, seen.since, seen.version)
        for order in look.truth.pinned.orders
    )


def _has_only_void_clears(look: Look) -> bool:
    """Return whether a global halt was ended only by keys that are revoked now.

    An authority that never read such a clear says `halt`, and a sidecar that has stored the clear
    may obey that. People have to clear the halt again.
    """
    orders, trust = look.truth.halts.orders, look.truth.trust
    valid = (one for one in orders if one.body.action == "halt" or not is_void(one, trust))
    return NO_HALTS.union(valid).stops_everything and not look.truth.halts.stops_everything


def keeps_a_wrong_time(look: Look) -> bool:
    """Return whether a sidecar finds all beats too old because an earlier one was dated ahead.

    It took a lease from such a beat, and no later beat had an earlier date. Unless an authority
    reads its reports, it can't tell new beats from old ones that a peer has withheld.
    """
    lease = look.snapshot.lease
    is_closed = lease is None or not lease.is_live(look.now)
    return (
        is_closed and look.seen.misdated is not None and Reason.BEAT_STALE in look.snapshot.faults
    )


def l1_recovered(look: Look) -> None:
    """L1: long after the last fault, each sidecar without a hold has a live lease.

    Excused are halts in force, contradictions that no clear names, and orders that cannot be read.
    A sidecar without reports that `keeps_a_wrong_time` is restarted first, as the runbook
    `wrong-clock` says, and has to recover then.
    """
    holds = look.snapshot.holds
    if holds:
        known = look.truth.halts
        excused = {order.body.halt_id for order in known.active}
        excused |= look.seen.evidence
        stray = [item for item in holds if item.evidence not in excused]
        if _cannot_read_all(look):
            stray = [item for item in stray if item.reason is not Reason.HALT_WITHHELD]
        if _has_only_void_clears(look):
            stray = [
                item for item in stray if item.evidence or item.reason is not Reason.HALT_GLOBAL
            ]
        if stray:
            violated("L1", f"{look.name} is still held by {stray[0]}")
    elif look.snapshot.lease is None or not look.snapshot.lease.is_live(look.now):
        codes = [reason.code for reason in look.snapshot.faults]
        absent = (
            look.snapshot.no_lease_reason if look.snapshot.lease is None else Reason.LEASE_EXPIRED
        )
        violated("L1", f"{look.name} has no lease after the calm ({absent.code}, faults {codes})")
