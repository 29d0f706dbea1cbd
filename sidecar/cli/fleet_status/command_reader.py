"""Read the fleet in a command. In a large fleet this takes seconds, so the user is told."""

from sidecar import clock
from sidecar.authority.fleet import FleetReader
from sidecar.cli.output import console
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.issuer.fleet import Member

SHOWN_MIN = 2_000  # new reports, which take half a second to verify
SLOW_MS = 1_000


class CommandReader(FleetReader):
    """Shows progress on a terminal, and knows how long its reads take."""

    _longest_ms = 0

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
        console.show_progress(f"verifying the reports of {count:,} sidecars")
        try:
            return super().verify(now)
        finally:
            console.show_progress("")
