"""The evaluation of the reply of one peer."""

from collections.abc import Mapping
from typing import Any

import pytest

from sidecar.core.follower.follower_config import FollowerConfig
from sidecar.core.follower.lease_evaluator import LeaseEvaluator
from sidecar.core.follower.reply_evaluator import EvaluatedReply, ReplyEvaluator
from sidecar.core.follower.round import Round
from sidecar.core.follower.state import JUMP_MAX, FollowerState
from sidecar.core.instant import WallMs
from sidecar.core.lease.lease import Freshness, LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.trust import Floors, Mark, Revoked, Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.high_water_marks import ObjectMark
from sidecar.core.reason import Reason
from tests.core.follower.rig import FIRST, HALT, NEXT, TRUST, beat, make_reply
from tests.core.follower.test_follower_trust import next_trust
from tests.support import builders, covering
from tests.support.builders import now

A = PeerId("a")


class EvaluatorWithState:
    """A reply evaluator with its state."""

    def __init__(self, freshness: Freshness = "clock", **setting: Any) -> None:
        terms = LeaseTerms(4000, 500, 2000, freshness)
        given = {"identity": covering.identity(), **setting}
        config = FollowerConfig("model", "here", (A,), 1, terms, 250, **given)
        self.accepted = FollowerState(TRUST, None)
        self.granting = LeaseEvaluator(TRUST, config, self.accepted, WallMs(0))
        self.hearing = ReplyEvaluator(self.accepted, self.granting)

    @property
    def proof_fields(self) -> tuple[tuple[str, str], ...]:
        assert self.granting.reporter is not None
        return self.granting.reporter.proof_fields(A, self.hearing.verifier.issuers)

    def evaluate(
        self, *beats: bytes, more: Mapping[str, tuple[bytes, ...]] | None = None
    ) -> EvaluatedReply:
        found = {**make_reply(*beats), **(more or {})}
        return self.hearing.evaluate(A, found, now())


@pytest.fixture
def ear() -> EvaluatorWithState:
    return EvaluatorWithState()


def test_a_valid_beat_is_usable_without_a_fault(ear: EvaluatorWithState) -> None:
    found = ear.evaluate(beat(FIRST, 1))
    assert ([one.seq for one in found.beats], found.faults, found.results[0]) == ([1], (), "ok")


def test_the_result_of_a_peer_without_beats_is_empty(ear: EvaluatorWithState) -> None:
    assert ear.evaluate().results[0] == "empty"


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (beat(FIRST, JUMP_MAX + 1), Reason.FAST_FORWARD),
        (beat(FIRST, 1, -4000), Reason.BEAT_STALE),
        (beat(FIRST, 1, 501), Reason.BEAT_FROM_FUTURE),
        (b"{}", Reason.TYPE_CONFUSION),
    ],
    ids=["jumps", "stale", "ahead", "junk"],
)
def test_an_unusable_beat_has_a_fault(ear: EvaluatorWithState, raw: bytes, reason: Reason) -> None:
    found = (
        ear.evaluate(raw)
        if raw != b"{}"
        else ear.evaluate(more={ear.hearing.verifier.keys_to_read()[0][0]: (raw,)})
    )
    assert (found.beats, found.faults, found.results[0]) == ((), (reason,), reason.code)


def test_a_beat_for_an_epoch_below_the_accepted_one_is_a_rollback(ear: EvaluatorWithState) -> None:
    ear.accepted.epoch = ObjectMark(seq=NEXT.seq, sha256=NEXT.sha256, envelope="")
    assert ear.evaluate(beat(FIRST, 1)).faults == (Reason.ROLLBACK,)


def test_a_stale_beat_below_the_mark_is_a_rollback(ear: EvaluatorWithState) -> None:
    issuer = builders.signer(Role.BEAT).key_id
    ear.accepted._beats[issuer] = ObjectMark(seq=5, sha256="5" * 64, envelope="")
    assert ear.evaluate(beat(FIRST, 4, -4000)).faults == (Reason.ROLLBACK,)


def test_an_invalid_proof_is_a_fault_but_a_beat_with_a_fresh_date_stays_usable(
    ear: EvaluatorWithState,
) -> None:
    key = redis_keys.field_name(*ear.proof_fields[0])
    other = redis_keys.field_name(*ear.proof_fields[1])
    lies = {key: (b"{}",), other: (b"{}",)}
    found = ear.evaluate(beat(FIRST, 1), more=lies)
    assert len(found.beats) == 1
    assert found.results[0] == Reason.NONCE_PROOF_INVALID.code
    found = EvaluatorWithState("nonce").evaluate(beat(FIRST, 1), more=lies)
    assert (found.beats, found.faults) == ((), (Reason.NONCE_PROOF_INVALID,))


def test_with_freshness_nonce_a_beat_that_covers_no_report_is_unusable() -> None:
    found = EvaluatorWithState("nonce").evaluate(beat(FIRST, 1))
    assert (found.beats, found.faults) == ((), (Reason.NONCE_MISSING,))


def test_orders_count_although_the_rest_of_a_reply_is_invalid() -> None:
    more = make_reply(orders=[HALT])
    assert EvaluatorWithState("nonce").evaluate(beat(FIRST, 1), more=more).orders == (HALT,)


def test_a_stale_beat_can_still_prove_a_conflict(ear: EvaluatorWithState) -> None:
    ear.evaluate(beat(FIRST, 1))
    (conflict,) = ear.evaluate(beat(FIRST, 1, -4000)).conflicts
    assert conflict.reason is Reason.EQUIVOCATION


def test_a_valid_next_trust_document_is_returned_and_an_invalid_one_is_a_fault(
    ear: EvaluatorWithState,
) -> None:
    second = next_trust(TRUST)
    key = redis_keys.trust_key("test", 2)
    found = ear.evaluate(more={key: (second.raw,)})
    assert found.successor is not None
    assert found.successor.sha256 == second.sha256
    found = ear.evaluate(more={key: (TRUST.raw,)})
    assert (found.successor, found.faults) == (None, (Reason.TRUST_CHAIN_BREAK,))


def test_after_a_new_trust_document_the_version_after_it_is_read(ear: EvaluatorWithState) -> None:
    second = next_trust(TRUST, floors=Floors(epoch=Mark(seq=1, sha256="1" * 64), beat={}, halt=0))
    ear.granting.set_trust(second)
    ear.hearing.set_trust(second)
    assert ear.evaluate(more={redis_keys.trust_key("test", 3): (b"junk",)}).faults
    assert ear.evaluate(beat(FIRST, 1)).faults == (Reason.ROLLBACK,), "names the document before"


def test_all_faults_of_a_peer_are_reported(ear: EvaluatorWithState) -> None:
    """The beat of one authority is stale, and the proof of another is invalid."""
    key = redis_keys.field_name(*ear.proof_fields[0])
    other = redis_keys.field_name(*ear.proof_fields[1])
    lies = {key: (b"{}",), other: (b"{}",)}
    found = ear.evaluate(beat(FIRST, 1, -4000, number=1), beat(FIRST, 1, number=2), more=lies)
    assert found.results == (Reason.BEAT_STALE.code, Reason.NONCE_PROOF_INVALID.code)


def test_a_rollback_of_one_beat_does_not_hide_that_another_is_stale(
    ear: EvaluatorWithState,
) -> None:
    ear.evaluate(beat(FIRST, 5, -4000))
    found = ear.evaluate(beat(FIRST, 4, -4500), beat(FIRST, 1, -4000, number=2))
    assert found.results == (Reason.BEAT_STALE.code, Reason.ROLLBACK.code)


def test_faults_of_a_peer_in_one_round_add_up(ear: EvaluatorWithState) -> None:
    """Faults of a fetched object are added to those of the beats."""
    this = Round(1, now(), 0.0, (A,))
    this.results[A] = ear.evaluate(beat(FIRST, 1, -4000)).results
    this.fetched_keys[A, "key"] = Reason.POLICY_DIGEST_MISMATCH
    this.on_fetched(A, "key", is_valid=False)
    config = this.summary("agreed", 5)
    assert config.findings == {A: ("EG103", Reason.POLICY_DIGEST_MISMATCH.code)}
    assert config.results == {A: "EG103"}


@pytest.mark.parametrize(("threshold", "results"), [(1, ("ok", "EG103")), (2, ("EG103",))])
def test_the_last_beat_of_a_stopped_authority_is_no_failure_of_the_peer(ear, threshold, results):
    """Otherwise all peers would seem to be down after each rotation of beat keys."""
    trust = builders.make_trust(roles={**builders.ROLES, Role.BEAT: (2, threshold)})
    ear.hearing.set_trust(trust)
    last = builders.beat_bytes(trust, FIRST, issued_at=builders.NOW - 4000)
    found = ear.evaluate(last, builders.beat_bytes(trust, FIRST, number=2))
    assert (found.results, found.faults) == (results, (Reason.BEAT_STALE,))


def test_a_peer_that_rolls_one_authority_back_has_failed(ear):
    ear.evaluate(beat(FIRST, 5, -4000))
    assert ear.evaluate(beat(FIRST, 4, -4500), beat(FIRST, 1, number=2)).results == ("EG802",)


def test_a_halt_of_a_revoked_key_is_a_fault_only_until_it_is_cleared(ear):
    revoked = Revoked(keyid=builders.signer(Role.HALT).key_id, reason="old", at=builders.NOW)
    ear.hearing.set_trust(builders.make_trust(revoked=(revoked,)))
    clear = builders.order_bytes(TRUST, number=2, clears=HALT.body.halt_id)
    key = redis_keys.halts_key("test")
    for _ in range(2):  # the second time from the caches
        assert ear.evaluate(more={key: (HALT.raw,)}).faults == (Reason.KEY_REVOKED,)
        found = ear.evaluate(more={key: (HALT.raw, clear)})
        assert (found.faults, [order.raw for order in found.orders]) == ((), [clear])
