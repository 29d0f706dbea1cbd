"""What a report says about the way in which it is written, and what makes it new."""

from dataclasses import replace

import pytest

from sidecar.core.decision.local_status import LocalStatus
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind
from sidecar.core.follower.delivery.report_content import summarize
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.report import Lifecycle, Measured
from sidecar.core.objects.trust import Mark, TrustRef
from sidecar.core.reason import Reason
from tests.core.follower.test_reports import make_content
from tests.support import builders, orders
from tests.support.builders import now

BEFORE = summarize(make_content(), None, now())


@pytest.mark.parametrize(
    "changes",
    [
        {"trust": TrustRef(version=2, sha256="2" * 64)},
        {"known_epoch": Mark(seq=2, sha256="2" * 64)},
        {"orders": NO_HALTS.union([builders.make_order(orders.TRUST)])},
        {"orders": NO_HALTS.union([orders.drill(1)])},
        {"snapshot": replace(CLOSED, no_lease_reason=Reason.NOT_SYNCED)},
        {"status": LocalStatus(holds=(Hold(Reason.AUDIT_UNWRITABLE, HoldKind.PASSING),))},
        {"runtime": Measured("2" * 64, None, None, {})},
    ],
)
def test_a_change_of_state_or_rules_is_major(changes: dict[str, object]) -> None:
    assert summarize(make_content(**changes), None, now()).major != BEFORE.major


@pytest.mark.parametrize(
    "changes",
    [
        {"snapshot": replace(CLOSED, unmet=(Reason.QUORUM_LOST,))},
        {"lifecycle": Lifecycle(step=2, ok=False)},
        {"status": LocalStatus(problems=("p1",))},
    ],
)
def test_a_change_of_causes_is_minor(changes: dict[str, object]) -> None:
    after = summarize(make_content(**changes), None, now())
    assert (after.major, after.minor == BEFORE.minor) == (BEFORE.major, False)


def test_other_counters_change_nothing() -> None:
    assert summarize(make_content(status=LocalStatus({"recent-ms": 5})), None, now(99)) == BEFORE
