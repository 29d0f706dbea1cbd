"""Finds observe mode, and what recent epochs have loosened and no later one has restored."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from sidecar.console.controls.statements import Statement, cannot_tell
from sidecar.console.governance.comparison import compare
from sidecar.console.governance.disclosure import shown_change
from sidecar.console.server.hidden import Hidden
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import NO_ENTRY
from sidecar.core.rules import enforcement
from sidecar.core.rules.enforcement import (
    ENFORCED,
    OBSERVED,
    PARTLY_OBSERVED,
    UNKNOWN,
    Enforcement,
    FindBlob,
)
from sidecar.core.wording import list_names
from sidecar.policy.diff.effect import LOOSENS
from sidecar.policy.diff.epoch_review import still_in_force
from sidecar.policy.diff.findings import UNREAD, Finding
from sidecar.policy.diff.plain_words import loosening_clause
from sidecar.policy.diff.rollout_variants import split_place

# `observe_mode` says what these mean now.
_MODE_FIELDS = (("epoch", "enforcement"), ("policy", "mode"))
# What teams sign in their daily work. Whatever else is looser gets the banner.
_PERMITS = (
    "rule ",
    "route ",
    "order",
    "rollout",
    "validations",
    "budgets: models",
    "budgets: tools",
    "budgets: tenants",
    "budgets: regions",
)
_SCOPES = ("services", "regions", "tenants", "instances", "life")
_DIGESTS = ("code", "image", "configuration")


@dataclass(frozen=True, slots=True)
class Modes:
    """Whether policies are enforced.

    Attributes:
        whole: The word for all services together.
        default: The word for each service that is not in `services`.
    """

    whole: Enforcement
    default: Enforcement
    services: Mapping[str, Enforcement]


NOT_KNOWN = Modes(UNKNOWN, UNKNOWN, {})


def modes_of(predicate: Predicate, find: FindBlob) -> Modes:
    """Return the words for one epoch."""
    whole, entries = (
        enforcement.of_epoch(predicate, find),
        enforcement.find_entries(predicate, find),
    )
    if entries is None:
        return Modes(whole, whole, {})
    default, scope = enforcement.of_entry(predicate, NO_ENTRY, find), predicate.scope.services
    words = {
        name: enforcement.of_entry(predicate, entries.get(name, NO_ENTRY), find)
        for name in scope or entries
    }
    return Modes(whole, default, {name: word for name, word in words.items() if word != default})


def with_sidecars(newest: Modes, behind: Collection[tuple[str, Modes]]) -> Modes:
    """Add the sidecars that serve under another epoch, each with its service and those words."""
    services, words = dict(newest.services), [newest.whole]
    for service, modes in behind:
        words.append(modes.services.get(service, modes.default))
        services[service] = enforcement.combine((services.get(service, newest.default), words[-1]))
    differing = {name: word for name, word in services.items() if word != newest.default}
    return Modes(enforcement.combine(words), newest.default, differing)


def observe_mode(modes: Modes) -> Iterator[Statement]:
    """Yield a statement unless all policies are known to be enforced."""
    if modes.whole == UNKNOWN:
        why = "the console has not read the epoch of a sidecar, or one of its files"
        yield cannot_tell("the policy is enforced", why)
    elif modes.whole == OBSERVED:
        text = "The policy is only observed, so sidecars forward the requests that it denies."
        yield Statement("weaker", text)
    elif modes.whole == PARTLY_OBSERVED:
        named = [name for name, word in sorted(modes.services.items()) if word != ENFORCED]
        whom = f" for {list_names(named)}" if named and modes.default == ENFORCED else ""
        text = f"Some sidecars only observe the policy{whom}, and forward requests that it denies."
        yield Statement("weaker", text)


def loosenings(chain: Sequence[Predicate], find: FindBlob, hidden: Hidden) -> list[Statement]:
    """Return what each epoch has loosened, if the newest is still looser there.

    Comparing only the last two epochs would let a renewal hide a dropped requirement.

    Args:
        chain: Successive epochs, the newest first.
        find: Returns their files.
        hidden: What the sentences must not contain.
    """
    found = []
    for new, old in pairwise(chain):
        for one in still_in_force(compare(old, new, find), old, chain[0], find):
            if (one.part, split_place(one.change.where)[1]) not in _MODE_FIELDS:
                shown = replace(one, change=shown_change(hidden, one.part, one.change))
                found.append(_statement(shown, (old.seq, new.seq), is_permit=_is_permit(one)))
    return found


def _is_permit(finding: Finding) -> bool:
    """Return whether a change permits further requests, as opposed to dropping a requirement."""
    where, after = split_place(finding.change.where)[1], finding.change.after
    if finding.part == "epoch":
        return where in _SCOPES or (where in _DIGESTS and after != "any")
    if where == "tools":
        return after != "none"
    return where.startswith(_PERMITS)


def _statement(finding: Finding, numbers: tuple[int, int], *, is_permit: bool) -> Statement:
    if finding.change.effect is LOOSENS:
        text = f"Epoch {numbers[1]} {loosening_clause(finding)}."
        return Statement("permits" if is_permit else "weaker", text, numbers)
    whom = f" for {list_names(finding.services)}" if finding.services else ""
    why = f"its change to {finding.change.where} can work in either direction"
    if finding.change.what == UNREAD:
        why = "one of the files cannot be read"
    return cannot_tell(f"epoch {numbers[1]} is looser{whom}", why, numbers)
