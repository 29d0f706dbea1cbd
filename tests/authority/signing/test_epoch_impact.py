"""Predict denials from reports."""

import json
from dataclasses import replace

import msgspec
import pytest

from sidecar.authority.signing.epoch_impact import ReportingFleet, find_denials, find_risks
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.core import canonical
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.epoch import NO_DEMANDS
from sidecar.core.objects.report import Measured
from sidecar.core.reason import Reason
from sidecar.core.rules.rollout import rollout_bucket
from tests.support import builders

A, B = "a" * 64, "b" * 64
PLAN = EpochPlan(builders.POLICY, builders.ROUTES, builders.DAY_MS)


def member(number, **changes):
    report = builders.make_report(number, **changes)
    return Member(report, report.key_id, 0)


def policy(**changes):
    return {"policy": canonical.encode(json.loads(builders.POLICY) | changes)}


def runtime(**changes):
    return {"runtime": msgspec.structs.replace(NO_DEMANDS, **changes)}


ONE = member(1, service="chat", region="eu", runtime=Measured(
    code_sha256=A, config_sha256=A, image_digest=A, models={"weights": A},
))  # fmt: skip
FLEET = ReportingFleet([ONE, member(2)], interval_ms=500, skew_ms=500)


@pytest.mark.parametrize(
    ("changes", "first", "second"),
    [
        ({"max_diverged": 0}, None, None),
        ({"services": ("chat",), "max_diverged": 0}, None, Reason.SERVICE_NOT_AUTHORIZED),
        ({"services": ("chat",)}, None, Reason.SERVICE_NOT_AUTHORIZED),
        ({"regions": ("eu",)}, None, Reason.REGION_NOT_AUTHORIZED),
        (policy(budgets={"regions": ["eu"]}), None, Reason.REGION_NOT_AUTHORIZED),
        ({"instances": (ONE.key_id,), "max_diverged": 0}, None, Reason.SERVICE_NOT_AUTHORIZED),
        ({"instances": (ONE.key_id, A), "max_diverged": 0}, Reason.FLEET_DIVERGENCE,
         Reason.SERVICE_NOT_AUTHORIZED),
        (runtime(code_sha256=(B, A)), None, Reason.CODE_DIGEST_MISMATCH),
        (runtime(image_digests=(B,)), Reason.CODE_DIGEST_MISMATCH, Reason.CODE_DIGEST_MISMATCH),
        (runtime(config_sha256=(A,)), None, Reason.CONFIG_DIGEST_MISMATCH),
        (runtime(model_digests={"weights": A}), None, Reason.MODEL_DIGEST_MISMATCH),
        (policy(rules=[]), Reason.POLICY_DENY, Reason.POLICY_DENY),
        (policy(rules=[], mode="observe"), None, None),
        (policy(budgets={"tenants": ["a"]}) | {"tenants": ("b",)}, *[Reason.POLICY_DENY] * 2),
    ],
)  # fmt: skip
def test_each_requirement_denies_the_instances_that_miss_it(changes, first, second):
    found = {
        name: one.reason for name, one in find_denials(replace(PLAN, **changes), FLEET).items()
    }
    assert [found.get(one.name) for one in FLEET.members] == [first, second]


def test_in_a_rollout_each_instance_is_judged_by_its_variant():
    members = [member(number) for number in range(1, 11)]
    rollout = {"percent": 50, "otherwise": json.loads(builders.POLICY)}
    plan = replace(PLAN, **policy(rules=[], rollout=rollout))
    within = {one.name for one in members if rollout_bucket("chat", one.key_id) < 5000}
    assert 0 < len(within) < len(members)
    assert find_denials(plan, ReportingFleet(members)).keys() == within


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ({}, {"profile": builders.profile_bytes(parent="required")}, "parent.keyFile"),
        ({}, {"max_audit_unacked_ms": 5000}, "audit.witnesses"),
        ({}, {"max_unacked_ms": 100}, "--max-unacked is 100 ms"),
        ({}, policy(budgets={"max_age_ms": 600}), "budgets.maxAge is 600 ms"),
        ({}, {"max_checkpoint_age_ms": 100}, "audit.checkpointPeriod"),
        ({}, {"life_ms": 360_000}, "denied after 6m"),
        ({}, policy(budgets={"models": ["a"]}), "all models except a"),
        ({"tenants": ("a", "b")}, {"tenants": ("a",)}, "these tenants would be denied: b"),
        ({"enforcement": "observe"}, {}, "only observes now"),
        ({}, {"routes": builders.routes_bytes(9001)}, "listen.upstream"),
        ({}, {"routes": builders.ROUTES.replace(b"/v1/", b"/v2/")}, "/v1/** could have no route"),
    ],
)
def test_a_risk_is_named_only_when_it_is_new(before, after, text):
    plan = replace(PLAN, **after)
    assert text in " ".join(find_risks(replace(PLAN, **before), plan, FLEET))
    assert find_risks(plan, plan, FLEET) == []
