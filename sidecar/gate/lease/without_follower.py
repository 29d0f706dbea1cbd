"""Sends the reports of a sidecar whose follower could not start, so that the fleet view shows it.

Such a sidecar cannot use its stored state and never gets a lease. Its reports must not close other
sidecars through the limit on divergence:

* They are marked, and authorities leave marked reports out of their beats.
* Authorities of older releases don't know the mark. For them, the reports name the epoch and the
  trust document of the newest beat.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace

from sidecar.core.decision import report_counters
from sidecar.core.decision.report_counters import GateFigures
from sidecar.core.decision.snapshot import CLOSED
from sidecar.core.follower import lifecycle
from sidecar.core.follower.events import LocalStatus
from sidecar.core.follower.reports import Identity, ReportContent, Reporter
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.report import NOT_MEASURED, Lifecycle
from sidecar.core.objects.trust import Trust, TrustRef
from sidecar.gate.lease.follower_driver import NONCE_BYTES, write_to_peers
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync import peer_reads
from sidecar.runtime.sync.peer_failures import CeremonyError
from sidecar.runtime.sync.redis_client import Peer

_NOT_STARTED = Lifecycle(step=lifecycle.INITIALIZATION, ok=False)


async def send_reports(
    identity: Identity,
    trust: Trust,
    peers: Mapping[PeerId, Peer],
    local_status: Callable[[], LocalStatus],
    poll_ms: int,
) -> None:
    """Write a report to all peers in each poll interval, until cancelled."""
    reporter = Reporter(identity, trust.domain, 0, len(peers))
    content = ReportContent(
        TrustRef(version=trust.version, sha256=trust.sha256),
        NO_HALTS,
        CLOSED,
        _NOT_STARTED,
        NOT_MEASURED,
        LocalStatus(),
    )
    readers = list(peers.values())
    while True:
        with suppress(CeremonyError):  # two documents with one number: keep the known one
            trust = await peer_reads.find_newest_trust(readers, trust, clock.now().wall)
        if beats := await peer_reads.read_beats(readers, trust, clock.now().wall):
            newest = max(beats, key=lambda beat: beat.body.issued_at).body
            content = replace(content, trust=newest.trust, known_epoch=newest.epoch)
        content = replace(content, status=_marked(local_status()))
        reporter.make_report(fresh_bytes(NONCE_BYTES), content, clock.now())
        await write_to_peers(peers, reporter.writer, fresh_bytes)
        await asyncio.sleep(poll_ms / 1000)


def _marked(status: LocalStatus) -> LocalStatus:
    # One pass waits for the peers three times, so it can take longer than a round.
    counters, _ = status.read_details()
    silent_after_ms = 3 * report_counters.decode(counters).silent_after_ms
    mark = GateFigures(has_follower=False, silent_after_ms=silent_after_ms)
    return replace(status, counters={**status.counters, **report_counters.encode(mark)})
