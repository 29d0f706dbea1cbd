"""Compare the wall clock and the boot clock, and notice when one of them jumps.

Rules:

* If the difference between the clocks changes by more than a step from one comparison to the next,
  the wall clock was set. The lease is revoked (EG105).
* Each round and each order check compares the clocks, at least four times in a `ttl`. If there was
  no comparison for more than half a `ttl`, the process or the machine was suspended, and the lease
  is revoked as well (EG107).
* If the wall clock is behind the time in the stored state by more than the skew, it was wrong then
  or is wrong now. No lease is granted (EG106).

Deadlines don't depend on these comparisons: each request compares both clocks itself.
"""

from sidecar.core.instant import NS_PER_MS, Now, WallMs
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.reason import Reason

PERIOD_MS = 100  # of a gap between two comparisons that does not count as a pause


class ClockWatch:
    """Compares the clocks regularly.

    Args:
        step_ms: Largest change between the clocks from one comparison to the next.
        last_wall: Wall clock when the state was last stored, or 0.
    """

    def __init__(self, step_ms: int, last_wall: int) -> None:
        self._step_ms = step_ms
        self._last_wall = last_wall
        self._seen: Now | None = None

    def compare(self, now: Now, terms: LeaseTerms) -> Reason | None:
        """Compare with the previous readings; return a reason to revoke the lease, or None."""
        before, self._seen = self._seen, now
        if before is None:
            return None
        boot_ms = (now.boot - before.boot) / NS_PER_MS
        if boot_ms < 0 or boot_ms > PERIOD_MS + terms.ttl_ms / 2:
            return Reason.SUSPEND_GAP
        # With the freshness `nonce`, leases don't depend on the wall clock.
        if terms.freshness != "nonce" and abs(now.wall - before.wall - boot_ms) > self._step_ms:
            return Reason.CLOCK_STEP
        return None

    def forget_stored_time(self) -> None:
        """Ignore the stored time from now on, because the wall clock was wrong then."""
        self._last_wall = 0

    def is_behind_stored_time(self, wall: WallMs, terms: LeaseTerms) -> bool:
        """Return whether the wall clock is behind the stored time."""
        return terms.freshness != "nonce" and wall < self._last_wall - terms.skew_ms
