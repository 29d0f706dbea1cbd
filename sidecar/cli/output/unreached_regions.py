"""Say that a command may not have reached a region, and how to complete what it began."""

from collections.abc import Mapping
from dataclasses import dataclass

from sidecar import terminal
from sidecar.authority.signing import regions
from sidecar.cli.output.next_command import FLEET_OPTIONS, format_command
from sidecar.core.objects.trust import Quorum
from sidecar.runtime.sync.peer_failures import OK, advise
from sidecar.terminal import CliError

REPAIR = ("peers", "repair")


@dataclass(frozen=True, slots=True)
class Reach:
    """How far a write has come.

    Attributes:
        results: `ok` or an error for each peer.
        quorum: The quorum of the trust document.
        needed: How many peers of each region must have stored it.
        completion: The words of the command that completes the delivery.
        repeat: The options that this command takes from the running one.
    """

    results: Mapping[str, str]
    quorum: Quorum
    needed: int
    completion: tuple[object, ...] = REPAIR
    repeat: tuple[str, ...] = FLEET_OPTIONS

    @property
    def unreached(self) -> list[str]:
        """The peers that may form a region that was not reached."""
        return regions.find_unreached(self.results, self.quorum, self.needed)

    def as_json(self) -> dict[str, object]:
        """Return the fields for `-o json`; there are none for a single region."""
        if not regions.has_several(self.results, self.quorum):
            return {}
        unreached = self.unreached
        return {"unreached": unreached, "complete_with": self._command if unreached else None}

    @property
    def _command(self) -> str:
        return format_command(*self.completion, repeat=self.repeat)

    def check(self, name: str, effect: str) -> None:
        """Check that each region was reached.

        Args:
            name: The place in the message, such as `halt`.
            effect: What the sidecars of a region that was not reached do.

        Raises:
            CliError: a region may not have been reached.
        """
        if self.unreached:
            raise CliError(
                f"{name}: {', '.join(self.unreached)} may form a region that was not reached, "
                f"{effect}; {advise(self.results)}; then run: {self._command}",
                terminal.INCOMPLETE,
            )


def add_repair(
    results: Mapping[str, str], repaired: Mapping[str, str], quorum: Quorum
) -> dict[str, str]:
    """Return the results of a write, with the failures of the repair on the peers that stored it.

    In a single region, these failures do not count: each read quorum has the earlier objects, and
    the authority repairs the other peers.
    """
    if not regions.has_several(results, quorum):
        return dict(results)
    return {
        peer: repaired.get(peer, OK) if result == OK else result for peer, result in results.items()
    }
