"""No signed field of an epoch can change without notice."""

import pytest
from msgspec.structs import replace

from sidecar.authority.signing import object_signer
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.cli.epoch.review import review_lines
from sidecar.console.governance.comparison import compare
from sidecar.core import canonical
from sidecar.core.objects import epoch
from sidecar.core.objects.trust import Role
from sidecar.policy.diff import signed_differences
from sidecar.policy.diff.effect import LOOSENS
from sidecar.policy.diff.epoch_review import review_epoch
from sidecar.policy.diff.findings import Looser
from tests.policy.diff.test_epoch_review import BLOBS, FIRST, OWN, STRICT, following
from tests.support import builders


def leaves(struct, path=()):
    for name in struct.__struct_fields__:
        value = getattr(struct, name)
        yield from (
            leaves(value, (*path, name)) if hasattr(value, "__struct_fields__") else [(*path, name)]
        )


def altered(value, path):
    if path:
        return replace(value, **{path[0]: altered(getattr(value, path[0]), path[1:])})
    if isinstance(value, bool):
        return not value
    if isinstance(value, int) or value is None:
        return (value or 0) + 5000
    return {str: "f" * 64, tuple: ("other",), dict: {"file": "other"}}[type(value)]


BASE = replace(FIRST, services=OWN)


@pytest.mark.parametrize("path", [*leaves(BASE)], ids=".".join)
def test_each_signed_field_changes_the_view(path):
    """The fields come from the struct, so a new one is tested as soon as it exists."""
    same = following(BASE)
    views = [
        review_lines(review_epoch(new, BASE, BLOBS.get)) for new in (same, altered(same, path))
    ]
    assert views[0] != views[1]


def looser_between(before, after):
    """Return the judgement of the review for two plans with these fields."""
    trust = builders.make_trust(roles={**builders.ROLES, Role.WITNESS: (2, 2)})
    routes = builders.routes_bytes(9, attributes={"tenant": "x-tenant"})
    plans = [
        EpochPlan(builders.POLICY, routes, **{"life_ms": 60_000} | one) for one in (before, after)
    ]
    statements = (object_signer.draft_epoch(plan, trust, None, builders.NOW) for plan in plans)
    old, new = (
        canonical.load(raw, epoch.Statement, epoch.MAX_BYTES).predicate for raw in statements
    )
    blobs = {canonical.digest(raw): raw for plan in plans for raw in plan.blobs}
    return compare(old, new, blobs.get).looser


@pytest.mark.parametrize(
    ("before", "after", "looser"),
    [
        ({"services": ("a",)}, {"services": ("a", "b")}, True),
        ({"services": ("a", "b")}, {"services": ("a",)}, False),
        ({"services": ("a",)}, {"services": ("b",)}, True),
        ({}, {"services": ("a",)}, False),
        ({"max_unacked_ms": 5_000}, {"max_unacked_ms": 6_000}, True),
        ({"max_unacked_ms": 6_000}, {"max_unacked_ms": 5_000}, False),
        ({}, {"max_unacked_ms": 5_000}, False),
        ({"max_diverged": 0}, {"max_diverged": 1}, True),
        ({"max_diverged": 1}, {"max_diverged": 0}, False),
        ({}, {"max_diverged": 1}, False),
        ({"regions": ("eu",)}, {}, True),
        ({"tenants": ("acme",)}, {}, True),
        ({"instances": ("1" * 64,)}, {}, True),
        ({"runtime": replace(epoch.NO_DEMANDS, image_digests=("i",))}, {}, True),
        ({"runtime": replace(epoch.NO_DEMANDS, model_digests={"a": "1" * 64})}, {}, True),
        ({"max_unacked_ms": 5_000}, {}, True),
        ({"max_diverged": 0}, {}, True),
        ({"max_checkpoint_age_ms": 5_000}, {}, True),
        ({"max_audit_unacked_ms": 5_000}, {}, True),
        ({"activation": "immediate"}, {}, True),
        ({}, {"enforcement": "observe"}, True),
        ({"life_ms": 1}, {"life_ms": 2}, True),
        ({}, {"activation": "immediate"}, False),
        ({}, {"profile": STRICT}, False),
        ({"profile": STRICT}, {"profile": builders.profile_bytes(parent="required")}, False),
        ({"profile": builders.profile_bytes(parent="required")}, {"profile": STRICT}, True),
    ],
)
def test_only_a_relaxed_setting_is_looser(before, after, looser):
    assert looser_between(before, after) is (Looser.YES if looser else Looser.NO)


AUDIT = {
    "durability": "strict", "max_checkpoint_age_ms": 1000, "max_unacked_ms": 5000, "paths": "none",
    "witnesses": 2,
}  # fmt: skip


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, {"lease": {"ttl_ms": 3001, "freshness": "clock", "skew_ms": 600}}),
        ({}, {"lease": {"ttl_ms": 3000, "freshness": "clock", "skew_ms": 599}}),
        ({}, {"lease": {"ttl_ms": 3000, "freshness": "nonce"}}),
        ({"quorum": {"n": 5, "r": 3, "w": 3}}, {"quorum": {"n": 4, "r": 3, "w": 3}}),
        ({"quorum": {"n": 5, "r": 4, "w": 3}}, {"quorum": {"n": 5, "r": 3, "w": 3}}),
        ({}, {"in_flight": {"drain_ms": 1}}),
        ({"parent": "required"}, {}),
        ({"audit": AUDIT}, {"audit": {**AUDIT, "max_unacked_ms": 5001}}),
        ({"audit": AUDIT}, {"audit": {**AUDIT, "witnesses": 1}}),
        ({"audit": {"durability": "strict"}}, {}),
        ({"audit": {"paths": "none"}}, {}),
        ({"audit": {"max_checkpoint_age_ms": 1}}, {}),
    ],
)
def test_a_relaxed_requirement_of_a_profile_is_looser(before, after):
    def effects(*raws):
        return {one.effect for one in signed_differences._compare_profiles(*raws)}

    one, two = builders.profile_bytes(**before), builders.profile_bytes(**after)
    assert LOOSENS in effects(one, two) & effects(one, b"")
    assert LOOSENS not in effects(b"", one)
