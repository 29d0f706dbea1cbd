"""Compare the wall clock of an authority with those of sidecars and peers.

Rules:

* Leases depend on the clocks of the sidecars, so they decide if there are at least two. Otherwise
  the clocks of the peers count too. The clock is off if most of them differ by more than `skew`.
* A pod can invent sidecars with any clock. So the clock is off only if most peers confirm that, or
  if in most services not one sidecar agrees with it. Reports in the hash count as one service.
* The first report of a sidecar does not count, because it may be left from a process that has
  ended. Each reading is the smallest difference that the time of its transport permits.
* The result changes no date in a beat, because anybody can write reports. It is reported, and it
  lets a waiting process replace a signer with a wrong clock (`core/issuer/standby/election.py`).
"""

import asyncio
import statistics
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Protocol

from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.core.instant import Now
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.fleet import Member
from sidecar.core.peers.fault import PeerError
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.host.randomness import fresh_bytes

PERIOD_S = 1.0
RETRY_PERIODS = 60  # for a peer that did not tell its time; its account may lack the permission
CONFIRMATIONS = 3  # comparisons in a row, because a process that was paused looks the same once
TOLERANCE_MIN_MS = 250
SIDECARS_COMPARED = 512  # in a larger fleet, only the oldest ones of each service
RESTATE_SHARE = 0.25  # change of the difference after which the condition gets a new text


class PeerClock(Protocol):
    """A connection to a peer that no beat waits for."""

    async def read_time_ms(self, tag: bytes) -> int:
        """Return the wall clock of the peer, or raise PeerError."""

    def close(self) -> None:
        """Close the connection."""


class ClockCheck:
    """Judges the wall clock.

    Args:
        interval_ms: Time from one read of the reports to the next.

    Attributes:
        ahead_ms: How far the clock is ahead of the others, or None if there are none.
        is_right: Whether other clocks confirm it.
        problem: The detail of the condition, or an empty string.
    """

    def __init__(self, interval_ms: int) -> None:
        self._interval_ms = interval_ms
        self._first_reports: dict[str, str] = {}
        self._off_count = 0
        self._stated_ms = 0
        self.ahead_ms: int | None = None
        self.is_right = False
        self.problem = ""

    def compare(
        self, members: Iterable[Member], by_peers: Sequence[int], skew_ms: int, now: Now
    ) -> None:
        """Judge the clock again.

        Args:
            members: The sidecars that report.
            by_peers: How far the clock is ahead of each peer that tells its time.
            skew_ms: The largest permitted difference.
            now: Both clocks.
        """
        services = self._compare_reports(list(members), now)
        by_sidecars = [ms for offsets in services for ms in offsets]
        limit_ms = max(skew_ms, TOLERANCE_MIN_MS)
        ahead_ms = _median(by_sidecars if len(by_sidecars) > 1 else [*by_sidecars, *by_peers])
        do_peers_differ = abs(_median(by_peers) or 0) > limit_ms
        if len(by_sidecars) > 1 and abs(ahead_ms or 0) > limit_ms and not do_peers_differ:
            ahead_ms = _median([min(offsets, key=abs) for offsets in services])
        self.ahead_ms = ahead_ms
        self.is_right = ahead_ms is not None and abs(ahead_ms) <= limit_ms and not do_peers_differ
        if ahead_ms is None or abs(ahead_ms) <= limit_ms:
            self._off_count, self._stated_ms, self.problem = 0, 0, ""
            return
        self._off_count += 1
        is_news = abs(ahead_ms - self._stated_ms) > RESTATE_SHARE * abs(ahead_ms)
        if self._off_count >= CONFIRMATIONS and is_news:
            differing = (
                f"{sum(abs(ms) > limit_ms for ms in group)} of {len(group)} {name}"
                for name, group in (("sidecars", by_sidecars), ("peers", by_peers))
                if group
            )
            self._stated_ms = ahead_ms
            self.problem = (
                f"the clock of this authority is about {abs(ahead_ms) / 1000:.1f} s "
                f"{'ahead' if ahead_ms > 0 else 'behind'}; it differs from "
                f"{' and '.join(differing)} by more than the permitted {skew_ms} ms"
            )

    def _compare_reports(self, members: Sequence[Member], now: Now) -> list[list[int]]:
        """Return how far the clock is ahead of each sidecar, in one list for each service."""
        self._first_reports = {
            member.key_id: self._first_reports.get(member.key_id, member.report.sha256)
            for member in members
        }
        services: dict[str | None, list[int]] = {}
        for member in members:
            if member.report.sha256 != self._first_reports[member.key_id]:
                body = member.report.body
                age_ms = now.wall - member.age_ms(now.boot) - body.sent_at
                # A report may have waited on the peers for one interval, or for its turn.
                waited_ms = max(self._interval_ms, member.waited_ms)
                offset_ms = _nearest_to_zero(age_ms - waited_ms, age_ms)
                service = body.service if member.has_account else None
                services.setdefault(service, []).append(offset_ms)
        return list(services.values())


async def watch(
    driver: IssuerDriver, peers: Sequence[PeerClock], interval_ms: int, clock: Clock
) -> None:
    """Compare the clocks again and again, until cancelled."""
    check, pauses = ClockCheck(interval_ms), dict.fromkeys(peers, 0)
    try:
        while True:
            await asyncio.sleep(PERIOD_S)
            due = [peer for peer, periods in pauses.items() if periods <= 0]
            offsets = await asyncio.gather(*(_compare_peer(peer, clock) for peer in due))
            pauses = {peer: periods - 1 for peer, periods in pauses.items()}
            pauses |= {
                peer: RETRY_PERIODS for peer, ms in zip(due, offsets, strict=True) if ms is None
            }
            by_peers = [ms for ms in offsets if ms is not None]
            skew_ms = driver.trust.body.limits.skew_max_ms
            check.compare(driver.fleet.sample(SIDECARS_COMPARED), by_peers, skew_ms, clock())
            driver.set_clock_offset(check.ahead_ms, is_right=check.is_right)
            driver.set_condition(Condition.CLOCK_OFF, check.problem)
    finally:
        for peer in peers:
            peer.close()


async def _compare_peer(peer: PeerClock, clock: Clock) -> int | None:
    sent = clock().wall
    with suppress(PeerError):
        time_ms = await peer.read_time_ms(fresh_bytes(8).hex().encode())
        return _nearest_to_zero(sent - time_ms, clock().wall - time_ms)
    return None


def _median(offsets: Sequence[int]) -> int | None:
    """Return the median, or the one nearer to zero if there are two."""
    medians = (statistics.median_low, statistics.median_high)
    return min((median(offsets) for median in medians), key=abs) if offsets else None


def _nearest_to_zero(least: int, most: int) -> int:
    return min(max(0, least), most)
