"""The start state of a test case: a request, and the epoch, lease and workload around it.

The result of a test case does not depend on the time of the test run: without `now`, the time is
the beginning of 2026. The lease has no valid signature and is never written or sent.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from sidecar.core.decision import partial_halts
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.lease.lease import Freshness, Lease
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import beat, epoch, halt
from sidecar.core.objects.trust import LogHead, Mark, TrustRef
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header, RequestHead, has_header
from sidecar.core.request.parent_decision import NO_CLAIM, ParentClaim
from sidecar.core.rules import policy_body
from sidecar.core.rules.policy import MEDIA_TYPE, Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.core.rules.workload import UNKNOWN_WORKLOAD, Workload
from sidecar.policy.replay import written_request
from sidecar.policy.replay.written_call import GrpcCall

_BOOT = BootNs(NS_PER_MS * policy_body.DURATION_MAX_MS)  # time since the machine was started
_NEW_YEAR = WallMs(int(datetime(2026, 1, 1, tzinfo=UTC).timestamp()) * 1000)
_ZERO = "0" * 64
_CONTENT_TYPE = b"content-type"
_GRPC_TYPE = b"application/grpc"


class Body(NamedTuple):
    """The body of a request. A `content_type` replaces the header of that name."""

    data: bytes
    content_type: bytes = b""


@dataclass(frozen=True, slots=True)
class Fixture:
    """The start state of one test case. Fields that no file sets have the defaults below.

    Attributes:
        query: The query of the target, unless `path` contains it.
        caller: The name that the client's certificate proves; empty for none.
        parent: The parent decision.
        body: The body. None: the test case does not say what it contains, if there is one.
        grpc: The messages, if the request is a gRPC call.
        halts: The scopes of the halts in force.
        headers: The headers, with names in lower case.
        attributes: The headers for model, tenant and agent, as (attribute, header).
        wall: The wall clock.
        lease: live or none, as in a sidecar that has just started.
        remaining_ms: The time until both deadlines of the lease.
    """

    method: str = "GET"
    path: str = "/"
    query: str = ""
    host: str = ""
    caller: str = ""
    parent: ParentClaim = NO_CLAIM
    body: Body | None = None
    grpc: GrpcCall | None = None
    halts: tuple[halt.Scope, ...] = ()
    headers: tuple[Header, ...] = ()
    attributes: tuple[tuple[str, Header], ...] = ()
    wall: WallMs = _NEW_YEAR
    epoch_seq: int = 1
    epoch_age_ms: int = 0
    domain: str = "policy-test"
    lease: str = "live"
    lease_age_ms: int = 0
    remaining_ms: int = 4000
    quorum: int = 3
    anchor: Freshness = "clock"
    workload: Workload = UNKNOWN_WORKLOAD

    @property
    def target(self) -> bytes:
        """The target in the request line."""
        return self.path.encode() + (b"?" + self.query.encode() if self.query else b"")

    @property
    def head(self) -> RequestHead:
        """The head of the request as the proxy passes it on, before the body is read.

        Raises:
            ProtocolError: Sidecars refuse the request before they evaluate the policy.
        """
        head = written_request.request_head(self.method.encode(), self.target, self._lines)
        head.parent, head.caller = self.parent, self.caller
        head.is_grpc = self.grpc is not None
        if self.body is not None:
            head.has_body = bool(self.body.data)
        return head

    @property
    def written_head(self) -> RequestHead:
        """The head of the request as written, even if sidecars refuse it."""
        path = self.target.partition(b"?")[0]
        return RequestHead(self.method.encode(), self.target, path, self._lines, parent=self.parent)

    @property
    def _lines(self) -> tuple[Header, ...]:
        host = ((b"host", self.host.encode()),) if self.host else ()
        headers = self.headers
        content_type = b"" if self.body is None else self.body.content_type
        if self.grpc is not None and not dict(headers).get(_CONTENT_TYPE, b"").startswith(
            _GRPC_TYPE
        ):
            content_type = _GRPC_TYPE
        if content_type:
            others = (line for line in headers if line[0] != _CONTENT_TYPE)
            headers = (*others, (_CONTENT_TYPE, content_type))
        return (*host, *headers, *(line for _, line in self.attributes))

    @property
    def refusal(self) -> Reason | None:
        """Why sidecars refuse the request before they evaluate the policy; None: they do not."""
        try:
            self.head  # noqa: B018 - raises the error
        except ProtocolError as error:
            return error.reason
        return None

    def head_under(self, policy: Policy, table: RouteTable) -> RequestHead:
        """Return the head, with what the policy reads from the body.

        Without a Content-Type, the body counts as JSON. A body that the test case does not describe
        names nothing, and does not contradict a header that the policy believes.
        """
        head, sources, header = self.head, policy.sources, table.model_header
        if self.grpc is not None:
            if sources.message_reader(head) is not None:
                places = sources.grpc_methods[head.target].sources
                head.invocation = sources.read(head, self.grpc.body(places))
            return head
        if not (sources.max_bytes and head.has_body):
            return head
        is_believed = header and not sources.lists_sources and has_header(head.headers, header)
        if self.body is None and is_believed:
            head.invocation = sources.combine(head, (), is_form=False)
            return head
        typed = self.head
        if not has_header(typed.headers, _CONTENT_TYPE):
            typed.headers += ((_CONTENT_TYPE, b"application/json"),)
        head.invocation = sources.read(typed, b"{}" if self.body is None else self.body.data)
        return head

    @property
    def now(self) -> Now:
        """The time on both clocks."""
        return Now(_BOOT, self.wall)

    def snapshot(self, policy: Policy, table: RouteTable) -> Snapshot:
        """Return the snapshot of a sidecar with this policy, these routes and this lease."""
        return Snapshot(
            lease=self.make_lease() if self.lease == "live" else None,
            epoch=epoch.Epoch(_ZERO, self._epoch(policy, table)),
            policy=policy,
            routes=table,
            partial_halts=partial_halts.compile_halts(
                _orders(self), epoch=None, policy=policy, before=None
            ),
        )

    def make_lease(self) -> Lease:
        """Return the lease, even if `lease` is none."""
        return Lease(
            epoch_seq=self.epoch_seq,
            epoch_sha256=_ZERO,
            beat=beat.Beat(_ZERO, _beat(self)),
            peers=tuple(PeerId(f"peer-{number}") for number in range(self.quorum)),
            deadline=BootNs(_BOOT + self.remaining_ms * NS_PER_MS),
            wall_deadline=WallMs(self.wall + self.remaining_ms),
            anchor=self.anchor,
        )

    def _epoch(self, policy: Policy, table: RouteTable) -> epoch.Predicate:
        return epoch.Predicate(
            domain=self.domain,
            seq=self.epoch_seq,
            prev_sha256=None,
            trust=_TRUST,
            issued_at=self.wall - self.epoch_age_ms,
            not_before=0,
            not_after=self.wall + 1,
            activation=epoch.Activation(mode="immediate", supersedes=True),
            profile=epoch.BASELINE,
            scope=epoch.Scope(services=(), regions=(), tenants=(), instances=()),
            policy=epoch.PolicyRef(
                sha256=policy.sha256, size=max(1, len(policy.raw)), media_type=MEDIA_TYPE
            ),
            routes=epoch.RoutesRef(sha256=table.sha256, size=max(1, len(table.raw))),
            removes=(),
            runtime=epoch.NO_DEMANDS,
            enforcement="enforce",
            telemetry=epoch.Telemetry(max_unacked_ms=0, max_diverged=None),
            audit=epoch.Audit(max_checkpoint_age_ms=0, max_unacked_ms=0, overflow="contain"),
            halts_sha256=_ZERO,
            gov_log=_LOG,
            reason="",
        )


def _orders(fixture: Fixture) -> halt.OrderSet:
    bodies = (
        halt.OrderBody(
            type=halt.TYPE,
            domain=fixture.domain,
            halt_id=f"{seq:016x}",
            seq=seq,
            action="halt",
            scope=scope,
            challenge=None,
            clears=None,
            reason_code="",
            reason="",
            issued_at=fixture.wall,
            requested_by="",
        )
        for seq, scope in enumerate(fixture.halts, 1)
    )
    return halt.OrderSet(tuple(halt.Order(f"{body.seq:064x}", body, b"") for body in bodies))


def _beat(fixture: Fixture) -> beat.BeatBody:
    return beat.BeatBody(
        type=beat.TYPE,
        domain=fixture.domain,
        issuer=_ZERO,
        seq=1,
        prev_sha256=None,
        issued_at=fixture.wall - fixture.lease_age_ms,
        ttl_ms=1,
        interval_ms=1,
        trust=_TRUST,
        epoch=Mark(seq=fixture.epoch_seq, sha256=_ZERO),
        halts=Mark(seq=0, sha256=_ZERO),
        state="run",
        gov_log=_LOG,
        fleet=beat.FleetSummary(root=_ZERO, size=0, expected=0, diverged=0),
    )


_TRUST = TrustRef(version=1, sha256=_ZERO)
_LOG = LogHead(origin="policy-test", root=_ZERO, size=0)
