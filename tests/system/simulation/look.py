"""The state that invariants check, and the error for a violation."""

from dataclasses import dataclass
from typing import NoReturn

from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.objects.trust import Trust
from tests.system.simulation.clocks import NodeClocks
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.seen import Seen
from tests.system.simulation.truth import Made, Truth


class ViolationError(Exception):
    """An invariant is violated. The message contains its name and the facts."""


def violated(name: str, facts: str) -> NoReturn:
    """Raise the error for a violated invariant."""
    raise ViolationError(f"{name}: {facts}")


@dataclass(slots=True)  # not frozen: one is made for each request, and that triples its cost
class Look:
    """The state of one sidecar that an invariant can check."""

    name: str
    true_ns: int
    now: Now
    clocks: NodeClocks
    snapshot: Snapshot
    seen: Seen
    truth: Truth
    scenario: Scenario
    disk: bytes | None

    @property
    def trust(self) -> Trust:
        """The trust document in force on this sidecar."""
        return self.truth.trusts[self.snapshot.trust_version]

    @property
    def boot_sound(self) -> bool:
        """Whether the boot deadline of the current lease is safe in true time.

        It was reckoned with a wall clock within its bound, and has not stood still since. That may
        have been in the round that granted the lease, or in the earlier one that heard its beat.
        """
        lease = self.snapshot.lease
        if lease is None or self.scenario.freshness == "nonce":
            return False
        sent = self.seen.offered.get(lease.beat.sha256)
        if sent is None:
            return False
        is_right = sent.right and (self.seen.lease_sent or sent).right
        return is_right and self.clocks.stood_still_ns < sent.true_ns

    @property
    def wall_deadline_sound(self) -> bool:
        """Whether the wall deadline of the current lease is safe in true time."""
        return self.clocks.right and self.scenario.freshness != "nonce"

    @property
    def wall_sound(self) -> bool:
        """Whether the wall clock has been right for as long as any result of it is used."""
        since_ns = self.true_ns - self.clocks.wrong_ns
        settled = self.clocks.wrong_ns < 0 or since_ns > 2 * self.scenario.ttl_ms * NS_PER_MS
        return (self.clocks.right and settled) or self.scenario.freshness == "nonce"

    def report_behind(self, lease: Lease) -> Made | None:
        """The report or nonce of this process that the beat of the lease covers, or None."""
        signed = self.truth.beats[lease.beat.sha256]
        made = [self.truth.leaves[item] for item in signed.covers if item in self.truth.leaves]
        ours = [
            item
            for item in made
            if item.process == self.seen.process and item.true_ns <= signed.signed_ns
        ]
        return max(ours, key=lambda item: item.true_ns, default=None)
