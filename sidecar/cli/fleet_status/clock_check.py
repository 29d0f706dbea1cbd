"""Compare the clock of this machine with those of the fleet, before a command signs a date.

* The clocks of the authorities count first, then those of the sidecars, then those of the peers.
* An old date in a beat or a report may only mean that its process has ended. So a date that
  disagrees counts only if it was written while the command watched.
* Of several clocks, the median counts, so that one wrong clock cannot prevent a signature.
"""

import asyncio
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from sidecar.authority.fleet import FleetReader
from sidecar.cli.fleet_status import peer_queries
from sidecar.core.instant import WallMs
from sidecar.core.issuer.instances.member import NEVER
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.wording import format_time
from sidecar.runtime.host import clock
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.redis_client import Peer

TOLERANCE_MS = 300_000
WATCH_S = 1.5  # three default intervals of beats
POLL_S = 0.1
LAST_DATE_MS = 253_402_300_799_000  # the end of the year 9999; later dates cannot be printed


@dataclass(frozen=True, slots=True)
class ClockReading:
    """The clock of this machine and that of the fleet at the same moment.

    Attributes:
        local: The wall clock of this machine.
        fleet: The wall clock of `source`; the same as `local` if there is no source.
        source: Whose clock was read, or an empty text if no other clock could be read.
    """

    local: WallMs
    fleet: WallMs
    source: str = ""

    @property
    def ahead_ms(self) -> int:
        """How far this machine is ahead; negative if it is behind."""
        return self.local - self.fleet

    @property
    def is_wrong(self) -> bool:
        """Whether the clocks differ too much to sign a date."""
        return abs(self.ahead_ms) > TOLERANCE_MS

    @property
    def text(self) -> str:
        """Both times, for a message."""
        return (
            f"the clock of this machine says {format_time(self.local)}, but that of "
            f"{self.source} says {format_time(self.fleet)}"
        )


async def measure_clock(peers: Sequence[Peer], trust: Trust) -> ClockReading:
    """Return the best comparison that the peers permit. Pass only peers that answer."""
    reader = FleetReader(peers, trust.domain)
    beats = await _beat_dates(peers, trust)
    now = clock.now().wall
    recent = [date for date in beats if abs(now - date) <= trust.body.limits.ttl_max_ms]
    if recent:
        return ClockReading(now, now, "the authority")  # the difference is the age of the beat
    times = await asyncio.gather(*(peer_queries.read_time_ms(peer.address) for peer in peers))
    by_peers = _compare("the peers", [time for time in times if time is not None])
    if by_peers.source and not by_peers.is_wrong and not beats:
        return by_peers
    reports = await _report_dates(reader)
    for _ in range(round(WATCH_S / POLL_S) if beats or reports else 0):
        await asyncio.sleep(POLL_S)
        if new := await _beat_dates(peers, trust) - beats:
            return _compare("the authority", new)
    new = await _report_dates(reader) - reports
    # The report of a pod whose nonce entry changes is far younger than the tolerance.
    new |= {one.report.body.sent_at for one in reader.fleet.members if one.life.changed_at != NEVER}
    return _compare("the sidecars", new) if new else by_peers


def _compare(source: str, dates: Iterable[int]) -> ClockReading:
    now = clock.now().wall
    dates = [min(date, LAST_DATE_MS) for date in dates]
    if not dates:
        return ClockReading(now, now)
    medians = statistics.median_low(dates), statistics.median_high(dates)
    return ClockReading(now, WallMs(min(medians, key=lambda date: abs(date - now))), source)


async def _beat_dates(peers: Sequence[Peer], trust: Trust) -> set[int]:
    keys = tuple(redis_keys.beat_key(trust.domain, issuer) for issuer in trust.keys[Role.BEAT])
    raws, _ = await peer_reads.read_unverified(peers, keys)
    # By a clock that is far ahead, the beat keys would have expired.
    at = WallMs(trust.body.issued_at)
    return {beat.body.issued_at for raw in raws if (beat := peer_reads.open_beat(raw, trust, at))}


async def _report_dates(reader: FleetReader) -> set[int]:
    return {member.report.body.sent_at for member in await reader.read(clock.now())}
