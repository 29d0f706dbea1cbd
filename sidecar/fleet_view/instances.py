"""Find out which sidecars report now, without trusting their clocks or that of this machine.

The report of a sidecar that has died stays on the peers, and its date can look recent. So a sidecar
counts only after it has sent a new report while the command runs. The date decides only if the
sidecar reports so rarely that the command would have to wait for long.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from sidecar import clock
from sidecar.authority import fleet
from sidecar.authority.fleet import SILENT, FleetReader, Row
from sidecar.authority.issuer_driver import PeerLike
from sidecar.core.decision import faults, report_counters
from sidecar.core.decision.report_counters import GateFigures
from sidecar.core.decision.snapshot import State
from sidecar.core.instant import Now
from sidecar.core.issuer.fleet import INSTANCES_MAX, KEEP_MIN_MS, Member
from sidecar.core.objects.report import ReportBody
from sidecar.core.reason import Reason

CONFIRM_MAX_MS = 3_000  # longest wait for the next report of a sidecar
UNKNOWN = "unknown"  # the state of a sidecar between its first report and its second


@dataclass(frozen=True, slots=True)
class Instance:
    """A sidecar as its clients see it now.

    Attributes:
        member: Its newest report.
        age_ms: Age of that report.
        state: The state of its gate, `silent` or `unknown`.
        reasons: The reason codes for that state.
    """

    member: Member
    age_ms: int
    state: str
    reasons: tuple[str, ...]

    @property
    def name(self) -> str:
        """Name of the instance."""
        return self.member.name

    @property
    def body(self) -> ReportBody:
        """The fields of its newest report."""
        return self.member.report.body

    @property
    def figures(self) -> GateFigures:
        """The figures in its newest report."""
        return report_counters.decode(self.body.counters)

    @property
    def is_running(self) -> bool:
        """Whether its gate is open."""
        return self.state == State.RUNNING.value

    @property
    def is_shut_down(self) -> bool:
        """Whether it has announced its end."""
        return Reason.DRAINING.code in self.reasons

    @property
    def is_gone(self) -> bool:
        """Whether commands no longer wait for it."""
        return self.is_shut_down or (self.state == SILENT and self.age_ms >= KEEP_MIN_MS)

    def row(self) -> Row:
        """Return its row for JSON."""
        return fleet.describe(self.member, self.age_ms, self.state, self.reasons)

    def describe(self) -> str:
        """Return its name, state, epoch and reasons, and the parts at fault, for one line."""
        seq = "none" if self.body.epoch is None else str(self.body.epoch.seq)
        text = " ".join([f"{self.state}, epoch {seq}", *self.reasons])
        parts = [] if self.state == SILENT else faults.name_faults(self.reasons, self.figures)
        return f"{self.name} ({text}{': ' if parts else ''}{', '.join(parts)})"


class FleetWatch:
    """Reads the reports repeatedly, and notices which of them change.

    Args:
        peers: The peers to read.
        domain: Name of the domain.
        services: Only the sidecars of these services are returned; all if there is none.

    Attributes:
        instances: The result of the last read, by name.
    """

    def __init__(
        self, peers: Sequence[PeerLike], domain: str, services: Sequence[str] = ()
    ) -> None:
        # Each read verifies all new reports. Otherwise the sidecars of a large fleet look silent.
        self._reader = FleetReader(peers, domain, INSTANCES_MAX * len(peers))
        self._services = services
        self._members: dict[str, Member] = {}  # also those that the reader has dropped
        self._confirmed: set[str] = set()
        self.instances: list[Instance] = []

    @property
    def failures(self) -> dict[str, str]:
        """Peer -> why it did not answer the last read."""
        return self._reader.failures

    @property
    def is_settled(self) -> bool:
        """Whether each sidecar has either sent a new report or is silent."""
        return all(instance.state != UNKNOWN for instance in self.instances)

    async def read(self) -> list[Instance]:
        """Read all peers once, and return the instances."""
        now = clock.now()
        for member in await self._reader.read(now):
            before = self._members.get(member.key_id)
            if before is not None and before.report.sha256 != member.report.sha256:
                self._confirmed.add(member.key_id)
            self._members[member.key_id] = member
        self.instances = [
            judge(member, now, is_confirmed=member.key_id in self._confirmed)
            for member in sorted(self._members.values(), key=lambda member: member.name)
            if not self._services or member.report.body.service in self._services
        ]
        return self.instances


def judge(member: Member, now: Now, *, is_confirmed: bool) -> Instance:
    """Return the state of a sidecar; `is_confirmed` if its report came while the command ran."""
    body, watched_ms = member.report.body, member.age_ms(now.boot)
    age_ms = watched_ms if is_confirmed else max(watched_ms, now.wall - body.sent_at)
    if not is_confirmed and watched_ms <= fleet.silent_after_ms(body) <= CONFIRM_MAX_MS:
        return Instance(member, age_ms, UNKNOWN, body.reasons)
    return Instance(member, age_ms, *fleet.current_state(body, age_ms))
