"""Describes a snapshot as JSON, for `GET /v1/state`.

The description contains no address, no key and nothing of a request, because everyone who can reach
the status port can read it.
"""

from sidecar.core import demands
from sidecar.core.decision.explanation import explain_closed_gate
from sidecar.core.decision.partial_halts import PARTIAL_KINDS
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.decision.validations import validate
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.objects.halt import Order

SHORT = 16  # hex digits of a digest or key id that are shown


def describe(snapshot: Snapshot, now: Now) -> dict[str, object]:
    """Return the description of a snapshot at a given time.

    Returns:
        Values for JSON. Durations are in ms, times in ms since 1970, and digests have 16 digits.
        `rollout` is the variant of the policy that is in force here, or null without a rollout.
        `stops` tells whether a halt stops all requests of this sidecar, only matching ones, or
        nothing, because its scope is elsewhere.
    """
    told = explain_closed_gate(snapshot, now)
    reason = told.reason if told else None
    epoch = snapshot.epoch
    return {
        "state": snapshot.state(now).value,
        "reason": reason.code if reason else None,
        "title": reason.title if reason else None,
        "cause": told.cause.code if told else None,
        "retryable": told.retryable if told else None,
        "causes": [fault.code for fault in snapshot.faults],
        "lease": _lease(snapshot.lease, now),
        "epoch": None
        if epoch is None
        else {
            "seq": epoch.seq,
            "sha256": epoch.sha256[:SHORT],
            "issued_at": epoch.predicate.issued_at,
            "not_after": epoch.predicate.not_after,
            "enforcement": epoch.predicate.enforcement,
            "demands": [demand.value for demand in demands.of_epoch(epoch.predicate)],
            "tenants": list(epoch.predicate.scope.tenants),
        },
        "validations": [
            {
                "number": verdict.number,
                "name": verdict.name,
                "holds": verdict.holds,
                "reasons": [reason.code for reason in verdict.reasons],
            }
            for verdict in validate(snapshot, now)
        ],
        "trust_version": snapshot.trust_version,
        "policy": {
            "name": snapshot.policy.name,
            "sha256": snapshot.policy.sha256[:SHORT],
            "mode": "observe" if snapshot.policy.observes else "enforce",
            "rollout": snapshot.policy.rollout_variant,
        },
        "profile": {"name": snapshot.profile.name, "sha256": snapshot.profile.sha256[:SHORT]},
        "routes": {"name": snapshot.routes.name, "sha256": snapshot.routes.sha256[:SHORT]},
        "holds": [
            {
                "reason": hold.reason.code,
                "kind": hold.kind.name.lower(),
                "evidence": hold.evidence,
            }
            for hold in snapshot.holds
        ],
        "halts": [_halt(order, snapshot) for order in snapshot.orders.active],
    }


def _halt(order: Order, snapshot: Snapshot) -> dict[str, object]:
    scope, evidence = order.body.scope, {hold.evidence for hold in snapshot.holds}
    if order.body.halt_id in evidence:
        stops = "all"
    else:
        stops = "matching" if scope.kind in PARTIAL_KINDS else "nothing"
    return {
        "id": order.body.halt_id,
        "scope": scope.kind,
        "value": scope.value,
        "stops": stops,
        "reason": order.body.reason,
        "issued_at": order.body.issued_at,
    }


def _lease(lease: Lease | None, now: Now) -> dict[str, object] | None:
    if lease is None:
        return None
    left_ns = min(lease.deadline - now.boot, (lease.wall_deadline - now.wall) * NS_PER_MS)
    return {
        "left_ms": max(0, left_ns // NS_PER_MS),
        "peers": list(lease.peers),
        "beat": {"issuer": lease.beat.issuer[:SHORT], "seq": lease.beat.seq},
        "anchor": lease.anchor,
    }
