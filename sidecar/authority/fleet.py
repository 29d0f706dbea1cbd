"""Show the fleet: one row for each instance, from the reports on the peers.

Rules:

* Each row comes from a report that the instance signed. Unsigned data is not shown.
* A report counts only while new reports or nonce entries show that its sidecar is alive. Then the
  sidecar is `silent`, whatever the report says.
* A pod that writes its own keys may keep one report for 30 s, so the date of its report does not
  say whether it is alive. The remaining lifetime of its nonce entry says when it last wrote.
* Peers are read in the same way as by the authority. Nothing is written.
* Whatever was not read is named in `failures` or `gaps`, so that no part passes for the whole.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from itertools import chain

from sidecar.core.decision import faults, report_counters
from sidecar.core.decision.snapshot import State
from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import PeerFailed
from sidecar.core.instant import NS_PER_MS, BootNs, Now, boot_after
from sidecar.core.issuer.events import AskPeer, PeerAnswered
from sidecar.core.issuer.fleet import HASH_INSTANCES_MAX, INSTANCES_MAX, KEEP_MIN_MS, Fleet, Member
from sidecar.core.issuer.instances.member import NEVER
from sidecar.core.issuer.reading import fleet_reader
from sidecar.core.issuer.reading.pod_reads import POSTPONED_READS
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.report import ReportBody
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.pod_keys import NONCE_LIFETIME_MS, REPORT_INTERVAL_MAX_MS
from sidecar.core.peers.replies import BatchReply, Refusal
from sidecar.core.reason import Reason
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_failures import CANNOT_LIST
from sidecar.runtime.sync.peer_reads import PeerLike

Row = dict[str, object]
SILENT = "silent"
READ_MS = 10_000  # after this time, a read sends no further batch
SLOW_PEER_S = 0.3  # how long a read with a quorum waits at least for the other peers
VERIFIED_MAX = INSTANCES_MAX + 512  # for each peer, so that the first read finds a surplus too
BATCH_COMMANDS = 256  # a peer drops a client whose unread replies exceed 16 MB
BATCH_AGES = 2048
AGE_BYTES = 512  # of a reply to PTTL, which may be a refusal
SERVICES_NAMED = 5
WRONG_ACCOUNT = f"{PeerFault.DENIED.value}: {CANNOT_LIST}"


class FleetReader:
    """Reads the reports of a fleet from its peers repeatedly, in the hash and in the keys of pods.

    Args:
        peers: The peers to read.
        domain: Name of the domain.
        services: The services whose pods are read; all if there is none. Instances that use the
            shared account are returned whatever their service is.
        issuers: IDs of the beat keys. Their leaves show whether there are pods that an account
            without SCAN does not see.
        fleet: Takes the reports; by default a new one that verifies all of them in each read.
        time_ms: See `READ_MS`.

    Attributes:
        fleet: The instances that report.
        failures: Peer -> why the last read of it has failed.
        written_at: Key of a pod -> when it had last written its nonce entry at the time at which
            `read` found it. Missing if no peer tells.
    """

    def __init__(
        self,
        peers: Sequence[PeerLike],
        domain: str,
        services: Collection[str] = (),
        issuers: Iterable[str] = (),
        *,
        fleet: Fleet | None = None,
        time_ms: int = READ_MS,
    ) -> None:
        self.fleet = fleet or Fleet(domain, KEEP_MIN_MS, VERIFIED_MAX * len(peers))
        self.failures: dict[str, str] = {}
        self.written_at: dict[KeyId, BootNs] = {}
        self._dated: set[KeyId] = set()
        self.core = fleet_reader.FleetReader(
            domain, self.fleet, time_ms, frozenset(services), only_reports=True
        )
        self._peers, self._services = peers, services
        self._domain, self._issuers = domain, tuple(issuers)
        # A pod that is left out is looked at only in some reads, so the fleet may forget it.
        self._left_out = deque[Mapping[str, list[str]]](maxlen=POSTPONED_READS + 1)

    @property
    def has_wrong_account(self) -> bool:
        """Whether the account hides instances, and no peer was read with a better one."""
        return len(self.failures) == len(self._peers) and WRONG_ACCOUNT in self.failures.values()

    @property
    def surplus(self) -> dict[str, list[str]]:
        """Service -> names of its instances that are left out because the fleet is full."""
        found = chain.from_iterable(surplus.items() for surplus in self._left_out)
        return {one: names for one, names in found if not self._services or one in self._services}

    @property
    def gaps(self) -> list[str]:
        """Why the last read may have missed instances although peers have answered."""
        surplus = sorted(self.surplus.items(), key=lambda pair: -len(pair[1]))
        limit = f"{self.fleet.instances_max:,} for a fleet"
        if HASH_INSTANCES_MAX <= len(self.fleet.names_in_hash) < self.fleet.instances_max:
            limit = f"{HASH_INSTANCES_MAX:,} with the shared account"
        gaps = [
            f"service {service} has instances beyond the limit of {limit}, such as {names[0]}; "
            f"{len(names):,} or more are left out"
            for service, names in surplus[:SERVICES_NAMED]
        ]
        if more := surplus[SERVICES_NAMED:]:
            gaps.append(f"instances of {len(more):,} more services are left out")
        if self.core.is_complete or len(self.failures) == len(self._peers):
            return gaps
        if self.core.unread:
            return [*gaps, f"the peers hold too many reports; {self.core.unread:,} were not read"]
        return [*gaps, "the search for instances on the peers did not finish"]

    async def read(self, now: Now, *, only_known: bool = False) -> list[Member]:
        """Read all peers once. Return the instances that reported recently, by name."""
        await self.fetch(now, only_known=only_known)
        members = self.verify(now)
        new = [
            one.key_id for one in members if _has_one_entry(one) and one.key_id not in self._dated
        ]
        if new:
            self._dated.update(new)
            working = (peer for peer in self._peers if peer.id not in self.failures)
            await asyncio.gather(*(self._read_entry_ages(peer, new, now) for peer in working))
        return members

    async def _read_entry_ages(self, peer: PeerLike, key_ids: Sequence[KeyId], now: Now) -> None:
        names = {one: self.core.keys_of(one).get(PeerId(peer.id)) for one in key_ids}
        known = [(key_id, keys.nonce) for key_id, keys in names.items() if keys is not None]
        for start in range(0, len(known), BATCH_AGES):
            part = known[start : start + BATCH_AGES]
            try:
                replies = await peer.run(
                    [("PTTL", key) for _, key in part], AGE_BYTES * len(part), fresh_bytes(16)
                )
            except PeerError:
                return
            if isinstance(replies[0], Refusal):
                return
            for (key_id, _), left_ms in zip(part, replies, strict=True):
                if isinstance(left_ms, int) and 0 <= left_ms <= NONCE_LIFETIME_MS:
                    at = boot_after(now.boot, left_ms - NONCE_LIFETIME_MS)
                    self.written_at[key_id] = max(at, self.written_at.get(key_id, at))

    def has_ended(self, member: Member, now: Now) -> bool:
        """Return whether a pod has written nothing for long, although its report is on the peers.

        An authority removes such a report from the hash, but those of pods stay until they expire.
        """
        if not member.has_account or member.life.changed_at != NEVER:
            return False
        if not member.life.entry:
            return now.wall - member.report.body.sent_at >= NONCE_LIFETIME_MS
        # Not `now`: reading a large fleet takes so long that all its pods would seem silent.
        read_at = max(member.seen_at, member.life.read_at)
        return read_at - self.written_at.get(member.key_id, read_at) >= KEEP_MIN_MS * NS_PER_MS

    async def fetch(self, now: Now, quorum: int | None = None, *, only_known: bool = False) -> None:
        """Get the reports, and verify nothing yet.

        Args:
            now: Both clocks.
            quorum: After so many peers have answered, the others get only a little more time.
            only_known: Whether pods that no earlier read has found are left unread.
        """
        loop, answered = asyncio.get_running_loop(), []
        began_s, self.failures = loop.time(), {}
        queues = {peer.id: deque[AskPeer]() for peer in self._peers}
        names = [PeerId(peer.id) for peer in self._peers]
        for ask in self.core.begin(names, now, only_known=only_known):
            queues[ask.peer].append(ask)

        def take(event: PeerAnswered | PeerFailed) -> None:
            later = Now(boot_after(now.boot, int(1000 * (loop.time() - began_s))), now.wall)
            queues[event.peer].popleft()
            queues[event.peer].extend(self.core.on_reply(event, later))

        async def fetch_from(peer: PeerLike, limit: asyncio.Timeout) -> None:
            try:
                await self._run_batches(peer, queues[peer.id], take)
            except PeerError as error:
                self.failures[peer.id] = str(error)
                return
            answered.append(peer)
            if len(answered) == quorum and not limit.expired():
                limit.reschedule(loop.time() + max(SLOW_PEER_S, loop.time() - began_s))

        with suppress(TimeoutError):
            async with asyncio.timeout(None) as limit:
                await asyncio.gather(*(fetch_from(peer, limit) for peer in self._peers))
        for name, queue in queues.items():
            while queue:
                self.failures.setdefault(name, "it is much slower than the other peers")
                take(PeerFailed(queue[0].peer, queue[0].round, "failed"))

    def unverified_reports(self) -> dict[str, list[bytes]]:
        """Return what `fetch` got from each peer that has answered."""
        answered = (PeerId(peer.id) for peer in self._peers if peer.id not in self.failures)
        return {peer: self.core.unverified_reports(peer) for peer in answered}

    def verify(self, now: Now) -> list[Member]:
        """Verify what `fetch` got, and return the instances. Takes 0.2 ms for each new report."""
        self.core.finish(now)
        self._left_out.append(self.fleet.surplus)
        for peer, kind in self.core.failures.items():
            self.failures.setdefault(peer, f"{kind}: it did not return the reports")
        return self.fleet.members

    async def _run_batches(
        self, peer: PeerLike, queue: deque[AskPeer], take: Callable[[PeerAnswered], None]
    ) -> None:
        while queue:
            ask = queue[0]
            replies = await _run_in_parts(peer, ask)
            take(PeerAnswered(ask.peer, ask.round, replies))
            if ask.commands[-1][0] == "HVALS" and isinstance(last := replies[-1], Refusal):
                is_denied = last.fault is PeerFault.DENIED
                raise PeerError(last.fault, CANNOT_LIST if is_denied else last.detail)
        if peer.id in self.core.refused:
            await check_no_pods(peer, self._domain, self._issuers)


def _has_one_entry(member: Member) -> bool:
    return bool(member.life.entry) and member.life.changed_at == NEVER


async def _run_in_parts(peer: PeerLike, ask: AskPeer) -> list[BatchReply]:
    replies: list[BatchReply] = []
    for start in range(0, len(ask.commands), BATCH_COMMANDS):
        part = ask.commands[start : start + BATCH_COMMANDS]
        replies += await peer.run(part, ask.max_bytes, fresh_bytes(16), ask.value_max_bytes)
    return replies


async def check_no_pods(peer: PeerLike, domain: str, issuers: Iterable[str]) -> None:
    """Check that an account without SCAN misses nothing, because no beat key covers a pod.

    Raises:
        PeerError: Pods write keys of their own, or the peer does not answer.
    """
    commands = [("HVALS", redis_keys.index_key(domain, issuer)) for issuer in issuers]
    indexes = await peer.run(commands, 0, fresh_bytes(16)) if commands else []
    if any(isinstance(index, list) and index for index in indexes):
        raise PeerError(PeerFault.DENIED, CANNOT_LIST)


def silent_after_ms(body: ReportBody) -> int:
    """Return the time without a new report or nonce entry after which a sidecar is silent."""
    named_ms = report_counters.decode(body.counters).silent_after_ms
    # Older releases name no time, but a sidecar reports several times during a lease.
    return max(report_counters.SILENT_MIN_MS, named_ms or body.lease_ms_left // 3)


def estimate_report_age_ms(member: Member, now: Now) -> int:
    """Return the age of a report. Its date counts as far as a sidecar can keep a report."""
    watched_ms, dated_ms = member.age_ms(now.boot), now.wall - member.report.body.sent_at
    kept_ms = REPORT_INTERVAL_MAX_MS if member.life.entry else 0
    return max(watched_ms, min(dated_ms, watched_ms + kept_ms))


def current_state(body: ReportBody, age_ms: int) -> tuple[str, tuple[str, ...]]:
    """Return the state and the reason codes of a sidecar whose last sign of life has this age."""
    if age_ms > silent_after_ms(body):
        return SILENT, body.reasons
    if body.state == State.RUNNING.value and age_ms > body.lease_ms_left:
        return State.CONTAINED.value, tuple(sorted({*body.reasons, Reason.LEASE_EXPIRED.code}))
    return body.state, body.reasons


def describe(
    member: Member, age_ms: int, report_age_ms: int, state: str, reasons: Sequence[str]
) -> Row:
    """Return the row of one instance.

    Args:
        member: The instance with its newest report.
        age_ms: Age of its last sign of life.
        report_age_ms: Age of the report, and thereby of its figures.
        state: Its present state, from `current_state`.
        reasons: The reason codes for that state.
    """
    report = member.report.body
    figures = report_counters.decode(report.counters)
    return {
        "instance": report.instance,
        "service": report.service,
        "region": report.region,
        "state": state,
        "epoch": report.epoch.seq if report.epoch and figures.has_follower else None,
        "policy": report.policy_sha256,
        "trust": report.trust.version,
        "reasons": list(reasons),
        "faults": [] if state == SILENT else faults.name_faults(reasons, figures),
        "age_ms": age_ms,
        "report_age_ms": report_age_ms,
        "lease_ms_left": report.lease_ms_left if state == report.state else 0,
        "build": report.build,
        "mirror": bool(report.counters.get("mirror")),
        "clock_offset_ms": figures.clock_ahead_ms,
        "recent": figures.recent and {**asdict(figures.recent), "ms": figures.recent_ms},
    }


def rows(
    fleet: Fleet, covered: Container[str], now: Now, members: Iterable[Member] | None = None
) -> list[Row]:
    """Return one row for each instance that reports to an authority.

    Args:
        fleet: The instances that the authority knows.
        covered: Names of the instances that its latest beat covers.
        now: Both clocks.
        members: The instances to describe, if not all.
    """
    found = []
    for member in fleet.members if members is None else members:
        age_ms = member.silent_ms(now.boot)
        # The authority reads reports once for each beat, so a newer one may be on the peers.
        state, reasons = current_state(member.report.body, age_ms - fleet.delay_ms)
        row = describe(member, age_ms, estimate_report_age_ms(member, now), state, reasons)
        found.append({**row, "included": member.name in covered})
    return found
