"""Decide when the next round and the next order check are due.

Rules:

* A round is steady if the one before it renewed the lease and found nothing wrong. Only a steady
  round waits for the next beat; any other follows after `poll`. So a lost beat is noticed one
  interval later, and from then on the peers are read as often as `timing_check` assumes.
* The pause before a steady round is a little longer than the interval of the beats, so that the
  round does not find the same beat again. Now and then it skips one, which costs no time of the
  lease. The random part keeps sidecars from reading in step.
* Rounds follow the beats only if a lease still survives three lost ones (`timing_check`), and if
  neither the current lease nor the limit for unacknowledged reports can run out meanwhile.
* Order checks divide a pause into equal parts that are no longer than the longest pause of `poll`.
* Rounds and order checks also compare the clocks. The timer for checks is always running, so that
  happens in time also while a round waits for a slow peer.
"""

from dataclasses import replace

from sidecar.core.follower import events as ev
from sidecar.core.follower.follower_config import JITTER
from sidecar.core.follower.round import Round
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.lease import timing_check
from sidecar.core.lease.lease import Lease, LeaseTerms
from sidecar.core.lease.timing_check import Intervals
from sidecar.core.objects.epoch import Epoch
from sidecar.core.rules.profile import Profile

COMPARISONS_PER_TTL = 4  # of the clocks, at least; a gap of half a ttl revokes the lease
PROMPT_PART = 4  # a reply is prompt if it takes less than `poll` divided by this
INTERVAL_MAX_MS = 5_000  # of beats that rounds follow; nonce entries have to stay much younger
AFTER_ORDERS_MS = 100  # other sidecars on this machine need the CPU for the same halt first
GRACE_MS = 10  # for a round that is due at the same time as a check


class Pace:
    """The timers of the follower.

    Args:
        poll_ms: Milliseconds from round to round while they are not steady.
        ttl_ms: Longest lease.
        timeout_ms: Longest wait for a reply.

    Attributes:
        poll_ms: The same under the latest lease.
        is_steady: Whether the next round is steady.
        is_round_due: Whether the next round starts as soon as the current one has ended.
    """

    def __init__(self, poll_ms: int, ttl_ms: int, timeout_ms: int) -> None:
        self.set_limits(poll_ms, ttl_ms)
        self.is_steady = self.is_round_due = False
        self._timeout_ms = timeout_ms
        self._steady_ms = 0
        self._read_at = self._round_at = self._check_at = self._rests_until = BootNs(0)

    def set_limits(self, poll_ms: int, ttl_ms: int) -> None:
        """Apply the limits of a new lease."""
        self.poll_ms = poll_ms
        self._gap_ms = max(1, min(int(poll_ms * (1 + JITTER)), ttl_ms // COMPARISONS_PER_TTL))

    def find_steady_ms(
        self, lease: Lease, terms: LeaseTerms, epoch: Epoch, profile: Profile, now: Now
    ) -> int | None:
        """Return how long the round after this new lease may wait for a beat, or None."""
        beat, timeout_ms = lease.beat.body, self._timeout_ms
        interval_ms, poll_ms = beat.interval_ms, min(self.poll_ms, profile.poll_ms or self.poll_ms)
        if interval_ms <= poll_ms:
            return interval_ms
        longest_ms = int(interval_ms * (1 + JITTER))
        # An authority does not start with a `publish` of more than half its interval.
        publish_ms = profile.publish_ms or interval_ms // 2
        if beat.ttl_ms < terms.ttl_ms:
            terms = replace(terms, ttl_ms=beat.ttl_ms)
        intervals = Intervals(interval_ms, publish_ms, poll_ms, timeout_ms, longest_ms)
        if interval_ms > INTERVAL_MAX_MS or timing_check.problem(terms, intervals):
            return None
        # The next round may fail, and the one after it has to be in time.
        needed_ms = longest_ms + poll_ms + 2 * timeout_ms
        unacked_ms = epoch.predicate.telemetry.max_unacked_ms
        # A nonce may wait for a whole pause until it is replaced, and for a beat to cover it.
        if unacked_ms and unacked_ms <= needed_ms + longest_ms + interval_ms + 2 * publish_ms:
            return None
        return interval_ms if lease.deadline - now.boot > needed_ms * NS_PER_MS else None

    def longest_pause_ms(self, interval_ms: int) -> int:
        """Return the longest time from round to round while beats have this interval."""
        followed_ms = interval_ms if interval_ms <= INTERVAL_MAX_MS else 0
        return int(max(self.poll_ms, followed_ms) * (1 + JITTER))

    def hurry(self, current: Round, now: Now) -> list[ev.WakeAfter]:
        """Start a round that is not steady: now, or as soon as the current one has ended."""
        self.is_steady, self.is_round_due = False, True
        return [] if current.waiting else [self._wake_soon(now)]

    def _wake_soon(self, now: Now) -> ev.WakeAfter:
        return ev.WakeAfter(max(0, self._rests_until - now.boot) // NS_PER_MS)

    def on_new_orders(self, now: Now) -> None:
        """Have a round follow orders that were read outside one, after `AFTER_ORDERS_MS`."""
        self.is_round_due = True
        if not self._rests_until:  # or a series of orders could put off all rounds
            self._rests_until = BootNs(now.boot + AFTER_ORDERS_MS * NS_PER_MS)

    def is_prompt(self, sent: BootNs, now: Now) -> bool:
        """Return whether a reply came so fast that a second read of its peer delays nothing."""
        return (now.boot - sent) * PROMPT_PART < self.poll_ms * NS_PER_MS

    def start_round(self, now: Now, jitter: float) -> ev.CheckAfter:
        """Return the timer for the first check, assuming that this round ends like the last one."""
        self._read_at, self._rests_until, self.is_round_due = now.boot, BootNs(0), False
        self._round_at = BootNs(now.boot + self._pause_ms(jitter) * NS_PER_MS)
        return self._next_check(now)

    def finish_round(self, ended: Round, now: Now, *, is_held: bool) -> ev.WakeAfter:
        """Return the timer for the next round; `is_held` says whether a beat holds the gate."""
        is_wrong = is_held or ended.unmet or ended.is_void or self.is_round_due
        self.is_steady = ended.steady_ms is not None and not is_wrong
        self._steady_ms = ended.steady_ms or 0
        pause_ms = self._pause_ms(ended.jitter)
        self._round_at = BootNs(ended.sent.boot + pause_ms * NS_PER_MS)
        if self.is_round_due:
            return self._wake_soon(now)
        return ev.WakeAfter(max(1, pause_ms - ended.spent_ms(now)))

    def on_check_due(self, now: Now) -> tuple[bool, ev.CheckAfter]:
        """Return whether to ask the peers for orders now, and the timer for the next check."""
        # The timer also runs for the clocks and for slow fetches.
        is_due = 2 * (now.boot - self._read_at) >= self.poll_ms * NS_PER_MS
        if is_due:
            self._read_at = now.boot
        return is_due, self._next_check(now)

    def check_soon(self, now: Now) -> list[ev.CheckAfter]:
        """Return a timer for when a read that is sent now is not prompt, unless one is earlier."""
        delay_ms = max(1, self.poll_ms // PROMPT_PART)
        if now.boot + delay_ms * NS_PER_MS >= self._check_at:
            return []
        return [self._check_after(now, delay_ms)]

    def _pause_ms(self, jitter: float) -> int:
        if self.is_steady and self._steady_ms > self.poll_ms * (1 - JITTER):
            return int(self._steady_ms * (1 + JITTER * jitter))
        return int(self.poll_ms * (1 + JITTER * (2 * jitter - 1)))

    def _next_check(self, now: Now) -> ev.CheckAfter:
        left_ms = (self._round_at - now.boot) // NS_PER_MS
        unread_ms = (now.boot - self._read_at) // NS_PER_MS
        longest_ms = self._gap_ms - unread_ms if unread_ms < self._gap_ms else self._gap_ms
        if 0 <= left_ms <= longest_ms + GRACE_MS:
            return self._check_after(now, longest_ms + 2 * GRACE_MS)  # the round replaces it
        parts = -(-left_ms // self._gap_ms)
        return self._check_after(
            now, min(longest_ms, left_ms // parts if parts > 1 else longest_ms)
        )

    def _check_after(self, now: Now, delay_ms: int) -> ev.CheckAfter:
        self._check_at = BootNs(now.boot + delay_ms * NS_PER_MS)
        return ev.CheckAfter(delay_ms)
