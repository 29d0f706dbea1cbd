"""The profile of an epoch and the budgets of its policy restrict leases."""

from typing import Any

import pytest

from sidecar.core import canonical
from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS, Now, WallMs
from sidecar.core.lease.lease import Freshness
from sidecar.core.objects.epoch import Audit, Epoch, ProfileRef, Telemetry
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from sidecar.core.rules import policy, routes
from tests.core.follower.rig import (
    FIRST,
    FIRST_RAW,
    TRUST,
    A,
    B,
    C,
    beat,
    last_round,
    make_objects,
)
from tests.core.follower.test_follower_nonce import WHO, Reporting, covering_beat, proof
from tests.support import builders
from tests.support.builders import now

STRICT = builders.profile_bytes()
TIGHT_TTL_MS, TIGHT_SKEW_MS = 3000, 600
TABLE = builders.routes_bytes(attributes={"model": "x-model", "tenant": "x-tenant"})


def with_budgets(**budgets: Any) -> bytes:
    raw = canonical.parse(builders.POLICY, policy.MAX_BYTES)
    assert isinstance(raw, dict)
    return canonical.encode({**raw, "budgets": budgets})


class World:
    """A follower and an epoch with requirements."""

    def __init__(
        self,
        profile: bytes | None = None,
        *,
        ref: ProfileRef | None = None,
        rules: bytes = builders.POLICY,
        table: bytes = builders.ROUTES,
        freshness: Freshness = "clock",
        **changes: Any,
    ) -> None:
        if profile is not None:
            changes["profile"] = ref or builders.profile_ref(profile)
        self.raw = builders.epoch_bytes(
            TRUST, FIRST, policy_blob=rules, routes_blob=table, **changes
        )
        self.epoch: Epoch = builders.open_epoch(self.raw, TRUST)
        objects = make_objects(FIRST_RAW, self.raw)
        for blob in (rules, table, *(() if profile is None else (profile,))):
            objects[redis_keys.blob_key("test", canonical.digest(blob))] = blob
        self.rig = Reporting(objects=objects, freshness=freshness, identity=WHO)

    def serve(self, ms: int = 0, seq: int = 1, peers: int = 3) -> ev.RoundEnded:
        return last_round(self.rig.run_round(ms, beat(self.epoch, seq, ms), peers=peers))

    def refusal_reasons(self, **options: Any) -> tuple[Reason, ...]:
        ended = self.serve(**options)
        assert self.rig.lease is None
        assert ended.faults == self.rig.gate.faults
        return self.rig.gate.unmet


def boot_ns(worth_ms: int) -> int:
    return now().boot + worth_ms * NS_PER_MS * 998_000 // 1_000_000


# -- the blob


def test_a_profile_shortens_the_lease() -> None:
    world = World(STRICT)
    world.serve()
    lease = world.rig.lease
    assert lease is not None
    assert lease.deadline == boot_ns(TIGHT_TTL_MS - TIGHT_SKEW_MS - 1)
    assert lease.wall_deadline == now(TIGHT_TTL_MS - TIGHT_SKEW_MS).wall
    assert world.rig.gate.profile.name == "strict"


def test_a_less_restrictive_profile_does_not_extend_the_local_terms() -> None:
    loose = builders.profile_bytes(lease={"ttl_ms": 9000, "freshness": "clock", "skew_ms": 1})
    world = World(loose)
    world.serve()
    lease = world.rig.lease
    assert lease is not None
    assert lease.deadline == boot_ns(4000 - 500 - 1)
    assert world.rig.follower._lease_evaluator.pace.poll_ms == 200, "of each number the tighter one"


def test_a_lease_needs_the_content_of_its_profile() -> None:
    world = World(STRICT)
    key = redis_keys.blob_key("test", canonical.digest(STRICT))
    kept = world.rig.objects.pop(key)
    assert world.refusal_reasons() == (Reason.PROFILE_UNSUPPORTED,)
    world.rig.objects[key] = kept
    world.serve(250, 2)
    assert world.rig.lease is not None


def test_attack_with_another_profile_under_the_key_of_the_signed_one() -> None:
    world = World(STRICT)
    key = redis_keys.blob_key("test", canonical.digest(STRICT))
    world.rig.objects[key] = builders.profile_bytes(
        lease={"ttl_ms": 9000, "freshness": "clock", "skew_ms": 1}
    )
    assert Reason.PROFILE_UNSUPPORTED in world.refusal_reasons()


@pytest.mark.parametrize(
    ("profile", "name"),
    [
        (STRICT, "other"),
        (STRICT, "baseline"),
        (b"{}", "strict"),
        (builders.POLICY, "strict"),
        (builders.profile_bytes(lease={"ttl_ms": 1, "freshness": "nonce"}), "strict"),
        (builders.profile_bytes(surprise=1), "strict"),
    ],
)
def test_a_profile_with_another_name_gives_no_lease(profile: bytes, name: str) -> None:
    world = World(profile, ref=builders.profile_ref(profile, name))
    assert world.refusal_reasons() == (Reason.PROFILE_UNSUPPORTED,)


def test_the_lease_under_the_previous_epoch_continues_until_it_expires() -> None:
    world = World(STRICT)
    del world.rig.objects[redis_keys.blob_key("test", canonical.digest(STRICT))]
    world.rig.run_round(0, beat(FIRST, 1))
    before = world.rig.lease
    world.serve(250, 2)
    assert world.rig.lease == before
    assert Reason.PROFILE_UNSUPPORTED in world.rig.gate.unmet


# -- freshness


def test_a_profile_can_require_a_nonce() -> None:
    wanted = builders.profile_bytes(lease={"ttl_ms": 3000, "freshness": "nonce"})
    world = World(wanted)
    assert world.refusal_reasons() == (Reason.NONCE_MISSING,)
    mine = world.rig.report_digest(1000)
    raw = covering_beat(mine, seq=2, at_ms=1100, epoch=world.epoch)
    world.rig.run_covered_round(1200, raw, mine)
    lease = world.rig.lease
    assert lease is not None
    assert lease.anchor == "both"
    clock_ns = now(1200).boot + (3000 - 500 - 100 - 1) * NS_PER_MS * 998_000 // 1_000_000
    assert lease.deadline == min(clock_ns, boot_ns(4000)), "the nonce was made at 1000 ms"


def test_if_a_nonce_is_required_only_peers_with_a_covering_beat_count() -> None:
    """By the local terms two of three peers agree, but one of them serves an old beat."""
    wanted = builders.profile_bytes(lease={"ttl_ms": 3000, "freshness": "nonce"})
    world = World(wanted)
    mine = world.rig.report_digest(0)
    old = beat(world.epoch, 1, 0, number=2)
    raw = covering_beat(mine, seq=2, at_ms=100, epoch=world.epoch)
    world.rig.start_round(200)
    world.rig.serve(A, 200, raw, proof(raw, mine))
    world.rig.serve(B, 200, old)
    world.rig.fail_read(C, 200)
    assert world.rig.lease is None
    assert world.rig.gate.unmet == (Reason.NONCE_MISSING,)
    world.rig.start_round(300)
    for peer in (A, B):
        world.rig.serve(peer, 300, raw, proof(raw, mine))
    assert world.rig.lease is not None


def test_if_the_profile_requires_dates_a_clock_step_ends_the_lease() -> None:
    world = World(STRICT, freshness="nonce")
    mine = world.rig.report_digest(0)
    raw = covering_beat(mine, at_ms=100, epoch=world.epoch)
    world.rig.run_covered_round(200, raw, mine)
    assert world.rig.lease is not None
    assert world.rig.lease.anchor == "both"
    world.rig.handle(ev.Ticked(), now(300))
    at = now(400)
    world.rig.handle(ev.Ticked(), Now(at.boot, WallMs(at.wall - 3_600_000)))
    assert world.rig.gate.lease is None
    assert world.rig.gate.no_lease_reason is Reason.CLOCK_STEP


def test_if_the_profile_requires_dates_a_beat_from_the_future_is_no_vote() -> None:
    world = World(STRICT, freshness="nonce")
    mine = world.rig.report_digest(0)
    raw = covering_beat(mine, at_ms=2000, epoch=world.epoch)
    world.rig.run_covered_round(200, raw, mine)
    assert world.rig.lease is None
    assert world.rig.gate.unmet == (Reason.BEAT_FROM_FUTURE,)


# -- peers and pace


def test_profile_and_policy_can_require_more_peers() -> None:
    three = builders.profile_bytes(quorum={"n": 3, "r": 3, "w": 2})
    for world in (World(three), World(rules=with_budgets(min_quorum=3))):
        assert Reason.QUORUM_LOST in world.refusal_reasons(peers=2)
        world.serve(250, 2, peers=3)
        assert world.rig.lease is not None
        assert world.rig.lease.peers == (A, B, C)


@pytest.mark.parametrize(
    "asks",
    [
        {"profile": builders.profile_bytes(quorum={"n": 5, "r": 3, "w": 3})},
        {"rules": with_budgets(min_quorum=4)},
    ],
)
def test_a_profile_that_requires_more_peers_than_exist_gives_no_lease(asks: dict[str, Any]) -> None:
    assert World(**asks).refusal_reasons() == (Reason.PROFILE_UNSUPPORTED,)


def test_a_profile_can_require_more_peers_to_accept_reports() -> None:
    wanted = builders.profile_bytes(quorum={"n": 3, "r": 2, "w": 3})
    world = World(wanted, telemetry=Telemetry(max_unacked_ms=5000, max_diverged=None))
    mine = world.rig.report_digest(0)
    raw = covering_beat(mine, at_ms=100, epoch=world.epoch)
    world.rig.start_round(200)
    for peer, wrote in ((A, True), (B, True), (C, False)):
        world.rig.serve(peer, 200, raw, proof(raw, mine), wrote=wrote)
    assert world.rig.gate.unmet == (Reason.TELEMETRY_BACKPRESSURE,)
    world.rig.run_covered_round(300, raw, mine)
    assert world.rig.lease is not None


def test_a_profile_sets_the_interval_of_rounds_and_reports() -> None:
    world = World(builders.profile_bytes(
        timing={"interval_ms": 400, "poll_ms": 100, "publish_ms": 100, "timeout_ms": 250}
    ))  # fmt: skip
    commands = world.rig.run_round(0, beat(world.epoch, 1))
    assert [one.delay_ms for one in commands if isinstance(one, ev.WakeAfter)] == [100]
    first = world.rig.reports[-1].sha256
    world.rig.run_round(95, beat(world.epoch, 1))
    assert world.rig.reports[-1].sha256 != first, "a report each round"


def test_the_profile_of_one_epoch_does_not_hide_the_next() -> None:
    """Otherwise a profile that can't be met would prevent its own replacement."""
    three = builders.profile_bytes(
        quorum={"n": 3, "r": 3, "w": 2}, lease={"ttl_ms": 3000, "freshness": "nonce"}
    )
    world = World(three)
    mine = world.rig.report_digest(0)
    raw = covering_beat(mine, at_ms=100, epoch=world.epoch)
    world.rig.run_covered_round(200, raw, mine)
    assert world.rig.lease is not None
    after_raw = builders.epoch_bytes(TRUST, world.epoch)
    after = builders.open_epoch(after_raw, TRUST)
    world.rig.objects[redis_keys.epoch_key("test", after.sha256)] = after_raw
    world.rig.run_round(400, beat(after, 2, 400), peers=2)
    assert world.rig.lease is not None
    assert (world.rig.lease.epoch_seq, world.rig.lease.anchor) == (after.seq, "clock")
    assert world.rig.gate.profile.name == "baseline"
    assert world.rig.follower._lease_evaluator.pace.poll_ms == 250
    assert world.rig.follower._lease_evaluator.content_store._profiles == {}


def test_limits_of_a_trust_document_apply_under_a_profile_too() -> None:
    world = World(STRICT)
    world.serve()
    granting = world.rig.follower._lease_evaluator
    limits = TRUST.body.limits
    less = type(limits)(ttl_max_ms=2000, skew_max_ms=limits.skew_max_ms, drift_ppm=2000)
    granting.set_trust(builders.make_trust(limits=less))
    assert (granting.lease_terms.ttl_ms, granting.lease_terms.skew_ms) == (2000, TIGHT_SKEW_MS)


# -- the log


def test_a_profile_that_requires_missing_witnesses_gives_no_lease() -> None:
    wanted = builders.profile_bytes(audit={"max_unacked_ms": 5000, "witnesses": 1})
    assert World(wanted).refusal_reasons() == (Reason.PROFILE_UNSUPPORTED,)


def test_the_snapshot_contains_the_lag_limits_of_the_audit_log() -> None:
    said = Audit(max_checkpoint_age_ms=3000, max_unacked_ms=0, overflow="contain")
    wanted = builders.profile_bytes(audit={"max_checkpoint_age_ms": 2000})
    world = World(wanted, rules=with_budgets(max_audit_lag_ms=1000), audit=said)
    world.serve()
    assert world.rig.gate.audit_lag_limits.unsigned_ms == 1000


# -- budgets


def test_a_policy_can_shorten_the_lease() -> None:
    world = World(STRICT, rules=with_budgets(max_age_ms=2000))
    world.serve()
    assert world.rig.lease is not None
    assert world.rig.lease.wall_deadline == now(2000 - TIGHT_SKEW_MS).wall


def test_a_policy_for_other_regions_gives_no_lease() -> None:
    assert World(rules=with_budgets(regions=["there"])).refusal_reasons() == (
        Reason.REGION_NOT_AUTHORIZED,
    )
    world = World(rules=with_budgets(regions=["here", "there"]))
    world.serve()
    assert world.rig.lease is not None


def test_models_and_tenants_of_a_policy_are_compiled_with_the_orders() -> None:
    world = World(rules=with_budgets(models=["m"], tenants=["acme"]), table=TABLE)
    world.serve()
    scoped = world.rig.gate.partial_halts
    assert scoped is not None
    assert (scoped.served_models, scoped.served_tenants) == (
        frozenset({b"m"}),
        frozenset({b"acme"}),
    )


@pytest.mark.parametrize("budgets", [{"models": ["m"]}, {"tenants": ["acme"]}])
def test_a_route_table_without_the_needed_headers_gives_no_lease(budgets: dict[str, Any]) -> None:
    assert World(rules=with_budgets(**budgets)).refusal_reasons() == (Reason.PROFILE_UNSUPPORTED,)
    assert routes.parse(builders.ROUTES).tenant_header is None
