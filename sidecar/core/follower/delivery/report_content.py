"""What a report says: the identity of the sidecar, and its state as its clients see it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

import msgspec

from sidecar.core import canonical
from sidecar.core.decision import report_counters
from sidecar.core.decision.local_status import LocalStatus
from sidecar.core.decision.report_counters import SILENT_AFTER
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.envelope import KeyId
from sidecar.core.follower.delivery.own_leaves import SentReport
from sidecar.core.follower.delivery.report_schedule import Summary
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import report
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import Lifecycle, Measured, ReportBody
from sidecar.core.objects.trust import Mark, TrustRef
from sidecar.core.peers import pod_keys
from sidecar.core.peers.pod_keys import PodKeys

DRILLS_MAX = 8  # challenges of drills in one report
REASONS_MAX = 32

Sign = Callable[[str, bytes], bytes]  # payload type, payload -> envelope


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of this sidecar in its reports.

    Attributes:
        instance: Name of the sidecar, which ends with the ID of its key.
        key_id: ID of its key.
        public: Its public key, 32 bytes in hex.
        boot_id: 16 random bytes of this process, in hex.
        service: Name of the upstream service.
        region: Name of the region.
        build: Version of this program.
        sign: Signs with that key.
    """

    instance: str
    key_id: KeyId
    public: str
    boot_id: str
    service: str
    region: str
    build: str
    sign: Sign

    def pod_keys(self, domain: str, peer: PeerId) -> PodKeys:
        """Return the keys that this sidecar writes on a peer with the account of its service."""
        return PodKeys(domain, self.service, pod_keys.secret_name(self.sign, domain, peer))


@dataclass(frozen=True, slots=True)
class ReportContent:
    """The content of a report, without the identity of the sidecar.

    Attributes:
        known_epoch: The epoch to name if the snapshot has none.
    """

    trust: TrustRef
    orders: OrderSet
    snapshot: Snapshot
    lifecycle: Lifecycle
    runtime: Measured
    status: LocalStatus
    known_epoch: Mark | None = None


def summarize(content: ReportContent, delivery: object, now: Now) -> Summary:
    """Return what decides whether a report with this content is new, also if `delivery` changes."""
    snapshot, status = content.snapshot, content.status
    lease_ms, epoch = _lease_ms_left(snapshot, now), snapshot.epoch
    major = (
        snapshot.state(now),
        snapshot.holds,
        status.holds,
        content.trust,
        epoch.sha256 if epoch else content.known_epoch,
        snapshot.policy.sha256,
        snapshot.routes.sha256,
        content.orders.sha256,
        content.orders.drills,
        content.runtime,
    )
    no_lease_reason = snapshot.no_lease_reason if snapshot.lease is None else None
    minor = snapshot.unmet, no_lease_reason, content.lifecycle, status.problems, delivery
    traffic = status.traffic or report_counters.total_traffic(status.counters)
    return Summary(major, minor, lease_ms, traffic)


def encode(body: ReportBody) -> bytes:
    """Return the bytes to sign for a report."""
    payload = canonical.dump(body)
    if len(payload) <= report.MAX_BYTES:
        return payload
    # Authorities ignore a report that is too long, and no beat would cover it.
    short = msgspec.structs.replace(body.runtime, models={})
    return canonical.dump(msgspec.structs.replace(body, runtime=short))


def make_body(
    identity: Identity,
    domain: str,
    content: ReportContent,
    now: Now,
    *,
    previous: SentReport | None,
    nonce: bytes,
    ways: Mapping[str, int],
    slower_ms: int,
) -> ReportBody:
    """Return the fields of the report after `previous`.

    `ways` are more counters, and `slower_ms` says how much longer than configured a round lasts.
    """
    snapshot = content.snapshot.with_holds(*content.status.holds)
    lease, epoch = snapshot.lease, snapshot.epoch
    counters, audit = content.status.read_details()
    counters = {**counters, **ways}
    if SILENT_AFTER in counters:
        counters[SILENT_AFTER] += 2 * slower_ms  # it allows for two rounds
    return ReportBody(
        type=report.TYPE,
        domain=domain,
        instance=identity.instance,
        public=identity.public,
        boot_id=identity.boot_id,
        seq=1 if previous is None else previous.seq + 1,
        prev_sha256=None if previous is None else previous.sha256,
        nonce=nonce.hex(),
        sent_at=max(0, now.wall),
        state=snapshot.state(now).value,
        reasons=tuple(reason.code for reason in snapshot.reasons(now)[:REASONS_MAX]),
        lifecycle=content.lifecycle,
        trust=content.trust,
        epoch=Mark(seq=epoch.seq, sha256=epoch.sha256) if epoch else content.known_epoch,
        beat=None
        if lease is None
        else report.BeatRef(issuer=lease.beat.issuer, seq=lease.beat.seq, sha256=lease.beat.sha256),
        lease_ms_left=_lease_ms_left(snapshot, now),
        policy_sha256=snapshot.policy.sha256 or None,
        routes_sha256=snapshot.routes.sha256 or None,
        runtime=content.runtime,
        counters=counters,
        halts=Mark(seq=content.orders.seq, sha256=content.orders.sha256),
        drills=_challenges(content.orders),
        audit=audit,
        region=identity.region,
        service=identity.service,
        build=identity.build,
    )


def _lease_ms_left(snapshot: Snapshot, now: Now) -> int:
    lease = snapshot.lease
    return 0 if lease is None else max(0, (lease.deadline - now.boot) // NS_PER_MS)


def _challenges(orders: OrderSet) -> tuple[str, ...]:
    """Return the newest challenges of drills. They prove that this sidecar reads halts."""
    drills = [
        (order.body.seq, order.body.challenge)
        for order in orders.with_drills
        if order.body.scope.kind == "drill" and order.body.challenge is not None
    ]
    quotable = [(at, text) for at, text in drills if report.is_valid_challenge(text)]
    return tuple(text for _, text in sorted(quotable)[-DRILLS_MAX:])
