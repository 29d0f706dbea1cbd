"""Build signed objects for tests, with keys that are the same in every run.

For each kind of object there are up to three functions. For a beat, for example:

    beat_body(trust, epoch)    returns the fields to sign
    beat_bytes(trust, epoch)   returns the signed envelope, as a peer stores it
    make_beat(trust, epoch)    returns the verified object, as the sidecar uses it

Additional keyword arguments replace fields of the body, so a test names only the fields that matter
to it: `make_beat(trust, epoch, seq=7)`. The trust document is passed by position, because `trust`
is also a field of some bodies. All objects are valid at the time `NOW`.
"""

import hashlib
from collections.abc import Mapping
from typing import Any

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.log.merkle import EMPTY_ROOT
from sidecar.core.objects import beat, epoch, halt, report
from sidecar.core.objects import trust as trust_document
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.rules import policy, profile, routes
from sidecar.runtime.host.signer import FileSigner, sign

DOMAIN = "test"
NOW = WallMs(1_800_000_000_000)
DAY_MS = 86_400_000
BOOT = BootNs(1_000_000 * NS_PER_MS)

# Role -> number of keys, and how many of them must sign.
ROLES: Mapping[Role, tuple[int, int]] = {
    Role.ROOT: (3, 2),
    Role.EPOCH: (3, 2),
    Role.BEAT: (2, 1),
    Role.HALT: (2, 1),
    Role.RESUME: (3, 2),
    Role.LOG: (1, 1),
    Role.WITNESS: (0, 1),
}

POLICY = canonical.encode({
    "_type": policy.TYPE,
    "name": "chat",
    "rules": [{
        "name": "chat", "action": "permit", "methods": ["POST"], "paths": ["/v1/**"],
        "headers": [], "in_flight": "cut",
    }],
})  # fmt: skip


def now(ms: int = 0) -> Now:
    """Return both clocks, `ms` milliseconds after `NOW`."""
    return Now(BootNs(BOOT + ms * NS_PER_MS), WallMs(NOW + ms))


def signer(role: Role, number: int = 1) -> FileSigner:
    """Return the private key `number` of a role, from 1. It is the same in every run."""
    return FileSigner(hashlib.sha256(f"{role.value}-{number}".encode()).digest())


def signers(role: Role, count: int) -> list[FileSigner]:
    """Return the first `count` private keys of a role."""
    return [signer(role, number) for number in range(1, count + 1)]


def routes_bytes(port: int = 9000, exempt: tuple[str, ...] = ("/health",), **changes: Any) -> bytes:
    """Return a route table that sends all paths below /v1 to 127.0.0.1 at this port.

    Args:
        port: Port of the upstream.
        exempt: Targets that need no permit.
        changes: Fields of the table to add or replace.
    """
    return canonical.encode({
        "_type": routes.TYPE,
        "name": "model",
        "upstreams": {"model": {"host": "127.0.0.1", "port": port}},
        "routes": [{"name": "api", "paths": ["/v1/**"], "upstream": "model"}],
        "exempt": [{"target": target, "upstream": "model"} for target in exempt],
        **changes,
    })  # fmt: skip


ROUTES = routes_bytes()


def profile_bytes(**changes: Any) -> bytes:
    """Return a profile that is in every respect more restrictive than the other defaults here.

    These are `LeaseTerms(4000, 500, 2000)` and three peers.
    """
    return canonical.encode({
        "_type": profile.TYPE,
        "name": "strict",
        "lease": {"ttl_ms": 3000, "freshness": "clock", "skew_ms": 600},
        "timing": {"interval_ms": 400, "poll_ms": 200, "publish_ms": 100, "timeout_ms": 250},
        "quorum": {"n": 3, "r": 2, "w": 2},
        "in_flight": "cut",
        **changes,
    })  # fmt: skip


def profile_ref(raw: bytes, name: str = "strict") -> epoch.ProfileRef:
    """Return the reference to a profile, as an epoch contains it."""
    return epoch.ProfileRef(name=name, sha256=canonical.digest(raw))


def trust_body(
    *,
    roles: Mapping[Role, tuple[int, int]] = ROLES,
    not_after: Mapping[Role, int] | None = None,
    **changes: Any,
) -> trust_document.TrustBody:
    """Return the fields of a trust document that contains the keys of `signer`.

    Args:
        roles: Role -> number of keys, and how many of them must sign.
        not_after: Role -> expiry of its keys; other keys do not expire.
        changes: Fields of the body to replace.
    """
    keys: dict[str, trust_document.Key] = {}
    role_bodies: dict[str, trust_document.RoleKeys] = {}
    for role in Role:
        count, threshold = roles.get(role, (0, 1))
        role_keys = signers(role, count)
        expiry = (not_after or {}).get(role)
        keys |= {
            key.key_id: trust_document.Key(
                keytype="ed25519", scheme="ed25519", public=key.public.hex(), not_after=expiry
            )
            for key in role_keys
        }
        role_bodies[role.value] = trust_document.RoleKeys(
            keyids=tuple(sorted(key.key_id for key in role_keys)), threshold=threshold
        )
    body = trust_document.TrustBody(
        type=trust_document.TYPE,
        domain=DOMAIN,
        version=1,
        prev_sha256=None,
        issued_at=NOW - DAY_MS,
        expires=NOW + 365 * DAY_MS,
        keys=keys,
        roles=trust_document.Roles(**role_bodies),
        revoked=(),
        floors=trust_document.Floors(epoch=None, beat={}, halt=0),
        quorum=trust_document.Quorum(n=3, r=2, w=2),
        limits=trust_document.Limits(ttl_max_ms=4000, skew_max_ms=500, drift_ppm=2000),
    )
    return msgspec.structs.replace(body, **changes)


def trust_bytes(*, signed_by: int = 2, **changes: Any) -> bytes:
    """Return the envelope of a trust document, signed by the first `signed_by` root keys."""
    body = canonical.dump(trust_body(**changes))
    return sign(trust_document.PAYLOAD_TYPE, body, *signers(Role.ROOT, signed_by))


def make_trust(**changes: Any) -> Trust:
    """Return a verified trust document, version 1. Most tests start with it."""
    return trust_document.parse(trust_bytes(**changes), NOW)


def epoch_predicate(
    trust: Trust,
    /,
    prev: Epoch | None = None,
    *,
    policy_blob: bytes = POLICY,
    routes_blob: bytes = ROUTES,
    **changes: Any,
) -> epoch.Predicate:
    """Return the fields of the epoch that follows `prev`, or of the first epoch.

    Args:
        trust: The trust document in force.
        prev: The previous epoch, or None.
        policy_blob: The policy that the epoch names.
        routes_blob: The route table that the epoch names.
        changes: Fields of the predicate to replace.
    """
    body = epoch.Predicate(
        domain=trust.domain,
        seq=1 if prev is None else prev.seq + 1,
        prev_sha256=None if prev is None else prev.sha256,
        trust=trust_ref(trust),
        issued_at=NOW,
        not_before=NOW - 60_000,
        not_after=NOW + DAY_MS,
        activation=epoch.Activation(mode="lease", supersedes=True),
        profile=epoch.BASELINE,
        scope=epoch.Scope(services=(), regions=(), tenants=(), instances=()),
        policy=epoch.PolicyRef(
            sha256=canonical.digest(policy_blob),
            size=len(policy_blob),
            media_type=policy.MEDIA_TYPE,
        ),
        routes=epoch.RoutesRef(sha256=canonical.digest(routes_blob), size=len(routes_blob)),
        removes=(),
        runtime=epoch.Runtime(image_digests=(), code_sha256=(), config_sha256=(), model_digests={}),
        enforcement="enforce",
        telemetry=epoch.Telemetry(max_unacked_ms=0, max_diverged=None),
        audit=epoch.Audit(max_checkpoint_age_ms=0, max_unacked_ms=0, overflow="contain"),
        halts_sha256=NO_HALTS.sha256,
        gov_log=empty_log_head(trust),
        reason="test",
    )
    return msgspec.structs.replace(body, **changes)


def epoch_bytes(
    trust: Trust, /, prev: Epoch | None = None, *, signed_by: int = 2, **changes: Any
) -> bytes:
    """Return the envelope of an epoch, signed by the first `signed_by` epoch keys."""
    body = epoch.encode_statement(epoch_predicate(trust, prev, **changes))
    return sign(epoch.PAYLOAD_TYPE, body, *signers(Role.EPOCH, signed_by))


def make_epoch(trust: Trust, /, prev: Epoch | None = None, **changes: Any) -> Epoch:
    """Return the verified epoch that follows `prev`, or the first epoch."""
    return open_epoch(epoch_bytes(trust, prev, **changes), trust)


def open_epoch(raw: bytes, trust: Trust, at: WallMs = NOW) -> Epoch:
    """Verify the envelope of an epoch."""
    sealed = envelope.parse(raw, epoch.MAX_BYTES)
    return epoch.parse(trust.open(sealed, Role.EPOCH, epoch.PAYLOAD_TYPE, at))


def beat_body(
    trust: Trust,
    /,
    current: Epoch,
    *,
    number: int = 1,
    orders: OrderSet = NO_HALTS,
    **changes: Any,
) -> beat.BeatBody:
    """Return the fields of a beat for the epoch `current`.

    Args:
        trust: The trust document in force.
        current: The epoch that the beat confirms.
        number: Number of the beat key, and thereby of the authority replica.
        orders: The halts and clears that the beat names.
        changes: Fields of the body to replace.
    """
    body = beat.BeatBody(
        type=beat.TYPE,
        domain=trust.domain,
        issuer=signer(Role.BEAT, number).key_id,
        seq=1,
        prev_sha256=None,
        issued_at=NOW,
        ttl_ms=4000,
        interval_ms=500,
        trust=trust_ref(trust),
        epoch=trust_document.Mark(seq=current.seq, sha256=current.sha256),
        halts=trust_document.Mark(seq=orders.seq, sha256=orders.sha256),
        state="run",
        fleet=beat.FleetSummary(root=EMPTY_ROOT.hex(), size=0, expected=0, diverged=0),
        gov_log=empty_log_head(trust),
    )
    return msgspec.structs.replace(body, **changes)


def beat_bytes(trust: Trust, /, current: Epoch, *, number: int = 1, **changes: Any) -> bytes:
    """Return the envelope of a beat, signed by beat key `number`."""
    body = canonical.dump(beat_body(trust, current, number=number, **changes))
    return sign(beat.PAYLOAD_TYPE, body, signer(Role.BEAT, number))


def make_beat(trust: Trust, /, current: Epoch, **changes: Any) -> Beat:
    """Return a verified beat for the epoch `current`."""
    return open_beat(beat_bytes(trust, current, **changes), trust)


def open_beat(raw: bytes, trust: Trust, at: WallMs = NOW) -> Beat:
    """Verify the envelope of a beat."""
    sealed = envelope.parse(raw, beat.MAX_BYTES)
    return beat.parse(trust.open_single(sealed, Role.BEAT, beat.PAYLOAD_TYPE, at))


def order_body(
    trust: Trust, /, *, number: int = 1, clears: str | None = None, **changes: Any
) -> halt.OrderBody:
    """Return the fields of global halt `number`, or of a clear for the halt with ID `clears`."""
    body = halt.OrderBody(
        type=halt.TYPE,
        domain=trust.domain,
        halt_id=halt_id(f"{number}{clears or ''}"),
        seq=number,
        action="halt" if clears is None else "clear",
        scope=halt.Scope(kind="global", value=""),
        challenge=None,
        clears=clears,
        reason_code="operator",
        reason="test",
        issued_at=NOW,
        requested_by="test",
    )
    return msgspec.structs.replace(body, **changes)


def halt_id(name: str) -> str:
    """Return an order ID that depends only on `name`."""
    return hashlib.sha256(name.encode()).hexdigest()[:32]


def order_bytes(
    trust: Trust,
    /,
    *,
    number: int = 1,
    clears: str | None = None,
    keys: list[FileSigner] | None = None,
    **changes: Any,
) -> bytes:
    """Return the envelope of a halt or a clear.

    Args:
        trust: The trust document in force.
        number: Number of the halt.
        clears: ID of the halt that a clear ends; None for a halt.
        keys: Keys that sign. By default halt key 1 signs a halt, and two resume keys sign a clear.
        changes: Fields of the body to replace.
    """
    if keys is None:
        keys = signers(Role.HALT, 1) if clears is None else signers(Role.RESUME, 2)
    body = canonical.dump(order_body(trust, number=number, clears=clears, **changes))
    return sign(halt.PAYLOAD_TYPE, body, *keys)


def make_order(trust: Trust, /, **changes: Any) -> Order:
    """Return a verified halt or clear."""
    return halt.open_order(order_bytes(trust, **changes), trust, NOW)


def trust_ref(trust: Trust) -> trust_document.TrustRef:
    """Return the reference to a trust document, as other objects contain it."""
    return trust_document.TrustRef(version=trust.version, sha256=trust.sha256)


def empty_log_head(trust: Trust) -> trust_document.LogHead:
    """Return the head of a governance log without entries."""
    return trust_document.LogHead(
        origin=f"epochgate/{trust.domain}/governance", size=0, root=EMPTY_ROOT.hex()
    )


def instance_key(number: int = 1) -> FileSigner:
    """Return the private key of sidecar `number`. It is the same in every run."""
    return FileSigner(hashlib.sha256(f"instance-{number}".encode()).digest())


def report_body(number: int = 1, *, nonce: bytes = b"nonce", **changes: Any) -> report.ReportBody:
    """Return the fields of a report by sidecar `number`, which has just started."""
    key = instance_key(number)
    body = report.ReportBody(
        type=report.TYPE,
        domain=DOMAIN,
        instance=report.instance_name("model", key.key_id),
        public=key.public.hex(),
        boot_id="0" * 32,
        seq=1,
        prev_sha256=None,
        nonce=canonical.digest(nonce),
        sent_at=NOW,
        state="starting",
        reasons=(),
        lifecycle=report.Lifecycle(step=1, ok=True),
        trust=trust_document.TrustRef(version=1, sha256="0" * 64),
        epoch=None,
        beat=None,
        lease_ms_left=0,
        policy_sha256=None,
        routes_sha256=None,
        runtime=report.Measured(code_sha256=None, config_sha256=None, image_digest=None, models={}),
        counters={},
        halts=trust_document.Mark(seq=0, sha256=NO_HALTS.sha256),
        drills=(),
        audit=None,
        region="here",
        service="model",
        build="test",
    )
    return msgspec.structs.replace(body, **changes)


def report_bytes(number: int = 1, **changes: Any) -> bytes:
    """Return the envelope of a report, signed by sidecar `number`."""
    body = canonical.dump(report_body(number, **changes))
    return sign(report.PAYLOAD_TYPE, body, instance_key(number))


def make_report(number: int = 1, **changes: Any) -> report.Report:
    """Return a verified report of sidecar `number`."""
    return report.open_report(report_bytes(number, **changes), DOMAIN)
