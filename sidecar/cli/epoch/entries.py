"""The option `--for`, and the next epoch if it changes or removes the entries of services."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

import click
from msgspec import UNSET

from sidecar.authority.signing import epoch_plan
from sidecar.authority.signing.epoch_plan import DENY_ALL_PLAN, EpochPlan
from sidecar.cli.options.digest_options import RUNTIME_OPTIONS, merge_runtime
from sidecar.core.objects.epoch import Runtime
from sidecar.core.objects.services import NO_ENTRY
from sidecar.core.rules.epoch_removals import ALL_ENTRIES, ENTRY, service_route
from sidecar.runtime.sync.peer_failures import CeremonyError

_NOT_FOR_ONE_SERVICE = (
    "life_ms",
    "activation",
    "services",
    "regions",
    "instances",
    "tenants",
    "enforcement",
    "max_unacked_ms",
    "max_diverged",
    "max_checkpoint_age_ms",
    "max_audit_unacked_ms",
)


def check_options(given: Collection[str]) -> None:
    """Check that no option beside --for would change all services.

    Raises:
        click.UsageError: it names the option.
    """
    for parameter in click.get_current_context().command.params:
        if parameter.name in given and parameter.name in _NOT_FOR_ONE_SERVICE:
            advice = "use it in a command of its own, with --keep and without --for"
            if parameter.name == "enforcement":
                advice = "for one service, put `mode: observe` into its policy"
            raise click.UsageError(
                f"{parameter.opts[0]} applies to all services, but --for changes only the named "
                f"ones; {advice}"
            )


@dataclass(frozen=True, slots=True)
class EntryChange:
    """What the command line says about an entry.

    Attributes:
        given: Names of the parameters that the command line gives.
        policy: The policy, or None to keep it.
        routes: The route table, likewise.
        profile: The profile; None is the built-in one, if the option was given.
        runtime: The digests that the options require.
    """

    given: Collection[str]
    policy: bytes | None
    routes: bytes | None
    profile: bytes | None
    runtime: Runtime


def set_entry(plan: EpochPlan, service: str, change: EntryChange) -> EpochPlan:
    """Return a plan in which one service has these settings, and keeps its other ones.

    Raises:
        CeremonyError: the entry would have no effect, or the service would have no routes.
    """
    if plan.services and service not in plan.services:
        scope = " ".join(f"--service {name}" for name in (*plan.services, service))
        raise CeremonyError(
            f"the scope of the epoch does not include service {service}, so its entry would have "
            f"no effect; first add the service: epochgate epoch issue --keep {scope}"
        )
    fields: dict[str, object] = {}
    if change.policy is not None:
        fields["policy"] = epoch_plan.policy_ref(change.policy)
    if change.routes is not None:
        fields["routes"] = epoch_plan.routes_ref(change.routes)
    if "profile" in change.given:
        fields["profile"] = epoch_plan.profile_ref(change.profile)
    if not RUNTIME_OPTIONS.isdisjoint(change.given):
        own = plan.entries.by_service.get(service, NO_ENTRY).runtime
        before = plan.runtime if own is UNSET else own
        fields["runtime"] = merge_runtime(change.runtime, change.given, before)
    if not fields:
        return plan
    entries = plan.entries.changed(service, change.policy, change.routes, change.profile, **fields)
    plan = replace(plan, entries=entries)
    if plan.routes_of(service) == DENY_ALL_PLAN.routes:
        raise CeremonyError(
            f"the domain has no default route table that service {service} could use; add "
            "--routes FILE"
        )
    return plan


def remove_entries(plan: EpochPlan, for_services: Sequence[str]) -> EpochPlan:
    """Return a plan without the entries that its `removes` lists.

    With --for, `route:NAME` means the route of these services.
    """
    names = [name.removeprefix(ENTRY) for name in plan.removes if name.startswith(ENTRY)]
    entries = epoch_plan.NO_ENTRIES if ALL_ENTRIES in plan.removes else plan.entries.without(*names)
    removes = []
    for name in plan.removes:
        kind, _, route = name.partition(":")
        is_own_route = bool(for_services) and kind == "route" and "/" not in route
        removes += [service_route(one, route) for one in for_services] if is_own_route else [name]
    return replace(plan, entries=entries, removes=tuple(removes))
