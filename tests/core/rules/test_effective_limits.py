"""The most restrictive of several limits applies."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.core.lease.lease import Freshness, LeaseTerms
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.objects.epoch import Audit
from sidecar.core.rules import effective_limits, policy
from sidecar.core.rules.audit_policy import DEFAULT
from sidecar.core.rules.effective_limits import AuditLagLimits
from sidecar.core.rules.policy import DENY_ALL, Policy
from sidecar.core.rules.profile import BASELINE, Profile
from tests.support import builders

LOCAL = LeaseTerms(4000, 500, 2000, "clock")
TRUST = builders.make_trust()


def made(**changes: Any) -> Profile:
    return replace(BASELINE, name="strict", **changes)


def budgeted(**budgets: Any) -> Policy:
    raw = canonical.parse(builders.POLICY, policy.MAX_BYTES)
    assert isinstance(raw, dict)
    return policy.parse(canonical.encode({**raw, "budgets": budgets}))


def test_without_profile_and_budgets_nothing_changes() -> None:
    assert effective_limits.lease_terms(LOCAL, BASELINE, DENY_ALL) == LOCAL
    assert effective_limits.quorum(2, BASELINE, DENY_ALL) == 2
    assert effective_limits.poll_ms(250, BASELINE) == 250
    assert effective_limits.audit_lag(None, BASELINE, DENY_ALL) == AuditLagLimits()
    assert effective_limits.audit_policy(DEFAULT, BASELINE) is DEFAULT
    assert effective_limits.drain_ms(5000, BASELINE, BASELINE) == 5000


@pytest.mark.parametrize(
    ("local", "wanted", "together"),
    [
        ("clock", "clock", "clock"),
        ("nonce", "nonce", "nonce"),
        ("both", "both", "both"),
        ("clock", "nonce", "both"),
        ("nonce", "clock", "both"),
        ("clock", "both", "both"),
        ("both", "nonce", "both"),
        ("nonce", None, "nonce"),
    ],
)
def test_clock_and_nonce_together_need_both(
    local: Freshness, wanted: Freshness | None, together: Freshness
) -> None:
    found = effective_limits.lease_terms(
        replace(LOCAL, freshness=local), made(freshness=wanted), DENY_ALL
    )
    assert found.freshness == together


@given(
    st.integers(1, 9000), st.none() | st.integers(1, 9000), st.integers(0, 900),
    st.integers(0, 900), st.none() | st.integers(1, 9000),
)  # fmt: skip
def test_no_limit_is_less_restrictive_than_any_of_its_sources(
    local_ms: int, profile_ms: int | None, local_skew: int, skew: int, budget_ms: int | None
) -> None:
    base = LeaseTerms(local_ms, local_skew, 2000)
    said = budgeted() if budget_ms is None else budgeted(max_age_ms=budget_ms)
    found = effective_limits.lease_terms(base, made(ttl_ms=profile_ms, skew_ms=skew), said)
    assert found.ttl_ms == min(x for x in (local_ms, profile_ms, budget_ms) if x is not None)
    assert (found.skew_ms, found.drift_ppm) == (max(local_skew, skew), 2000)


def test_the_largest_quorum_and_the_shortest_poll_apply() -> None:
    assert effective_limits.quorum(2, made(read=4), budgeted(min_quorum=3)) == 4
    assert effective_limits.quorum(2, made(read=1), budgeted(min_quorum=3)) == 3
    assert effective_limits.quorum(5, made(read=4), budgeted(min_quorum=3)) == 5
    assert effective_limits.poll_ms(250, made(poll_ms=100)) == 100
    assert effective_limits.poll_ms(250, made(poll_ms=400)) == 250


@pytest.mark.parametrize(
    ("epoch", "profile", "budget", "limits"),
    [
        ((0, 0), (0, 0), None, AuditLagLimits(0, 0)),
        ((900, 800), (0, 0), None, AuditLagLimits(900, 800)),
        ((900, 800), (700, 600), None, AuditLagLimits(700, 600)),
        ((500, 400), (700, 600), None, AuditLagLimits(500, 400)),
        ((0, 0), (700, 600), 300, AuditLagLimits(300, 600)),
        ((0, 0), (0, 0), 300, AuditLagLimits(300, 0)),
    ],
)
def test_the_shortest_limit_of_the_audit_log_applies_and_zero_is_no_limit(
    epoch: tuple[int, int], profile: tuple[int, int], budget: int | None, limits: AuditLagLimits
) -> None:
    said = Audit(max_checkpoint_age_ms=epoch[0], max_unacked_ms=epoch[1], overflow="contain")
    wanted = made(checkpoint_age_ms=profile[0], unacked_ms=profile[1])
    rules = DENY_ALL if budget is None else budgeted(max_audit_lag_ms=budget)
    assert (
        effective_limits.audit_lag(builders.make_epoch(TRUST, audit=said), wanted, rules) == limits
    )


def test_a_profile_can_only_raise_the_number_of_witnesses() -> None:
    known = WitnessPolicy({}, 2)
    assert effective_limits.witness_policy(known, made(witnesses=3)).threshold == 3
    assert effective_limits.witness_policy(known, made(witnesses=1)) is known


def test_a_profile_can_only_tighten_the_audit_policy() -> None:
    found = effective_limits.audit_policy(DEFAULT, made(strict=True, omits_paths=True))
    assert (found.strict, found.paths) == (True, False)
    strict = replace(DEFAULT, strict=True, paths=False)
    kept = effective_limits.audit_policy(strict, made(strict=True))
    assert (kept.strict, kept.paths) == (True, False)
    assert effective_limits.audit_policy(strict, made(omits_paths=True)).strict


@pytest.mark.parametrize(
    ("rule_ms", "caps", "found_ms"),
    [(5000, (None,), 5000), (5000, (3000, None), 3000), (1000, (3000,), 1000), (5000, (0,), 0)],
)
def test_the_shortest_drain_applies(
    rule_ms: int, caps: tuple[int | None, ...], found_ms: int
) -> None:
    assert effective_limits.drain_ms(rule_ms, *(made(drain_max_ms=cap) for cap in caps)) == found_ms
