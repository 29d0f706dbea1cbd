"""Read the fleet in a command. In a large fleet this takes seconds, so the user is told."""

from collections.abc import Collection, Iterable, Sequence

from sidecar import terminal
from sidecar.authority.fleet import FleetReader
from sidecar.authority.signing import regions
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.issuer.fleet import Member
from sidecar.core.objects.trust import Quorum
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_failures import OK
from sidecar.runtime.sync.peer_reads import PeerLike

SHOWN_MIN = 2_000  # new reports, which take half a second to verify
SLOW_MS = 1_000


class CommandReader(FleetReader):
    """Shows progress on a terminal, and knows how long its reads take.

    With the `quorum` of the trust document, a region that was not read counts as a gap.
    """

    def __init__(
        self,
        peers: Sequence[PeerLike],
        domain: str,
        services: Collection[str] = (),
        issuers: Iterable[str] = (),
        *,
        quorum: Quorum | None = None,
    ) -> None:
        super().__init__(peers, domain, services, issuers)
        self._quorum, self._longest_ms = quorum, 0

    @property
    def unread(self) -> list[str]:
        """The peers that may form a region that the last read has missed."""
        if self._quorum is None:
            return []
        results = {peer.id: self.failures.get(peer.id, OK) for peer in self._peers}
        return regions.find_unreached(results, self._quorum, self._quorum.r)

    @property
    def gaps(self) -> list[str]:
        """Why the last read may have missed instances although peers have answered."""
        if unread := self.unread:
            return [f"{', '.join(unread)} may form a region that was not read", *super().gaps]
        return super().gaps

    @property
    def timeout_advice(self) -> str:
        """Return what to add to the message about a timeout; empty if reads are fast."""
        if self._longest_ms < SLOW_MS:
            return ""
        return (
            f"; reading the fleet once took up to {self._longest_ms / 1000:.1f} s, so this list "
            "may be that old: give a longer --timeout"
        )

    async def read(self, now: Now, *, only_known: bool = False) -> list[Member]:
        """Read all peers once. Return the instances that reported recently, by name."""
        began = clock.now().boot
        members = await super().read(now, only_known=only_known)
        self._longest_ms = max(self._longest_ms, (clock.now().boot - began) // NS_PER_MS)
        return members

    def verify(self, now: Now) -> list[Member]:
        """Verify what was fetched, and return the instances."""
        if (count := self.core.fetched) < SHOWN_MIN:
            return super().verify(now)
        terminal.show_progress(f"verifying the reports of {count:,} sidecars")
        try:
            return super().verify(now)
        finally:
            terminal.show_progress("")
