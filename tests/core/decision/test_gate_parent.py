"""The gate checks parent decisions as policy and profile require."""

from dataclasses import replace

import pytest
from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.canonical import Json
from sidecar.core.decision.gate import (
    Denial,
    Permit,
    decide,
    drain_deadline,
    recheck,
    same_decisions,
)
from sidecar.core.decision.snapshot import Hold, HoldKind, Snapshot
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.request.parent_decision import FALSE_CLAIM, NO_CLAIM, UNCHECKED, ParentClaim
from sidecar.core.rules import policy
from sidecar.core.rules.policy_body import ParentBody
from sidecar.core.rules.profile import BASELINE
from tests.core.decision.test_gate import EPOCH, LEASE, NOW, WATCHING, make_routes
from tests.support import clauses

ID = "0123456789abcdef-17"
YOUNG, OLD = ParentClaim("permit", ID, 500), ParentClaim("permit", ID, 501)
DENIED = ParentClaim("deny", ID, 0)


def make_policy(*, required: bool | None, drain_ms: int = 0) -> policy.Policy:
    """Return a policy that requires a parent decision of at most 500 ms, or none."""
    rule = policy.RuleBody(
        name="chat", action="permit", methods=(), paths=("/v1/chat",), headers=(),
        in_flight=policy.DrainBody(drain_ms=drain_ms) if drain_ms else "cut",
    )  # fmt: skip
    parent = UNSET if required is None else ParentBody(max_age_ms=500, required=required)
    body = policy.PolicyBody(type=policy.TYPE, name="p", rules=(rule,), parent=parent)
    return policy.parse(canonical.dump(body))


DESCENDED = replace(BASELINE, parent_required=True)
SILENT = Snapshot(lease=LEASE, epoch=EPOCH, policy=make_policy(required=None), routes=make_routes())
ASKING = replace(SILENT, policy=make_policy(required=False))
REQUIRING = replace(SILENT, policy=make_policy(required=True))
PROFILED = replace(SILENT, profile=DESCENDED)


def head(claim: ParentClaim, path: bytes = b"/v1/chat") -> RequestHead:
    return RequestHead(b"POST", path, path, (), parent=claim)


def verdict(snapshot: Snapshot, claim: ParentClaim) -> Reason | None:
    decision = decide(snapshot, head(claim), NOW)
    assert isinstance(decision, Permit | Denial)
    return decision.reason if isinstance(decision, Denial) else decision.observed


@pytest.mark.parametrize("snapshot", [ASKING, REQUIRING])
def test_only_a_recent_permit_of_this_fleet_is_a_valid_parent(snapshot: Snapshot) -> None:
    assert verdict(snapshot, YOUNG) is None
    for claim in (OLD, DENIED, FALSE_CLAIM):
        assert verdict(snapshot, claim) is Reason.PARENT_DENIED


def test_a_request_without_a_required_parent_is_denied() -> None:
    assert verdict(ASKING, NO_CLAIM) is None
    assert verdict(REQUIRING, NO_CLAIM) is Reason.PARENT_DENIED
    assert verdict(PROFILED, NO_CLAIM) is Reason.PARENT_DENIED
    assert verdict(replace(ASKING, profile=DESCENDED), NO_CLAIM) is Reason.PARENT_DENIED


@pytest.mark.parametrize("snapshot", [ASKING, REQUIRING, PROFILED])
def test_without_a_key_for_parent_decisions_all_requests_are_denied(snapshot: Snapshot) -> None:
    assert verdict(snapshot, UNCHECKED) is Reason.PROFILE_UNSUPPORTED
    path = b"/v1/chat"
    made = RequestHead(b"POST", path, path, ())
    assert decide(snapshot, made, NOW) == Denial(Reason.PROFILE_UNSUPPORTED, snapshot)


@pytest.mark.parametrize("claim", [YOUNG, OLD, DENIED, FALSE_CLAIM, NO_CLAIM, UNCHECKED])
def test_if_no_parent_is_required_a_claim_is_ignored(claim: ParentClaim) -> None:
    assert verdict(SILENT, claim) is None
    assert SILENT.parent_id(head(claim)) == ""


def test_the_parent_id_is_known_only_if_parents_are_required() -> None:
    for snapshot in (ASKING, REQUIRING, PROFILED):
        assert snapshot.parent_id(head(YOUNG)) == ID
        assert snapshot.parent_id(head(DENIED)) == ID, "a denial can name it, too"
        assert snapshot.parent_id(head(FALSE_CLAIM)) == ""
        assert snapshot.parent_id(head(NO_CLAIM)) == ""


def test_lease_hold_and_route_are_checked_before_the_parent() -> None:
    assert verdict(replace(REQUIRING, lease=None), NO_CLAIM) is Reason.STARTING
    held = REQUIRING.with_holds(Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, "aa"))
    assert verdict(held, NO_CLAIM) is Reason.HALT_GLOBAL
    decision = decide(REQUIRING, head(NO_CLAIM, b"/other"), NOW)
    assert decision == Denial(Reason.ROUTE_UNKNOWN, REQUIRING)
    assert decide(REQUIRING, head(YOUNG, b"/v1/other"), NOW) == Denial(
        Reason.POLICY_DENY, REQUIRING
    )


def test_observe_mode_applies_to_parent_requirements_of_the_policy() -> None:
    watching = replace(WATCHING, policy=REQUIRING.policy)
    decision = decide(watching, head(DENIED), NOW)
    assert isinstance(decision, Permit)
    assert (decision.observed, decision.rule) == (Reason.PARENT_DENIED, None)


def test_observe_mode_does_not_apply_to_a_profile_or_a_missing_key() -> None:
    for claim, reason in (
        (NO_CLAIM, Reason.PARENT_DENIED), (UNCHECKED, Reason.PROFILE_UNSUPPORTED)
    ):  # fmt: skip
        watching = replace(WATCHING, profile=DESCENDED)
        assert decide(watching, head(claim), NOW) == Denial(reason, watching)
    keyless = replace(WATCHING, policy=REQUIRING.policy)
    unsupported = Denial(Reason.PROFILE_UNSUPPORTED, keyless)
    assert decide(keyless, head(UNCHECKED), NOW) == unsupported


def permit(snapshot: Snapshot, request: RequestHead) -> Permit:
    decision = decide(snapshot, request, NOW)
    assert isinstance(decision, Permit)
    return decision


def test_a_running_exchange_continues_when_its_parent_becomes_old() -> None:
    """The age counts when the request arrives, even if a new policy is evaluated later."""
    request = head(YOUNG)
    running = permit(REQUIRING, request)
    lease = replace(LEASE, deadline=BootNs(10**15), wall_deadline=WallMs(10**9))
    later, now = replace(REQUIRING, lease=lease), Now(BootNs(10**12), WallMs(10**6))
    assert recheck(later, running, request, now) is None
    assert recheck(replace(later, policy=make_policy(required=True)), running, request, now) is None


def test_a_new_profile_that_requires_parents_cuts_exchanges_without_one() -> None:
    request = head(NO_CLAIM)
    running = permit(SILENT, request)
    assert recheck(SILENT, running, request, NOW) is None
    assert recheck(PROFILED, running, request, NOW) is Reason.PARENT_DENIED
    assert same_decisions(SILENT, PROFILED) is False, "or nobody would look"
    assert same_decisions(SILENT, replace(SILENT, trust_version=9)) is True


def test_a_new_profile_that_requires_parents_ends_draining() -> None:
    draining = replace(SILENT, policy=make_policy(required=None, drain_ms=5000))
    request = head(NO_CLAIM)
    running = permit(draining, request)
    after = Now(BootNs(101), WallMs(99))
    assert recheck(draining, running, request, after) is Reason.LEASE_EXPIRED
    assert drain_deadline(draining, running, Reason.LEASE_EXPIRED, after) is not None
    profiled = replace(draining, profile=DESCENDED)
    assert drain_deadline(profiled, running, Reason.LEASE_EXPIRED, after) is None


def policy_with_parent(**asks: Json) -> policy.Policy:
    """Return a policy whose expression permits requests with the parent decision `ID`."""
    wants: dict[str, Json] = {"expression": clauses.equals("request.parent", ID), "name": "wants"}
    rule: dict[str, Json] = {
        "name": "chat", "action": "permit", "methods": [], "paths": ["/v1/chat"], "headers": [],
        "in_flight": "cut",
    }  # fmt: skip
    return policy.parse(
        canonical.encode(
            {"_type": policy.TYPE, "name": "p", "rules": [rule], "validations": [wants], **asks}
        )
    )


def test_an_expression_can_read_the_parent_only_if_one_is_required() -> None:
    """Otherwise the expression would see parent decisions of any age."""

    def passes(snapshot: Snapshot, claim: ParentClaim) -> bool:
        return isinstance(decide(snapshot, head(claim), NOW), Permit)

    silent = replace(SILENT, policy=policy_with_parent())
    asking = replace(
        SILENT, policy=policy_with_parent(parent={"max_age_ms": 500, "required": False})
    )
    assert passes(asking, YOUNG)
    assert not passes(asking, NO_CLAIM)
    assert not passes(asking, ParentClaim("permit", "0" * 16 + "-1", 0))
    assert not passes(silent, YOUNG)
    assert passes(replace(silent, profile=DESCENDED), YOUNG)
