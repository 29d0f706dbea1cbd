"""Make the reports of this sidecar, and find the beats that cover them.

Rules:

* There is at most one new report for each poll interval, however many rounds hints start. A report
  must still be remembered when its beat arrives, even if a peer sends hints without end. Only
  the first report of a sidecar that shuts down is made at once, because it may be the last one.
* State and reasons are those that clients see, with all local holds. The epoch and the trust
  document don't depend on holds, so a local fault never counts as a divergence in a beat.
* The clocks are read before a report leaves the process.
* Each report has a nonce entry with new random bytes. A round without a new report writes the same
  entry again, and its nonce still counts from when it was drawn.
* A beat covers a report if a Merkle proof, or a group with a leaf of this sidecar, leads to the
  root in the signed beat. Both come from a peer and are used for nothing else.
* The number of the report that an authority has acknowledged only grows. A lower one is a fault
  (EG502).
* A covered report with the name of this sidecar that this process has not made is a fault (EG504),
  unless there is another explanation: the previous process made it, it is too old to be remembered,
  or one peer serves the proof of another sidecar's report.
* A leaf does not show which report it holds. So after a beat without a leaf of its own, the sidecar
  reads its report key. The fault is the same if that key holds a report of its instance key that
  another process has signed while this one was running. No peer can forge that.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import msgspec

from sidecar.core import canonical
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.envelope import KeyId
from sidecar.core.follower.delivery.own_leaves import Cover, OwnLeaves, SentReport, Values
from sidecar.core.follower.delivery.report_writer import ReportWriter
from sidecar.core.follower.events import LocalStatus
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.report import Lifecycle, Measured, ReportBody
from sidecar.core.objects.trust import Mark, TrustRef
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.reason import ProtocolError, Reason

OUTSTANDING_MAX = 256  # remembered reports: far more than are made within a ttl
BEATS_MAX = 64  # remembered beats that cover a report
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


class Reporter:
    """Makes the reports of one process and tracks which of them authorities have read.

    Args:
        identity: Identity of this sidecar.
        domain: Domain of the fleet.
        every_ms: Milliseconds from one report to the next.
        peers: Number of peers.

    Attributes:
        writer: Writes the latest report to the peers.
        leaves: Knows the leaves that this sidecar may have in a fleet tree.
    """

    def __init__(self, identity: Identity, domain: str, every_ms: int, peers: int) -> None:
        self._identity = identity
        self._domain = domain
        self._every_ms = every_ms
        self._accusers_needed = min(2, peers)
        self.writer = ReportWriter(domain, identity.instance, partial(identity.pod_keys, domain))
        self.leaves = OwnLeaves(domain, identity.instance)
        self._sent: dict[str, SentReport] = {}  # by digest, oldest first
        self._prev: str | None = None
        self._is_draining = False
        self._covered: dict[str, Now] = {}  # digest of a beat -> when its nonce was drawn
        # issuer -> its beat that covers an unknown report, and the peers that say so
        self._unknown: dict[str, tuple[str, set[PeerId]]] = {}
        self._acked: dict[str, tuple[int, int]] = {}  # issuer -> numbers of its beat and the report
        self._first_acked: dict[str, int] = {}  # issuer -> its first beat that covered this process
        self._acked_at: Now | None = None  # when the newest acknowledged report was made
        self._last_missed: dict[tuple[PeerId, str], str] = {}  # last beat without an own leaf
        self._to_inspect: set[PeerId] = set()  # peers on which the own report key is to be read
        self._twin_sent_at: dict[PeerId, int] = {}  # date of another process's last report there

    def make_report(self, nonce: bytes, content: ReportContent, now: Now) -> None:
        """Make a new report if one is due, and hand it to `writer`.

        Args:
            nonce: 32 new random bytes. The first 16 are also the nonce of the entry.
            content: Content of a new report.
            now: Both clocks.
        """
        last = self._sent[self._prev].at if self._prev is not None else None
        is_due = last is None or now.boot - last.boot >= self._every_ms * NS_PER_MS
        if not self._is_draining and content.status.is_draining:
            self._is_draining = is_due = True
        if is_due:
            self._make_report(nonce, content, now)

    def set_interval(self, every_ms: int) -> None:
        """Change the interval of reports."""
        self._every_ms = every_ms

    def proof_fields(self, peer: PeerId, issuers: tuple[str, ...]) -> tuple[tuple[str, str], ...]:
        """Return the hash fields that hold the proofs of these issuers, as (key, field).

        An authority makes one kind of leaf for an instance, and peers may be in different ways. So
        a sidecar that writes its own keys anywhere looks for both kinds on every peer.
        """
        instance = self._identity.instance
        proofs = ((redis_keys.proofs_key(self._domain, issuer), instance) for issuer in issuers)
        groups = self.leaves.fields(peer, issuers) if self.writer.has_used_pod_keys else ()
        return (*proofs, *groups)

    def take_keys_to_inspect(self, peer: PeerId) -> tuple[str, ...]:
        """Return the own report key, once, after a peer's beat had no leaf of this sidecar."""
        keys = self.writer.pod_keys(peer) if peer in self._to_inspect else None
        self._to_inspect.discard(peer)
        return () if keys is None else (keys.report,)

    def read_proof(self, peer: PeerId, values: Values, beat: Beat) -> Reason | None:
        """Read the proof that a beat covers a report, and return what is wrong with it, or None.

        Args:
            peer: The peer that replied.
            values: Its untrusted reply: Redis key -> values.
            beat: A verified beat.
        """
        fault = None if beat.sha256 in self._covered else self._read_cover(peer, values, beat)
        return Reason.REPORT_MISMATCH if self._holds_report_of_twin(peer, values) else fault

    def _read_cover(self, peer: PeerId, values: Values, beat: Beat) -> Reason | None:
        if (cover := self.leaves.find(values, beat)) is not None:
            return self._acknowledge(cover, beat)
        fault = self._read_report_proof(peer, values, beat)
        is_missed = beat.sha256 not in self._covered and self.leaves.is_listed(values, beat)
        # The last beat of an authority that has stopped stays on the peers; it counts once.
        if is_missed and self._last_missed.get((peer, beat.issuer)) != beat.sha256:
            self._last_missed[peer, beat.issuer] = beat.sha256
            self._to_inspect.add(peer)
        return fault

    def _read_report_proof(self, peer: PeerId, values: Values, beat: Beat) -> Reason | None:
        key = redis_keys.proofs_key(self._domain, beat.issuer)
        raws = values.get(redis_keys.field_name(key, self._identity.instance), ())
        if not raws:
            return None
        try:
            proof = report.parse_proof(raws[0])
            if proof.beat != beat.sha256:
                return None  # the proof belongs to an earlier or later beat
            report.verify_proof(proof, beat.body.fleet.size, beat.body.fleet.root)
        except ProtocolError as error:
            is_oversize = error.reason is Reason.OVERSIZE
            return error.reason if is_oversize else Reason.NONCE_PROOF_INVALID
        sent = self._sent.get(proof.report)
        if sent is None:
            return self._check_unknown_report(peer, beat)
        return self._acknowledge(Cover(sent, sent.at), beat)

    def reported_at(self, beat: Beat) -> Now | None:
        """Return both clocks from when the nonce was drawn that a beat covers, or None."""
        return self._covered.get(beat.sha256)

    def unacked_ms(self, now: Now) -> int | None:
        """Return the age of the newest acknowledged report, or None if there is none."""
        return None if self._acked_at is None else (now.boot - self._acked_at.boot) // NS_PER_MS

    def _acknowledge(self, cover: Cover, beat: Beat) -> Reason | None:
        sent, before = cover.report, self._acked.get(beat.issuer)
        self._covered[beat.sha256] = cover.nonce_at
        self._first_acked.setdefault(beat.issuer, beat.seq)
        if len(self._covered) > BEATS_MAX:
            del self._covered[next(iter(self._covered))]
        if self._acked_at is None or sent.at.boot > self._acked_at.boot:
            self._acked_at = sent.at
        if before is not None and beat.seq <= before[0]:
            return None
        self._acked[beat.issuer] = (beat.seq, sent.seq)
        return Reason.TELEMETRY_GAP if before is not None and sent.seq < before[1] else None

    def _check_unknown_report(self, peer: PeerId, beat: Beat) -> Reason | None:
        # One peer may serve a wrong proof, as often as it likes. If another one serves the right
        # proof, this beat is not checked again; so the proof counts when a second peer serves it.
        sha256, accusers = self._unknown.get(beat.issuer, ("", set()))
        accusers = {peer, *accusers} if sha256 == beat.sha256 else {peer}
        self._unknown[beat.issuer] = (beat.sha256, accusers)
        # The authority may still hold a report of the previous process.
        before = self._acked.get(beat.issuer)
        if len(accusers) < self._accusers_needed or before is None or beat.seq <= before[0]:
            return None
        is_remembered = next(iter(self._sent.values())).seq <= before[1] + 1
        return Reason.REPORT_MISMATCH if is_remembered else None

    def _holds_report_of_twin(self, peer: PeerId, values: Values) -> bool:
        """Return whether the own report key holds a new report of another running process."""
        keys = self.writer.pod_keys(peer)
        raws = () if keys is None else values.get(keys.report, ())
        if not raws:
            return False
        try:
            found = report.open_report(raws[0], self._domain)
        except ProtocolError:
            return False
        body = found.body
        if body.public != self._identity.public or found.sha256 in self._sent:
            return False
        if body.boot_id == self._identity.boot_id:  # a copy of this process, or an old report
            is_running = body.seq >= next(iter(self._sent.values())).seq
        else:  # the previous process cannot know a beat that was signed after this one started
            first = None if body.beat is None else self._first_acked.get(body.beat.issuer)
            is_running = body.beat is not None and first is not None and body.beat.seq >= first
        if not is_running or body.sent_at <= self._twin_sent_at.get(peer, -1):
            return False
        self._twin_sent_at[peer] = body.sent_at
        return True

    def _make_report(self, nonce: bytes, content: ReportContent, now: Now) -> None:
        seq = 1 if self._prev is None else self._sent[self._prev].seq + 1
        body = self._body(seq, nonce, content, now)
        payload = canonical.dump(body)
        if len(payload) > report.MAX_BYTES:
            # Authorities ignore a report that is too long, and no beat would cover it.
            short = msgspec.structs.replace(body.runtime, models={})
            payload = canonical.dump(msgspec.structs.replace(body, runtime=short))
        self._prev = canonical.digest(payload)
        sent = SentReport(self._prev, seq, nonce[: fleet_leaves.NONCE_BYTES], now)
        self._sent[self._prev] = sent
        self.leaves.add(sent, is_in_use=self.writer.has_used_pod_keys)
        signed = self._identity.sign(report.PAYLOAD_TYPE, payload)
        self.writer.set_report(signed, fleet_leaves.encode_entry(sent.sha256, sent.nonce))
        if len(self._sent) > OUTSTANDING_MAX:
            del self._sent[next(iter(self._sent))]

    def _body(self, seq: int, nonce: bytes, content: ReportContent, now: Now) -> ReportBody:
        identity, snapshot = self._identity, content.snapshot.with_holds(*content.status.holds)
        lease, epoch = snapshot.lease, snapshot.epoch
        left_ms = 0 if lease is None else (lease.deadline - now.boot) // NS_PER_MS
        return ReportBody(
            type=report.TYPE,
            domain=self._domain,
            instance=identity.instance,
            public=identity.public,
            boot_id=identity.boot_id,
            seq=seq,
            prev_sha256=self._prev,
            nonce=nonce.hex(),
            sent_at=max(0, now.wall),
            state=snapshot.state(now).value,
            reasons=tuple(reason.code for reason in snapshot.reasons(now)[:REASONS_MAX]),
            lifecycle=content.lifecycle,
            trust=content.trust,
            epoch=Mark(seq=epoch.seq, sha256=epoch.sha256) if epoch else content.known_epoch,
            beat=None
            if lease is None
            else report.BeatRef(
                issuer=lease.beat.issuer, seq=lease.beat.seq, sha256=lease.beat.sha256
            ),
            lease_ms_left=max(0, left_ms),
            policy_sha256=snapshot.policy.sha256 or None,
            routes_sha256=snapshot.routes.sha256 or None,
            runtime=content.runtime,
            counters={**content.status.counters, **self.writer.counters},
            halts=Mark(seq=content.orders.seq, sha256=content.orders.sha256),
            drills=_challenges(content.orders),
            audit=content.status.audit,
            region=identity.region,
            service=identity.service,
            build=identity.build,
        )


def _challenges(orders: OrderSet) -> tuple[str, ...]:
    """Return the newest challenges of drills. They prove that this sidecar reads halts."""
    drills = [
        (order.body.issued_at, order.body.challenge)
        for order in orders.orders
        if order.body.scope.kind == "drill" and order.body.challenge is not None
    ]
    quotable = [(at, text) for at, text in drills if report.is_valid_challenge(text)]
    return tuple(text for _, text in sorted(quotable)[-DRILLS_MAX:])
