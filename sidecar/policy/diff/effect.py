"""Determine how a change of rules affects decisions: it loosens, tightens, either or neither.

Rules:

* `loosens` guarantees that every permitted request stays permitted, and `tightens` that every
  denied request stays denied. If neither is certain, the effect is `either`.
* A permit rule with conditions or validations can also deny a request: a condition can fail, and a
  validation can be false. Such a rule can deny a request that a later rule would permit.
* A deny rule has no effect on requests that no later rule permits, because they are denied anyway.
* The first matching rule also says how long a running request may outlive the lease. A change that
  hands requests to a rule with a longer `inFlight` loosens. The same holds for `streamTimeout`, and
  for `runs`, which decides whether halts and budgets of models and tools apply.
"""

from collections.abc import Iterable
from enum import Enum

from msgspec import UNSET, UnsetType

from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.policy_body import DrainBody, ExpressionBody, RuleBody, Runs, ValidationBody
from sidecar.core.rules.rule import names_websocket
from sidecar.policy.diff.overlap import RulePairs, covers


class Effect(Enum):
    """The effect of a change on decisions."""

    NONE = "none"
    LOOSENS = "loosens"
    TIGHTENS = "tightens"
    EITHER = "either"


NONE, LOOSENS, TIGHTENS, EITHER = Effect
_INVERSE = {NONE: NONE, LOOSENS: TIGHTENS, TIGHTENS: LOOSENS, EITHER: EITHER}


def combine(effects: Iterable[Effect]) -> Effect:
    """Return the effect of several changes together."""
    distinct = {*effects} - {NONE}
    if not distinct:
        return NONE
    return distinct.pop() if len(distinct) == 1 else EITHER


def inverse(effect: Effect) -> Effect:
    """Return the effect of the reverse change."""
    return _INVERSE[effect]


def of_adding(rule: RuleBody, *, is_contested: bool) -> Effect:
    """Return the effect of adding a rule. It is contested if a later permit rule can overlap."""
    if rule.action == "deny":
        return TIGHTENS if is_contested else NONE
    return EITHER if _can_deny(rule) and is_contested else LOOSENS


def of_order(first: RuleBody, second: RuleBody, pairs: RulePairs) -> Effect:
    """Return the effect of swapping two rules, of which `first` was the earlier one."""
    if first.action != second.action:
        swapping = LOOSENS if first.action == "deny" else TIGHTENS
    elif first.action == "permit" and (_can_deny(first) or _can_deny(second)):
        swapping = EITHER
    elif first.action == "permit":
        swapping = combine(
            (of_in_flight(first.in_flight, second.in_flight), of_handing_over(first, second))
        )
    else:
        return NONE
    return swapping if swapping is not NONE and pairs.can_overlap(first, second) else NONE


def of_matching(field: str, old: RuleBody, new: RuleBody, *, is_contested: bool) -> Effect:
    """Return the effect of changing which requests a rule matches.

    Args:
        field: The field that changes, a key of `MATCHING`.
        old: The rule before the change.
        new: The rule after the change, with the same action.
        is_contested: Whether a later permit rule can overlap with the old or the new rule.
    """
    matching = MATCHING[field](old, new)
    if old.action == "deny":
        return inverse(matching) if is_contested else NONE
    can_deny = _can_deny(old) or _can_deny(new)
    return EITHER if matching is not NONE and can_deny and is_contested else matching


def of_validations(
    old: tuple[ValidationBody, ...] | UnsetType, new: tuple[ValidationBody, ...] | UnsetType
) -> Effect:
    """Return the effect of changing validations; more of them tighten, as all must be true."""
    before = {code_of(one.expression) for one in or_empty(old)}
    after = {code_of(one.expression) for one in or_empty(new)}
    return of_size(before >= after, before <= after)


def of_in_flight(old: DrainBody | str, new: DrainBody | str) -> Effect:
    """Return the effect of changing how long running requests may continue."""
    return of_most(drain_ms(old), drain_ms(new))


def of_handing_over(old: RuleBody, new: RuleBody) -> Effect:
    """Return the effect of `runs` and `streamTimeout` if another permit rule takes a request."""
    timeouts = old.stream_timeout_ms, new.stream_timeout_ms
    return combine((of_runs(old.runs, new.runs), of_stream_timeout(*timeouts)))


def of_runs(old: Runs | UnsetType, new: Runs | UnsetType) -> Effect:
    """Return the effect of changing what a rule says that its requests run.

    Stored output passes a budget of models, but is denied during the halt of any model.
    """
    if old == new:
        return NONE
    return LOOSENS if new == "nothing" else TIGHTENS if old == "nothing" else EITHER


def of_stream_timeout(old: int | UnsetType, new: int | UnsetType) -> Effect:
    """Return the effect of a rule's limit for pauses. Without it, the configuration has one."""
    if old is UNSET or new is UNSET:
        return NONE if old is new else EITHER
    return of_most(old, new)


def of_most(old: float, new: float) -> Effect:
    """Return the effect of changing an upper limit."""
    return NONE if old == new else LOOSENS if new > old else TIGHTENS


def code_of(expression: ExpressionBody | UnsetType) -> str:
    """Return the signed code of an expression, which decides, as a key for comparisons."""
    return "" if expression is UNSET else str(expression.code)


def of_size(wider: bool, narrower: bool) -> Effect:  # noqa: FBT001
    """Return the effect of changing a set of permitted requests.

    Args:
        wider: Whether the new set contains the old one.
        narrower: Whether the old set contains the new one.
    """
    if wider and narrower:
        return NONE
    return LOOSENS if wider else TIGHTENS if narrower else EITHER


def _methods(old: RuleBody, new: RuleBody) -> Effect:
    # A rule without methods matches every method.
    before, after = {*old.methods}, {*new.methods}
    return of_size(
        not after or (bool(before) and before <= after),
        not before or (bool(after) and after <= before),
    )


def _paths(old: RuleBody, new: RuleBody) -> Effect:
    return of_size(covers(new.paths, old.paths), covers(old.paths, new.paths))


def _headers(old: RuleBody, new: RuleBody) -> Effect:
    if old.action == "permit" and names_websocket(old) != names_websocket(new):
        return EITHER  # one of the two permits WebSocket connections, and the other more requests
    return of_size({*old.headers} >= {*new.headers}, {*old.headers} <= {*new.headers})


def _callers(old: RuleBody, new: RuleBody) -> Effect:
    # A rule without callers matches every request.
    before, after = {*or_empty(old.callers)}, {*or_empty(new.callers)}
    return of_size(
        not after or (bool(before) and before <= after),
        not before or (bool(after) and after <= before),
    )


def _conditions(old: RuleBody, new: RuleBody) -> Effect:
    before = [code_of(one.expression) for one in or_empty(old.conditions)]
    after = [code_of(one.expression) for one in or_empty(new.conditions)]
    if before == after:
        return NONE
    # In a deny rule, the order counts: a condition that fails denies the request, unless an earlier
    # condition is false.
    wider, narrower = before[: len(after)] == after, after[: len(before)] == before
    if old.action == "permit":
        wider, narrower = {*before} >= {*after}, {*before} <= {*after}
    return EITHER if wider is narrower else LOOSENS if wider else TIGHTENS


MATCHING = {
    "methods": _methods,
    "paths": _paths,
    "headers": _headers,
    "callers": _callers,
    "conditions": _conditions,
}


def _can_deny(rule: RuleBody) -> bool:
    return bool(or_empty(rule.conditions) or or_empty(rule.validations))


def drain_ms(in_flight: DrainBody | str) -> int:
    """Return how long running requests may outlive the lease."""
    return in_flight.drain_ms if isinstance(in_flight, DrainBody) else 0
