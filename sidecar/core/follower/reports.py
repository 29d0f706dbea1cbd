"""Make the reports of this sidecar, and find the beats that cover them.

Rules:

* There is at most one new nonce entry for each poll interval, however many rounds hints start. It
  must still be remembered when its beat arrives, even if a peer sends hints without end. Only an
  urgent change in the pod's own keys and the first report of a shutdown don't wait.
* While any peer takes the shared way, or a beat covers a report without a nonce entry, each entry
  has a new report. Otherwise `report_schedule` says when one is due.
* If the beats of an authority lack the latest report for half a ttl, it is written again.
* State and reasons are those that clients see, with all local holds. The epoch and the trust
  document don't depend on holds, so a local fault never counts as a divergence in a beat.
* The clocks are read before a report or a nonce leaves the process. A round without a new entry
  writes the same one again, and its nonce still counts from when it was drawn.
* A leaf acknowledges a report for the time up to its nonce, but only as long as that report was
  the newest one. So new nonces with an outdated report don't prevent EG501.
* A beat covers a report if a Merkle proof, or a group with a leaf of this sidecar, leads to the
  root in the signed beat. Both come from a peer and are used for nothing else.
* The number of the report that an authority has acknowledged only grows. A lower one is a fault
  (EG502).
* A covered report with the name of this sidecar that this process has not made is a fault (EG504),
  unless there is another explanation: the previous process made it, it is too old to be remembered,
  or one peer serves the proof of another sidecar's report.
* A leaf does not show which report it holds. So after a beat without a leaf of its own, the sidecar
  reads its report key, and also before it replaces an old report. The fault is the same if that key
  holds a report of its instance key that another process has signed while this one was running. No
  peer can forge that. Then each round makes a report, so that the other process finds one too.
"""

from functools import partial

from sidecar.core import canonical
from sidecar.core.follower.delivery import report_content
from sidecar.core.follower.delivery.own_leaves import Cover, OwnLeaves, SentReport, Values
from sidecar.core.follower.delivery.report_content import Identity, ReportContent
from sidecar.core.follower.delivery.report_schedule import ReportSchedule
from sidecar.core.follower.delivery.report_writer import ReportWriter
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.beat import Beat
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError, Reason

__all__ = ["Identity", "ReportContent", "Reporter"]

OUTSTANDING_MAX = 256  # remembered reports: far more than are made within a ttl
BEATS_MAX = 64  # remembered beats that cover a report
TWIN_MS = 30_000  # each round makes a report for so long after one of another process was found
DOUBTFUL_ROUNDS = 8  # rounds that read all proofs after a sign of another process


class Reporter:
    """Makes the reports of one process and tracks which of them authorities have read.

    Args:
        identity: Identity of this sidecar.
        domain: Domain of the fleet.
        every_ms: Milliseconds from one nonce entry to the next.
        peers: Number of peers.

    Attributes:
        writer: Writes the latest report to the peers.
        leaves: Knows the leaves that this sidecar may have in a fleet tree.
    """

    def __init__(self, identity: Identity, domain: str, every_ms: int, peers: int) -> None:
        self._identity = identity
        self._domain = domain
        self._every_ms = self._first_every_ms = self._pace_ms = every_ms
        self._accusers_needed = min(2, peers)
        self.writer = ReportWriter(domain, identity.instance, partial(identity.pod_keys, domain))
        self.leaves = OwnLeaves(domain, identity.instance)
        self._sent: dict[str, SentReport] = {}  # by digest, oldest first
        self._latest: SentReport | None = None
        self._schedule = ReportSchedule()
        self._is_draining = False
        self._covered: dict[str, Now] = {}  # digest of a beat -> when its nonce was drawn
        # issuer -> its beat that covers an unknown report, and the peers that say so
        self._unknown: dict[str, tuple[str, set[PeerId]]] = {}
        self._acked: dict[str, tuple[int, int]] = {}  # issuer -> numbers of its beat and the report
        self._first_acked: dict[str, int] = {}  # issuer -> its first beat that covered this process
        self._acked_at: Now | None = None  # until when the authority has known the state
        self._last_missed: dict[tuple[PeerId, str], str] = {}  # last beat without an own leaf
        self._to_inspect: set[PeerId] = set()  # peers on which the own report key is to be read
        self._twin_sent_at: dict[PeerId, int] = {}  # date of another process's last report there
        self._whole_until = 0  # boot time up to which each round makes a report
        self._lacking_since: dict[str, int] = {}  # issuer -> date of a beat without latest report
        self._doubtful_rounds = 0

    def make_report(self, nonce: bytes, content: ReportContent, now: Now) -> None:
        """Hand a new nonce entry to `writer`, and a new report if one is due.

        Args:
            nonce: 32 new random bytes. The first 16 are the nonce of the entry.
            content: Content of a new report.
            now: Both clocks.
        """
        latest, writer = self._latest, self.writer
        schedule, every_ms = self._schedule, self._every_ms
        summary = report_content.summarize(content, (writer.counters, self._pace_ms), now)
        is_due = schedule.is_due(summary, now.boot)
        if not self._is_draining and content.status.is_draining:
            self._is_draining = is_due = True
        elif self._is_early(now) and not self._is_urgent(summary.major, now):
            return
        entry_nonce = nonce[: fleet_leaves.NONCE_BYTES]
        self._doubtful_rounds = max(0, self._doubtful_rounds - 1)
        if latest is None or is_due or writer.needs_whole_reports or now.boot < self._whole_until:
            if schedule.is_periodic(now.boot):
                self._to_inspect.update(writer.ways)
            jitter = int.from_bytes(nonce[-2:]) / 0xFFFF
            schedule.on_report(summary, now.boot, every_ms, jitter)
            latest = self._sign_report(nonce, content, now)
        else:
            latest.current_at = now
            writer.set_entry(fleet_leaves.encode_entry(latest.sha256, entry_nonce))
        self.leaves.add(latest, entry_nonce, now)

    def _is_early(self, now: Now) -> bool:
        latest = self._latest
        return latest is not None and now.boot - latest.current_at.boot < self._every_ms * NS_PER_MS

    def _make_whole_reports(self, duration_ms: int) -> None:
        """Make a new report in each round for some time."""
        assert self._latest is not None, "proofs are read only after a write"
        until = self._latest.current_at.boot + duration_ms * NS_PER_MS
        self._whole_until = max(self._whole_until, until)

    def has_news(self, content: ReportContent, now: Now) -> bool:
        """Return whether a round should start at once, because it would report a change."""
        return self._is_urgent(report_content.summarize(content, delivery=None, now=now).major, now)

    def _is_urgent(self, major: object, now: Now) -> bool:
        if self.writer.needs_whole_reports:
            return False
        return self._schedule.is_urgent(major, now.boot, self._every_ms)

    @property
    def needs_all_proofs(self) -> bool:
        """Whether another process may use this key. It takes several peers to find out."""
        return self._doubtful_rounds > 0

    def set_interval(self, every_ms: int) -> None:
        """Change the interval of nonce entries."""
        self._every_ms = every_ms

    def set_pace(self, pause_ms: int) -> None:
        """Take the longest pause between two rounds. Reports tell their readers to wait for it."""
        self._pace_ms = pause_ms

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
        if beat.sha256 in self._covered:
            return fault
        self._note_lack(beat)
        is_missed = self.leaves.is_listed(values, beat)
        # The last beat of an authority that has stopped stays on the peers; it counts once.
        if is_missed and self._last_missed.get((peer, beat.issuer)) != beat.sha256:
            self._last_missed[peer, beat.issuer] = beat.sha256
            self._to_inspect.add(peer)
        return fault

    def _note_lack(self, beat: Beat) -> None:
        """Note a beat without the latest report, and write that again if the lack lasts."""
        issued_at = beat.body.issued_at
        since = self._lacking_since.setdefault(beat.issuer, issued_at)
        if issued_at - since >= beat.body.ttl_ms // 2:
            self._lacking_since[beat.issuer] = issued_at
            self.writer.repeat_report()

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
        self._make_whole_reports(beat.body.ttl_ms)
        return self._acknowledge(Cover(sent, sent.at), beat)

    def reported_at(self, beat: Beat) -> Now | None:
        """Return both clocks from when the nonce was drawn that a beat covers, or None."""
        return self._covered.get(beat.sha256)

    def unacked_ms(self, now: Now) -> int | None:
        """Return for how long no report has been acknowledged, or None if none ever was."""
        return None if self._acked_at is None else (now.boot - self._acked_at.boot) // NS_PER_MS

    def _acknowledge(self, cover: Cover, beat: Beat) -> Reason | None:
        sent, before = cover.report, self._acked.get(beat.issuer)
        self._covered[beat.sha256] = cover.nonce_at
        self._first_acked.setdefault(beat.issuer, beat.seq)
        if len(self._covered) > BEATS_MAX:
            del self._covered[next(iter(self._covered))]
        acked_at = cover.acknowledged_at
        if self._acked_at is None or acked_at.boot > self._acked_at.boot:
            self._acked_at = acked_at
        if sent is self._latest:
            self._lacking_since.pop(beat.issuer, None)
        else:
            self._note_lack(beat)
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
        if before is None or beat.seq <= before[0]:
            return None
        self._doubtful_rounds = DOUBTFUL_ROUNDS
        if len(accusers) < self._accusers_needed:
            return None
        is_remembered = next(iter(self._sent.values())).seq <= before[1] + 1
        return Reason.REPORT_MISMATCH if is_remembered else None

    def _holds_report_of_twin(self, peer: PeerId, values: Values) -> bool:
        """Return whether the own report key holds a new report of another running process."""
        keys = self.writer.pod_keys(peer)
        raws = () if keys is None else values.get(keys.report, ())
        if not raws or self.writer.is_latest(raws[0]):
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
        self._doubtful_rounds = DOUBTFUL_ROUNDS
        self._make_whole_reports(TWIN_MS)
        return True

    def _sign_report(self, nonce: bytes, content: ReportContent, now: Now) -> SentReport:
        body = report_content.make_body(
            self._identity,
            self._domain,
            content,
            now,
            previous=self._latest,
            nonce=nonce,
            ways=self.writer.counters,
            slower_ms=max(0, self._pace_ms - self._first_every_ms),
        )
        payload = report_content.encode(body)
        sent = self._latest = SentReport(canonical.digest(payload), body.seq, now, now)
        self._sent[sent.sha256] = sent
        if len(self._sent) > OUTSTANDING_MAX:
            del self._sent[next(iter(self._sent))]
        self._lacking_since.clear()
        entry = fleet_leaves.encode_entry(sent.sha256, nonce[: fleet_leaves.NONCE_BYTES])
        self.writer.set_report(self._identity.sign(report.PAYLOAD_TYPE, payload), entry)
        return sent
