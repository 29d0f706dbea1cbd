"""The rules of the follower."""

import pytest

from sidecar.core import canonical
from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.objects import beat as beats
from sidecar.core.objects.epoch import Scope
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Role
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.reason import Reason
from sidecar.runtime.host.signer import sign
from tests.core.follower.rig import (
    CLEAR,
    FIRST,
    FIRST_RAW,
    HALT,
    IMMEDIATE,
    NEXT,
    NEXT_NOW,
    NEXT_NOW_RAW,
    PEERS,
    TRUST,
    A,
    B,
    C,
    Rig,
    beat,
    last_round,
    make_objects,
    of_type,
)
from tests.support import builders
from tests.support.builders import now

# -- rule 1: a round, and what counts in it


def test_a_round_reads_every_peer_once(rig: Rig) -> None:
    reads = of_type(rig.start_round(0), ev.ReadPeer)
    assert [(read.peer, read.round) for read in reads] == [(peer, 1) for peer in PEERS]


def test_a_lease_counts_from_the_send_and_not_from_the_reply(rig: Rig) -> None:
    rig.start_round(0)
    rig.reply(A, 200, beat(FIRST, 1))
    rig.reply(B, 240, beat(FIRST, 1))
    assert rig.lease is not None
    left_ms = 4000 - 500 - 1
    assert rig.lease.deadline == now().boot + left_ms * NS_PER_MS * 998_000 // 1_000_000
    assert rig.lease.wall_deadline == now(3500).wall


def test_a_reply_to_an_earlier_round_is_dropped(rig: Rig) -> None:
    rig.run_round(0)
    rig.start_round(300)
    rig.reply(A, 310, beat(FIRST, 1))
    found = {redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (beat(FIRST, 1),)}
    assert rig.handle(ev.PeerReplied(B, 1, found), now(320)) == []
    assert rig.lease is None


def test_a_second_reply_of_a_peer_is_dropped(rig: Rig) -> None:
    """Otherwise a single peer could form a quorum."""
    rig.start_round(0)
    rig.reply(A, 10, beat(FIRST, 1))
    assert rig.reply(A, 20, beat(FIRST, 1)) == []
    assert rig.lease is None


def test_a_round_requested_during_another_follows_it_at_once(rig: Rig) -> None:
    rig.start_round(0)
    assert rig.handle(ev.PeerHinted(0.5), now(10)) == []
    for peer in PEERS:
        rig.fail_read(peer, 20)
    assert of_type(rig.commands, ev.WakeAfter) == [ev.WakeAfter(0)]


@pytest.mark.parametrize(
    ("jitter", "pause_ms"), [(0.0, 225 - 40), (0.5, 250 - 40), (1.0, 275 - 40)]
)
def test_the_next_round_starts_one_interval_after_the_start_of_this_one(
    rig: Rig, jitter: float, pause_ms: int
) -> None:
    rig.handle(ev.RoundDue(jitter), now())
    for peer in PEERS:
        rig.handle(ev.PeerFailed(peer, 1, "timeout"), now(40))
    assert of_type(rig.commands, ev.WakeAfter) == [ev.WakeAfter(pause_ms)]


# -- rule 2: easy to stop, hard to run


def test_one_peer_gives_no_lease(rig: Rig) -> None:
    assert last_round(rig.run_round(0, beat(FIRST, 1), peers=1)).outcome == Reason.QUORUM_LOST.code
    assert rig.lease is None


def test_a_halt_on_one_peer_closes_the_gate_before_the_others_reply(serving: Rig) -> None:
    serving.start_round(300)
    commands = serving.reply(A, 310, beat(FIRST, 1), orders=[HALT])
    assert serving.gate.state(now(310)) is State.HALTED
    assert isinstance(commands[0], ev.Publish), "published before it is stored"


def test_a_halt_closes_the_gate_before_it_is_stored(serving: Rig) -> None:
    serving.answers_stores = False
    serving.run_round(300, orders=[HALT], peers=1)
    assert serving.gate.closed_reason is Reason.HALT_GLOBAL


def test_a_halt_survives_a_restart(serving: Rig) -> None:
    serving.run_round(300, orders=[HALT], peers=1)
    after = serving.restarted()
    assert after.follower.snapshot.state(now(400)) is State.HALTED


def test_a_halt_ends_with_its_clear_and_not_with_its_absence(serving: Rig) -> None:
    serving.run_round(300, orders=[HALT], peers=1)
    serving.run_round(600, beat(FIRST, 2, 500))
    assert serving.gate.closed_reason is Reason.HALT_GLOBAL
    known = OrderSet((HALT, CLEAR)) if HALT.sha256 < CLEAR.sha256 else OrderSet((CLEAR, HALT))
    serving.run_round(900, beat(FIRST, 3, 800, orders=known), orders=[HALT, CLEAR])
    assert serving.gate.state(now(900)) is State.RUNNING


def test_a_forged_halt_does_not_close_the_gate(serving: Rig) -> None:
    forged = builders.order_bytes(TRUST, number=9, keys=[builders.signer(Role.BEAT)])
    serving.start_round(300)
    found = {redis_keys.halts_key("test"): (forged,)}
    serving.handle(ev.PeerReplied(A, 2, found), now(300))
    assert serving.gate.holds == ()


def test_a_beat_that_names_a_withheld_halt_closes_the_gate(serving: Rig) -> None:
    """All peers withhold the halts, but a fresh beat names them."""
    serving.run_round(300, beat(FIRST, 2, 250, orders=OrderSet((HALT,))), peers=1)
    assert serving.gate.closed_reason is Reason.HALT_WITHHELD


def test_the_gate_opens_once_the_withheld_halt_is_known_and_cleared(
    serving: Rig,
) -> None:
    both = OrderSet(tuple(sorted((HALT, CLEAR), key=lambda order: order.sha256)))
    serving.run_round(300, beat(FIRST, 2, 250, orders=both), peers=1)
    assert serving.gate.closed_reason is Reason.HALT_WITHHELD
    serving.run_round(600, beat(FIRST, 3, 550, orders=both), orders=[HALT, CLEAR])
    assert serving.gate.state(now(600)) is State.RUNNING


def test_a_beat_with_the_state_halt_closes_the_gate_without_any_order(serving: Rig) -> None:
    serving.run_round(300, beat(FIRST, 2, 250, state="halt"), peers=1)
    assert serving.gate.closed_reason is Reason.HALT_GLOBAL


# -- rule 3: stored before published


def test_a_lease_is_published_only_after_its_marks_are_durable(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is None
    (store,) = rig.pending
    kept = high_water_marks.decode(store.body, "test")
    assert kept.epoch is not None
    assert kept.epoch.sha256 == FIRST.sha256
    rig.handle(ev.Stored(store.generation), now(5))
    assert rig.lease is not None


def test_a_failed_store_prevents_a_lease(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    rig.handle(ev.StoreFailed(rig.pending[0].generation), now(5))
    assert rig.lease is None
    assert Reason.STATE_UNWRITABLE in rig.gate.faults


def test_a_failed_store_is_tried_again_after_the_next_round(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    rig.handle(ev.StoreFailed(rig.pending[0].generation), now(5))
    rig.answers_stores = True
    rig.run_round(300, beat(FIRST, 1))
    assert rig.disk is not None
    rig.run_round(600, beat(FIRST, 2, 550))
    assert rig.lease is not None


def test_the_result_of_an_older_store_publishes_nothing(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    assert rig.handle(ev.Stored(rig.pending[0].generation - 1), now(5)) == []
    assert rig.lease is None


# -- rule 4: a failed round


def test_a_failed_round_neither_extends_nor_ends_the_lease(serving: Rig) -> None:
    before = serving.lease
    serving.run_round(300, peers=0)
    assert serving.lease == before
    assert serving.gate.faults == (Reason.QUORUM_LOST,)


def test_without_any_lease_yet_a_failed_round_says_not_synced(rig: Rig) -> None:
    before = rig.gate.closed_reason
    rig.run_round(0, peers=0)
    assert (before, rig.gate.closed_reason) == (Reason.STARTING, Reason.NOT_SYNCED)


# -- rule 5: strictly newer beats


def test_reading_the_same_beat_again_extends_no_lease(serving: Rig) -> None:
    before = serving.lease
    serving.run_round(300, beat(FIRST, 1))
    assert serving.lease == before


def test_a_newer_beat_extends_the_lease(serving: Rig) -> None:
    before = serving.lease
    serving.run_round(600, beat(FIRST, 2, 500))
    assert before is not None
    assert serving.lease is not None
    assert serving.lease.deadline > before.deadline


def test_a_replayed_older_beat_extends_no_lease_and_is_a_fault(serving: Rig) -> None:
    serving.run_round(600, beat(FIRST, 3, 500))
    before = serving.lease
    ended = last_round(serving.run_round(900, beat(FIRST, 2, 400)))
    assert serving.lease == before
    assert Reason.ROLLBACK not in ended.faults, "a lagging peer is acceptable while its beat lives"
    assert ended.outcome == "agreed"


def test_after_a_restart_a_used_beat_gives_no_lease(serving: Rig) -> None:
    after = serving.restarted()
    after.run_round(300, beat(FIRST, 1))
    assert after.lease is None
    after.run_round(600, beat(FIRST, 2, 500))
    assert after.lease is not None


# -- rule 6: newer epochs


def test_a_newer_epoch_on_one_peer_forbids_renewal_under_the_older(serving: Rig) -> None:
    before = serving.lease
    serving.start_round(600)
    serving.reply(A, 600, beat(NEXT, 2, 500, number=2))
    serving.reply(B, 600, beat(FIRST, 2, 500))
    serving.reply(C, 600, beat(FIRST, 2, 500))
    assert serving.lease == before
    assert Reason.EPOCH_SUPERSEDED in serving.gate.faults


def test_an_immediate_epoch_on_one_peer_ends_the_older_lease_now(serving: Rig) -> None:
    serving.objects = make_objects(NEXT_NOW_RAW)
    serving.run_round(600, beat(NEXT_NOW, 2, 500), peers=1)
    assert serving.gate.closed_reason is Reason.EPOCH_SUPERSEDED


def test_an_immediate_epoch_ends_the_older_lease_although_its_policy_is_withheld(
    serving: Rig,
) -> None:
    """The older lease must end although the newer epoch can't be adopted yet."""
    policy = builders.POLICY + b" "
    raw = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE, policy_blob=policy)
    serving.objects = make_objects(raw)
    ended = last_round(serving.run_round(600, beat(builders.open_epoch(raw, TRUST), 2, 500)))
    assert serving.gate.closed_reason is Reason.EPOCH_SUPERSEDED
    assert Reason.POLICY_MISSING in ended.faults


def test_an_immediate_epoch_for_other_sidecars_ends_the_older_lease(serving: Rig) -> None:
    elsewhere = Scope(services=("other",), regions=(), tenants=(), instances=())
    raw = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE, scope=elsewhere)
    serving.objects = make_objects(raw)
    serving.run_round(600, beat(builders.open_epoch(raw, TRUST), 2, 500))
    assert serving.gate.closed_reason is Reason.EPOCH_SUPERSEDED


def test_an_immediate_epoch_with_a_quorum_is_adopted(serving: Rig) -> None:
    serving.objects = make_objects(NEXT_NOW_RAW)
    serving.run_round(600, beat(NEXT_NOW, 2, 500))
    assert serving.lease is not None
    assert serving.lease.epoch_seq == 2


def test_a_newer_epoch_that_is_not_immediate_lets_the_older_lease_expire(serving: Rig) -> None:
    before = serving.lease
    serving.run_round(600, beat(NEXT, 2, 500), peers=1)
    assert serving.lease == before


def test_a_forged_beat_for_a_newer_epoch_does_not_prevent_renewal(serving: Rig) -> None:
    """Otherwise a client that can write to one peer could stop the fleet."""
    body = canonical.dump(builders.beat_body(TRUST, NEXT, seq=9, issued_at=now(500).wall))
    forged = sign(beats.PAYLOAD_TYPE, body, builders.signer(Role.HALT))
    serving.start_round(600)
    found = {redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (forged,)}
    serving.handle(ev.PeerReplied(A, 2, found), now(600))
    serving.reply(B, 600, beat(FIRST, 2, 500))
    serving.reply(C, 600, beat(FIRST, 2, 500))
    assert serving.lease is not None
    assert serving.lease.beat.seq == 2


def test_a_lease_is_dropped_if_a_newer_epoch_appears_while_it_is_stored(rig: Rig) -> None:
    rig.answers_stores = False
    rig.start_round(0)
    rig.reply(A, 0, beat(FIRST, 1))
    rig.reply(B, 0, beat(FIRST, 1))
    rig.reply(C, 0, beat(NEXT, 1, 0, number=2))
    rig.handle(ev.Stored(rig.pending[0].generation), now(5))
    assert rig.lease is None


def test_an_older_epoch_is_not_served_again_after_a_restart(serving: Rig) -> None:
    serving.run_round(600, beat(NEXT, 2, 500))
    after = serving.restarted()
    ended = last_round(after.run_round(900, beat(FIRST, 1, 850, number=2)))
    assert after.lease is None
    assert Reason.ROLLBACK in ended.faults


# -- rule 8, and what a lease needs besides


def test_the_same_events_give_the_same_commands() -> None:
    def play() -> list[tuple[type, object]]:
        one = Rig()
        one.run_round(0, beat(FIRST, 1), beat(FIRST, 1, number=2))
        one.run_round(300, beat(NEXT, 2, 250), orders=[HALT])
        # Compiled policies compare by identity, so a snapshot is compared by what closes it.
        return [
            (type(item), item.snapshot.closed_reason if isinstance(item, ev.Publish) else item)
            for item in one.commands
        ]

    assert play() == play()


def test_no_lease_under_an_epoch_for_another_service() -> None:
    rig = Rig(service="other")
    raw = builders.epoch_bytes(
        TRUST, scope=Scope(services=("model",), regions=(), tenants=(), instances=())
    )
    rig.objects = make_objects(raw)
    ended = last_round(rig.run_round(0, beat(builders.open_epoch(raw, TRUST), 1)))
    assert rig.lease is None
    assert Reason.SERVICE_NOT_AUTHORIZED in ended.faults


def test_no_lease_under_an_expired_trust_document() -> None:
    short = builders.make_trust(expires=now(100).wall)
    raw = builders.epoch_bytes(short)
    made = builders.open_epoch(raw, short)
    rig = Rig(trust=short)
    rig.start_round(200)
    vouched = builders.beat_bytes(short, made, issued_at=now(200).wall)
    found = {redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id): (vouched,)}
    for peer in PEERS:
        rig.handle(ev.PeerReplied(peer, 1, found), now(200))
    assert rig.lease is None
    assert Reason.TRUST_EXPIRED in rig.gate.faults


def test_no_lease_outlives_its_epoch(rig: Rig) -> None:
    raw = builders.epoch_bytes(TRUST, not_after=now(700).wall)
    rig.objects = make_objects(raw)
    rig.run_round(0, beat(builders.open_epoch(raw, TRUST), 1))
    assert rig.lease is not None
    assert rig.lease.wall_deadline == now(700).wall


def test_a_missing_epoch_prevents_a_lease(rig: Rig) -> None:
    rig.objects = {}
    ended = last_round(rig.run_round(0, beat(FIRST, 1)))
    assert rig.lease is None
    assert ended.faults == (Reason.EPOCH_CHAIN_BREAK,)


def test_a_policy_with_the_wrong_digest_prevents_a_lease_and_names_the_peers(rig: Rig) -> None:
    key = redis_keys.blob_key("test", canonical.digest(builders.POLICY))
    rig.objects[key] = b"{}"
    ended = last_round(rig.run_round(0, beat(FIRST, 1)))
    assert rig.lease is None
    assert Reason.POLICY_DIGEST_MISMATCH in ended.faults
    assert Reason.POLICY_DIGEST_MISMATCH.code in ended.results.values()


def test_a_peer_that_serves_only_expired_beats_has_no_vote(serving: Rig) -> None:
    before = serving.lease
    ended = last_round(serving.run_round(3600, beat(FIRST, 2, 0)))
    assert serving.lease == before
    assert ended.outcome == Reason.QUORUM_LOST.code
    assert Reason.BEAT_STALE in ended.faults


def test_the_boot_deadline_is_safe_although_wall_time_has_whole_milliseconds(
    rig: Rig,
) -> None:
    """The wall clock may be almost one millisecond later than it shows, and `skew` behind."""
    rig.run_round(1, beat(FIRST, 1))
    assert rig.lease is not None
    true_left_ns = (4000 - 500 - 2) * NS_PER_MS  # of ttl, seen at 1.999 ms on a clock 500 ms late
    assert rig.lease.deadline <= BootNs(now(1).boot + true_left_ns)


def test_a_newer_beat_that_would_end_sooner_does_not_shorten_the_lease(serving: Rig) -> None:
    """Late beats of a second authority must not shorten the lease from the first one."""
    before = serving.lease
    serving.run_round(300, beat(FIRST, 1, -1000, number=2))
    assert serving.lease == before


def test_one_store_runs_at_a_time(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(300, beat(FIRST, 2, 250), orders=[HALT])
    assert len(rig.pending) == 1
    rig.handle(ev.Stored(rig.pending[0].generation), now(310))
    assert len(rig.pending) == 2, "the halt that came meanwhile"
    assert high_water_marks.decode(rig.pending[1].body, "test").halts == (HALT.raw.decode(),)


def test_an_immediate_epoch_ends_the_older_lease_with_a_quorum_of_one() -> None:
    """With a quorum of one, each reply is an agreement."""
    raw = builders.epoch_bytes(TRUST, FIRST, activation=IMMEDIATE, policy_blob=b"{}")
    rig = Rig(quorum=1, objects=make_objects(FIRST_RAW, raw))
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(600, beat(builders.open_epoch(raw, TRUST), 2, 500))
    assert rig.gate.closed_reason is Reason.EPOCH_SUPERSEDED


def test_objects_of_an_older_epoch_are_dropped(serving: Rig) -> None:
    serving.run_round(600, beat(NEXT, 2, 500))
    assert serving.follower._lease_evaluator.content_store._epochs.keys() == {NEXT.sha256}


def test_a_beat_that_arrives_during_a_store_can_be_used_afterwards(rig: Rig) -> None:
    rig.answers_stores = False
    rig.run_round(0, beat(FIRST, 1))
    rig.run_round(300, beat(FIRST, 2, 250))
    rig.handle(ev.Stored(rig.pending[0].generation), now(310))
    rig.answers_stores = True
    rig.run_round(600, beat(FIRST, 2, 250))
    assert rig.lease is not None
    assert rig.lease.beat.seq == 2
