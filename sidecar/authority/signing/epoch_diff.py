"""Turn an epoch back into a plan, and list the differences between two plans.

Rules:

* `plan_from_epoch` and `compare_plans` know every field of `EpochPlan`, which tests verify. A field
  that one of them missed would be lost, or would differ without notice.
* Nothing is judged here. `policy/diff/epoch_review.py` decides which changes are looser.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

import msgspec

from sidecar.authority.signing.epoch_plan import (
    NO_ENTRIES,
    EpochPlan,
    LostBlobError,
    ServiceEntries,
)
from sidecar.authority.signing.service_entries import changed_services
from sidecar.core import canonical
from sidecar.core.objects.epoch import Predicate
from sidecar.core.objects.services import Entry
from sidecar.core.rules import policy, profile, routes
from sidecar.core.rules.profile import BASELINE
from sidecar.runtime.config import units

SHORT = 16  # digits of a digest that are shown


@dataclass(frozen=True, slots=True)
class Change:
    """One difference between two plans.

    Attributes:
        name: Name of the field, for people.
        before: Old value; None if there was none.
        after: New value; None if the value is removed.
        looser: Whether the review of the epoch has found that the change is looser.
    """

    name: str
    before: str | None
    after: str | None
    looser: bool = False


def plan_from_epoch(
    predicate: Predicate,
    policy_raw: bytes,
    routes_raw: bytes,
    profile_raw: bytes | None = None,
    entries: ServiceEntries = NO_ENTRIES,
) -> EpochPlan:
    """Return a plan with the content of an epoch, valid for the same time from now.

    Args:
        predicate: The signed fields of the epoch.
        policy_raw: The policy bundle of the epoch.
        routes_raw: The route table of the epoch.
        profile_raw: The profile of the epoch; None for the built-in one.
        entries: The entries of the epoch.
    """
    return EpochPlan(
        policy=policy_raw,
        routes=routes_raw,
        profile=profile_raw,
        life_ms=predicate.not_after - predicate.issued_at,
        activation=predicate.activation.mode,
        services=predicate.scope.services,
        regions=predicate.scope.regions,
        tenants=predicate.scope.tenants,
        enforcement=predicate.enforcement,
        runtime=predicate.runtime,
        instances=predicate.scope.instances,
        max_unacked_ms=predicate.telemetry.max_unacked_ms,
        max_diverged=predicate.telemetry.max_diverged,
        max_checkpoint_age_ms=predicate.audit.max_checkpoint_age_ms,
        max_audit_unacked_ms=predicate.audit.max_unacked_ms,
        entries=entries,
    )


def compare_plans(before: EpochPlan, after: EpochPlan) -> list[Change]:
    """Return all differences except the reason. Removed names come last.

    Raises:
        ProtocolError: a policy, route table or profile is invalid.
    """
    return [
        *_field_changes(before, after),
        *(
            change
            for service in changed_services(before, after)
            for change in _entry_changes(service, before, after)
        ),
        *(Change("takes away", name, after=None) for name in after.removes),
    ]


def _entry_changes(service: str, before: EpochPlan, after: EpochPlan) -> Iterator[Change]:
    had, has = (_show_entry(plan.entries.by_service.get(service)) for plan in (before, after))
    if had != has:
        yield Change(f"{service}: own settings", had, has)
    try:
        old, new = before.for_service(service), after.for_service(service)
    except LostBlobError:
        yield Change(f"{service}: entry", "not on the peers", has)
        return
    # Changes of the whole domain are listed once, and not again for each service.
    own = replace(
        old, policy=new.policy, routes=new.routes, profile=new.profile, runtime=new.runtime
    )
    for change in _field_changes(old, own):
        yield replace(change, name=f"{service}: {change.name}")


def _show_entry(entry: Entry | None) -> str:
    return "none" if entry is None else ", ".join(msgspec.to_builtins(entry))


def _field_changes(before: EpochPlan, after: EpochPlan) -> list[Change]:
    fields = [
        Change(field.name, field.show(old), field.show(new))
        for field in _FIELDS
        if (old := field.read(before)) != (new := field.read(after))
    ]
    return [*fields, *_file_changes(before.runtime.model_digests, after.runtime.model_digests)]


@dataclass(frozen=True, slots=True)
class _Field:
    name: str
    read: Callable[[EpochPlan], Any]
    show: Callable[[Any], str] = str


def _file_changes(before: dict[str, str], after: dict[str, str]) -> list[Change]:
    return [
        Change(f"file {name}", before.get(name), after.get(name))
        for name in sorted(before.keys() | after.keys())
        if before.get(name) != after.get(name)
    ]


def _show_names(empty: str) -> Callable[[Sequence[str]], str]:
    return lambda names: ", ".join(names) or empty


def _show_digests(digests: Sequence[str]) -> str:
    return " or ".join(digests) or "any"


def _show_limit(value_ms: int) -> str:
    return units.show_duration(value_ms) if value_ms else "no limit"


def _show_count(value: int | None) -> str:
    return "no limit" if value is None else str(value)


def _show_policy(raw: bytes) -> str:
    return f"{policy.parse(raw).name} {canonical.digest(raw)[:SHORT]}"


def _show_routes(raw: bytes) -> str:
    return f"{routes.parse(raw).name} {canonical.digest(raw)[:SHORT]}"


def _show_profile(raw: bytes | None) -> str:
    if raw is None:
        return BASELINE.name
    return f"{profile.parse(raw).name} {canonical.digest(raw)[:SHORT]}"


_FIELDS = (
    _Field("policy", lambda plan: plan.policy, _show_policy),
    _Field("routes", lambda plan: plan.routes, _show_routes),
    _Field("profile", lambda plan: plan.profile, _show_profile),
    _Field("enforcement", lambda plan: plan.enforcement),
    _Field("services", lambda plan: plan.services, _show_names("all")),
    _Field("regions", lambda plan: plan.regions, _show_names("all")),
    _Field("tenants", lambda plan: plan.tenants, _show_names("all")),
    _Field("instances", lambda plan: plan.instances, _show_names("open")),
    _Field("code", lambda plan: plan.runtime.code_sha256, _show_digests),
    _Field("image", lambda plan: plan.runtime.image_digests, _show_digests),
    _Field("configuration", lambda plan: plan.runtime.config_sha256, _show_digests),
    _Field("max unacked", lambda plan: plan.max_unacked_ms, _show_limit),
    _Field("max diverged", lambda plan: plan.max_diverged, _show_count),
    _Field("log unsigned", lambda plan: plan.max_checkpoint_age_ms, _show_limit),
    _Field("log unacked", lambda plan: plan.max_audit_unacked_ms, _show_limit),
    _Field("life", lambda plan: plan.life_ms, units.show_duration),
    _Field("activation", lambda plan: plan.activation),
)
