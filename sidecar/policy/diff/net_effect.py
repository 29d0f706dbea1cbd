"""Correct the effects of single changes by what the two files permit as a whole.

`differences.py` judges each step by itself. If a wide permit rule is replaced by two narrow ones,
two steps loosen, although the policy only restricts. A signer must not be told that it is looser.

Rules:

* A change loses the effect `loosens` only if no request can gain from it. If that is probable but
  not certain, the effect is `either`.
* A change gets the effect `loosens` if it opens a path that nothing matched before.
* A removed deny rule loosens if a new rule permits its requests. A removed permit rule does not
  tighten if another rule permits all of them.
* A policy that records less loosens, although it decides as before.
* The work is limited. Beyond the limit, the effects stay as they are.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

import msgspec
from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.request.source_body import ModelBody, ToolsBody
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import PolicyBody, RuleBody
from sidecar.core.rules.routes import RouteBody, RouteTableBody
from sidecar.policy.diff import clause_names, effect, recording
from sidecar.policy.diff.differences import BYTES, Change, compare, compare_variants
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect
from sidecar.policy.diff.overlap import OverlapIndex, covers
from sidecar.policy.diff.route_differences import compare_routes
from sidecar.policy.diff.wording import to_text

PAIRS_MAX = 100_000  # of a path and a rule, for one file

# `expression_texts.check_texts`, which needs the compiler that only the commands may load.
CheckTexts = Callable[[PolicyBody, PolicyBody], Iterable[Change]]


class _TooManyError(Exception):
    """`PAIRS_MAX` is reached."""


class _Search:
    """Finds overlapping rules, and counts the work."""

    def __init__(self) -> None:
        self._pairs = 0

    def overlapping(self, piece: RuleBody, rules: Sequence[RuleBody]) -> list[RuleBody]:
        """Return the rules that can match a request which `piece` matches, in their order."""
        index, found = OverlapIndex([(0, piece)]), []
        for rule in rules:
            self._pairs += len(rule.paths) + len(piece.paths)
            if self._pairs > PAIRS_MAX:
                raise _TooManyError
            if index.last_position(rule) == 0:
                found.append(rule)
        return found


def policy_changes(old: bytes, new: bytes, check_texts: CheckTexts | None = None) -> list[Change]:
    """Return the differences between two policies, with their effects on the whole.

    Raises:
        ProtocolError: the bytes are no policy.
    """
    before, after = (canonical.load(raw, PolicyBody, policy.MAX_BYTES) for raw in (old, new))
    changes = compare(before, after, partial(_variant_changes, _Search()), _loosest)
    if not changes and old != new:
        changes = [BYTES]
    return [*changes, *(() if check_texts is None else check_texts(before, after))]


def _loosest(effects: Iterable[Effect]) -> Effect:
    distinct = {*effects}
    return LOOSENS if LOOSENS in distinct else effect.combine(distinct)


def _variant_changes(search: _Search, old: PolicyBody, new: PolicyBody) -> list[Change]:
    before, after = old.rules, new.rules
    had, has = ({rule.name: rule for rule in rules} for rules in (before, after))
    changes = []
    for change in compare_variants(old, new):
        name = change.where.partition(": ")[0].removeprefix("rule ")
        net, texts = change.effect, (change.before, change.after)
        if change.where.startswith("rule "):
            with suppress(_TooManyError):
                net = _of_rule(change, (had.get(name), has.get(name)), (before, after), search)
        if change.where == "model":
            net = _of_model(net, old, new)
        if change.where == f"rule {name}":
            texts = _whole_text(had.get(name)), _whole_text(has.get(name))
        if change.where not in recording.FIELDS:
            changes.append(replace(change, effect=net, before=texts[0], after=texts[1]))
    return [*changes, *recording.recording_changes(old, new)]


def _of_model(alone: Effect, old: PolicyBody, new: PolicyBody) -> Effect:
    """Return the effect of beginning or ceasing to read the model of a request."""
    if recording.stops_reading_the_model(old, new):
        return LOOSENS
    if old.model is not UNSET or not isinstance(new.model, ModelBody):
        return alone
    # If no decision depended on the model, no request was denied because its model was unknown.
    # What the new policy does with the name has findings of its own.
    is_limited = old.budgets is not UNSET and old.budgets.models is not UNSET
    is_read = clause_names.MODEL in clause_names.deciding_names(old)
    return alone if is_limited or is_read or isinstance(old.tools, ToolsBody) else NONE


def _whole_text(rule: RuleBody | None) -> str:
    """Return the short text of a rule together with what that leaves out."""
    if rule is None:
        return ""
    checks = to_text(rule.validations)
    drain = f", in flight: {to_text(rule.in_flight)}" if effect.drain_ms(rule.in_flight) else ""
    return to_text(rule) + drain + (checks and f", validated by {checks}")


def _of_rule(
    change: Change,
    versions: tuple[RuleBody | None, RuleBody | None],
    lists: tuple[Sequence[RuleBody], Sequence[RuleBody]],
    search: _Search,
) -> Effect:
    (was, now), (before, after) = versions, lists
    if change.effect in (NONE, TIGHTENS):
        return change.effect if was is None else _of_losing(change, was, lists, search)
    if now is not None and now.action == "permit":
        found = {_of_permitting(one, now, before, after, search) for one in _pieces(now)}
        widens = was is None or change.where.endswith((": paths", ": methods", ": action"))
        if change.effect is EITHER:
            return LOOSENS if widens and None in found else EITHER
        # A rule that no longer denies also lets requests pass on to later rules.
        if was is not None and was.action == "deny":
            found |= {_of_not_denying(one, was, before, after, search) for one in _pieces(was)}
    elif was is not None and was.action == "deny" and change.effect is LOOSENS:
        found = {_of_not_denying(one, was, before, after, search) for one in _pieces(was)}
    else:
        return change.effect
    return LOOSENS if found & {LOOSENS, None} else EITHER if EITHER in found else NONE


def _of_losing(
    change: Change,
    was: RuleBody,
    lists: tuple[Sequence[RuleBody], Sequence[RuleBody]],
    search: _Search,
) -> Effect:
    """Return the effect of a step that looks harmless, although new rules take its requests."""
    (before, after), field = lists, change.where.partition(": ")[2]
    if was.action == "deny" and change.effect is NONE and field in ("", *effect.MATCHING):
        found = (_of_not_denying(one, was, before, after, search) for one in _pieces(was))
        return LOOSENS if LOOSENS in found else NONE
    if was.action == "permit" and not field:
        first_rules = ((one, search.overlapping(one, after)[:1]) for one in _pieces(was))
        if all(
            first and first[0].action == "permit" and _permits_all(first[0], piece)
            for piece, first in first_rules
        ):
            return NONE
    return change.effect


def _pieces(rule: RuleBody) -> Iterator[RuleBody]:
    singles: list[tuple[str, ...]] = [(one,) for one in rule.methods]
    for path in rule.paths:
        for methods in singles or [()]:
            yield msgspec.structs.replace(rule, paths=(path,), methods=methods)


def _of_permitting(
    piece: RuleBody,
    rule: RuleBody,
    before: Sequence[RuleBody],
    after: Sequence[RuleBody],
    search: _Search,
) -> Effect | None:
    """Return the effect of a part of a permit rule; None if no old rule permitted any of it."""
    ahead = search.overlapping(piece, after[: after.index(rule)])
    if any(one.action == "deny" and _denies_all(one, piece) for one in ahead):
        return NONE
    old = search.overlapping(piece, before)
    for at, one in enumerate(old):
        if one.action == "permit" and _permits_all(one, piece):
            gone = [earlier for earlier in old[:at] if earlier not in ahead]
            if not gone:
                return NONE
            # Another rule ahead may have taken over from those that are gone.
            return EITHER if any(other not in old[:at] for other in ahead) else LOOSENS
    return LOOSENS if any(one.action == "permit" for one in old) else None


def _of_not_denying(
    piece: RuleBody,
    rule: RuleBody,
    before: Sequence[RuleBody],
    after: Sequence[RuleBody],
    search: _Search,
) -> Effect:
    """Return the effect of no longer having a part of a deny rule."""
    ahead = search.overlapping(piece, before[: before.index(rule)])
    for one in search.overlapping(piece, after):
        if one.action == "deny" and _denies_all(one, piece):
            return NONE
        if one.action == "permit" and one not in ahead:
            return LOOSENS
    return NONE


def _matches_all(wide: RuleBody, piece: RuleBody) -> bool:
    return all(of(piece, wide) in (NONE, LOOSENS) for of in effect.MATCHING.values())


def _denies_all(deny: RuleBody, piece: RuleBody) -> bool:
    # A deny rule also matches requests without a verified caller, so lists of callers are compared
    # only between two deny rules.
    if piece.action == "permit" and deny.callers:
        return False
    return _matches_all(deny, msgspec.structs.replace(piece, action="deny"))


def _permits_all(wide: RuleBody, piece: RuleBody) -> bool:
    terms = (
        effect.of_validations(wide.validations, piece.validations),
        effect.of_in_flight(wide.in_flight, piece.in_flight),
        effect.of_handing_over(wide, piece),
    )
    return _matches_all(wide, piece) and effect.combine(terms) in (NONE, TIGHTENS)


def route_changes(old: bytes, new: bytes) -> list[Change]:
    """Return the differences between two route tables, with their effects on the whole.

    Raises:
        ProtocolError: the bytes are no route table.
    """
    before, after = (
        canonical.load(raw, RouteTableBody, routes.MAX_BYTES).routes for raw in (old, new)
    )
    search, changes = _Search(), []
    for change in compare_routes(old, new):
        kind, _, name = change.where.partition(" ")
        net = change.effect
        if kind == "upstream" and change.what != "changed":
            net = NONE  # the routes that use it have the effect
        elif kind == "route" and ": " not in name:
            with suppress(_TooManyError):
                net = _of_route(name, before, after, search)
        changes.append(replace(change, effect=net))
    return changes


def _of_route(
    name: str, before: Sequence[RouteBody], after: Sequence[RouteBody], search: _Search
) -> Effect:
    was, now = (next((one for one in all_ if one.name == name), None) for all_ in (before, after))
    if now is not None:
        old = [_as_rule(one) for one in before]
        if any(not search.overlapping(piece, old) for piece in _pieces(_as_rule(now))):
            return LOOSENS
        if was is None or was.upstream != now.upstream or not covers(was.paths, now.paths):
            return EITHER
    assert was is not None  # a route that differs is in one of the tables
    ahead = {*before[: before.index(was)]}
    heirs = [_as_rule(one) for one in after if one.name != name and one not in ahead]
    return EITHER if search.overlapping(_as_rule(was), heirs) else TIGHTENS


def _as_rule(route: RouteBody) -> RuleBody:
    return RuleBody(
        name=route.name, action="permit", methods=(), paths=route.paths, headers=(), in_flight="cut"
    )
