"""Find out which sidecars report now, without trusting their clocks or that of this machine.

The report of a sidecar that has died stays on the peers, and its date can look recent. So a sidecar
counts only after it has sent a new report while it is watched. The date decides only if the
sidecar reports so rarely that a command or the console would have to wait for long.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from sidecar.authority import fleet
from sidecar.authority.fleet import SILENT, Row
from sidecar.core.decision import faults, report_counters
from sidecar.core.decision.report_counters import GateFigures
from sidecar.core.decision.snapshot import State
from sidecar.core.instant import Now
from sidecar.core.issuer.fleet import KEEP_MIN_MS, Member
from sidecar.core.objects.report import ReportBody
from sidecar.core.reason import Reason

CONFIRM_MAX_MS = 3_000  # longest wait for the next report of a sidecar
UNKNOWN = "unknown"  # the state of a sidecar between its first report and its second


@dataclass(frozen=True)  # no slots, because of the cached property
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

    @cached_property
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
    """Compares the reports of successive reads, and notices which of them change.

    Args:
        services: Only the sidecars of these services are returned; all if there is none.

    Attributes:
        instances: The result of the last read, by name.
    """

    def __init__(self, services: Sequence[str] = ()) -> None:
        self._services = services
        self._members: dict[str, Member] = {}  # also those that the reader has dropped
        self._confirmed: set[str] = set()
        self.instances: list[Instance] = []

    @property
    def is_settled(self) -> bool:
        """Whether each sidecar has either sent a new report or is silent."""
        return all(instance.state != UNKNOWN for instance in self.instances)

    def update(self, members: Iterable[Member], now: Now) -> list[Instance]:
        """Add the result of a read that began at `now`, and return the instances."""
        for member in members:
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

    def confirm(self, key_ids: Iterable[str]) -> None:
        """Note that these sidecars have reported since the watch began."""
        self._confirmed.update(key_ids)

    def forget(self, key_id: str) -> None:
        """Leave a sidecar out of the next results, unless a read returns it again."""
        del self._members[key_id]
        self._confirmed.discard(key_id)


def judge(member: Member, now: Now, *, is_confirmed: bool) -> Instance:
    """Return the state of a sidecar; `is_confirmed` if its report came while it was watched."""
    body, watched_ms = member.report.body, member.age_ms(now.boot)
    age_ms = watched_ms if is_confirmed else max(watched_ms, now.wall - body.sent_at)
    if not is_confirmed and watched_ms <= fleet.silent_after_ms(body) <= CONFIRM_MAX_MS:
        return Instance(member, age_ms, UNKNOWN, body.reasons)
    return Instance(member, age_ms, *fleet.current_state(body, age_ms))
