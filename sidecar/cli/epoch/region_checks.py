"""Check that no region can hold an epoch with the number of the next one.

A read quorum in one region says nothing about the epochs of another. So an epoch is signed only if
each region was read, and if all regions have one history. `--force` overrides both, because an
operator may have to withdraw a permission while the regions are separated.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from sidecar import terminal
from sidecar.authority.signing import missing_links, regions
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.authority.signing.peer_objects import PeerState
from sidecar.core.objects.trust import Trust
from sidecar.runtime.host import clock
from sidecar.runtime.sync.peer_failures import CANNOT_FOLLOW, REJOIN, CeremonyError, group_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError


@dataclass(frozen=True, slots=True)
class RegionCheck:
    """What was found before signing.

    Attributes:
        warnings: The problems that `--force` has overridden.
        left_out: Peer -> why it does not get the epoch. Its `head` then goes on showing the cause.
    """

    warnings: Sequence[str] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)


async def check_regions(
    peers: Sequence[Peer], trust: Trust, state: PeerState, *, force: bool
) -> RegionCheck:
    """Compare the epochs of the regions; `peers` are those that have answered.

    Raises:
        CliError: a region may not have been read.
        CeremonyError: two regions have different epochs or trust documents with one number.
    """
    if not regions.has_several(state.results, trust.body.quorum):
        return RegionCheck()
    reader = HoldingsReader(peers, trust, clock.now().wall)
    await reader.read_trusts()
    await reader.read_epochs(1)
    warnings = check_all_read({**state.results, **reader.results}, trust, force=force)
    forks, left_out = {}, {}
    for peer, held in reader.holdings.items():
        missing = missing_links.find_missing_links(reader.links, held)
        if missing.is_fork:
            forks[peer] = str(missing.obstacle)
        is_current = held.head is not None and held.head in reader.links.epochs[-1:]
        if missing.obstacle is not None and not is_current:
            left_out[peer] = f"{CANNOT_FOLLOW}: {missing.obstacle}"
    # A single peer must not be able to prevent an epoch. It is left out, and the output names it.
    if regions.may_form_region(forks, trust.body.quorum):
        problem = f"the regions have different histories ({group_failures(forks)}); {REJOIN}"
        if not force:
            raise CeremonyError(f"{problem}, or use --force to sign for the other peers alone")
        warnings.append(problem)
    return RegionCheck(warnings, left_out)


def check_all_read(results: Mapping[str, str], trust: Trust, *, force: bool) -> list[str]:
    """Check that each region was read; with `force`, return the warning instead.

    Raises:
        CliError: a region may not have been read.
    """
    unread = regions.describe_unread(results, trust.body.quorum)
    if unread is None:
        return []
    if force:
        return [f"{unread}; sign no epoch in that region until `epochgate peers repair` succeeds"]
    raise CliError(
        f"epoch: nothing was published, because another region may have an epoch with the next "
        f"number: {unread}; then repeat this command. To stop traffic now, use `epochgate halt`. "
        "If you are sure that nobody signs an epoch in that region, use --force",
        terminal.UNAVAILABLE,
    )
