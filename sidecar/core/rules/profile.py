"""The profile: requirements of an epoch for a deployment, in addition to its policy and routes.

The epoch names the profile by its digest. Its limits can only be more restrictive than those of the
trust document and the local configuration (`core/rules/effective_limits.py`), and no sidecar can
turn them off.

Rules:

* `baseline` is the built-in profile, which requires nothing. No bundle can have its name.
* The epoch and the bundle must agree on the name of the profile.
* The numbers of a bundle must be able to keep a lease alive (`core/lease/timing_check.py`). Every
  reader refuses a bundle in which they cannot, including the command that signs epochs.
  `interval_ms`, `publish_ms` and `timeout_ms` exist for this calculation only; the other numbers
  also bind sidecars.
"""

from dataclasses import dataclass
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical
from sidecar.core.canonical import Name, Strict
from sidecar.core.lease import timing_check as timing
from sidecar.core.lease.lease import Freshness, LeaseTerms
from sidecar.core.lease.timing_check import Intervals
from sidecar.core.objects import epoch
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules.policy_body import DrainBody, DurationMs

TYPE = "urn:epochgate:profile:v1"
MAX_BYTES = 16 * 1024
DRIFT_PPM = (
    2000  # assumed clock rate error; the signed one is limits.drift_ppm of the trust document
)
PEERS_MAX = 100

Peers = Annotated[int, msgspec.Meta(ge=1, le=PEERS_MAX)]


class LeaseBody(Strict, frozen=True):
    """Maximum duration and freshness of a lease.

    `skew_ms` is required if the freshness uses a wall clock.
    """

    freshness: Freshness
    ttl_ms: DurationMs
    skew_ms: DurationMs | UnsetType = UNSET


class TimingBody(Strict, frozen=True):
    """The intervals for which `ttl_ms` was calculated.

    `poll_ms` is also the maximum pause between two reads of the peers by a sidecar.
    """

    interval_ms: DurationMs
    poll_ms: DurationMs
    publish_ms: DurationMs
    timeout_ms: DurationMs


class QuorumBody(Strict, frozen=True):
    """Minimum number of peers: of all (n), of those that agree (r), and that store a write (w)."""

    n: Peers
    r: Peers
    w: Peers


class AuditBody(Strict, frozen=True):
    """Requirements for the audit log.

    Attributes:
        durability: If "strict", no response is sent before its decision is on the disk, whatever
            the policy says.
        max_checkpoint_age_ms: Maximum time that a record may go without a signed checkpoint.
        max_unacked_ms: Maximum time that a record may go without a checkpoint that enough witnesses
            cosigned.
        paths: If "none", records do not contain request paths, whatever the policy says.
        witnesses: Minimum number of witnesses; only together with `max_unacked_ms`.
    """

    durability: Literal["strict"] | UnsetType = UNSET
    max_checkpoint_age_ms: DurationMs | UnsetType = UNSET
    max_unacked_ms: DurationMs | UnsetType = UNSET
    paths: Literal["none"] | UnsetType = UNSET
    witnesses: Annotated[int, msgspec.Meta(ge=1, le=PEERS_MAX)] | UnsetType = UNSET


class ProfileBody(Strict, frozen=True):
    """A profile as it is signed.

    Attributes:
        type: Always `TYPE`.
        name: Name by which the epoch refers to the profile.
        in_flight: When the lease ends, running exchanges are cut, or may continue for a limited
            time.
        lease: Limits of every lease.
        quorum: Minimum numbers of peers.
        timing: The intervals for which the other numbers were calculated.
        audit: Requirements for the audit log.
        parent: If "required", every request needs a parent decision.
    """

    type: str = msgspec.field(name="_type")
    name: Name
    in_flight: Literal["cut"] | DrainBody
    lease: LeaseBody
    quorum: QuorumBody
    timing: TimingBody
    audit: AuditBody | UnsetType = UNSET
    parent: Literal["required"] | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class Profile:
    """The requirements of a profile. The defaults require nothing.

    Attributes:
        name: Name by which epochs refer to the profile.
        sha256: Digest of the bundle, hex.
        raw: The bundle; empty for the built-in profile.
        freshness: Required freshness of a lease; None to use the local configuration.
        ttl_ms: Maximum duration of a lease; None to use the local configuration.
        skew_ms: Minimum difference between wall clocks that must be tolerated.
        interval_ms: Maximum interval of beats for which the profile was calculated; None for any.
        poll_ms: Maximum pause between two reads of the peers; None to use the local configuration.
        publish_ms: Timeout of authorities for which the profile was calculated; None if unknown.
        peers: Minimum number of peers.
        read: Minimum number of peers that must agree.
        write: Minimum number of peers that must acknowledge a write.
        drain_max_ms: Maximum time that a running exchange may outlast its lease; 0 to cut it; None
            to use the limit of its rule.
        strict: Whether a response waits until its decision is on the disk.
        omits_paths: Whether records omit the request path.
        checkpoint_age_ms: Maximum time that a record may go without a signed checkpoint; 0 for no
            limit.
        unacked_ms: Maximum time that a record may go without enough cosignatures; 0 for no limit.
        witnesses: Minimum number of witnesses.
        parent_required: Whether a request without a parent decision is denied.
    """

    name: str
    sha256: str
    raw: bytes = b""
    freshness: Freshness | None = None
    ttl_ms: int | None = None
    skew_ms: int = 0
    interval_ms: int | None = None
    poll_ms: int | None = None
    publish_ms: int | None = None
    peers: int = 0
    read: int = 0
    write: int = 0
    drain_max_ms: int | None = None
    strict: bool = False
    omits_paths: bool = False
    checkpoint_age_ms: int = 0
    unacked_ms: int = 0
    witnesses: int = 0
    parent_required: bool = False


BASELINE = Profile(epoch.BASELINE.name, epoch.BASELINE.sha256)


def parse(raw: bytes) -> Profile:
    """Parse a profile bundle.

    Raises:
        ProtocolError: PROFILE_UNSUPPORTED with all problems.
    """
    try:
        body = canonical.load(raw, ProfileBody, MAX_BYTES)
    except ProtocolError as error:
        raise ProtocolError(Reason.PROFILE_UNSUPPORTED, f"profile: {error.detail}") from None
    wrong = [f"{key}: {why}" for key, why in problems(body)]
    if wrong:
        raise ProtocolError(Reason.PROFILE_UNSUPPORTED, "profile: " + "; ".join(wrong))
    return _compile(body, raw)


def problems(body: ProfileBody) -> list[tuple[str, str]]:
    """Return all problems of a profile as (field, problem), for its author."""
    wrong = [] if body.type == TYPE else [("_type", f"is {body.type!r}, not {TYPE!r}")]
    if body.name == BASELINE.name:
        wrong.append(("name", f"{body.name!r} is the profile that is built in"))
    return [
        *wrong,
        *_quorum_problems(body.quorum),
        *_lease_problems(body),
        *_audit_problems(body.audit),
    ]


def _quorum_problems(quorum: QuorumBody) -> list[tuple[str, str]]:
    wrong = [
        (f"quorum.{key}", f"{value} of {quorum.n} peers cannot be asked for")
        for key, value in (("r", quorum.r), ("w", quorum.w))
        if value > quorum.n
    ]
    if not wrong and quorum.r + quorum.w <= quorum.n:
        problem = (
            f"read {quorum.r} + write {quorum.w} must exceed peers {quorum.n}, "
            "or news may be missed"
        )
        wrong.append(("quorum", problem))
    return wrong


def _lease_problems(body: ProfileBody) -> list[tuple[str, str]]:
    lease, intervals = body.lease, body.timing
    if lease.freshness == "nonce" and lease.skew_ms is not UNSET:
        return [("lease.skew_ms", "means nothing where only a nonce counts")]
    if lease.freshness != "nonce" and lease.skew_ms is UNSET:
        return [("lease.skew_ms", f"is missing: freshness {lease.freshness} reads a wall clock")]
    terms = LeaseTerms(lease.ttl_ms, _or_zero(lease.skew_ms), DRIFT_PPM, lease.freshness)
    problem = timing.problem(
        terms,
        Intervals(
            intervals.interval_ms, intervals.publish_ms, intervals.poll_ms, intervals.timeout_ms
        ),
    )
    return [] if problem is None else [("lease.ttl_ms", problem)]


def _audit_problems(audit: AuditBody | UnsetType) -> list[tuple[str, str]]:
    if not isinstance(audit, AuditBody):
        return []
    if audit.witnesses is not UNSET and audit.max_unacked_ms is UNSET:
        return [
            ("audit.witnesses", "need a limit for records that they have not cosigned (maxUnacked)")
        ]
    return []


def _compile(body: ProfileBody, raw: bytes) -> Profile:
    lease, drain = body.lease, body.in_flight
    audit = body.audit if isinstance(body.audit, AuditBody) else AuditBody()
    return Profile(
        name=body.name,
        sha256=canonical.digest(raw),
        raw=raw,
        freshness=lease.freshness,
        ttl_ms=lease.ttl_ms,
        skew_ms=_or_zero(lease.skew_ms),
        interval_ms=body.timing.interval_ms,
        poll_ms=body.timing.poll_ms,
        publish_ms=body.timing.publish_ms,
        peers=body.quorum.n,
        read=body.quorum.r,
        write=body.quorum.w,
        drain_max_ms=drain.drain_ms if isinstance(drain, DrainBody) else 0,
        strict=audit.durability == "strict",
        omits_paths=audit.paths == "none",
        checkpoint_age_ms=_or_zero(audit.max_checkpoint_age_ms),
        unacked_ms=_or_zero(audit.max_unacked_ms),
        witnesses=_or_zero(audit.witnesses),
        parent_required=body.parent == "required",
    )


def _or_zero(value: int | UnsetType) -> int:
    return value if isinstance(value, int) else 0
