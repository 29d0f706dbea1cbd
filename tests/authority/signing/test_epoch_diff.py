"""Turning an epoch back into a plan, and comparing plans."""

from dataclasses import fields, replace
from typing import Any

import pytest

from sidecar.authority.signing import epoch_diff, object_signer
from sidecar.authority.signing.epoch_diff import Change
from sidecar.authority.signing.epoch_plan import EpochPlan, policy_ref
from sidecar.core import canonical
from sidecar.core.objects.epoch import Runtime
from sidecar.core.objects.trust import Role
from sidecar.core.rules import routes
from tests.support import builders

ONE, TWO = "1" * 64, "2" * 64
TENANTS = builders.routes_bytes(attributes={"tenant": "x-tenant"})
OTHER = builders.POLICY.replace(b'"name":"chat","rules"', b'"name":"other","rules"')
BARE = EpochPlan(builders.POLICY, TENANTS, life_ms=60_000)
# For each field of a plan but those that only go with the next epoch: another value, and how the
# change to it is called.
DEMANDS = Runtime(image_digests=("i",), code_sha256=(), config_sha256=(), model_digests={})
OTHERS: dict[str, tuple[Any, str]] = {
    "policy": (OTHER, "policy"),
    "routes": (builders.routes_bytes(8000, attributes={"tenant": "x-tenant"}), "routes"),
    "profile": (builders.profile_bytes(), "profile"),
    "life_ms": (3_600_000, "life"),
    "activation": ("immediate", "activation"),
    "services": (("chat",), "services"),
    "regions": (("eu",), "regions"),
    "tenants": (("acme",), "tenants"),
    "enforcement": ("observe", "enforcement"),
    "runtime": (DEMANDS, "image"),
    "instances": ((ONE,), "instances"),
    "max_unacked_ms": (5_000, "max unacked"),
    "max_diverged": (0, "max diverged"),
    "max_checkpoint_age_ms": (5_000, "log unsigned"),
    "max_audit_unacked_ms": (5_000, "log unacked"),
}
OF_THE_NEXT = {"removes", "reason"}


def test_every_field_of_a_plan_is_compared() -> None:
    """A field that `plan_from_epoch` or `compare_plans` missed would be lost without notice."""
    assert {one.name for one in fields(EpochPlan)} - OF_THE_NEXT == {*OTHERS, "entries"}


def test_the_changes_of_an_entry_are_named_after_its_service() -> None:
    entries = BARE.entries.changed("embed", OTHER, policy=policy_ref(OTHER))
    changes = epoch_diff.compare_plans(BARE, replace(BARE, entries=entries, regions=("eu",)))
    assert [one.name for one in changes] == ["regions", "embed: own settings", "embed: policy"]


@pytest.mark.parametrize("name", OTHERS)
def test_each_different_field_is_one_change(name: str) -> None:
    value, what = OTHERS[name]
    other = replace(BARE, **{name: value})
    (there,) = epoch_diff.compare_plans(BARE, other)
    (back,) = epoch_diff.compare_plans(other, BARE)
    assert (there.name, back.name) == (what, what)
    assert (there.before, there.after) == (back.after, back.before)
    assert there.before != there.after
    assert epoch_diff.compare_plans(other, other) == []


def test_the_plan_of_an_epoch_can_be_restored() -> None:
    trust = builders.make_trust(roles={**builders.ROLES, Role.WITNESS: (1, 1)})
    plan = replace(BARE, **{name: value for name, (value, _) in OTHERS.items()})
    keys = builders.signers(Role.EPOCH, 2)
    made, _ = object_signer.make_epoch(plan, trust, None, keys, builders.NOW)
    assert (
        epoch_diff.plan_from_epoch(made.predicate, plan.policy, plan.routes, plan.profile) == plan
    )


def test_required_files_are_compared_one_by_one() -> None:
    def plan(**models: str) -> EpochPlan:
        return replace(BARE, runtime=Runtime((), (), (), models))

    assert epoch_diff.compare_plans(plan(a=ONE, b=ONE, c=ONE), plan(b=TWO, c=ONE, d=ONE)) == [
        Change("file a", ONE, None),
        Change("file b", ONE, TWO),
        Change("file d", None, ONE),
    ]


def test_bundles_are_shown_by_name_and_digest_and_removals_by_name() -> None:
    table = routes.parse(TENANTS)
    found = epoch_diff.compare_plans(BARE, replace(BARE, policy=OTHER, removes=("policy:chat",)))
    assert found == [
        Change(
            "policy",
            f"chat {canonical.digest(builders.POLICY)[:16]}",
            f"other {canonical.digest(OTHER)[:16]}",
        ),
        Change("takes away", "policy:chat", None),
    ]
    (change,) = epoch_diff.compare_plans(replace(BARE, routes=builders.ROUTES), BARE)
    assert change.after == f"{table.name} {canonical.digest(TENANTS)[:16]}"
