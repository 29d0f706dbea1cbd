"""What an epoch loosens, in words."""

from dataclasses import replace

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.policy.diff.loosening import list_loosening
from tests.support import builders
from tests.support.observed import OBSERVING

PLAN = EpochPlan(builders.POLICY, builders.ROUTES, builders.DAY_MS)


def test_certain_and_possible_loosening_are_told_apart_and_tightening_is_left_out():
    after = replace(PLAN, policy=OBSERVING, routes=builders.routes_bytes(9001), regions=("eu",))
    assert [(str(one), one.is_certain) for one in list_loosening(PLAN, after)] == [
        ("policy: mode added: observe", True),
        ("routes: upstream model changed: 127.0.0.1 port 9000 -> 127.0.0.1 port 9001", False),
    ]
