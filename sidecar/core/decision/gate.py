"""Decide whether a request may be forwarded now.

Rules:

* `decide` is a pure function of one snapshot: it does no I/O, takes no lock and raises nothing.
* Only this file creates a `Permit`, and the upstream can't be reached without one.
* The checks have a fixed order: exemption, holds, lease, route, partial halts, parent decision,
  policy. So each request has one reason. Halts and budgets of models and tools leave out a request
  whose permit rule says that it runs none.
* An exemption and a permit have different types, so that an exemption is never taken for a permit
  under a lease.
* If the epoch or its policy has the mode `observe`, requests that the policy denies are forwarded,
  and the permit contains the reason. That includes budgets of models and tenants. Only the signed
  epoch of the lease, or the policy that it names, can set this mode, and it concerns the policy
  alone. If evaluating the policy fails, the request is denied.
* A running exchange is evaluated again only if policy or routes were replaced since its decision.
  From then on it is evaluated at each check, so a condition about the time can cut it later.
  So an expression about the hour or an age is evaluated at the start of the request. After that,
  the lease limits the exchange.
* Each request and each chunk of a running exchange compares both clocks with the deadlines. Timers
  only start such a comparison earlier.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.decision.problem import Problem, of_special_path, of_unrouted_path
from sidecar.core.decision.snapshot import CLOSED, Hold, HoldKind, Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import effective_limits
from sidecar.core.rules.evaluation_context import EvaluationContext
from sidecar.core.rules.policy import PolicyVerdict
from sidecar.core.rules.policy_body import Runs
from sidecar.core.rules.routes import EXEMPT_METHODS, Route, UpstreamAddress
from sidecar.core.rules.rule import Rule


@dataclass(slots=True, init=False)  # mypyc would leave a generated __init__ to the interpreter
class Permit:
    """The request may be forwarded.

    Attributes:
        snapshot: The snapshot of the decision; it has a lease.
        route: The route of the request.
        rule: The rule that permits the request. With `observed` set: the rule that denies it, if
            there is one.
        observed: The reason for which an enforced policy would deny the request; None if it permits
            the request.
        verdict: Result of a policy with expressions; None for other policies.
        token: Header line with this decision, for the next sidecar in a chain of agents. It is made
            when the request is forwarded.
    """

    snapshot: Snapshot
    route: Route
    rule: Rule | None
    observed: Reason | None
    verdict: PolicyVerdict | None
    token: bytes

    def __init__(
        self,
        snapshot: Snapshot,
        route: Route,
        rule: Rule | None,
        observed: Reason | None = None,
        verdict: PolicyVerdict | None = None,
        token: bytes = b"",
    ) -> None:
        self.snapshot = snapshot
        self.route = route
        self.rule = rule
        self.observed = observed
        self.verdict = verdict
        self.token = token

    @property
    def runs(self) -> Runs | None:
        """What the rule that permits the request says about it, if anything."""
        return None if self.rule is None or self.observed is not None else self.rule.runs


@dataclass(frozen=True, slots=True)
class Exempt:
    """The request is for an exempt health or metrics target, and is forwarded in any state."""

    upstream: UpstreamAddress


@dataclass(slots=True)
class Denial:
    """The request is denied.

    Attributes:
        reason: Why it is denied.
        snapshot: The snapshot of the decision.
        rule: The rule that denies the request, or whose conditions it does not meet, if any.
        verdict: Result of a policy with expressions; None if no such policy was evaluated.
        problem: What exactly went wrong, if the reason does not say it all.
    """

    reason: Reason
    snapshot: Snapshot
    rule: Rule | None = None
    verdict: PolicyVerdict | None = None
    problem: Problem | None = None

    @property
    def message(self) -> str:
        """Message of the policy for the client, or an empty string."""
        return "" if self.verdict is None else self.verdict.message


Decision = Permit | Exempt | Denial

TWO_MODELS: Final = PolicyVerdict(
    Reason.POLICY_DENY,
    message="the model can't be determined: the header and the body name two models",
)


def decide(snapshot: Snapshot, head: RequestHead, now: Now) -> Decision:
    """Decide about one request.

    Args:
        snapshot: The current snapshot of the gate.
        head: The parsed request head.
        now: Both clocks, read for this call.
    """
    if head.method in EXEMPT_METHODS:
        upstream = snapshot.routes.exempt.get(head.target)
        if upstream is not None and not head.is_websocket:
            return Exempt(upstream)
    elif head.is_grpc and head.target in snapshot.routes.grpc_exempt:
        return Exempt(snapshot.routes.grpc_exempt[head.target])
    reason = closed_reason(snapshot, now)
    if reason is not None:
        return Denial(reason, snapshot)
    route = snapshot.routes.match(head.path)
    if route is None:
        return deny_unrouted(snapshot, head)
    policy, partial_halts = snapshot.policy, snapshot.partial_halts
    # A halt also denies stored output to a request that names another model, or no tool. Only the
    # rule shows this, so it is looked up for each request while a model or a tool is halted.
    if partial_halts is not None and (
        partial_halts.models
        or partial_halts.tools
        or partial_halts.check_request(policy.sources, snapshot.routes, route, head) is not None
    ):
        runs = runs_of(snapshot, route, head, now)
        decision = check_partial_halts(snapshot, partial_halts, route, head, runs)
        if decision is not None:
            return decision
    has_body_model = head.invocation is not None and not policy.sources.lists_sources
    if has_body_model or head.is_websocket or snapshot.parent_required or not policy.has_only_rules:
        return _decide_in_full(snapshot, route, head, now)
    rule = policy.match(head)
    if rule is not None and rule.permits:
        return Permit(snapshot, route, rule)
    return _deny_or_observe(snapshot, route, rule, head)


def deny_unrouted(snapshot: Snapshot, head: RequestHead) -> Denial:
    """Return the denial of a request whose path no route takes."""
    problem = of_unrouted_path(snapshot.routes, head.path)
    return Denial(Reason.ROUTE_UNKNOWN, snapshot, problem=problem)


def runs_of(snapshot: Snapshot, route: Route, head: RequestHead, now: Now) -> Runs | None:
    """Return `runs` of the rule that would permit a request if nothing was halted, or None."""
    if not any(rule.runs for rule in snapshot.policy.rules):
        return None
    decision = _decide_in_full(snapshot, route, head, now)
    return decision.runs if isinstance(decision, Permit) else None


def check_partial_halts(
    snapshot: Snapshot,
    partial_halts: PartialHalts,
    route: Route,
    head: RequestHead,
    runs: Runs | None,
) -> Permit | Denial | None:
    """Decide about a request that a partial halt, the scope of the epoch or a budget may match.

    Returns:
        A denial, a permit in the mode `observe`, or None if the request may continue after all.
    """
    routes, policy, epoch = snapshot.routes, snapshot.policy, snapshot.epoch
    found = partial_halts.check_request(policy.sources, routes, route, head, runs)
    if found is None:
        return None
    if found.reason is Reason.POLICY_DENY and epoch is not None and is_observe_mode(snapshot):
        enforced = partial_halts.without_budgets(epoch, policy)
        found = enforced.check_request(policy.sources, routes, route, head, runs)
        if found is None:
            parent_decision = _check_parent(snapshot, route, head)
            return (
                Permit(snapshot, route, rule=None, observed=Reason.POLICY_DENY)
                if parent_decision is None
                else parent_decision
            )
    verdict = PolicyVerdict(found.reason, message=found.message) if found.message else None
    return Denial(found.reason, snapshot, verdict=verdict)


def _decide_in_full(
    snapshot: Snapshot, route: Route, head: RequestHead, now: Now
) -> Permit | Denial:
    """Decide about a request whose parent, model or expressions have to be checked.

    This is a function of its own so that other requests don't pay for these checks.
    """
    parent_decision = _check_parent(snapshot, route, head)
    if parent_decision is not None:
        return parent_decision
    if snapshot.policy.sources.has_conflict(head, snapshot.routes.model_header):
        return _deny_or_observe(snapshot, route, rule=None, head=head, verdict=TWO_MODELS)
    if snapshot.policy.has_expressions or head.is_websocket:
        return _evaluate_policy(snapshot, route, head, now)
    rule = snapshot.policy.match(head)
    if rule is not None and rule.permits:
        return Permit(snapshot, route, rule)
    return _deny_or_observe(snapshot, route, rule, head)


def _check_parent(snapshot: Snapshot, route: Route, head: RequestHead) -> Permit | Denial | None:
    """Return the decision for a request that fails the parent check, or None if it passes.

    The mode `observe` applies to requirements of the policy. It does not apply to those of a
    profile, nor if the key for parent decisions is missing.
    """
    requirement = snapshot.parent_requirement
    reason = None if requirement is None else requirement.denial_reason(head.parent)
    if reason is None:
        return None
    is_policy_requirement = reason is Reason.PARENT_DENIED and not snapshot.parent_required
    if is_policy_requirement and is_observe_mode(snapshot):
        return Permit(snapshot, route, rule=None, observed=reason)
    return Denial(reason, snapshot)


def _deny_or_observe(
    snapshot: Snapshot,
    route: Route,
    rule: Rule | None,
    head: RequestHead,
    verdict: PolicyVerdict | None = None,
) -> Permit | Denial:
    """Deny a request that the policy does not permit, or permit it in the mode `observe`."""
    if is_observe_mode(snapshot):
        return Permit(snapshot, route, rule, Reason.POLICY_DENY)
    problem = None if rule or verdict else of_special_path(head.path, "rule")
    return Denial(Reason.POLICY_DENY, snapshot, rule, verdict, problem)


def _evaluate_policy(
    snapshot: Snapshot, route: Route, head: RequestHead, now: Now
) -> Permit | Denial:
    """Decide about a WebSocket handshake, or about a request by a policy with expressions."""
    policy = snapshot.policy
    context = EvaluationContext(
        head,
        snapshot.routes,
        snapshot.lease,
        snapshot.epoch,
        policy.workload,
        now,
        parent=snapshot.parent_id(head),
    )
    verdict = policy.evaluate(context)
    reason = verdict.reason
    if reason is None:
        return Permit(snapshot, route, verdict.rule, None, verdict)
    if reason is not Reason.INTERNAL_ERROR and is_observe_mode(snapshot):
        return Permit(snapshot, route, verdict.rule, reason, verdict)
    if reason is Reason.POLICY_DENY and verdict.clause and verdict.clause.needs_lease_time:
        # Nothing is wrong with the request, so its client gets what it would get a moment later.
        reason = Reason.LEASE_EXPIRED
    is_unmatched = reason is Reason.POLICY_DENY and not (verdict.rule or verdict.clause)
    problem = of_special_path(head.path, "rule") if is_unmatched else None
    return Denial(reason, snapshot, verdict.rule, verdict, problem)


def is_observe_mode(snapshot: Snapshot) -> bool:
    """Return whether the epoch of the lease or the policy that it names has the mode `observe`."""
    lease, epoch, policy = snapshot.lease, snapshot.epoch, snapshot.policy
    if lease is None or epoch is None or lease.epoch_sha256 != epoch.sha256:
        return False
    if epoch.predicate.enforcement == "observe":
        return True
    return policy.observes and policy.sha256 == epoch.predicate.policy.sha256


def closed_reason(snapshot: Snapshot, now: Now) -> Reason | None:
    """Return why the gate is closed for all requests now, or None if it is open."""
    lease = snapshot.lease
    if snapshot.holds or lease is None:
        return snapshot.closed_reason
    if now.boot >= lease.deadline or now.wall >= lease.wall_deadline:
        return Reason.LEASE_EXPIRED
    return None


def is_closed_for_running(snapshot: Snapshot, now: Now) -> bool:
    """Return whether the gate is closed, except by a shutdown, which denies only new requests."""
    return closed_reason(_without_shutdown(snapshot), now) is not None


def _without_shutdown(snapshot: Snapshot) -> Snapshot:
    """Return the snapshot that applies to running exchanges, which may finish during a shutdown."""
    if not snapshot.holds:
        return snapshot
    holds = tuple(hold for hold in snapshot.holds if hold.reason is not Reason.DRAINING)
    return replace(snapshot, holds=holds)


def same_decisions(one: Snapshot, other: Snapshot) -> bool:
    """Return whether two snapshots differ at most in their leases and holds."""
    same = _same_rules(one, other) and one.partial_halts is other.partial_halts
    return same and is_observe_mode(one) == is_observe_mode(other)


def _same_rules(one: Snapshot, other: Snapshot) -> bool:
    if one is other:
        return True
    same = one.policy is other.policy and one.routes is other.routes
    return same and one.parent_required == other.parent_required


def recheck(snapshot: Snapshot, permit: Permit, head: RequestHead, now: Now) -> Reason | None:
    """Return why a running exchange must be cut, or None if it may continue.

    This is called before each relayed chunk. While policy and routes are the same objects as in the
    permit, only lease, holds and partial halts have to be checked.

    Args:
        snapshot: The current snapshot of the gate, not the one of the permit.
        permit: The permit of the exchange.
        head: The request head of the exchange.
        now: Both clocks, read for this call.
    """
    snapshot, before = _without_shutdown(snapshot), permit.snapshot
    if _same_rules(snapshot, before) and (permit.observed is None or is_observe_mode(snapshot)):
        closed, partial_halts = closed_reason(snapshot, now), snapshot.partial_halts
        if partial_halts is None or partial_halts is before.partial_halts or snapshot.holds:
            return closed
        # The halt takes precedence over an expired lease, which would permit the exchange to drain.
        halted = check_partial_halts(snapshot, partial_halts, permit.route, head, permit.runs)
        return halted.reason if isinstance(halted, Denial) else closed
    decision = decide(snapshot, head, now)
    match decision:
        case Permit(route=route) if route.upstream == permit.route.upstream:
            return None
        case Permit() | Exempt():
            return Reason.ROUTE_UNKNOWN
        case Denial(reason=reason):
            return reason


def drain_deadline(snapshot: Snapshot, permit: Permit, reason: Reason, now: Now) -> BootNs | None:
    """Return until when an exchange may continue after its lease expired, or None to cut it now.

    Only an expired lease permits draining. A hold, a halt, a new policy or new routes cut the
    exchange at once. A request that was forwarded in the mode `observe` has no rule that permits it
    to drain.

    Args:
        snapshot: The current snapshot of the gate.
        permit: The permit of the exchange. Its rule contains the duration, a profile the maximum.
        reason: The result of `recheck`.
        now: Both clocks, read for this call.

    Returns:
        Boot time, calculated from the deadline of the lease. So a process that was suspended does
        not start to drain when it wakes up.
    """
    rule, before = permit.rule, permit.snapshot
    if rule is None or reason is not Reason.LEASE_EXPIRED:
        return None
    if permit.observed is not None:
        return None
    if not _same_rules(snapshot, before):
        return None
    drain_ms = effective_limits.drain_ms(rule.drain_ms, before.profile, snapshot.profile)
    if not drain_ms:
        return None
    lease = snapshot.lease or before.lease
    assert lease is not None
    overdue_ns = max(now.boot - lease.deadline, (now.wall - lease.wall_deadline) * NS_PER_MS, 0)
    deadline = BootNs(now.boot - overdue_ns + drain_ms * NS_PER_MS)
    return deadline if now.boot < deadline else None


class Gate:
    """Holds the current snapshot: the one published by the follower, with the local holds.

    Local holds come from other parts of the process, such as the audit log and the shutdown.

    Args:
        changed: Called with the new snapshot after each change, so that running exchanges are
            checked at once instead of at their next chunk.
    """

    __slots__ = ("_changed", "_local", "_published", "snapshot")

    def __init__(self, changed: Callable[[Snapshot], None] | None = None) -> None:
        self.snapshot = CLOSED
        self._published = CLOSED
        self._local: dict[tuple[str, Reason], Hold] = {}
        self._changed = changed

    @property
    def local_holds(self) -> tuple[Hold, ...]:
        """The holds that parts of this process have placed, without those of the follower."""
        return tuple(self._local.values())

    def publish(self, snapshot: Snapshot) -> None:
        """Replace the snapshot of the follower. Local holds remain."""
        self._published = snapshot
        self._refresh()

    def place_hold(self, hold: Hold, owner: str = "") -> None:
        """Add a local hold, unless its owner has placed the same or a harder one for its reason.

        Args:
            hold: The hold.
            owner: The part of the process that places it, if several do so for the same reason. The
                gate stays closed until the last owner has lifted its hold.
        """
        placed = self._local.get((owner, hold.reason))
        if placed is None or (hold != placed and hold.kind >= placed.kind):
            self._local[owner, hold.reason] = hold
            self._refresh()

    def lift_hold(self, reason: Reason, owner: str = "") -> None:
        """Remove a passing hold. Other holds end only with the process or a clear."""
        hold = self._local.get((owner, reason))
        if hold is not None and hold.kind is HoldKind.PASSING:
            del self._local[owner, reason]
            self._refresh()

    def _refresh(self) -> None:
        self.snapshot = self._published.with_holds(*self._local.values())
        if self._changed is not None:
            self._changed(self.snapshot)
