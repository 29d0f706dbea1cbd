"""Says in which values a trust document differs from the one before."""

from sidecar.audit_report.changes.section import ChangedValue
from sidecar.audit_report.wording import time_text
from sidecar.core.objects import signers
from sidecar.core.objects.trust import Role, RoleKeys, TrustBody


def differences(old: TrustBody, new: TrustBody) -> tuple[ChangedValue, ...]:
    """Return the roles, revocations and limits that differ."""
    before, after = _values(old), _values(new)
    return tuple(
        ChangedValue(name=name, old=value, new=after[name])
        for name, value in before.items()
        if value != after[name]
    )


def _values(body: TrustBody) -> dict[str, str | None]:
    values: dict[str, str | None] = {"version": str(body.version)}
    for role in Role:
        keys: RoleKeys = getattr(body.roles, role.value)
        values[f"{role.value} keys"] = signers.name_keys(sorted(keys.keyids), body) or None
        values[f"{role.value} keys that must sign"] = str(keys.threshold)
    quorum, limits = body.quorum, body.limits
    return values | {
        "revoked keys": signers.name_keys((key.keyid for key in body.revoked), body) or None,
        "expires": time_text(body.expires),
        "peers": f"{quorum.n}, of which {quorum.r} must agree and {quorum.w} must store",
        "longest lease": f"{limits.ttl_max_ms} ms",
        "largest clock skew": f"{limits.skew_max_ms} ms",
        "largest clock drift": f"{limits.drift_ppm} ppm",
    }
