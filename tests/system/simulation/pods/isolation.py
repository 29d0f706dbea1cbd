"""Check that each pod is seen, hears orders in time, and is not harmed by another one.

F1  who lives for three beats is in the tree, or is named as surplus
F2  a row is never silent, and shows the epoch and the orders of its sidecar within a ttl
F3  the report in a row is at most 30 s and a ttl old
O1  an order on `w` peers is in force within poll + timeout, even if only one of them can be read
P1  the account of a service permits nothing outside its own keys (`hostile.py`)
P2  what a hostile pod writes does not change the row of another one in the fleet
P3  nor does it cause a denial, through a missing lease or a hold (`promise.py`)

F1 permits more time after a peer has evicted keys: the sidecar has to see first that beats lack its
report, and then writes it again.

P2 and P3 count a peer as disturbed while the hostile pod writes to it with the shared account. A
hostile pod may take the places of new pods of its own service, and delay other new pods.

Authorities order the processes of an instance by the dates of their reports. If a clock was set
back between two of them, the later one counts when the earlier one has been silent for a while.
A pod that was surplus gets a place with any of its reports, and its name is read again some beats
later. Rows are not checked during these two delays.
"""

from collections import Counter
from collections.abc import Sequence

from sidecar.core.follower.follower_config import JITTER
from sidecar.core.follower.reply_verifier import FORGERIES_MAX
from sidecar.core.instant import NS_PER_MS
from sidecar.core.issuer.fleet import Member
from sidecar.core.issuer.reading.pod_reads import POSTPONED_READS
from sidecar.core.lease.lease import PPM
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.halt import NO_HALTS, Order
from tests.system.simulation.actors import SimulatedSidecar
from tests.system.simulation.authority import SimulatedAuthority
from tests.system.simulation.look import violated
from tests.system.simulation.pods.hostile import HostilePod
from tests.system.simulation.promise import Promise
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

# With junk in the hash, a search takes three batches; on a slow peer, one in every second read.
HASH_SEARCH_READS = 6
BEATS = 3
REPORT_MS = 30_000  # from one report to the next, at most, by design
LACK_SEEN_MS = 3_500  # a sidecar that needs no proofs reads them only this often
CROWDED_BEATS_MAX = 24  # for which a hostile pod may keep a new pod of another service out


class Isolation:
    """Watches the beats of all authorities and the orders on all peers."""

    def __init__(
        self,
        world: World,
        scenario: Scenario,
        truth: Truth,
        *,
        promise: Promise,
        sidecars: Sequence[SimulatedSidecar],
        hostile: HostilePod,
    ) -> None:
        self._world = world
        self._scenario = scenario
        self._truth = truth
        self._promise = promise
        self._sidecars = sidecars
        self._hostile = hostile
        self._repeat_ns = (LACK_SEEN_MS + scenario.ttl_ms) * NS_PER_MS
        self._search_ns = (POSTPONED_READS + BEATS) * scenario.interval_ms * NS_PER_MS
        self._holders: dict[bytes, set[PeerId]] = {}  # an order -> the peers that have taken it
        self._forged: Counter[PeerId] = Counter()  # how many invalid ones each has taken
        self._covered: dict[tuple[str, str], int] = {}  # authority and sidecar -> true time
        self._crowded: Counter[tuple[str, str]] = Counter()  # the same -> beats as surplus

    def beat_built(self, authority: SimulatedAuthority) -> None:
        """Check the fleet of an authority that is about to sign."""
        if not self._scenario.reports:
            return
        surplus = {name for names in authority.fleet.surplus.values() for name in names}
        covered = {member.name for member in authority.covered}
        halted = {order.body.scope.value for order in self._truth.halts.orders}
        for sidecar in self._sidecars:
            pair = (authority.name, sidecar.name)
            if sidecar.instance in surplus:
                self._promise.crowded_ns[sidecar.name] = self._world.now_ns
                self.p2_a_pod_keeps_its_place(authority, sidecar)
            elif sidecar.instance in covered:
                self._covered[pair], self._crowded[pair] = self._world.now_ns, 0
                self._check_row(authority, sidecar)
            elif sidecar.instance not in halted:
                self.f1_who_lives_is_seen(authority, sidecar)

    def f1_who_lives_is_seen(
        self, authority: SimulatedAuthority, sidecar: SimulatedSidecar
    ) -> None:
        """F1: a sidecar that is neither in the tree nor named has not lived for three beats."""
        beats = BEATS + (HASH_SEARCH_READS if self._hostile.has_filled_hash else 0)
        if len(authority.signed_ns) <= beats:
            return
        lived_ns = self._world.now_ns - authority.signed_ns[-beats - 1]
        if self._promise.has_evicted(lived_ns + self._repeat_ns):
            return
        if self._promise.is_heard(sidecar, authority, lived_ns):
            violated("F1", f"{authority.name} neither covers nor names {sidecar.name}")

    def p2_a_pod_keeps_its_place(
        self, authority: SimulatedAuthority, sidecar: SimulatedSidecar
    ) -> None:
        """P2: a full fleet leaves out no known pod, and not for long a pod of a small service."""
        pair = (authority.name, sidecar.name)
        if not self._promise.is_heard(sidecar, authority, self._promise.long_ns):
            self._crowded[pair] = 0
            return
        # The hash counts as one service, so invented reports there can cost a known pod its place.
        was_covered = self._covered.get(pair, -1) >= self._world.now_ns - self._promise.long_ns
        if was_covered and not self._hostile.has_filled_hash:
            violated("P2", f"{authority.name} has given the place of {sidecar.name} to another")
        self._crowded[pair] += 1
        if self._crowded[pair] > CROWDED_BEATS_MAX and not self._hostile.may_crowd_out:
            violated("P2", f"{authority.name} leaves {sidecar.name} out for another service")

    def _check_row(self, authority: SimulatedAuthority, sidecar: SimulatedSidecar) -> None:
        row = next(member for member in authority.covered if member.name == sidecar.instance)
        if self._waits_for_silence(authority, sidecar, row):
            self._promise.outdated_ns[sidecar.name] = self._world.now_ns
            return
        crowded_ns = self._promise.crowded_ns.get(sidecar.name)
        if crowded_ns is not None and self._world.now_ns - crowded_ns < self._search_ns:
            return
        if not self._promise.is_heard(sidecar, authority, self._promise.long_ns):
            return
        has_lost = self._promise.has_evicted(self._repeat_ns)
        if self._scenario.hostile_every_ms:
            self.p2_a_row_shows_its_own_pod(authority.name, sidecar, row, has_lost=has_lost)
        elif not has_lost:
            self.f2_a_row_is_current(authority, sidecar, row)
            if (age_ms := self._age_ms(row)) > REPORT_MS + self._scenario.ttl_ms:
                violated("F3", f"the report of {sidecar.name} is {age_ms:.0f} ms old")

    def _waits_for_silence(
        self, authority: SimulatedAuthority, sidecar: SimulatedSidecar, row: Member
    ) -> bool:
        """Return whether a row has shown an ended process with a later date, and not for long."""
        made = self._truth.reports.get(row.report.sha256)
        if made is None or made.process == sidecar.seen.process:
            return False
        first = sidecar.seen.first_report
        # The clock may also have been set back while the present process was running.
        if first is None or row.report.body.sent_at < min(
            first.now.wall, sidecar.clocks.now().wall
        ):
            return False
        waited_ns = min(
            row.age_ms(authority.clocks.now().boot) * NS_PER_MS, self._world.now_ns - first.true_ns
        )
        return waited_ns < authority.fleet.silent_ns + self._search_ns

    def f2_a_row_is_current(
        self, authority: SimulatedAuthority, sidecar: SimulatedSidecar, row: Member
    ) -> None:
        """F2: the row of a running sidecar is not silent, and lacks no change that is a ttl old."""
        ttl_ms, said = self._scenario.ttl_ms, row.report.body
        if row.silent_ms(authority.clocks.now().boot) > ttl_ms:
            violated("F2", f"{authority.name} takes {sidecar.name} for silent")
        (epoch, orders), since_ns = sidecar.seen.in_force
        is_shown = said.halts.sha256 == orders and epoch in ("", said.epoch and said.epoch.sha256)
        if not is_shown and self._world.now_ns - since_ns > ttl_ms * NS_PER_MS:
            violated("F2", f"{authority.name} shows an earlier epoch or orders of {sidecar.name}")

    def p2_a_row_shows_its_own_pod(
        self, name: str, sidecar: SimulatedSidecar, row: Member, *, has_lost: bool
    ) -> None:
        """P2: the row of a sidecar holds a report that was its newest one within the last ttl."""
        made, now_ns = self._truth.reports.get(row.report.sha256), self._world.now_ns
        if made is None or made.instance != sidecar.instance:
            violated("P2", f"{name} shows a report that {sidecar.name} did not make")
        outdated_ms = (now_ns - self._truth.replaced_ns.get(row.report.sha256, now_ns)) / NS_PER_MS
        if outdated_ms > self._scenario.ttl_ms and not has_lost:
            violated("P2", f"{name} shows what {sidecar.name} replaced {outdated_ms:.0f} ms ago")

    def _age_ms(self, row: Member) -> float:
        return (self._world.now_ns - self._truth.reports[row.report.sha256].true_ns) / NS_PER_MS

    def order_stored(self, peer: PeerId, raw: bytes) -> None:
        """Plan the check of an order, when the last of `w` peers takes it."""
        order, scenario = self._truth.orders.get(raw), self._scenario
        holders = self._holders.setdefault(raw, set())
        self._forged[peer] += order is None and peer not in holders
        if order is None or peer in holders:
            return
        holders.add(peer)
        if len(holders) == self._truth.trust.body.quorum.w:
            # The sidecar varies its pauses, and measures them with a clock that may be slow.
            poll_ms = scenario.poll_ms * (1 + JITTER) * (1 + scenario.drift_ppm / PPM)
            within_ns = int((poll_ms + scenario.timeout_ms) * NS_PER_MS)
            peers = frozenset(holders)
            self._world.after(
                within_ns, lambda: self.o1_an_order_is_in_force(order, peers, within_ns)
            )

    def o1_an_order_is_in_force(self, order: Order, peers: frozenset[PeerId], age_ns: int) -> None:
        """O1: each sidecar that could read one of the peers with an order obeys it."""
        # Forgeries are verified a few at a time. The thief writes a halt with each, which becomes
        # invalid when its key is revoked.
        peers = frozenset(peer for peer in peers if 2 * self._forged[peer] < FORGERIES_MAX)
        for sidecar in self._sidecars:
            seen = sidecar.seen
            if (
                order not in sidecar.snapshot.orders.with_drills
                and not self._is_replaced(order)
                and self._promise.reaches(sidecar, peers, age_ns)
                and self._truth.readable(order, seen.since, seen.version)
                and self._is_valid_everywhere(order)
            ):
                age_ms = age_ns / NS_PER_MS
                violated("O1", f"{sidecar.name} lacks an order that is {age_ms:.0f} ms old")

    def _is_replaced(self, order: Order) -> bool:
        """Return whether operators have signed a compaction that stands for an order."""
        return NO_HALTS.union(self._truth.orders.values()).is_replaced(order)

    def _is_valid_everywhere(self, order: Order) -> bool:
        """Return whether no sidecar has to adopt another trust document before it can obey."""
        return all(self._truth.readable(order, number, number) for number in self._truth.trusts)
