"""The gate: its decisions, the order of its reasons, and what cuts a running exchange."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.core.canonical import Json
from sidecar.core.decision.gate import (
    Denial,
    Exempt,
    Gate,
    Permit,
    closed_reason,
    decide,
    drain_deadline,
    recheck,
    same_decisions,
)
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.lease.lease import Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from sidecar.core.rules.clauses import Clause
from sidecar.core.rules.evaluation_context import EvaluationContext
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.profile import BASELINE, Profile
from sidecar.core.rules.routes import RouteTable
from tests.support import clauses
from tests.support.builders import make_beat, make_epoch, make_trust, routes_bytes
from tests.support.invocations import reading, with_model

TRUST = make_trust()
EPOCH = make_epoch(TRUST)
LEASE = Lease(
    1, EPOCH.sha256, make_beat(TRUST, EPOCH), (PeerId("a"),), BootNs(100), WallMs(100), "clock"
)
NOW = Now(BootNs(99), WallMs(99))


def make_policy(action: str = "permit", path: str = "/v1/chat") -> Policy:
    body = policy.PolicyBody(
        type=policy.TYPE,
        name="p",
        rules=(
            policy.RuleBody(
                name="chat", action="permit" if action == "permit" else "deny", methods=("POST",),
                paths=(path,), headers=(), in_flight="cut",
            ),
        ),
    )  # fmt: skip
    return policy.parse(canonical.dump(body))


def make_routes(port: int = 9000, exempt: tuple[str, ...] = ("/health",)) -> RouteTable:
    return routes.parse(routes_bytes(port, exempt))


OPEN = Snapshot(lease=LEASE, epoch=EPOCH, policy=make_policy(), routes=make_routes())
PASSING = Hold(Reason.QUORUM_LOST, HoldKind.PASSING)
HALT = Hold(Reason.HALT_GLOBAL, HoldKind.STICKY, "aa")
LATCHED = Hold(Reason.EQUIVOCATION, HoldKind.LATCHED, "bb")


def head(target: str = "/v1/chat", method: str = "POST") -> RequestHead:
    raw = target.encode()
    return RequestHead(method.encode(), raw, raw.partition(b"?")[0], ())


def at(boot: int = 99, wall: int = 99) -> Now:
    return Now(BootNs(boot), WallMs(wall))


def permit(snapshot: Snapshot = OPEN) -> Permit:
    decision = decide(snapshot, head(), NOW)
    assert isinstance(decision, Permit)
    return decision


def reason(snapshot: Snapshot, request: RequestHead | None = None, now: Now = NOW) -> Reason:
    decision = decide(snapshot, request or head(), now)
    assert isinstance(decision, Denial)
    assert decision.snapshot is snapshot
    return decision.reason


# One request.


def test_a_live_lease_permits_requests_with_a_route_and_a_rule() -> None:
    decision = permit()
    assert decision.snapshot is OPEN
    assert (decision.route.name, decision.route.upstream.port) == ("api", 9000)
    assert decision.rule is OPEN.policy.rules[0]


def test_a_new_gate_permits_nothing() -> None:
    assert reason(Gate().snapshot) is Reason.STARTING


@pytest.mark.parametrize(("boot", "wall"), [(100, 99), (99, 100), (10**20, 0), (0, 10**20)])
def test_denies_when_either_deadline_has_passed(boot: int, wall: int) -> None:
    assert reason(OPEN, now=at(boot, wall)) is Reason.LEASE_EXPIRED


def test_denies_without_a_lease_and_says_why_there_is_none() -> None:
    lost = replace(OPEN, lease=None, no_lease_reason=Reason.BEAT_STALE)
    assert reason(lost) is Reason.BEAT_STALE


@pytest.mark.parametrize("hold", [PASSING, HALT, LATCHED])
def test_denies_under_any_hold(hold: Hold) -> None:
    assert reason(OPEN.with_holds(hold)) is hold.reason


def test_denies_a_path_without_a_route() -> None:
    assert reason(OPEN, head("/other")) is Reason.ROUTE_UNKNOWN


def test_denies_what_no_rule_permits_and_names_no_rule() -> None:
    decision = decide(OPEN, head("/v1/other"), NOW)
    assert isinstance(decision, Denial)
    assert (decision.reason, decision.rule) == (Reason.POLICY_DENY, None)


def test_denies_by_a_deny_rule_and_names_it() -> None:
    decision = decide(replace(OPEN, policy=make_policy("deny")), head(), NOW)
    assert isinstance(decision, Denial)
    assert decision.reason is Reason.POLICY_DENY
    assert decision.rule is not None
    assert decision.rule.name == "chat"


def test_policy_and_routes_ignore_the_query() -> None:
    assert isinstance(decide(OPEN, head("/v1/chat?x=/../y"), NOW), Permit)


# Orders that stop a part. What they name is in `test_partial_halts.py`; here: when they are asked.

HALTED = PartialHalts(routes=frozenset({"api"}))
ELSEWHERE = PartialHalts(routes=frozenset({"other"}))
ONE_TENANT = PartialHalts(served_tenants=frozenset({b"acme"}))


def test_denies_on_a_halted_route_and_not_on_another() -> None:
    assert reason(replace(OPEN, partial_halts=HALTED)) is Reason.HALT_SCOPED
    assert isinstance(decide(replace(OPEN, partial_halts=ELSEWHERE), head(), NOW), Permit)


def test_denies_other_tenants_than_those_of_the_epoch() -> None:
    assert reason(replace(OPEN, partial_halts=ONE_TENANT)) is Reason.POLICY_DENY


@pytest.mark.parametrize(
    ("change", "request_", "now", "found"),
    [
        ({"lease": None}, head(), NOW, Reason.STARTING),
        ({"holds": (HALT,)}, head(), NOW, Reason.HALT_GLOBAL),
        ({}, head(), at(100), Reason.LEASE_EXPIRED),
        ({}, head("/other"), NOW, Reason.ROUTE_UNKNOWN),
        ({"policy": policy.DENY_ALL}, head(), NOW, Reason.HALT_SCOPED),
    ],
)
def test_a_partial_halt_is_checked_after_holds_and_before_the_policy(
    change: dict[str, Any], request_: RequestHead, now: Now, found: Reason
) -> None:
    assert reason(replace(OPEN, partial_halts=HALTED, **change), request_, now) is found


def test_an_exempt_target_passes_a_partial_halt() -> None:
    decision = decide(replace(OPEN, partial_halts=HALTED), head("/health", "GET"), NOW)
    assert isinstance(decision, Exempt)


# Observing: an epoch that says so lets through what its policy does not permit.

WATCHED = make_epoch(TRUST, enforcement="observe")
WATCHING = replace(OPEN, epoch=WATCHED, lease=replace(LEASE, epoch_sha256=WATCHED.sha256))


@pytest.mark.parametrize(
    ("chosen", "rule"), [(make_policy("deny"), "chat"), (policy.DENY_ALL, None)]
)
def test_observe_mode_forwards_denied_requests_with_the_reason(
    chosen: Policy, rule: str | None
) -> None:
    decision = decide(replace(WATCHING, policy=chosen), head(), NOW)
    assert isinstance(decision, Permit)
    assert decision.observed is Reason.POLICY_DENY
    assert (decision.rule and decision.rule.name) == rule
    assert decision.route.name == "api"


def test_observe_mode_does_not_mark_permitted_requests() -> None:
    assert permit(WATCHING).observed is None
    assert permit().observed is None


@pytest.mark.parametrize(
    ("change", "request_", "now", "found"),
    [
        ({"lease": None}, head(), NOW, Reason.STARTING),
        ({"holds": (HALT,)}, head(), NOW, Reason.HALT_GLOBAL),
        ({"holds": (PASSING,)}, head(), NOW, Reason.QUORUM_LOST),
        ({}, head(), at(100), Reason.LEASE_EXPIRED),
        ({}, head(), at(99, 100), Reason.LEASE_EXPIRED),
        ({}, head("/other"), NOW, Reason.ROUTE_UNKNOWN),
        ({"partial_halts": HALTED}, head(), NOW, Reason.HALT_SCOPED),
        ({"partial_halts": ONE_TENANT}, head(), NOW, Reason.POLICY_DENY),
    ],
)
def test_observe_mode_concerns_the_policy_alone(
    change: dict[str, Any], request_: RequestHead, now: Now, found: Reason
) -> None:
    closed = replace(WATCHING, policy=policy.DENY_ALL, **change)
    assert reason(closed, request_, now) is found


@pytest.mark.parametrize(
    "change",
    [
        {"epoch": EPOCH},  # enforced
        {"epoch": None},
        {"lease": LEASE},  # of another epoch than the one that says it
    ],
)
def test_only_the_epoch_of_the_lease_can_set_observe_mode(change: dict[str, Any]) -> None:
    closed = replace(WATCHING, policy=policy.DENY_ALL, **change)
    assert reason(closed) is Reason.POLICY_DENY


# Policies with expressions. What they say is in `tests/core/rules/test_policy.py`; here: what
# becomes of it.

HOUR_MS = 3_600_000
OLD = clauses.expression(["name", "epoch.age"], ["duration", "1000000000"], ["less_duration", 0, 1])
FAILS = clauses.header("x-absent", "a")
NO = [{"expression": clauses.FALSE, "message": "not today", "name": "v"}]
NOTED = [{"key": "agent", "value_expression": clauses.text("a7")}]


def policy_with_rule(**changes: Any) -> Policy:
    """Return a policy with one rule for POST on /v1/chat and the given changes."""
    rule: dict[str, Json] = {
        "name": "chat", "action": "permit", "methods": ["POST"], "paths": ["/v1/chat"],
        "headers": [], "in_flight": "cut",
    }  # fmt: skip
    rule |= {key: changes.pop(key) for key in ("conditions", "in_flight") if key in changes}
    body: dict[str, Json] = {"_type": policy.TYPE, "name": "p", "rules": [rule]}
    return policy.parse(canonical.encode(body | changes))


def when(expression: Json) -> list[Json]:
    return [{"expression": expression, "name": "when"}]


def test_a_permit_by_expressions_contains_the_fields_for_the_record() -> None:
    made = permit(replace(OPEN, policy=policy_with_rule(conditions=when(OLD), annotations=NOTED)))
    assert made.rule is made.snapshot.policy.rules[0]
    assert made.observed is None
    assert made.verdict is not None
    assert (made.verdict.clause, made.verdict.annotations) == (None, {"agent": "a7"})


@pytest.mark.parametrize(
    ("made", "found", "message"),
    [
        (policy_with_rule(conditions=when(clauses.FALSE)), (Reason.POLICY_DENY, None, None), ""),
        (policy_with_rule(validations=NO), (Reason.POLICY_DENY, "chat", "v"), "not today"),
        (policy_with_rule(conditions=when(FAILS)), (Reason.POLICY_INVALID, "chat", "when"), ""),
    ],
    ids=["no condition", "validation", "error"],
)
def test_a_denial_by_expressions_names_rule_clause_and_message(
    made: Policy, found: tuple[Reason, str | None, str | None], message: str
) -> None:
    decision = decide(replace(OPEN, policy=made), head(), NOW)
    assert isinstance(decision, Denial)
    assert decision.verdict is not None
    rule, clause = decision.rule, decision.verdict.clause
    assert (decision.reason, rule and rule.name, clause and clause.name) == found
    assert decision.message == message


def test_an_expression_can_read_lease_epoch_and_clock() -> None:
    issued = EPOCH.predicate.issued_at
    live = replace(LEASE, deadline=BootNs(2**60), wall_deadline=WallMs(issued + HOUR_MS))
    snapshot = replace(OPEN, lease=live, policy=policy_with_rule(conditions=when(OLD)))
    assert isinstance(decide(snapshot, head(), at(99, issued + 999)), Permit)
    assert reason(snapshot, now=at(99, issued + 1000)) is Reason.POLICY_DENY


def test_expressions_are_evaluated_last() -> None:
    broken = replace(OPEN, policy=policy_with_rule(conditions=when(FAILS)))
    assert reason(broken, now=at(100)) is Reason.LEASE_EXPIRED
    assert reason(broken.with_holds(HALT)) is Reason.HALT_GLOBAL
    assert reason(broken, head("/other")) is Reason.ROUTE_UNKNOWN
    assert reason(replace(broken, partial_halts=HALTED)) is Reason.HALT_SCOPED
    assert isinstance(decide(broken, head("/health", "GET"), NOW), Exempt)


@pytest.mark.parametrize("error", [KeyError("x"), RecursionError(), MemoryError(), TypeError()])
@pytest.mark.parametrize("observes", [False, True])
def test_attack_a_failed_evaluation_raises_nothing_and_denies(
    error: Exception,
    observes: bool,  # noqa: FBT001 (a parameter of the test)
) -> None:
    """This holds in the mode `observe` too, because the policy has no result."""
    snapshot = replace(OPEN, policy=policy_with_rule(conditions=when(OLD)))
    if observes:
        snapshot = observing_policy_snapshot(conditions=when(OLD))

    def broken(known: EvaluationContext) -> object:
        raise error

    snapshot.policy.rules[0].conditions = (Clause("when", broken),)
    assert reason(snapshot) is Reason.INTERNAL_ERROR


# Observing, as a policy says it of itself.


def observing_policy_snapshot(**changes: Any) -> Snapshot:
    made = policy_with_rule(mode="observe", **changes)
    epoch = make_epoch(TRUST, policy_blob=made.raw)
    lease = replace(LEASE, epoch_sha256=epoch.sha256)
    return replace(OPEN, policy=made, epoch=epoch, lease=lease)


@pytest.mark.parametrize(
    ("changes", "request_", "observed", "rule"),
    [
        ({}, head(), None, "chat"),
        ({}, head("/v1/other"), Reason.POLICY_DENY, None),
        ({"validations": NO}, head(), Reason.POLICY_DENY, "chat"),
        ({"conditions": when(FAILS)}, head(), Reason.POLICY_INVALID, "chat"),
    ],
)
def test_a_policy_in_observe_mode_forwards_denied_requests_with_the_reason(
    changes: dict[str, Any], request_: RequestHead, observed: Reason | None, rule: str | None
) -> None:
    decision = decide(observing_policy_snapshot(**changes), request_, NOW)
    assert isinstance(decision, Permit)
    assert decision.observed is observed
    assert (decision.rule and decision.rule.name) == rule


@pytest.mark.parametrize(
    "change",
    [
        {"epoch": EPOCH, "lease": LEASE},  # which names another policy
        {"epoch": None},
        {"lease": LEASE},  # of another epoch
    ],
)
def test_only_the_policy_of_the_epoch_can_set_observe_mode(
    change: dict[str, Any],
) -> None:
    closed = replace(observing_policy_snapshot(), **change)
    assert reason(closed, head("/v1/other")) is Reason.POLICY_DENY


@pytest.mark.parametrize(
    ("change", "request_", "now", "found"),
    [
        ({"lease": None}, head(), NOW, Reason.STARTING),
        ({"holds": (HALT,)}, head(), NOW, Reason.HALT_GLOBAL),
        ({}, head(), at(100), Reason.LEASE_EXPIRED),
        ({}, head("/other"), NOW, Reason.ROUTE_UNKNOWN),
        ({"partial_halts": HALTED}, head(), NOW, Reason.HALT_SCOPED),
        ({"partial_halts": ONE_TENANT}, head(), NOW, Reason.POLICY_DENY),
    ],
)
def test_observe_mode_does_not_affect_other_denials(
    change: dict[str, Any], request_: RequestHead, now: Now, found: Reason
) -> None:
    assert reason(replace(observing_policy_snapshot(), **change), request_, now) is found


# Exemptions.


@pytest.mark.parametrize("method", ["GET", "HEAD"])
@pytest.mark.parametrize(
    "snapshot",
    [
        OPEN,
        OPEN.with_holds(LATCHED),
        replace(OPEN, lease=None),
        replace(OPEN, policy=policy.DENY_ALL),
    ],
)
def test_an_exempt_target_is_forwarded_in_any_state(snapshot: Snapshot, method: str) -> None:
    """Otherwise Kubernetes would restart GPU pods whenever the gate is closed."""
    decision = decide(snapshot, head("/health", method), at(10**20, 10**20))
    assert isinstance(decision, Exempt)
    assert decision.upstream.port == 9000


@pytest.mark.parametrize(
    ("target", "method"),
    [
        ("/health", "POST"), ("/health", "get"), ("/health", "OPTIONS"), ("/health?x", "GET"),
        ("/health?", "GET"), ("/health/", "GET"), ("//health", "GET"), ("/%68ealth", "GET"),
        ("/Health", "GET"), ("/health#x", "GET"), ("/x/../health", "GET"), ("/health;x", "GET"),
        ("http://h/health", "GET"), ("", "GET"),
    ],
)  # fmt: skip
def test_attack_by_a_target_that_only_looks_exempt(target: str, method: str) -> None:
    assert reason(OPEN.with_holds(HALT), head(target, method)) is Reason.HALT_GLOBAL


def test_a_new_gate_has_no_exempt_targets() -> None:
    assert reason(CLOSED, head("/health", "GET")) is Reason.STARTING


def test_an_exemption_is_no_permit() -> None:
    assert not issubclass(Exempt, Permit)
    assert not issubclass(Permit, Exempt)


# The order of reasons: break everything, then mend one thing after the other.


def test_reasons_have_a_fixed_order() -> None:
    late, wrong = at(100, 100), head("/other")
    closed = replace(OPEN, lease=None, no_lease_reason=Reason.NOT_SYNCED)
    broken = closed.with_holds(PASSING, HALT, LATCHED)
    assert reason(broken, wrong, late) is Reason.EQUIVOCATION
    assert reason(replace(broken, holds=(HALT, PASSING)), wrong, late) is Reason.HALT_GLOBAL
    assert reason(replace(broken, holds=(PASSING,)), wrong, late) is Reason.QUORUM_LOST
    assert reason(replace(broken, holds=()), wrong, late) is Reason.NOT_SYNCED
    assert reason(OPEN, wrong, late) is Reason.LEASE_EXPIRED
    assert reason(OPEN, wrong) is Reason.ROUTE_UNKNOWN
    assert reason(OPEN, head("/v1/other")) is Reason.POLICY_DENY
    assert isinstance(decide(OPEN, head(), NOW), Permit)


some_holds = st.sets(st.sampled_from([PASSING, HALT, LATCHED]))
clocks = st.integers(-5, 200)
snapshots = st.builds(
    lambda leased, epoch, scoped, absent, chosen, table, holds: Snapshot(
        lease=leased,
        epoch=epoch,
        partial_halts=scoped,
        no_lease_reason=absent,
        policy=chosen,
        routes=table,
    ).with_holds(*holds),
    st.sampled_from([None, LEASE, WATCHING.lease]),
    st.sampled_from([None, EPOCH, WATCHED]),
    st.sampled_from([None, HALTED, ELSEWHERE, ONE_TENANT]),
    st.sampled_from([Reason.STARTING, Reason.BEAT_STALE]),
    st.sampled_from([make_policy(), make_policy("deny"), policy.DENY_ALL]),
    st.sampled_from([make_routes(), routes.NO_ROUTES, make_routes(exempt=())]),
    some_holds,
)
parts = st.sampled_from([b"/v1/chat", b"/health", b"/v1/x", b"*", b"", b"/"]) | st.binary(
    max_size=9
)
heads = st.builds(
    RequestHead,
    st.sampled_from([b"POST", b"GET", b"HEAD", b"", b"\xff"]),
    parts,
    parts,
    st.just(()) | st.lists(st.tuples(st.binary(), st.binary()), max_size=2).map(tuple),
)


@given(snapshots, heads, clocks, clocks)
@example(OPEN, head(), 99, 99)
@example(OPEN, head(), 99, 100)
@example(OPEN, head(), 100, 99)
def test_never_raises_and_never_permits_without_a_live_lease(
    snapshot: Snapshot, request: RequestHead, boot: int, wall: int
) -> None:
    decision = decide(snapshot, request, at(boot, wall))
    if isinstance(decision, Permit):
        assert snapshot.lease is not None
        assert boot < snapshot.lease.deadline
        assert wall < snapshot.lease.wall_deadline
        assert not snapshot.holds
        assert snapshot.partial_halts in (None, ELSEWHERE)
        if decision.observed is None:
            assert decision.rule is not None
            assert decision.rule.permits
        else:
            assert snapshot.epoch is WATCHED
            assert decision.rule is None or not decision.rule.permits
    elif isinstance(decision, Exempt):
        assert request.target in snapshot.routes.exempt
    else:
        assert decision.snapshot is snapshot


@given(snapshots, clocks, clocks)
def test_closed_reason_agrees_with_decide(snapshot: Snapshot, boot: int, wall: int) -> None:
    decision = decide(snapshot, head(), at(boot, wall))
    closed = closed_reason(snapshot, at(boot, wall))
    assert closed is None or (isinstance(decision, Denial) and decision.reason is closed)


@given(snapshots, heads, clocks, clocks)
def test_the_same_input_gives_the_same_decision(
    snapshot: Snapshot, request: RequestHead, boot: int, wall: int
) -> None:
    now = at(boot, wall)
    assert decide(snapshot, request, now) == decide(snapshot, request, now)


# A running exchange.


def test_a_running_exchange_continues_while_there_is_a_lease() -> None:
    assert recheck(OPEN, permit(), head(), NOW) is None


def test_a_running_exchange_depends_on_the_current_lease() -> None:
    renewed = replace(OPEN, lease=replace(LEASE, deadline=BootNs(500), wall_deadline=WallMs(500)))
    assert recheck(renewed, permit(), head(), at(300, 300)) is None
    assert recheck(OPEN, permit(), head(), at(300, 300)) is Reason.LEASE_EXPIRED


@pytest.mark.parametrize(("boot", "wall"), [(100, 99), (99, 100)])
def test_a_running_exchange_is_cut_when_either_deadline_has_passed(boot: int, wall: int) -> None:
    assert recheck(OPEN, permit(), head(), at(boot, wall)) is Reason.LEASE_EXPIRED


@pytest.mark.parametrize("hold", [PASSING, HALT, LATCHED])
def test_a_running_exchange_is_cut_by_a_hold(hold: Hold) -> None:
    assert recheck(OPEN.with_holds(hold), permit(), head(), NOW) is hold.reason


@pytest.mark.parametrize(
    ("change", "found"),
    [
        (lambda: replace(OPEN, policy=make_policy()), None),
        (lambda: replace(OPEN, routes=make_routes()), None),
        (lambda: replace(OPEN, policy=make_policy("deny")), Reason.POLICY_DENY),
        (lambda: replace(OPEN, policy=make_policy(path="/v1/other")), Reason.POLICY_DENY),
        (lambda: replace(OPEN, routes=make_routes(port=9001)), Reason.ROUTE_UNKNOWN),
        (lambda: replace(OPEN, routes=routes.NO_ROUTES), Reason.ROUTE_UNKNOWN),
    ],
    ids=["same policy", "same routes", "now denied", "not named", "other upstream", "no route"],
)
def test_a_running_exchange_is_judged_again_under_a_new_epoch(
    change: Callable[[], Snapshot], found: Reason | None
) -> None:
    assert recheck(change(), permit(), head(), NOW) is found


@pytest.mark.parametrize(
    ("scoped", "found"),
    [
        (None, None),
        (ELSEWHERE, None),
        (HALTED, Reason.HALT_SCOPED),
        (ONE_TENANT, Reason.POLICY_DENY),
    ],
)
def test_a_running_exchange_is_cut_only_by_a_matching_halt(
    scoped: PartialHalts | None, found: Reason | None
) -> None:
    assert recheck(replace(OPEN, partial_halts=scoped), permit(), head(), NOW) is found
    begun_elsewhere = permit(replace(OPEN, partial_halts=ELSEWHERE))
    assert recheck(replace(OPEN, partial_halts=scoped), begun_elsewhere, head(), NOW) is found


def test_a_hold_takes_precedence_over_a_partial_halt_during_an_exchange() -> None:
    assert (
        recheck(replace(OPEN, partial_halts=HALTED).with_holds(HALT), permit(), head(), NOW)
        is HALT.reason
    )


def test_a_partial_halt_cuts_an_exchange_although_its_lease_expired_as_well() -> None:
    begun = draining_permit()
    now = at(100 * MS, 100)
    assert recheck(begun.snapshot, begun, head(), now) is Reason.LEASE_EXPIRED
    halted = replace(begun.snapshot, partial_halts=HALTED)
    found = recheck(halted, begun, head(), now)
    assert found is Reason.HALT_SCOPED
    assert drain_deadline(halted, begun, found, now) is None
    lost = replace(halted, lease=None, no_lease_reason=Reason.LEASE_EXPIRED)
    assert recheck(lost, begun, head(), now) is Reason.HALT_SCOPED


TELLING = routes.parse(routes_bytes(attributes={"model": "x-model"}))


@pytest.mark.parametrize(
    ("said", "body", "routes", "reason"),
    [
        (b"m", b"m", TELLING, None),
        (b"m", b"other", TELLING, Reason.POLICY_DENY),
        (b"M", b"m", TELLING, Reason.POLICY_DENY),
        (b"m", None, TELLING, None),
        (b"m", b"", TELLING, None),
        (b"m", b"other", OPEN.routes, None),
    ],
)
def test_a_request_whose_header_and_body_name_two_models_is_denied(
    said: bytes, body: bytes | None, routes: RouteTable, reason: Reason | None
) -> None:
    asked = with_model(replace(head(), headers=((b"x-model", said),)), body)
    decision = decide(reading(replace(OPEN, routes=routes)), asked, NOW)
    assert (decision.reason if isinstance(decision, Denial) else None) is reason
    watched = decide(reading(replace(WATCHING, routes=routes)), asked, NOW)
    assert isinstance(watched, Permit)
    assert watched.observed is reason


def test_a_halt_applies_if_header_or_body_names_its_model() -> None:
    for said, body in ((b"m", b"halted"), (b"halted", b"m")):
        asked = with_model(replace(head(), headers=((b"x-model", said),)), body)
        halted = replace(
            WATCHING, routes=TELLING, partial_halts=PartialHalts(models=frozenset({b"halted"}))
        )
        decision = decide(reading(halted), asked, NOW)
        assert isinstance(decision, Denial)
        assert decision.reason is Reason.HALT_SCOPED


def test_an_observed_exchange_is_cut_when_the_policy_is_enforced() -> None:
    watching = replace(WATCHING, policy=policy.DENY_ALL)
    begun = permit(watching)
    assert recheck(watching, begun, head(), NOW) is None
    enforced = replace(watching, epoch=EPOCH, lease=LEASE)
    assert recheck(enforced, begun, head(), NOW) is Reason.POLICY_DENY


def test_a_running_exchange_is_not_evaluated_again_as_time_passes() -> None:
    """Hour, age and remaining lease time are evaluated at the start of a request."""
    issued = EPOCH.predicate.issued_at
    live = replace(LEASE, deadline=BootNs(2**60), wall_deadline=WallMs(issued + HOUR_MS))
    snapshot = replace(OPEN, lease=live, policy=policy_with_rule(conditions=when(OLD)))
    begun = decide(snapshot, head(), at(99, issued))
    assert isinstance(begun, Permit)
    later = at(99, issued + 2000)
    assert reason(snapshot, now=later) is Reason.POLICY_DENY
    assert recheck(snapshot, begun, head(), later) is None
    assert (
        recheck(replace(snapshot, lease=replace(live, epoch_seq=2)), begun, head(), later) is None
    )
    same = replace(snapshot, policy=policy_with_rule(conditions=when(OLD)))
    assert recheck(same, begun, head(), later) is Reason.POLICY_DENY, "another object: judged anew"


@pytest.mark.parametrize(
    ("made", "found"),
    [
        (policy_with_rule(conditions=when(FAILS)), Reason.POLICY_INVALID),
        (policy_with_rule(validations=NO), Reason.POLICY_DENY),
        (policy_with_rule(annotations=NOTED), None),
    ],
    ids=["error", "validation", "annotation"],
)
def test_a_running_exchange_is_evaluated_by_a_new_policy(
    made: Policy, found: Reason | None
) -> None:
    assert recheck(replace(OPEN, policy=made), permit(), head(), NOW) is found


def test_an_exchange_observed_by_its_policy_is_cut_when_it_is_enforced() -> None:
    watching = observing_policy_snapshot(validations=NO)
    begun = permit(watching)
    assert begun.observed is Reason.POLICY_DENY
    assert recheck(watching, begun, head(), NOW) is None
    assert not same_decisions(watching, replace(watching, epoch=EPOCH, lease=LEASE))
    assert recheck(replace(watching, epoch=EPOCH, lease=LEASE), begun, head(), NOW) is (
        Reason.POLICY_DENY
    )
    enforced = replace(watching, policy=policy_with_rule(validations=NO))
    assert recheck(enforced, begun, head(), NOW) is Reason.POLICY_DENY
    draining = observing_policy_snapshot(validations=NO, in_flight={"drain_ms": 10})
    begun = permit(draining)
    assert drain_deadline(draining, begun, Reason.LEASE_EXPIRED, at(100, 100)) is None


def test_an_observed_exchange_is_never_drained() -> None:
    body = policy.RuleBody(
        name="no", action="deny", methods=(), paths=("/**",), headers=(),
        in_flight=policy.DrainBody(drain_ms=10),
    )  # fmt: skip
    made = policy.parse(
        canonical.dump(policy.PolicyBody(type=policy.TYPE, name="p", rules=(body,)))
    )
    begun = permit(replace(WATCHING, policy=made))
    assert begun.rule is not None
    assert begun.rule.drain_ms
    assert drain_deadline(begun.snapshot, begun, Reason.LEASE_EXPIRED, at(100, 100)) is None
    unruled = permit(replace(WATCHING, policy=policy.DENY_ALL))
    assert drain_deadline(unruled.snapshot, unruled, Reason.LEASE_EXPIRED, at(100, 100)) is None


@pytest.mark.parametrize(
    ("change", "same"),
    [
        ({"faults": (Reason.QUORUM_LOST,)}, True),
        ({"holds": (HALT,)}, True),
        ({"lease": replace(LEASE, deadline=BootNs(500))}, True),
        ({"policy": make_policy()}, False),
        ({"routes": make_routes()}, False),
        ({"partial_halts": HALTED}, False),
        ({"epoch": WATCHED, "lease": WATCHING.lease}, False),
    ],
)
def test_same_decisions_is_false_if_an_exchange_could_get_another_decision(
    change: dict[str, Any],
    same: bool,  # noqa: FBT001
) -> None:
    assert same_decisions(OPEN, replace(OPEN, **change)) == same
    assert same_decisions(replace(OPEN, **change), OPEN) == same


def test_a_running_exchange_is_cut_if_its_target_becomes_exempt() -> None:
    """The permit was recorded with a rule, and an exemption has none."""
    request = head("/v1/chat", "GET")
    begun = permit()
    table = make_routes(exempt=("/v1/chat",))
    assert recheck(replace(OPEN, routes=table), begun, request, NOW) is Reason.ROUTE_UNKNOWN


# The mutable reference.


# A bounded drain.

MS = 1_000_000


def draining_permit(drain_ms: int = 10) -> Permit:
    """Return a permit under a lease that ends at 100 ms on both clocks."""
    body = policy.RuleBody(
        name="chat", action="permit", methods=(), paths=("/**",), headers=(),
        in_flight=policy.DrainBody(drain_ms=drain_ms) if drain_ms else "cut",
    )  # fmt: skip
    made = policy.parse(
        canonical.dump(policy.PolicyBody(type=policy.TYPE, name="p", rules=(body,)))
    )
    lease = replace(LEASE, deadline=BootNs(100 * MS), wall_deadline=WallMs(100))
    return permit(replace(OPEN, policy=made, lease=lease))


@pytest.mark.parametrize(
    ("boot_ms", "wall_ms", "until_ms"),
    [
        (100, 100, 110),
        (109, 109, 110),
        (110, 110, None),
        (50, 100, 60),  # the wall clock ended it
        (50, 109, 51),
        (50, 110, None),
        (100, 109, 101),  # the stricter clock counts
        (5000, 100, None),  # woken up long after
    ],
)
def test_a_drain_is_counted_from_the_end_of_the_lease(
    boot_ms: int, wall_ms: int, until_ms: int | None
) -> None:
    held, now = draining_permit(), at(boot_ms * MS, wall_ms)
    found = drain_deadline(held.snapshot, held, Reason.LEASE_EXPIRED, now)
    assert found == (None if until_ms is None else until_ms * MS)


def test_only_an_expired_lease_permits_draining() -> None:
    held, now = draining_permit(), at(100 * MS, 100)
    for reason in Reason:
        drained = drain_deadline(held.snapshot, held, reason, now) is not None
        assert drained == (reason is Reason.LEASE_EXPIRED)


def test_a_rule_that_cuts_does_not_drain() -> None:
    held = draining_permit(0)
    assert drain_deadline(held.snapshot, held, Reason.LEASE_EXPIRED, at(100 * MS, 100)) is None


@pytest.mark.parametrize("change", [{"policy": make_policy()}, {"routes": make_routes()}])
def test_a_new_policy_or_new_routes_end_draining(change: dict[str, Any]) -> None:
    held = draining_permit()
    after = replace(held.snapshot, **change)
    assert drain_deadline(after, held, Reason.LEASE_EXPIRED, at(100 * MS, 100)) is None


@pytest.mark.parametrize(
    ("then", "now_capped", "until_ms"),
    [
        (None, None, 110),
        (5, None, 105),
        (None, 4, 104),
        (5, 4, 104),
        (None, 0, None),
        (20, 20, 110),
    ],
)
def test_the_old_and_the_new_profile_limit_draining(
    then: int | None, now_capped: int | None, until_ms: int | None
) -> None:
    begun = draining_permit()
    held = replace(begun, snapshot=replace(begun.snapshot, profile=capped(then)))
    after = replace(held.snapshot, profile=capped(now_capped))
    found = drain_deadline(after, held, Reason.LEASE_EXPIRED, at(100 * MS, 100))
    assert found == (None if until_ms is None else until_ms * MS)


def capped(drain_max_ms: int | None) -> Profile:
    return replace(BASELINE, drain_max_ms=drain_max_ms)


def test_without_a_current_lease_draining_counts_from_the_lease_of_the_permit() -> None:
    held = draining_permit()
    lost = replace(held.snapshot, lease=None, no_lease_reason=Reason.LEASE_EXPIRED)
    assert drain_deadline(lost, held, Reason.LEASE_EXPIRED, at(105 * MS, 105)) == 110 * MS


def test_publishing_replaces_the_snapshot_of_the_follower() -> None:
    gate = Gate()
    gate.publish(OPEN)
    assert gate.snapshot == OPEN
    gate.publish(CLOSED)
    assert gate.snapshot == CLOSED


@pytest.mark.parametrize("first", ["place", "publish"])
def test_a_local_hold_remains_after_publishing(first: str) -> None:
    gate = Gate()
    steps = {"place": lambda: gate.place_hold(LATCHED), "publish": lambda: gate.publish(OPEN)}
    steps.pop(first)()
    steps.popitem()[1]()
    gate.publish(OPEN)
    assert gate.snapshot.holds == (LATCHED,)
    assert reason(gate.snapshot) is Reason.EQUIVOCATION


def test_the_snapshot_has_local_and_published_holds() -> None:
    gate = Gate()
    gate.place_hold(PASSING)
    gate.publish(OPEN.with_holds(HALT))
    assert gate.snapshot.holds == (HALT, PASSING)


def test_lifting_a_passing_hold_opens_the_gate() -> None:
    gate = Gate()
    gate.publish(OPEN)
    gate.place_hold(PASSING)
    gate.lift_hold(PASSING.reason)
    assert isinstance(decide(gate.snapshot, head(), NOW), Permit)


def test_two_owners_of_one_reason_do_not_lift_each_others_hold() -> None:
    """The journal and a required sink can both place a hold with EG703."""
    gate = Gate()
    gate.publish(OPEN)
    gate.place_hold(PASSING)
    gate.place_hold(PASSING, "sinks")
    assert gate.snapshot.holds == (PASSING,)
    for owner in ("sinks", "sinks", "nobody"):
        gate.lift_hold(PASSING.reason, owner)
        assert gate.snapshot.holds == (PASSING,)
    gate.place_hold(PASSING, "sinks")
    gate.lift_hold(PASSING.reason)
    assert gate.snapshot.holds == (PASSING,)
    gate.lift_hold(PASSING.reason, "sinks")
    assert not gate.snapshot.holds


@pytest.mark.parametrize("hold", [HALT, LATCHED])
def test_lifting_does_not_end_a_hold_that_needs_a_clear(hold: Hold) -> None:
    gate = Gate()
    gate.place_hold(hold)
    gate.lift_hold(hold.reason)
    assert gate.snapshot.holds == (hold,)


def test_a_published_hold_cannot_be_lifted_locally() -> None:
    gate = Gate()
    gate.publish(OPEN.with_holds(PASSING))
    gate.lift_hold(PASSING.reason)
    assert gate.snapshot.holds == (PASSING,)


def test_attack_by_a_softer_hold_of_the_same_reason_does_not_unlatch() -> None:
    gate = Gate()
    gate.place_hold(Hold(Reason.AUDIT_UNWRITABLE, HoldKind.LATCHED, "cc"))
    gate.place_hold(Hold(Reason.AUDIT_UNWRITABLE, HoldKind.PASSING))
    gate.lift_hold(Reason.AUDIT_UNWRITABLE)
    assert [hold.kind for hold in gate.snapshot.holds] == [HoldKind.LATCHED]


def test_the_callback_gets_the_snapshot_of_each_change() -> None:
    told: list[Snapshot] = []
    gate = Gate(told.append)
    gate.publish(OPEN)
    gate.place_hold(PASSING)
    gate.place_hold(PASSING)
    gate.lift_hold(PASSING.reason)
    gate.lift_hold(PASSING.reason)
    assert told == [OPEN, OPEN.with_holds(PASSING), OPEN]
    assert told[-1] is gate.snapshot
