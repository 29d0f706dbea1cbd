"""Wait in a command until the state of each sidecar is known, and print warnings."""

import asyncio
from collections.abc import Collection, Sequence
from collections.abc import Set as AbstractSet

from sidecar import terminal
from sidecar.authority.fleet_view.instances import CONFIRM_MAX_MS, FleetWatch, Instance
from sidecar.cli.fleet_status.command_reader import CommandReader
from sidecar.core.objects.trust import Quorum
from sidecar.core.wording import list_names
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_failures import explain_failures
from sidecar.runtime.sync.peer_reads import PeerLike
from sidecar.terminal import CliError

POLL_S = 0.1
GAP_ADVICE = "look at the fleet with epochgate status --fleet, or select services with --service"


class LiveFleet(FleetWatch):
    """Reads the reports until a command has its answer, and prints which peers fail.

    Args:
        peers: The peers to read.
        domain: Name of the domain.
        services: Only the sidecars of these services are returned; all if there is none.
        issuers: IDs of the beat keys; see `FleetReader`.
        only: The services that matter, if sidecars of others may be returned too.
        quorum: That of the trust document. With it, a region that was not read counts as a gap.

    Attributes:
        reader: Knows what the last read has left out.
    """

    def __init__(
        self,
        peers: Sequence[PeerLike],
        domain: str,
        services: Sequence[str] = (),
        issuers: Collection[str] = (),
        *,
        only: Collection[str] = (),
        quorum: Quorum | None = None,
    ) -> None:
        super().__init__(services)
        self.reader = CommandReader(peers, domain, services or only, issuers, quorum=quorum)
        self._peer_count = len(peers)

    def list_gaps(self, roster: AbstractSet[str] = frozenset()) -> list[str]:
        """Return why sidecars may be missing; if there is a roster, only its keys matter."""
        if len(self.failures) == self._peer_count:
            return ["no peer returns the reports"]
        is_known = roster and roster <= {one.member.key_id for one in self.instances}
        return [] if is_known else self.reader.gaps

    @property
    def failures(self) -> dict[str, str]:
        """Peer -> why it did not answer the last read."""
        return self.reader.failures

    async def read(self, *, only_known: bool = False) -> list[Instance]:
        """Read all peers once, and return the instances."""
        now = clock.now()
        members = await self.reader.read(now, only_known=only_known)
        return self.update(members, now, self.reader.written_at)

    async def settle(self) -> list[Instance]:
        """Read until each sidecar has written anew or is silent, and return the instances."""
        # Sidecars that start meanwhile must not keep the command waiting.
        ends_s = asyncio.get_running_loop().time() + CONFIRM_MAX_MS / 1000 + 2 * POLL_S
        await self._read_with_note()
        has_second_read = False
        while not self.is_settled and await self.poll(ends_s):
            has_second_read = True
        # The first read of a large fleet takes all that time. If one service floods the peers, each
        # read is slow and finds further sidecars.
        if not self.is_settled and (self.reader.core.unread or not has_second_read):
            await self.read(only_known=True)
        return self.instances

    async def poll(self, ends_s: float) -> bool:
        """Read again after a short pause. Return False if the loop's clock has reached `ends_s`."""
        if not await pause(ends_s):
            return False
        await self._read_with_note()
        return True

    async def _read_with_note(self) -> None:
        has_failed = bool(self.failures)
        await self.read()
        if self.reader.has_wrong_account:
            why = explain_failures(self.failures)
            raise CliError(f"the fleet cannot be read {why}", terminal.UNAVAILABLE)
        if not has_failed:
            note_failures(self.failures)


async def pause(ends_s: float) -> bool:
    """Wait between two reads. Return False at once if the loop's clock has reached `ends_s`."""
    left_s = ends_s - asyncio.get_running_loop().time()
    if left_s > 0:
        await asyncio.sleep(min(POLL_S, left_s))
    return left_s > 0


def note_failures(failures: dict[str, str]) -> None:
    """Say which peers have not answered a read, if there are any."""
    if failures:
        why = explain_failures(failures)
        terminal.print_text(f"note: not all peers return reports {why}", err=True)


def print_warnings(instances: Sequence[Instance]) -> None:
    """Warn about sidecars whose clients may be denied although a command does not wait for them."""
    if names := [one.name for one in instances if one.is_running and one.figures.is_clock_wrong]:
        terminal.print_text(
            f"warning: the clock of {list_names(names)} differs from that of the authority, so the "
            "gate may close between two beats; see: epochgate explain wrong-clock",
            err=True,
        )
    for one in instances:
        if one.is_gone and not one.is_shut_down:
            terminal.print_text(
                f"warning: {one.name} is not counted: it has been silent for "
                f"{one.age_ms // 1000} s; see: epochgate explain silent-sidecar",
                err=True,
            )
