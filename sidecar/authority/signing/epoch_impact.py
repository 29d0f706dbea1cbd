"""Predict from their reports which instances would deny all requests under an epoch.

The checks are those that a sidecar makes before it grants a lease, as far as a report contains the
facts. Requirements that depend on the configuration of a sidecar are returned as risks.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from sidecar.authority.signing.epoch_plan import EpochPlan, LostBlobError
from sidecar.core import canonical
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.epoch import Runtime
from sidecar.core.objects.report import Measured
from sidecar.core.reason import Reason
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy import Policy, PolicyBody
from sidecar.core.rules.rollout import rollout_variant
from sidecar.core.rules.workload import Workload
from sidecar.runtime.config.units import show_duration

DEFAULT_CHECKPOINT_PERIOD_MS = 1_000
SHORT_LIFE_MS = 3_600_000  # `--not-after 6m` may have been meant as six months


class Denial(NamedTuple):
    """Why an instance would deny all requests: the reason that it would report, and the cause."""

    reason: Reason
    cause: str


@dataclass(frozen=True, slots=True)
class ReportingFleet:
    """What is known about the running fleet.

    Attributes:
        members: The instances that report.
        interval_ms: The interval of the fastest authority; 0 if none runs.
        skew_ms: The difference between clocks that the trust document tolerates.
    """

    members: Sequence[Member]
    interval_ms: int = 0
    skew_ms: int = 0


def find_denials(plan: EpochPlan, fleet: ReportingFleet) -> dict[str, Denial]:
    """Return name -> first cause, for each instance that would deny all requests."""
    denials: dict[str, Denial] = {}
    by_policy: dict[str, Denial] = {}
    for own, members in _groups(plan, fleet.members):
        policies = _policies(own, members)
        for member in members:
            for denial in (
                *_scope_denials(own, policies[member.name], member),
                *_runtime_denials(own.runtime, member.report.body.runtime),
            ):
                denials.setdefault(member.name, denial)
            for denial in _policy_denials(own, policies[member.name]):
                by_policy.setdefault(member.name, denial)
    divergence = next(_divergence(plan, fleet.members, denials), None)
    first = {
        member.name: denials.get(member.name) or divergence or by_policy.get(member.name)
        for member in fleet.members
    }
    return {name: denial for name, denial in first.items() if denial is not None}


def find_risks(before: EpochPlan | None, plan: EpochPlan, fleet: ReportingFleet) -> list[str]:
    """Return the new causes of denials that affect only some requests, or that no report shows."""
    risks: list[str] = []
    for service, members in _by_service(fleet.members).items():
        with suppress(LostBlobError):
            old, new = before and before.for_service(service), plan.for_service(service)
            has_entry = any(service in one.entries.by_service for one in (before, plan) if one)
            found = [] if _same_terms(old, new) else _risks(old, new, members, fleet)
            risks += [f"for service {service}, {risk}" if has_entry else risk for risk in found]
    if before is not None and fleet.members and plan.life_ms < min(before.life_ms, SHORT_LIFE_MS):
        risks.append(f"all requests would be denied after {show_duration(plan.life_ms)}")
    return list(dict.fromkeys(risks))


def _same_terms(before: EpochPlan | None, plan: EpochPlan) -> bool:
    return before == replace(plan, reason="", removes=())


def _risks(
    before: EpochPlan | None, plan: EpochPlan, members: Sequence[Member], fleet: ReportingFleet
) -> list[str]:
    new = _policies(plan, members)
    old = {} if before is None else _policies(before, members)
    risks: list[str] = []
    for was, rules in dict.fromkeys((old.get(name), rules) for name, rules in new.items()):
        known = set() if before is None or was is None else set(_requirements(before, was, fleet))
        risks += [risk for risk in _requirements(plan, rules, fleet) if risk not in known]
        if before is not None and was is not None:
            risks += _narrowings(before, was, plan, rules)
    return risks


def divergence_warnings(max_diverged: int | None, roster: Sequence[str]) -> list[str]:
    """Return a warning if an epoch limits divergence but lists no instances."""
    if max_diverged is None or roster:
        return []
    return [
        f"--max-diverged {max_diverged} has no effect, because the epoch lists no instances and "
        "any pod could invent some; list them with `epoch issue --instance`"
    ]


def _by_service(members: Sequence[Member]) -> dict[str, list[Member]]:
    groups: dict[str, list[Member]] = {}
    for member in members:
        groups.setdefault(member.report.body.service, []).append(member)
    return groups


def _groups(plan: EpochPlan, members: Sequence[Member]) -> Iterator[tuple[EpochPlan, list[Member]]]:
    """Yield the plan of each service with its instances, unless a blob of its entry is lost."""
    for service, group in _by_service(members).items():
        with suppress(LostBlobError):
            yield plan.for_service(service), group


def _policies(plan: EpochPlan, members: Sequence[Member]) -> dict[str, Policy]:
    """Return name -> policy of each instance; each variant of a rollout is compiled once."""
    body = canonical.load(plan.policy, PolicyBody, policy.MAX_BYTES)
    variants: dict[str | None, Policy] = {}
    policies = {}
    for member in members:
        workload = Workload(key_id=member.key_id)
        variant = rollout_variant(body.name, body.rollout, workload)
        if variant not in variants:
            variants[variant] = policy.parse(plan.policy, workload)
        policies[member.name] = variants[variant]
    return policies


def _scope_denials(plan: EpochPlan, rules: Policy, member: Member) -> Iterator[Denial]:
    report = member.report.body
    for reason, what, value, names in (
        (Reason.SERVICE_NOT_AUTHORIZED, "epoch is for service", report.service, plan.services),
        (Reason.REGION_NOT_AUTHORIZED, "epoch is for region", report.region, plan.regions),
        (
            Reason.REGION_NOT_AUTHORIZED,
            "policy is for region",
            report.region,
            _budget_names(rules, "regions"),
        ),
    ):
        if names and value not in names:
            yield Denial(reason, f"the {what} {', '.join(names)}, not {value}")
    if plan.instances and member.key_id not in plan.instances:
        yield Denial(Reason.SERVICE_NOT_AUTHORIZED, "--instance does not list the key")


def _runtime_denials(required: Runtime, measured: Measured) -> Iterator[Denial]:
    code, config = Reason.CODE_DIGEST_MISMATCH, Reason.CONFIG_DIGEST_MISMATCH
    for reason, what, digest, accepted in (
        (code, "the code", measured.code_sha256, required.code_sha256),
        (code, "the image", measured.image_digest, required.image_digests),
        (config, "the configuration", measured.config_sha256, required.config_sha256),
        *(
            (Reason.MODEL_DIGEST_MISMATCH, f"file {name}", measured.models.get(name), (sha256,))
            for name, sha256 in required.model_digests.items()
        ),
    ):
        if accepted and digest is None:
            yield Denial(reason, f"no digest of {what} is reported")
        elif accepted and digest not in accepted:
            yield Denial(reason, f"the digest of {what} is {digest}")


def _divergence(
    plan: EpochPlan, members: Sequence[Member], denials: dict[str, Denial]
) -> Iterator[Denial]:
    # An instance that gets no lease under the epoch keeps reporting another one.
    roster = set(plan.instances)
    count = len(roster - {member.key_id for member in members if member.name not in denials})
    if plan.max_diverged is not None and count > plan.max_diverged:
        yield Denial(
            Reason.FLEET_DIVERGENCE,
            f"--max-diverged is {plan.max_diverged}, but {count} would be missing or outdated",
        )


def _policy_denials(plan: EpochPlan, rules: Policy) -> Iterator[Denial]:
    if _enforces(plan, rules) and not any(rule.permits for rule in rules.rules):
        yield Denial(Reason.POLICY_DENY, "the policy has no permit rule")
    tenants = _budget_names(rules, "tenants")
    if _enforces(plan, rules) and tenants and plan.tenants and not {*tenants} & {*plan.tenants}:
        yield Denial(Reason.POLICY_DENY, "the epoch and the policy have no tenant in common")


def _requirements(plan: EpochPlan, rules: Policy, fleet: ReportingFleet) -> Iterator[str]:
    profile = plan.compiled_profile
    if profile.parent_required or rules.parent is not None:
        yield "sidecars without parent.keyFile would deny all requests"
    if profile.parent_required or (rules.parent is not None and rules.parent.required):
        yield "requests without a parent decision would be denied"
    if plan.max_audit_unacked_ms or profile.unacked_ms:
        yield "sidecars without enough audit.witnesses would deny all requests"
    beats = f"beats come every {fleet.interval_ms} ms"
    for name, limit_ms, least_ms, why in (
        ("--max-unacked", plan.max_unacked_ms, fleet.interval_ms, beats),
        (
            "budgets.maxAge",
            _budget_ms(rules, "max_age_ms"),
            2 * fleet.interval_ms + fleet.skew_ms,
            f"{beats} and clocks may differ by {fleet.skew_ms} ms",
        ),
    ):
        if 0 < limit_ms <= least_ms:
            yield f"{name} is {limit_ms} ms, but {why}, so leases could end without a fault"
    budget_ms = _budget_ms(rules, "max_audit_lag_ms")
    for limit_ms in (plan.max_checkpoint_age_ms, profile.checkpoint_age_ms, budget_ms):
        if 0 < limit_ms <= DEFAULT_CHECKPOINT_PERIOD_MS:
            yield f"requests would be denied unless audit.checkpointPeriod is below {limit_ms} ms"


def _narrowings(before: EpochPlan, was: Policy, plan: EpochPlan, rules: Policy) -> Iterator[str]:
    lists = [("tenants", before.tenants, plan.tenants)]
    if _enforces(plan, rules):
        lists += [
            (kind, _budget_names(was, kind), _budget_names(rules, kind))
            for kind in ("tenants", "models")
        ]
        if not _enforces(before, was):
            yield "requests that the policy only observes now would be denied"
    for kind, old, new in lists:
        if new and not old:
            yield f"requests for all {kind} except {', '.join(new)} would be denied"
        elif new and (lost := [name for name in old if name not in new]):
            yield f"requests for these {kind} would be denied: {', '.join(lost)}"
    old_table, new_table = (
        canonical.load(one.routes, routes.RouteTableBody, routes.MAX_BYTES)
        for one in (before, plan)
    )
    if not set(new_table.upstreams.values()) <= set(old_table.upstreams.values()):
        yield "the route table has a new upstream, which sidecars with another listen.upstream deny"
    table = routes.parse(plan.routes)
    paths = [path for route in old_table.routes for path in route.paths]
    if lost := [path for path in paths if table.match(path.encode()) is None]:
        yield f"requests for {', '.join(lost)} could have no route and be denied"


def _enforces(plan: EpochPlan, rules: Policy) -> bool:
    return plan.enforcement == "enforce" and not rules.observes


def _budget_names(rules: Policy, field: str) -> tuple[str, ...]:
    names = getattr(rules.budgets, field, None)
    return names if isinstance(names, tuple) else ()


def _budget_ms(rules: Policy, field: str) -> int:
    value = getattr(rules.budgets, field, None)
    return value if isinstance(value, int) else 0
