"""The stated effect of a change holds: random policies are compared for every request."""

import pytest
from hypothesis import given, settings

from sidecar.core import canonical
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.rules import policy
from sidecar.core.rules.evaluation_context import EvaluationContext
from sidecar.core.rules.policy_body import PolicyBody
from sidecar.core.rules.routes import NO_ROUTES
from sidecar.core.rules.workload import UNKNOWN_WORKLOAD
from sidecar.policy.diff import effect
from sidecar.policy.diff.differences import compare
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect
from tests.cli.policy.policies import HEADS, policies


def permits(body: PolicyBody) -> list[bool]:
    compiled = policy.parse(canonical.dump(body))
    now = Now(BootNs(0), WallMs(0))
    return [
        compiled.evaluate(
            EvaluationContext(head, NO_ROUTES, None, None, UNKNOWN_WORKLOAD, now)
        ).reason
        is None
        for head in HEADS
    ]


@pytest.mark.campaign
@settings(deadline=None)  # compiles two policies each time
@given(policies, policies)
def test_the_effect_of_random_changes_holds_for_every_request(
    old: PolicyBody, new: PolicyBody
) -> None:
    told = effect.combine(change.effect for change in compare(old, new))
    before, after = permits(old), permits(new)
    loosened = any(now and not was for was, now in zip(before, after, strict=True))
    tightened = any(was and not now for was, now in zip(before, after, strict=True))
    assert not loosened or told in (LOOSENS, EITHER)
    assert not tightened or told in (TIGHTENS, EITHER)


@pytest.mark.parametrize(
    ("effects", "found"),
    [
        ([], NONE), ([NONE, LOOSENS], LOOSENS), ([TIGHTENS, TIGHTENS], TIGHTENS),
        ([TIGHTENS, LOOSENS], EITHER), ([EITHER, NONE], EITHER),
    ],
)  # fmt: skip
def test_effects_add_up(effects: list[Effect], found: Effect) -> None:
    assert effect.combine(effects) is found
    assert effect.combine(effect.inverse(one) for one in effects) is effect.inverse(found)


def test_a_longer_drain_loosens() -> None:
    assert effect.of_most(1, 2) is LOOSENS
    assert effect.of_in_flight("cut", "cut") is NONE
