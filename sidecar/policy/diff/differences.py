"""List the differences between two policies, each with its effect on decisions.

Rules:

* Rules correspond if they have the same name. The old policy becomes the new one in four steps:
  rules are removed, changed, reordered and added. `effect.py` determines the effect of each step by
  itself, so the effect of all steps together is certain.
* `directions.py` has the effect of the other fields. Expressions are equal if their signed code is,
  whatever their text.
* With a rollout, each pair of policies that some pod has before and after is compared in full.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial

from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.request.source_body import ModelBody, ToolsBody
from sidecar.core.rules.clauses import or_empty
from sidecar.core.rules.policy import MAX_BYTES
from sidecar.core.rules.policy_body import (
    BudgetsBody,
    PolicyBody,
    RolloutBody,
    RuleBody,
)
from sidecar.policy.diff import clause_names, directions, effect, rollout_variants
from sidecar.policy.diff.directions import Direction
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect, code_of, drain_ms
from sidecar.policy.diff.overlap import OverlapIndex, RulePairs
from sidecar.policy.diff.wording import difference_to_text, to_text

SWAPPED_PAIRS_MAX = 100_000  # reversing the order of 448 rules swaps more

# They change no decision. `recording.py` judges what they mean for the evidence.
_RECORDING = dict.fromkeys(("annotations", "audit"), directions.neutral)


@dataclass(frozen=True, slots=True)
class Change:
    """One difference.

    Attributes:
        where: The part that differs, such as `rule deny-lora: paths`.
        what: added, removed, changed or moved.
        before: The old value as short text, of a list only the items that differ; empty: absent.
        after: The new value, in the same form.
        effect: The effect on decisions.
    """

    where: str
    what: str
    before: str
    after: str
    effect: Effect


# Reported if the bytes differ although no field does, so that different policies never look equal.
BYTES = Change("bytes", "changed", "", "", Effect.EITHER)


def compare_bytes(old: bytes, new: bytes) -> list[Change]:
    """Return all differences between two policies as they are signed.

    Raises:
        ProtocolError: the bytes are no policy.
    """
    if old == new:
        return []
    before, after = (canonical.load(raw, PolicyBody, MAX_BYTES) for raw in (old, new))
    return compare(before, after) or [BYTES]


def compare(
    old: PolicyBody,
    new: PolicyBody,
    of_variants: Callable[[PolicyBody, PolicyBody], Sequence[Change]] | None = None,
    together: Callable[[Iterable[Effect]], Effect] = effect.combine,
) -> list[Change]:
    """Return all differences: those for the pods within the rollout first, then for the others.

    Args:
        old: The policy before.
        new: The policy after.
        of_variants: Compares two policies without rollouts, instead of `compare_variants`.
        together: Returns the effect of a rollout from those of the differences that it brings.
    """
    main: list[Change] = []
    others: list[Change] = []
    moving: list[Effect] = []
    for move in rollout_variants.moves(old, new):
        changes = (of_variants or compare_variants)(move.old, move.new)
        placed = [replace(one, where=move.place(one.where)) for one in changes]
        (others if move.pods else main).extend(placed)
        stays = move.pods == rollout_variants.OTHERS and old.rollout and new.rollout
        moving += [one.effect for one in changes if move.pods and not stays]
    return [*main, *_rollout(old, new, together(moving)), *others]


def compare_variants(old: PolicyBody, new: PolicyBody) -> list[Change]:
    """Return the differences between two policies without rollouts, those of the rules first."""
    return [
        *_rules(old.rules, new.rules),
        *field_changes("", old, new, _RECORDING),
        *_declarations(old, new),
        *_variables(old, new),
        *field_changes("budgets: ", _budgets(old), _budgets(new)),
    ]


def _rules(old: Sequence[RuleBody], new: Sequence[RuleBody]) -> Iterator[Change]:
    old_rules = {rule.name: rule for rule in old}
    new_rules = {rule.name: rule for rule in new}
    permits = _Permits(enumerate(old))
    for index, rule in enumerate(old):
        if rule.name not in new_rules:
            adding = permits.of_adding(rule, index)
            yield Change(f"rule {rule.name}", "removed", to_text(rule), "", effect.inverse(adding))
    kept = [rule.name for rule in old if rule.name in new_rules]
    permits = _Permits(
        (index, rules[name]) for index, name in enumerate(kept) for rules in (old_rules, new_rules)
    )
    for index, name in enumerate(kept):
        if old_rules[name] != new_rules[name]:
            yield from _rule(old_rules[name], new_rules[name], permits, index)
    yield from _moved(kept, [rule.name for rule in new if rule.name in old_rules], new_rules)
    permits = _Permits(enumerate(new))
    for index, rule in enumerate(new):
        if rule.name not in old_rules:
            adding = permits.of_adding(rule, index)
            yield Change(f"rule {rule.name}", "added", "", to_text(rule), adding)


class _Permits:
    """The permit rules of a list, by position. They are indexed when they are first needed."""

    def __init__(self, rules: Iterable[tuple[int, RuleBody]]) -> None:
        self._rules = [(at, rule) for at, rule in rules if rule.action == "permit"]
        self._longest_ms = max((drain_ms(rule.in_flight) for _, rule in self._rules), default=0)

    @cached_property
    def _index(self) -> OverlapIndex:
        return OverlapIndex(self._rules)

    @cached_property
    def _draining(self) -> OverlapIndex:
        return OverlapIndex((at, rule) for at, rule in self._rules if drain_ms(rule.in_flight))

    @cached_property
    def _by_terms(self) -> list[tuple[RuleBody, OverlapIndex]]:
        """The rules in groups by `runs` and by having a timeout, each with its most lenient one."""
        groups: dict[object, list[tuple[int, RuleBody]]] = {}
        for at, rule in self._rules:
            groups.setdefault((rule.runs, rule.stream_timeout_ms is UNSET), []).append((at, rule))
        return [
            (max(group, key=lambda one: one[1].stream_timeout_ms or 0)[1], OverlapIndex(group))
            for group in groups.values()
        ]

    def contest(self, rule: RuleBody, position: int) -> bool:
        """Return whether a permit rule after this position can overlap with a rule."""
        return self._index.last_position(rule) > position

    def can_drain_longer(self, rule: RuleBody, position: int) -> bool:
        """Return whether a later rule can let the requests of a permit rule run for longer."""
        is_shorter = rule.action == "permit" and drain_ms(rule.in_flight) < self._longest_ms
        return is_shorter and self._draining.last_position(rule) > position

    def can_be_more_lenient(self, rule: RuleBody, position: int) -> bool:
        """Return whether a later rule can have better terms for the requests of a permit rule."""
        if self.can_drain_longer(rule, position):
            return True
        return rule.action == "permit" and any(
            effect.of_handing_over(other, rule) in (TIGHTENS, EITHER)
            and index.last_position(rule) > position
            for other, index in self._by_terms
        )

    def of_adding(self, rule: RuleBody, position: int) -> Effect:
        """Return the effect of adding a rule at a position."""
        if self.can_be_more_lenient(rule, position):
            return EITHER
        return effect.of_adding(rule, is_contested=self.contest(rule, position))


def _rule(old: RuleBody, new: RuleBody, permits: _Permits, position: int) -> Iterator[Change]:
    was_contested, is_contested = permits.contest(old, position), permits.contest(new, position)
    effects: dict[str, Direction] = {"action": directions.cannot_tell}
    is_shadowing = any(permits.can_be_more_lenient(rule, position) for rule in (old, new))
    for field in effect.MATCHING:
        matching = effect.of_matching(field, old, new, is_contested=was_contested or is_contested)
        is_open = is_shadowing and matching is not NONE
        effects[field] = partial(_always, EITHER if is_open else matching)
    changes = field_changes(f"rule {old.name}: ", old, new, effects)
    if old.action == new.action:
        yield from changes
        return
    # With the other action each field has another meaning, so the effect is that of removing the
    # old rule and adding a new one.
    removing = effect.inverse(effect.of_adding(old, is_contested=was_contested))
    total = effect.combine((removing, effect.of_adding(new, is_contested=is_contested)))
    if is_shadowing and any(getattr(old, one) != getattr(new, one) for one in effect.MATCHING):
        total = EITHER
    yield from (replace(change, effect=total) for change in changes)


def _swapped_pairs(before: Sequence[str], after: Sequence[str]) -> list[tuple[int, int]] | None:
    """Return the old positions of the pairs whose order differs; None if there are too many."""
    position = {name: index for index, name in enumerate(before)}
    seen: list[int] = []
    pairs: list[tuple[int, int]] = []
    for one in (position[name] for name in after):
        at = bisect_left(seen, one)
        pairs += [(one, two) for two in seen[at:]]
        if len(pairs) > SWAPPED_PAIRS_MAX:
            return None
        seen.insert(at, one)
    return sorted(pairs)


def _moved(
    before: Sequence[str], after: Sequence[str], rules: Mapping[str, RuleBody]
) -> Iterator[Change]:
    pairs = _swapped_pairs(before, after)
    if pairs is None:
        what = f"more than {SWAPPED_PAIRS_MAX:,} pairs of rules, too many to compare"
        yield Change("order", "moved", what, "", EITHER)
        return
    compared, changes = RulePairs(), []
    for first, second in pairs:
        one, two = before[first], before[second]
        swapping = effect.of_order(rules[one], rules[two], compared)
        if compared.is_exhausted:
            what = f"{len(pairs):,} pairs of rules, with too many paths to compare"
            yield Change("order", "moved", what, "", EITHER)
            return
        if swapping is not NONE:
            orders = f"{one} before {two}", f"{two} before {one}"
            before_ms, after_ms = drain_ms(rules[one].in_flight), drain_ms(rules[two].in_flight)
            if before_ms != after_ms and rules[one].action == rules[two].action:
                outlive = f"running requests may outlive the lease by {after_ms} ms"
                orders = orders[0], f"{orders[1]}: {outlive}, not {before_ms} ms"
            changes.append(Change("order", "moved", *orders, swapping))
    yield from changes
    if harmless := len(pairs) - len(changes):
        what = f"{harmless} pairs of rules whose order changes no decision"
        yield Change("order", "moved", what, "", NONE)


def _declarations(old: PolicyBody, new: PolicyBody) -> Iterator[Change]:
    """Yield the differences in where the policies find models and tools.

    A source or a spelling can make one request unknown and another one known, so its effect is
    `either`. Models and tools have one reader of bodies, so each can also affect the other.
    """
    if (old.model, old.tools) == (new.model, new.tools):
        return
    names = clause_names.deciding_names(old) | clause_names.deciding_names(new)
    reads_model = any(isinstance(one.model, ModelBody) for one in (old, new))
    reads_tools = any(isinstance(one.tools, ToolsBody) for one in (old, new))
    is_shared = reads_model and reads_tools
    if isinstance(old.model, ModelBody) and isinstance(new.model, ModelBody):
        yield from field_changes("model: ", old.model, new.model)
    elif old.model != new.model:
        is_open = is_shared or clause_names.MODEL in names
        changing = EITHER if is_open else _of_none(old.model, new.model)
        yield change_of("model", old.model, new.model, changing)
    if isinstance(old.tools, ToolsBody) and isinstance(new.tools, ToolsBody):
        yield from field_changes("tools: ", old.tools, new.tools)
    elif old.tools != new.tools:
        changing = _of_none(old.tools, new.tools)
        if changing is EITHER:  # without the key, the halt of any tool denies all requests
            changing = LOOSENS if old.tools is UNSET else TIGHTENS
        is_open = is_shared or not names.isdisjoint(clause_names.CALL_NAMES)
        yield change_of("tools", old.tools, new.tools, EITHER if is_open else changing)


def _of_none(old: object, new: object) -> Effect:
    """Return the effect of `none`, with which no halt of a model or tool concerns a service."""
    return LOOSENS if new == "none" else TIGHTENS if old == "none" else EITHER


def _variables(old: PolicyBody, new: PolicyBody) -> Iterator[Change]:
    old_variables = {one.name: one.expression for one in or_empty(old.variables)}
    new_variables = {one.name: one.expression for one in or_empty(new.variables)}
    for name in {**old_variables, **new_variables}:
        before, after = old_variables.get(name, UNSET), new_variables.get(name, UNSET)
        if before == after:
            continue
        is_same = code_of(before) == code_of(after)
        # If a variable is added or removed, the expressions that use it differ too, and their
        # changes have the effect.
        changing = NONE if is_same or before is UNSET or after is UNSET else EITHER
        yield change_of(f"variable {name}", before, after, changing)


def _rollout(old: PolicyBody, new: PolicyBody, moving: Effect) -> Iterator[Change]:
    """Yield the change of the rollout itself; `moving` is the effect for the pods that it moves."""
    before, after = old.rollout, new.rollout
    if isinstance(before, RolloutBody) and isinstance(after, RolloutBody):
        if before.percent != after.percent:
            shares = f"{before.percent}% of pods", f"{after.percent}% of pods"
            yield Change("rollout", "changed", *shares, moving)
    elif isinstance(after, RolloutBody):
        verb = "keep" if after.otherwise == old else "get another policy, named"
        share = f"{after.percent}% of pods; the others {verb} {after.otherwise.name}"
        yield Change("rollout", "added", "", share, moving)
    elif isinstance(before, RolloutBody):
        share = f"{before.percent}% of pods; the others had {before.otherwise.name}"
        yield Change("rollout", "removed", share, "", moving)


def field_changes(
    where: str, old: object, new: object, judged: Mapping[str, Direction] | None = None
) -> Iterator[Change]:
    """Yield the fields that differ between two objects; see `directions.changed_fields`."""
    for one in directions.changed_fields(old, new, judged):
        yield change_of(f"{where}{one.path}", one.before, one.after, one.effect)


def change_of(where: str, before: object, after: object, changing: Effect) -> Change:
    """Return the change from one value to another, of which either may be absent."""
    what = "added" if before is UNSET else "removed" if after is UNSET else "changed"
    return Change(where, what, *difference_to_text(before, after), changing)


def _budgets(policy: PolicyBody) -> BudgetsBody:
    return policy.budgets if isinstance(policy.budgets, BudgetsBody) else BudgetsBody()


def _always(result: Effect, *_: object) -> Effect:
    return result
