"""Track all signatures and key holders of a run, independently of the code under test.

The invariants compare the behaviour of the code with these facts. What each sidecar has read is in
`seen.py`.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import msgspec
from msgspec import UNSET

from sidecar.core import canonical, envelope
from sidecar.core.instant import Now
from sidecar.core.objects import beat, epoch, halt
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from tests.support import builders
from tests.system.simulation.rounds import short_beats

if TYPE_CHECKING:
    from sidecar.runtime.host.signer import FileSigner

Named = tuple[int, str]  # number and digest of an epoch
WHOLE = ("global", "service", "instance")  # scopes that stop whole sidecars


@dataclass(frozen=True, slots=True)
class SignedBeat:
    """A beat that was really signed.

    Attributes:
        beat: What it says.
        signed_ns: True time of the signature.
        dated_ns: The same, or the time to come that it is dated for: until then no clock can tell
            it from one that is signed later.
        own: Whether an authority signed it, and nobody else with its key.
        covers: The leaves under its fleet root: digests of reports, or results of `nonce_leaf`.
    """

    beat: Beat
    signed_ns: int
    dated_ns: int
    own: bool
    covers: frozenset[str]

    @property
    def named(self) -> Named:
        """The epoch that the beat names."""
        return (self.beat.body.epoch.seq, self.beat.body.epoch.sha256)


@dataclass(frozen=True, slots=True)
class Made:
    """When a report was made or a nonce was drawn, and by which process."""

    process: tuple[str, int]
    instance: str
    true_ns: int
    now: Now


class Truth:
    """All objects that were really signed.

    Args:
        pinned: The first trust document. Whoever calls `*_signed` has just made what they pass.

    Attributes:
        trust: The newest trust document.
        trusts: All of them by version.
        held: Role -> the keys that count under the newest one, in the hands of their owners.
        ever: The same, with those that no longer count.
        epochs: Number -> the epoch that people meant by it.
        contents: Key on the peers -> the genuine envelope of an epoch, or a blob.
        by_sha: Digest -> any epoch with enough signatures, also a thief's.
        proofs: Bytes of a proof that an authority made -> digests of its beat and its report.
        reports: Digest of a report -> who made it when.
        replaced_ns: Digest of a report -> true time at which its instance made the next one.
        first_reports: Instance -> digest and envelope of its first report.
        on_report: Takes the same for each report.
        nonce_of: Digest of a report -> the start of its nonce, which its entry repeats.
        nonces: The start of a nonce -> who drew it when.
        leaves: A leaf under a fleet root -> the report or nonce that it proves to be older.
        groups: Bytes of a leaf group that an authority made -> its root, and its leaves by index.
        halts: Every order but the compactions, so that it shows what these must not change.
        pinned: The largest set of them that a beat named.
        stolen: Whether somebody else has signed with a beat key.
        forked: Whether somebody else has signed with enough epoch keys: two epochs of one number
            contradict each other, and whoever saw both is right to serve nobody until a clear.
        troubled_ns: When the last order came, a rotation, or an epoch that ends another at once.
        incomplete: Whether a command has missed a region, which was not repaired yet.
        committed: Beats by issuer and number that w peers acknowledged.
        restored: Issuers that went on from an older state file.
        signed_by: Issuer and number of a beat -> name of the machine that signed it.
        named_by: Machine and issuer -> number of the epoch that it vouched for last.
        vouched_by: Issuer -> digests of the epochs that it vouched for.
        versions_by: Machine and issuer -> version of the trust document that it vouched under last.
    """

    def __init__(self, pinned: Trust) -> None:
        self.trust = pinned
        self.trusts = {pinned.version: pinned}
        self.held: dict[Role, list[FileSigner]] = {
            role: builders.signers(role, count) for role, (count, _) in builders.ROLES.items()
        }
        self.ever = {role: list(keys) for role, keys in self.held.items()}
        self.beats: dict[str, SignedBeat] = {}
        self.beats_by_raw: dict[bytes, SignedBeat] = {}
        self.wholes: dict[bytes, bytes] = {}  # short form of a beat -> its envelope
        self.vouched: dict[Named, dict[str, tuple[int, int]]] = {}
        self.epochs: dict[int, Epoch] = {}
        self.contents: dict[str, bytes] = {}
        self.by_sha: dict[str, Epoch] = {}
        self.signers: dict[str, frozenset[str]] = {}  # digest of an epoch or order -> key ids
        self.rules: dict[str, str] = {}  # digest of an epoch -> name of its rule
        self.epochs_by_key: dict[str, tuple[Epoch, bytes]] = {}
        self.orders: dict[bytes, Order] = {}
        self.active: dict[str, tuple[Order, ...]] = {NO_HALTS.sha256: ()}
        self.halts = self.pinned = NO_HALTS
        self.proofs: dict[bytes, tuple[str, str]] = {}
        self.reports: dict[str, Made] = {}
        self.replaced_ns: dict[str, int] = {}
        self._latest_reports: dict[str, str] = {}
        self.first_reports: dict[str, tuple[str, bytes]] = {}
        self.on_report: Callable[[str, tuple[str, bytes]], None] = lambda *_: None
        self.nonce_of: dict[str, bytes] = {}
        self.nonces: dict[bytes, Made] = {}
        self.leaves: dict[str, Made] = {}
        self.groups: dict[bytes, tuple[str, dict[int, str]]] = {}
        self.numbers: set[tuple[str, int]] = set()  # issuer and number of each beat of its own
        self.stolen = self.forked = self.incomplete = False
        self.troubled_ns = -1
        self.committed: set[tuple[str, int]] = set()
        self.restored: set[str] = set()
        self.signed_by: dict[tuple[str, int], str] = {}
        self.named_by: dict[tuple[str, str], int] = {}
        self.vouched_by: dict[str, set[str]] = {}
        self.versions_by: dict[tuple[str, str], int] = {}
        self.halts_key = redis_keys.halts_key(pinned.domain)
        self.beat_keys: dict[str, str] = {}
        self._readable: dict[tuple[str, int, int], bool] = {}
        self._know_keys(pinned)

    def _know_keys(self, trust: Trust) -> None:
        issuers = trust.role_keys(Role.BEAT).keyids
        self.beat_keys |= {redis_keys.beat_key(trust.domain, key): key for key in issuers}

    def trust_signed(self, raw: bytes, now_ns: int) -> Trust:
        """Record the next trust document."""
        self.trust = self.trust.open_successor(raw, builders.NOW)
        self.trusts[self.trust.version] = self.trust
        self.troubled_ns = now_ns
        self._know_keys(self.trust)
        floor = self.trust.body.floors.epoch
        if floor is not None and not self.is_signed(self.newest_epoch.sha256, self.trust.version):
            self.epochs = {seq: one for seq, one in self.epochs.items() if seq <= floor.seq}
        return self.trust

    @property
    def newest_epoch(self) -> Epoch:
        """The latest epoch of the operators that no trust document has ended."""
        return self.epochs[max(self.epochs)]

    @property
    def includes_the_service(self) -> bool:
        """Whether the scope of that epoch includes the service of the sidecars."""
        services = self.newest_epoch.predicate.scope.services
        return not services or "model" in services

    def is_signed(self, sha256: str, version: int) -> bool:
        """Return whether enough epoch keys of a trust document have signed an epoch."""
        doc = self.trusts[version]
        signers = self.signers.get(sha256, frozenset()) & doc.keys[Role.EPOCH].keys()
        return len(signers) >= doc.role_keys(Role.EPOCH).threshold

    def beat_signed(
        self,
        raw: bytes,
        now_ns: int,
        *,
        own: bool = True,
        dated_ns: int = 0,
        covers: Iterable[str] = (),
    ) -> SignedBeat:
        """Record a beat of an authority or of the holder of a stolen key."""
        payload = envelope.parse(raw, beat.MAX_BYTES).unverified_payload
        made = Beat(
            canonical.digest(payload), canonical.load(payload, beat.BeatBody, beat.MAX_BYTES)
        )
        signed = SignedBeat(made, now_ns, max(now_ns, dated_ns), own, frozenset(covers))
        self.beats[made.sha256] = self.beats_by_raw[raw] = signed
        self.wholes[short_beats.shorten(raw)] = raw
        self.stolen = self.stolen or not own
        if own:
            self.numbers.add((made.issuer, made.seq))
        vouched = self.vouched.setdefault(signed.named, {})
        really_ns, dated_ns = vouched.get(made.issuer, (0, 0))
        vouched[made.issuer] = (max(really_ns, now_ns), max(dated_ns, signed.dated_ns))
        return signed

    def report_signed(self, payload: bytes, raw: bytes, nonce: bytes, made: Made) -> None:
        """Record the report of an honest sidecar."""
        sha256 = canonical.digest(payload)
        self.reports[sha256] = self.leaves[sha256] = made
        self.nonce_of[sha256] = nonce
        if (before := self._latest_reports.get(made.instance)) is not None:
            self.replaced_ns[before] = made.true_ns
        self._latest_reports[made.instance] = sha256
        self.first_reports.setdefault(made.instance, (sha256, raw))
        self.on_report(made.instance, (sha256, raw))

    def nonce_leaf(self, report_sha256: str, nonce: bytes) -> str:
        """Return the name of a nonce leaf. It proves something if one process made both parts."""
        name = f"{report_sha256} {nonce.hex()}"
        made, drawn = self.reports.get(report_sha256), self.nonces.get(nonce)
        if made is not None and drawn is not None and made.process == drawn.process:
            self.leaves[name] = drawn
        return name

    def vouched_ns(self, named: Named, need: int, *, dated: bool) -> int:
        """Return when the last beats of `need` issuers for an epoch were signed, or -1."""
        times = sorted((pair[dated] for pair in self.vouched.get(named, {}).values()), reverse=True)
        return times[need - 1] if len(times) >= need else -1

    def epoch_signed(
        self, raw: bytes, blobs: Iterable[bytes], rule: str, now_ns: int, *, meant: bool = True
    ) -> Epoch:
        """Record an epoch with enough signatures.

        Args:
            raw: Its envelope.
            blobs: What it names.
            rule: Name of the only rule of its policy.
            now_ns: True time.
            meant: Whether people did that, or a thief.
        """
        sealed = envelope.parse(raw, epoch.MAX_BYTES)
        made = Epoch(canonical.digest(sealed.unverified_payload), epoch.parse_unverified(raw))
        if meant:
            if self.epochs and not self.includes_the_service:
                self.troubled_ns = now_ns
            self.epochs[made.seq] = made
        self.forked = self.forked or not meant
        self.by_sha[made.sha256] = made
        self.rules[made.sha256] = rule
        self.signers[made.sha256] = frozenset(key for key, _ in sealed.signatures)
        if made.predicate.activation.mode == "immediate" or not meant:
            self.troubled_ns = now_ns
        domain = self.trust.domain
        key = redis_keys.epoch_key(domain, made.sha256)
        self.epochs_by_key[key], self.contents[key] = (made, raw), raw
        self.contents |= {redis_keys.blob_key(domain, canonical.digest(one)): one for one in blobs}
        return made

    def order_signed(self, raw: bytes, now_ns: int) -> Order:
        """Record a valid halt or clear."""
        order = halt.parse_unverified(raw)
        sealed = envelope.parse(raw, halt.MAX_BYTES)
        self.signers[order.sha256] = frozenset(key for key, _ in sealed.signatures)
        self.orders[order.raw] = order
        self.troubled_ns = now_ns
        if order.body.compaction is UNSET:
            self.halts = self.halts.union((order,))
        return order

    def readable(self, order: Order, since: int, version: int) -> bool:
        """Return whether an order is valid for a sidecar that knows these trust versions.

        Reckoned once more: keys of the role now, and those that had it when the order was signed;
        none that was revoked.
        """
        inputs = (order.sha256, since, version)
        known = self._readable.get(inputs)
        if known is None:
            known = any(self._enough(order, role, since, version) for role in _roles(order))
            if order.body.compaction is not UNSET:
                known = known and order.body.compaction.trust_version <= version
            self._readable[inputs] = known
        return known

    def permitted(self, order: Order, since: int, version: int) -> bool:
        """Return whether keys may sign an order; with wrong clocks, their expiry is ignored."""
        early = replace(order, body=msgspec.structs.replace(order.body, issued_at=0))
        return any(self._enough(early, role, since, version) for role in _roles(order))

    def _enough(self, order: Order, role: Role, since: int, version: int) -> bool:
        now = self.trusts[version]
        keys = set(now.keys[role])
        for before in range(since, version):
            left = self.trusts[before].keys[role].keys() - self.trusts[before + 1].keys[role].keys()
            if order.body.issued_at <= self.trusts[before + 1].body.issued_at:
                keys |= left
        keys -= now.revoked
        return len(keys & self.signers[order.sha256]) >= now.role_keys(role).threshold

    def more(self, orders: OrderSet, raws: Iterable[bytes]) -> OrderSet:
        """Return a set of orders and the genuine ones among some bytes."""
        shown = [order for raw in raws if (order := self.orders.get(raw)) is not None]
        return orders.union(shown) if shown else orders

    def note_set(self, halts: OrderSet) -> None:
        """Record a set of orders that a beat may name, with its active halts."""
        self.active.setdefault(halts.sha256, halts.active)
        if halts.seq > self.pinned.seq:
            self.pinned = halts

    def proved(self, found: Mapping[str, tuple[bytes, ...]]) -> Iterable[tuple[str, str]]:
        """Return the digests of beat and report for the genuine proofs in a reply."""
        raws = (raw for values in found.values() for raw in values)
        return [self.proofs[raw] for raw in raws if raw in self.proofs]


def _roles(order: Order) -> tuple[Role, ...]:
    return (Role.RESUME,) if order.body.action == "clear" else (Role.HALT, Role.EPOCH, Role.ROOT)
