"""Check that no region can hold another trust document with the version that is to be published.

`--force` overrides the check, because a key may have to be revoked while the regions are separated.
"""

from collections.abc import Mapping, Sequence

from sidecar import terminal
from sidecar.authority.signing import missing_links, regions
from sidecar.authority.signing.peer_holdings import HoldingsReader
from sidecar.core.objects.trust import Trust
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import REJOIN, group_failures
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import CliError


async def check_regions(
    peers: Sequence[Peer], current: Trust, last: Trust, read: Mapping[str, str], *, force: bool
) -> None:
    """Compare the trust documents of the regions.

    Args:
        peers: The peers of all regions.
        current: The document in force.
        last: The last document that the command publishes.
        read: For each peer `ok`, or why it did not answer the search for `current`.
        force: Whether to print a warning instead of raising an error.

    Raises:
        CliError: a region may not have been read, or has another document with a known version.
    """
    quorum = max(current.body.quorum, last.body.quorum, key=lambda one: one.n)
    if not regions.has_several(peers, quorum):
        return
    reader = HoldingsReader(peer_reads.answering(peers, read), current, clock.now().wall)
    await reader.read_trusts()
    forks = {
        peer: obstacle
        for peer, held in reader.holdings.items()
        if (obstacle := missing_links.find_missing_links(reader.links, held).obstacle)
    }
    unread = regions.describe_unread({**read, **reader.results}, quorum)
    if regions.may_form_region(forks, quorum):
        problem = f"the regions have different histories ({group_failures(forks)}); {REJOIN}"
        advice, status = "", terminal.BAD_DATA
    elif unread is not None and last.version > current.version:
        problem = f"another region may have another version {current.version + 1}: {unread}"
        advice = (
            "; then repeat this command. If you are sure that nobody publishes a trust document in "
            "that region, use --force"
        )
        status = terminal.UNAVAILABLE
    else:
        return
    if not force:
        raise CliError(f"trust publish: nothing was published, because {problem}{advice}", status)
    terminal.print_text(f"warning: {problem}", err=True)
