"""Run a domain for years: the clock skips from one event to the next.

Each hour has a drill, each day an epoch with a new policy, each week a halt and its clear, and each
quarter a rotation. One sidecar runs all the time, and a new one comes and goes every five days.
Another is stopped during a halt, and started nine months later. The authority restarts each month,
and one peer loses its data each quarter.
"""

import itertools
import time
from dataclasses import dataclass, field, replace

from sidecar.authority.growth import limits, peer_usage
from sidecar.core import envelope
from sidecar.core.decision.snapshot import State
from sidecar.core.follower import events as ev
from sidecar.core.issuer.state import DOCUMENTS_MAX
from sidecar.core.objects import halt, report, trust
from sidecar.core.objects.trust import Role
from sidecar.runtime.host.bounded_read import MIB
from tests.campaigns.decade.operator import Operator
from tests.campaigns.decade.processes import Authority, Pod
from tests.core.issuer_world import HALTS, PEERS, REPORTS, TRUST, Memory
from tests.support.builders import DAY_MS

ROLES = (Role.BEAT, Role.EPOCH, Role.HALT, Role.ROOT, Role.RESUME)
STEPS_MAX = 8  # beats and rounds until all sidecars have followed; one more for each trust version
SHIPPED_PEER = limits.key_bytes(256 * MIB, 5000)


@dataclass
class Result:
    """What a run has seen.

    Attributes:
        peaks: Name of a stored thing -> its highest size, and its limit.
        halts_ms: CPU time from the hint of each halt to the closed gate.
    """

    drills: int = 0
    peaks: dict[str, tuple[int, int]] = field(default_factory=dict)
    halts_ms: list[float] = field(default_factory=list)


class Domain:
    def __init__(self, drills_a_day):
        self.world, self.result, self._drills_a_day = Authority(), Result(), drills_a_day
        self.operator, self._roles = Operator(self.world), itertools.cycle(ROLES)
        self.resident, self.absent = (
            Pod(self.world, 1).start(TRUST),
            Pod(self.world, 2).start(TRUST),
        )
        self.running, self._old_keys = [self.resident, self.absent], []

    def run_day(self, day):
        world, operator = self.world, self.operator
        world.ms = day * DAY_MS
        operator.issue_epoch()
        if day % 30 == 29:
            world.restart_with(TRUST if day % 60 == 29 else self._newest_file())
        pods = list(self.running)
        if day % 5 == 0:  # now and then with the first trust document, to follow the whole chain
            pods.append(Pod(world, 3 + day).start(self._newest_file() if day % 200 else TRUST))
        self.settle(pods, State.RUNNING)
        if day % 7 == 0:
            self._halt_and_clear(day // 7, pods)
        if day % 91 == 45:
            self._old_keys = operator.add_keys(next(self._roles))
        elif day % 91 == 47:
            operator.revoke(self._old_keys)
        elif day % 91 == 70:
            world.peers[PEERS[day % 3]] = Memory()
        self.settle(pods, State.RUNNING)
        for turn in range(self._drills_a_day):
            world.ms = day * DAY_MS + (2 * turn + 1) * DAY_MS // (2 * self._drills_a_day)
            self._drill()
        self._measure()

    def _newest_file(self):
        return replace(self.operator.trust, former={})

    def settle(self, pods, state):
        """Run beats and rounds until the pods are in a state, under the newest epoch and trust."""
        newest, behind = (state, self.operator.trust.version, self.operator.epoch.seq), pods
        for _ in range(STEPS_MAX + self.operator.trust.version):
            self.world.step()
            for pod in behind:
                pod.run_round()
            if not (behind := [pod for pod in behind if _position(pod) != newest]):
                return
        gate = behind[0].follower.snapshot
        raise AssertionError(
            f"day {self.world.ms // DAY_MS}: {behind[0].name} is at {_position(behind[0])}, not at "
            f"{newest}: {gate.holds} {gate.faults}"
        )

    def _halt_and_clear(self, week, pods):
        hint = ev.HaltHinted((order := self.operator.halt()).raw)
        began_s = time.process_time()
        self.resident.handle(hint)
        self.result.halts_ms.append((time.process_time() - began_s) * 1000)
        assert self.resident.state is State.HALTED, "without a read of any peer"
        self.settle(pods, State.HALTED)
        if week % 40 == 1:
            for group in (pods, self.running):
                group.remove(self.absent)
        self.operator.clear(order)
        if week % 40 == 39:
            self.absent.start(TRUST if week % 80 == 39 else self._newest_file())
            for group in (pods, self.running):
                group.append(self.absent)

    def _drill(self):
        drill = self.operator.drill()
        self.resident.handle(ev.HaltHinted(drill.raw))
        self.settle([self.resident], State.RUNNING)
        challenge = drill.body.challenge
        raw = self.world.peers[PEERS[0]].hashes[REPORTS][self.resident.name]
        assert challenge.encode() in envelope.parse(raw, report.MAX_BYTES).unverified_payload
        self.result.drills += 1

    def _measure(self):
        world, state = self.world, self.world.issuer.state
        peer = world.peers[PEERS[0]]
        sizes = [len(raw) + len(raw) // 8 + peer_usage.KEY_BYTES for raw in peer.strings.values()]
        document = envelope.parse(self.operator.trust.raw, trust.MAX_BYTES).unverified_payload
        listed = state.halts.compaction
        drills = self.resident.follower.snapshot.orders.drills
        for name, size, limit in (
            ("orders on a peer", len(peer.hashes.get(HALTS, ())), halt.ORDERS_MAX),
            ("halts in the compaction", len(listed.halts), halt.ENDED_HALTS_MAX),
            ("other IDs in it", len(listed.quarantines), halt.ENDED_QUARANTINES_MAX),
            ("drills in a sidecar", len(drills), halt.DRILLS_KEPT),
            ("instances on a peer", len(peer.hashes.get(REPORTS, ())), 4096),
            ("trust documents", len(state.documents), DOCUMENTS_MAX),
            ("bytes of the trust document", len(document), trust.MAX_BYTES),
            ("governance records", len(world.book.entries), limits.GOVERNANCE_RECORDS_MAX),
            ("bytes of epochs, policies and trust on a peer", sum(sizes), SHIPPED_PEER),
            ("bytes of the state of a sidecar", len(self.resident.disk), MIB),
            ("bytes of the state of the authority", len(world.disk), 4 * MIB),
        ):  # fmt: skip
            assert size <= limit, f"day {world.ms // DAY_MS}: {size} {name}, limit {limit}"
            self.result.peaks[name] = max((size, limit), self.result.peaks.get(name, (0, 0)))


def _position(pod):
    gate = pod.follower.snapshot
    return pod.state, gate.trust_version, gate.epoch and gate.epoch.seq


def run(days, drills_a_day=24, on_day=lambda day: None):
    domain = Domain(drills_a_day)
    for day in range(days):
        domain.run_day(day)
        on_day(day)
    return domain.result
