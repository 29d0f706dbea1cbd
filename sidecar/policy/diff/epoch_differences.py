"""Compare two epochs: the default, and each service whose entry differs.

Fields are compared as `epochgate epoch issue` does before it signs, and policies as
`epochgate policy diff` does.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from sidecar.authority.signing import epoch_diff
from sidecar.authority.signing.epoch_plan import NO_ENTRIES, EpochPlan, LostBlobError
from sidecar.authority.signing.service_entries import changed_services
from sidecar.policy.diff import effect
from sidecar.policy.diff.differences import Change, compare_bytes
from sidecar.policy.diff.effect import EITHER, LOOSENS, TIGHTENS, Effect
from sidecar.policy.diff.route_differences import compare_routes


@dataclass(frozen=True, slots=True)
class Section:
    """The differences for some services.

    Attributes:
        services: The services; empty for the default and the fields that all services share.
        changes: The differences, each with the part that has it: epoch, policy or routes.
    """

    services: tuple[str, ...]
    changes: Sequence[tuple[str, Change]]

    @property
    def effect(self) -> Effect:
        """The effect of all differences together."""
        return effect.combine(change.effect for _, change in self.changes)


def compare_epochs(before: EpochPlan, after: EpochPlan, service: str = "") -> list[Section]:
    """Return the sections that have differences; with `service`, only what applies to it.

    Raises:
        ProtocolError: a policy, route table or profile is invalid.
    """
    if service:
        sections = [Section((service,), _of_service(before, after, service, shared=True))]
    else:
        defaults = (replace(plan, entries=NO_ENTRIES) for plan in (before, after))
        sections = [Section((), [*_changes(*defaults)]), *_of_entries(before, after)]
    return [section for section in sections if section.changes]


def _of_entries(before: EpochPlan, after: EpochPlan) -> Iterator[Section]:
    # Hundreds of services often get the same files, which are compared and listed only once.
    groups: dict[str, list[str]] = {}
    for service in changed_services(before, after):
        entries = [plan.entries.by_service.get(service) for plan in (before, after)]
        groups.setdefault(repr(entries), []).append(service)
    for names in groups.values():
        yield Section(tuple(names), _of_service(before, after, names[0], shared=False))


def _of_service(
    before: EpochPlan, after: EpochPlan, service: str, *, shared: bool
) -> list[tuple[str, Change]]:
    try:
        old, new = before.for_service(service), after.for_service(service)
    except LostBlobError:
        return [("epoch", Change("entry", "changed", "", "no peer has one of its files", EITHER))]
    if not shared:
        new = replace(
            old, policy=new.policy, routes=new.routes, profile=new.profile, runtime=new.runtime
        )
    had, has = (service in plan.entries.by_service for plan in (before, after))
    entry = Change("entry", "added" if has else "removed", "", "", Effect.NONE)
    return [*([("epoch", entry)] if had != has else []), *_changes(old, new)]


def _changes(old: EpochPlan, new: EpochPlan) -> Iterator[tuple[str, Change]]:
    tighter = {change.name for change in epoch_diff.compare_plans(new, old) if change.looser}
    for field in epoch_diff.compare_plans(old, new):
        if field.name == "policy":
            yield from (("policy", one) for one in compare_bytes(old.policy, new.policy))
        elif field.name == "routes":
            yield from (("routes", one) for one in compare_routes(old.routes, new.routes))
        else:
            # A change tightens if its reverse loosens. Of any other change nothing is certain.
            is_certain = field.looser != (field.name in tighter)
            found = (LOOSENS if field.looser else TIGHTENS) if is_certain else EITHER
            what = "removed" if field.after is None else "changed" if field.before else "added"
            yield "epoch", Change(field.name, what, field.before or "", field.after or "", found)
