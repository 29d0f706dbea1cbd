"""Build the content of a beat, and find the reasons why no beat may be issued."""

from collections.abc import Mapping
from dataclasses import dataclass

from sidecar.core import readable
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.expiry import format_date
from sidecar.core.follower.state import JUMP_MAX
from sidecar.core.instant import WallMs
from sidecar.core.issuer.events import Condition, WriteCommand
from sidecar.core.issuer.state import SEQ_MAX, IssuerState
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log.merkle import EMPTY_ROOT
from sidecar.core.objects import beat, short_beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import LogHead, Mark, Role, Trust, TrustRef
from sidecar.core.peers import redis_keys

# Warn this long before a key expires, or a tenth of its lifetime if that is shorter.
EXPIRING_MS = 86_400_000
LAST_BEATS = 5  # stop this many beats before the key expires, because the clocks of sidecars differ


@dataclass(frozen=True, slots=True)
class IssuerConfig:
    """Settings of the issuer. Only the key can change while the process runs.

    Attributes:
        key_id: ID of the beat key of this authority.
        public: Its public key, 32 bytes.
        peers: All peers.
        ttl_ms: Lifetime of a beat. The trust document may require a shorter one.
        interval_ms: Milliseconds from the start of one beat to the start of the next.
    """

    key_id: KeyId
    public: PublicKey
    peers: tuple[PeerId, ...]
    ttl_ms: int
    interval_ms: int


def build_beat(
    trust: Trust,
    config: IssuerConfig,
    state: IssuerState,
    current: Epoch,
    fleet: beat.FleetSummary,
    at: WallMs,
    *,
    head: LogHead | None = None,
) -> beat.BeatBody:
    """Return the content of the next beat.

    Args:
        trust: The trust document in force.
        config: Settings of the issuer.
        state: Contains the number, the digest of the previous beat and the orders.
        current: The epoch that the beat names.
        fleet: Summary of the covered reports.
        at: Wall clock, read after the reports and before the orders and epochs.
        head: Checkpoint of the governance log; None if there is none.
    """
    # The field `state` repeats a global halt, for sidecars that can't read the order itself.
    stop = any(order.body.scope.kind == "global" for order in state.halts.active)
    return beat.BeatBody(
        type=beat.TYPE,
        domain=trust.domain,
        issuer=config.key_id,
        seq=state.used + 1,
        prev_sha256=state.prev_sha256,
        issued_at=at,
        ttl_ms=min(config.ttl_ms, trust.body.limits.ttl_max_ms),
        interval_ms=config.interval_ms,
        trust=TrustRef(version=trust.version, sha256=trust.sha256),
        epoch=Mark(seq=current.seq, sha256=current.sha256),
        halts=Mark(seq=state.halts.seq, sha256=state.halts.sha256),
        state="halt" if stop else "run",
        fleet=fleet,
        gov_log=head
        or LogHead(origin=f"epochgate/{trust.domain}/governance", size=0, root=EMPTY_ROOT.hex()),
    )


def beat_commands(
    body: beat.BeatBody, envelope: bytes, held: beat.Beat | None
) -> tuple[WriteCommand, ...]:
    """Return the commands that write a signed beat to a peer.

    A hint costs the peer time for each sidecar and starts a round in all of them. So it is sent
    only if the beat names other orders, another epoch or another trust document.

    Args:
        body: The new beat.
        envelope: Its envelope.
        held: The latest beat of this authority on that peer, or None if it is not known.
    """
    writes = (
        ("SET", redis_keys.build_key(body.domain, body.issuer), readable.build_note(body)),
        ("SET", redis_keys.beat_key(body.domain, body.issuer), envelope),
        ("SET", redis_keys.short_beat_key(body.domain, body.issuer), short_beat.encode(envelope)),
    )
    if held is not None and _named(held.body) == _named(body):
        return writes
    return (*writes, ("PUBLISH", redis_keys.push_channel(body.domain), b""))


def _named(body: beat.BeatBody) -> tuple[TrustRef, Mark, Mark]:
    return body.trust, body.epoch, body.halts


def refusal_conditions(
    trust: Trust, config: IssuerConfig, state: IssuerState, answered: int, at: WallMs
) -> Mapping[Condition, str]:
    """Return the conditions that forbid a beat now, with an empty detail if they don't apply.

    Args:
        trust: The trust document in force.
        config: Settings of the issuer.
        state: State of the issuer.
        answered: Number of peers that replied.
        at: Wall clock.
    """
    has_role = config.key_id in trust.keys[Role.BEAT]
    key, need = config.key_id[:16], trust.body.quorum.r
    key_end = _key_end(trust, config) if has_role else None
    is_expired = key_end is not None and at + LAST_BEATS * config.interval_ms >= key_end
    too_few = answered < need
    return {
        Condition.KEY_RETIRED: ""
        if has_role
        else f"trust version {trust.version} retired key {key}",
        Condition.KEY_EXPIRED: f"key {key} expires at {format_date(key_end or 0)}"
        if is_expired
        else "",
        Condition.TOO_FEW_PEERS: f"{answered} of {need} peers answered" if too_few else "",
        # With too few replies it is not known whether there is an epoch.
        Condition.NO_EPOCH: (
            "no peer holds an epoch to vouch for" if state.epoch is None and not too_few else ""
        ),
        Condition.STREAM_FULL: (
            f"number {state.used} is used and none are left; replace the key"
            if state.used >= SEQ_MAX
            else ""
        ),
    }


def key_warnings(
    trust: Trust, config: IssuerConfig, used: int, at: WallMs
) -> Mapping[Condition, str]:
    """Return the conditions that announce the end of the key, or of its numbers."""
    limit = trust.body.floors.beat.get(config.key_id, 0) + JUMP_MAX
    low = f"new sidecars refuse beats of this key with a number above {limit}"
    return {
        Condition.KEY_EXPIRING: expiry_warning(trust, config, at),
        Condition.NUMBERS_LOW: low if used > limit - JUMP_MAX // 10 else "",
    }


def expiry_warning(trust: Trust, config: IssuerConfig, at: WallMs) -> str:
    """Return a warning that the beat key expires soon, or an empty string."""
    key_end = _key_end(trust, config)
    if key_end is None or at < key_end - min(EXPIRING_MS, (key_end - trust.body.issued_at) // 10):
        return ""
    return f"key {config.key_id[:16]} expires at {format_date(key_end)}; renew or rotate it"


def _key_end(trust: Trust, config: IssuerConfig) -> int | None:
    described = trust.body.keys.get(config.key_id)
    return None if described is None else described.not_after
