"""States for each signed field which change is looser, which is stricter, or that nobody can tell.

The comparisons of epochs, entries, policies, route tables, profiles and trust documents take their
effects from `DIRECTIONS`. A test fails for a field that is not there, and until it is, each change
of that field counts as `either`.
"""

from collections.abc import Callable, Iterator, Mapping
from math import inf
from typing import Any, NamedTuple

import msgspec
from msgspec import UNSET

from sidecar.core.objects import epoch, services, trust
from sidecar.core.request import source_body
from sidecar.core.rules import policy_body, profile, routes
from sidecar.core.rules.audit_policy import AuditPolicyBody
from sidecar.core.rules.served_models import ServedModelBody
from sidecar.policy.diff import effect
from sidecar.policy.diff.effect import EITHER, LOOSENS, NONE, TIGHTENS, Effect

# Takes the old and the new value, which differ, and returns the effect. UNSET is an absent value.
Direction = Callable[[Any, Any], Effect]


class FieldChange(NamedTuple):
    """One field that differs. `path` is its name, with dots between nested fields."""

    path: str
    before: Any
    after: Any
    effect: Effect


def cannot_tell(_old: object, _new: object) -> Effect:
    """Any other value may permit something and deny something else."""
    return EITHER


def neutral(_old: object, _new: object) -> Effect:
    """The field describes something, and neither permits nor requires anything."""
    return NONE


def by_fields(_old: object, _new: object) -> Effect:
    """The value is an object, each of whose fields has a direction."""
    return EITHER


def in_context(_old: object, _new: object) -> Effect:
    """The effect depends on other fields, so the code that is named beside the field finds it."""
    return EITHER


def with_owner(_old: object, _new: object) -> Effect:
    """The direction of the field that contains this object judges the object as a whole."""
    return EITHER


def always_new(_old: object, _new: object) -> Effect:
    """The field differs in each object, so a view states its value instead of a difference."""
    return NONE


def upper_limit(old: object, new: object) -> Effect:
    """A higher limit is looser, and so is none."""
    return effect.of_most(*(one if isinstance(one, int) else inf for one in (old, new)))


def upper_limit_unless_0(old: object, new: object) -> Effect:
    """The same for a field in which 0 means no limit."""
    return upper_limit(old or None, new or None)


def lower_limit(old: object, new: object) -> Effect:
    """A lower limit is looser, and so is none."""
    return effect.of_most(*(one if isinstance(one, int) else 0 for one in (new, old)))


def permitted_values(old: tuple[str, ...], new: tuple[str, ...]) -> Effect:
    """A further value is looser, even if others are removed. An empty list permits all values."""
    if not old or not new:
        return LOOSENS if old else TIGHTENS if new else NONE
    return LOOSENS if {*new} - {*old} else TIGHTENS if {*old} - {*new} else NONE


def _budget_values(old: tuple[str, ...], new: tuple[str, ...]) -> Effect:
    # `policy diff` calls a change `loosens` only if it denies no request that was permitted.
    is_mixed = bool(old and new and {*old} - {*new} and {*new} - {*old})
    return EITHER if is_mixed else permitted_values(old, new)


def looser_with(value: object) -> Direction:
    """Return the direction of a field whose loosest value is this one."""
    return lambda old, new: LOOSENS if new == value else TIGHTENS if old == value else NONE


def stricter_with(value: object) -> Direction:
    """Return the direction of a field whose only value that requires something is this one."""
    return lambda old, new: effect.inverse(looser_with(value)(old, new))


def requirement(old: object, new: object) -> Effect:
    """Dropping the requirement is looser. Another value may require more or less."""
    return LOOSENS if new is UNSET else TIGHTENS if old is UNSET else EITHER


def _parent(old: object, new: object) -> Effect:
    if not (isinstance(old, msgspec.Struct) and isinstance(new, msgspec.Struct)):
        return requirement(old, new)
    return effect.combine(one.effect for one in changed_fields(old, new))


def _recorded_headers(old: tuple[str, ...], new: tuple[str, ...]) -> Effect:
    return LOOSENS if {*(old or ())} - {*(new or ())} else NONE


def _recorded_caller(_old: object, new: object) -> Effect:
    return LOOSENS if new == "none" else NONE


def _recorded(old: object, new: object) -> Effect:
    """Another header for the subject or the tenant may be one that no request has."""
    return NONE if old is UNSET else requirement(old, new)


def _freshness(old: object, new: object) -> Effect:
    anchors = {"both": {"clock", "nonce"}, "clock": {"clock"}, "nonce": {"nonce"}}
    return LOOSENS if anchors.get(str(old), set()) - anchors.get(str(new), set()) else TIGHTENS


def _longest_drain(old: str | policy_body.DrainBody, new: str | policy_body.DrainBody) -> Effect:
    # Without a profile, only the rules limit how long a request may outlive the lease.
    return upper_limit(*(effect.drain_ms(one) if one else None for one in (old, new)))


def _all(direction: Direction, names: str) -> dict[str, Direction]:
    return dict.fromkeys(names.split(), direction)


_Table = Mapping[type, Mapping[str, Direction]]

_OF_EPOCHS: _Table = {
    epoch.Predicate: {
        **_all(always_new, "seq prev_sha256 issued_at removes reason"),
        **_all(cannot_tell, "domain halts_sha256"),
        **_all(by_fields, "activation scope policy routes runtime telemetry audit gov_log"),
        **_all(in_context, "trust not_before not_after profile services"),  # signed_differences.py
        "enforcement": looser_with("observe"),
    },
    epoch.Activation: {"mode": stricter_with("immediate"), "supersedes": stricter_with(value=True)},
    epoch.Scope: _all(permitted_values, "services regions tenants instances"),
    epoch.Runtime: {
        **_all(permitted_values, "image_digests code_sha256 config_sha256"),
        "model_digests": in_context,  # signed_differences.py: each file is a `requirement`
    },
    epoch.Telemetry: {"max_unacked_ms": upper_limit_unless_0, "max_diverged": upper_limit},
    epoch.Audit: {
        **_all(upper_limit_unless_0, "max_checkpoint_age_ms max_unacked_ms"),
        "overflow": cannot_tell,
    },
    trust.LogHead: _all(cannot_tell, "origin size root"),
    trust.TrustRef: _all(with_owner, "version sha256"),
    # signed_differences.py compares the files that these name.
    epoch.PolicyRef: {**_all(in_context, "sha256 size"), "media_type": cannot_tell},
    epoch.RoutesRef: _all(in_context, "sha256 size"),
    epoch.ProfileRef: _all(in_context, "name sha256"),
    epoch.ServicesRef: _all(in_context, "sha256 count"),
    services.Entry: _all(in_context, "policy routes profile runtime"),  # as fields of the epoch
}

_OF_POLICIES: _Table = {
    policy_body.PolicyBody: {
        # differences.py; for `audit` and `annotations`, recording.py
        **_all(in_context, "rules budgets model tools variables rollout audit annotations"),
        "type": cannot_tell,
        "name": neutral,
        "mode": looser_with("observe"),
        "parent": _parent,
        "validations": effect.of_validations,
    },
    policy_body.RuleBody: {
        # differences.py and net_effect.py: the effect depends on the other rules.
        **_all(in_context, "name action methods paths headers conditions callers"),
        "in_flight": effect.of_in_flight,
        "runs": effect.of_runs,
        "stream_timeout_ms": effect.of_stream_timeout,
        "validations": effect.of_validations,
    },
    policy_body.BudgetsBody: {
        **_all(upper_limit, "max_age_ms max_audit_lag_ms"),
        **_all(_budget_values, "models regions tenants tools"),
        "min_quorum": lower_limit,
    },
    policy_body.ParentBody: {"max_age_ms": upper_limit, "required": stricter_with(value=True)},
    policy_body.RolloutBody: _all(in_context, "otherwise percent"),  # rollout_variants.py
    # These change no decision. They are looser if the evidence becomes weaker.
    AuditPolicyBody: {
        **_all(lambda old, _: LOOSENS if old is True else NONE, "beats receipts"),
        **_all(_recorded, "subject tenant"),
        "caller": _recorded_caller,
        "durability": lambda old, _: LOOSENS if old == "strict" else NONE,
        "headers": _recorded_headers,
        "paths": lambda _, new: LOOSENS if new == "none" else NONE,
    },
    # A source or a spelling can make one request unknown and another one known.
    source_body.ModelBody: {
        **_all(cannot_tell, "sources max_bytes any_content_type separator spelling"),
        "only_listed": stricter_with(value=True),
    },
    source_body.ToolsBody: {"max_bytes": cannot_tell},
    source_body.SourceBody: _all(with_owner, "body field grpc header json means path query"),
    source_body.SpellingBody: _all(with_owner, "ignore_case prefixes suffixes"),
    policy_body.HeaderEquals: _all(with_owner, "name value"),
    policy_body.DrainBody: {"drain_ms": with_owner},
    policy_body.ExpressionBody: _all(with_owner, "code text"),
    policy_body.ConditionBody: _all(with_owner, "name expression"),
    policy_body.VariableBody: _all(with_owner, "name expression"),
    policy_body.ValidationBody: _all(with_owner, "name expression message message_expression"),
    policy_body.AnnotationBody: _all(with_owner, "key value_expression"),
}

_OF_ROUTES: _Table = {
    routes.RouteTableBody: {
        **_all(in_context, "upstreams routes exempt attributes"),  # route_differences.py
        "type": cannot_tell,
        "name": neutral,
    },
    routes.RouteBody: {
        **_all(in_context, "name paths upstream"),  # route_differences.py and net_effect.py
        **_all(cannot_tell, "models only_model"),
    },
    routes.UpstreamBody: _all(with_owner, "host port protocol"),
    routes.ExemptBody: _all(with_owner, "target upstream protocol"),
    routes.AttributesBody: _all(with_owner, "agent model tenant"),
    routes.CallerSource: {"source": with_owner},
    ServedModelBody: _all(with_owner, "name aliases uses"),
}

_OF_PROFILES: _Table = {
    profile.ProfileBody: {
        **_all(by_fields, "lease quorum timing audit"),
        "type": neutral,  # it differs only from the built-in profile, which has none
        "name": neutral,
        "in_flight": _longest_drain,
        "parent": requirement,
    },
    profile.LeaseBody: {"freshness": _freshness, "ttl_ms": upper_limit, "skew_ms": lower_limit},
    profile.TimingBody: {
        **_all(neutral, "interval_ms publish_ms timeout_ms"),  # what `ttl_ms` was calculated for
        "poll_ms": upper_limit,
    },
    profile.QuorumBody: _all(lower_limit, "n r w"),
    profile.AuditBody: {
        **_all(upper_limit, "max_checkpoint_age_ms max_unacked_ms"),
        "durability": requirement,
        # Omitting paths protects personal data, but weakens the evidence.
        "paths": lambda _, new: LOOSENS if new is UNSET else EITHER,
        "witnesses": lower_limit,
    },
}

_OF_TRUST: _Table = {
    trust.TrustBody: {
        **_all(always_new, "version prev_sha256 issued_at"),
        **_all(cannot_tell, "type domain"),
        **_all(by_fields, "floors quorum limits"),
        **_all(in_context, "expires keys roles revoked"),  # trust_review.py
    },
    trust.Quorum: {"n": cannot_tell, **_all(lower_limit, "r w")},
    # Sidecars shorten each lease by at least the skew and the drift.
    trust.Limits: {"ttl_max_ms": upper_limit, **_all(lower_limit, "skew_max_ms drift_ppm")},
    trust.Floors: {"epoch": by_fields, "beat": in_context, "halt": lower_limit},  # trust_review.py
    trust.Mark: {"seq": lower_limit, "sha256": in_context},  # trust_review.py
    # trust_review.py: what makes it harder to sign is stricter, except for halts.
    trust.Roles: _all(in_context, "root epoch beat halt resume log witness"),
    trust.RoleKeys: _all(in_context, "keyids threshold"),
    trust.Key: {
        **_all(cannot_tell, "keytype scheme public"),
        "not_after": upper_limit,
        "holder": neutral,
    },
    trust.Revoked: {"keyid": in_context, **_all(neutral, "reason at")},
}

DIRECTIONS: _Table = {**_OF_EPOCHS, **_OF_POLICIES, **_OF_ROUTES, **_OF_PROFILES, **_OF_TRUST}


def changed_fields(
    old: object, new: object, judged: Mapping[str, Direction] | None = None
) -> Iterator[FieldChange]:
    """Yield the fields that differ between two objects of one class, of which one may be absent.

    Fields that are `in_context` are left out, unless `judged` has a direction for them.
    """
    present = next(one for one in (old, new) if isinstance(one, msgspec.Struct))
    directions = {**DIRECTIONS.get(type(present), {}), **(judged or {})}
    for name in present.__struct_fields__:
        before, after = getattr(old, name, UNSET), getattr(new, name, UNSET)
        direction = directions.get(name, cannot_tell)
        if before == after or direction in (in_context, always_new):
            continue
        if direction is by_fields:
            inner = changed_fields(before, after)
            yield from (one._replace(path=f"{name}.{one.path}") for one in inner)
        else:
            yield FieldChange(name, before, after, direction(before, after))
