"""Notice that the peers have lost an epoch that the fleet uses.

The next epoch gets its number from the newest one on the peers. If all peers are empty or were
restored from a backup, this number is already used, and two epochs with one number stop the
authorities. Running sidecars and authorities go on writing which epoch they have.

Each sidecar signs its reports with a key of its own choice. So the result may prevent a signature,
but a person must be able to override it.
"""

from collections.abc import Iterable, Sequence

from sidecar.authority.signing import peer_objects
from sidecar.core.instant import WallMs
from sidecar.core.objects.beat import BeatBody
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.report import ReportBody
from sidecar.core.objects.trust import Trust
from sidecar.runtime.sync import peer_failures
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.peer_reads import PeerLike

NEXT_STEP = (
    "a new epoch would get a number that is already used; start an authority with its state "
    "folder, which restores the epoch (see: epochgate explain peers-lost-data), or use --force if "
    "no such epoch was signed"
)


async def find_lost_epoch(
    peers: Sequence[PeerLike], trust: Trust, bodies: Iterable[BeatBody | ReportBody], now: WallMs
) -> str | None:
    """Return which epoch a read quorum of the peers has lost, or None.

    The epoch is read after the beats and reports, so one that was just issued is not missed.
    """
    try:
        state = await peer_objects.read_state(peers, trust, now, trust.body.quorum.r, orders=False)
    except (peer_failures.TooFewPeersError, CeremonyError):
        return None
    if state.newest is None and state.notes:  # the epoch is there, but has other keys
        return None
    return describe_lost_epoch(trust, state.newest, bodies)


def describe_lost_epoch(
    trust: Trust, newest: Epoch | None, bodies: Iterable[BeatBody | ReportBody]
) -> str | None:
    """Return which epoch the peers have lost, or None.

    Args:
        trust: The trust document in force.
        newest: The newest epoch on the peers.
        bodies: Current beats and reports.
    """
    held = 0 if newest is None else newest.seq
    # Under an earlier or another trust document, epochs can have other numbers. A later version
    # counts, because the peers may have lost that document as well.
    used = [
        (body.epoch.seq, body)
        for body in bodies
        if body.epoch is not None
        and (body.trust.sha256 == trust.sha256 or body.trust.version > trust.version)
    ]
    number, body = max(used, key=lambda pair: pair[0], default=(0, None))
    if body is None or number <= held:
        return None
    who = (
        f"authority {body.issuer[:16]}"
        if isinstance(body, BeatBody)
        else f"sidecar {body.instance}"
    )
    content = f"only epoch {held}" if held else "no epoch"
    return f"the peers have lost data: they hold {content}, but {who} uses epoch {number}"
