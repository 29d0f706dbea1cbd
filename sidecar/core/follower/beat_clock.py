"""Correct the wall clock by the dates of signed beats.

A person, a time server or many small steps can set the wall clock back. Stale beats would then look
fresh again, and could renew a lease. So:

* A beat never becomes younger. The clock reading that made it look oldest is kept, and later
  readings are calculated from it with the boot clock.
* A beat that gave a lease had been issued by then. So the wall clock must show at least the date of
  the beat and the time counted by the boot clock since, minus the permitted clock difference.
* If a newer beat of an authority has a clearly earlier date than its older one, the authority has
  corrected its clock, and the dates of its older beats prove nothing. Otherwise one wrong time
  server would keep the gate closed for as long as its clock had been ahead.
"""

from functools import lru_cache

from sidecar.core.instant import NS_PER_MS, Now, WallMs
from sidecar.core.lease.lease import PPM, LeaseTerms
from sidecar.core.objects.beat import Beat, parse_unverified
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers.high_water_marks import ObjectMark

BEATS_MAX = 1024  # beats whose age is remembered: those of several minutes
DATES_MAX = 64  # a few for each issuer


class BeatClock:
    """Corrects clock readings by the dates of beats."""

    def __init__(self) -> None:
        self._oldest: dict[str, Now] = {}  # beat digest -> the reading that made it look oldest
        self._dates: dict[str, int] = {}  # beat digest -> its date
        self._proved: Now | None = None  # a wall time that had passed at a boot time

    def correct(self, now: Now, terms: LeaseTerms) -> Now:
        """Return both clocks, with the wall clock at least at the time that used beats prove.

        Otherwise a peer could withhold beats and serve them after the wall clock was set back, and
        they would renew a lease.
        """
        if self._proved is None or terms.freshness == "nonce":
            return now
        # Twice, because the clock of the authority may have been corrected by as much.
        least = _since(self._proved, now, terms) - 2 * terms.skew_ms
        return Now(now.boot, max(now.wall, WallMs(least)))

    def observe(self, beat: Beat, now: Now, terms: LeaseTerms) -> None:
        """Remember that a beat which gives a lease was issued before `now`."""
        # The latest proven time is kept: a peer that delays each beat a little longer than the one
        # before must not slow the clock down.
        proved = self._proved
        if proved is None or beat.body.issued_at > _since(proved, now, terms):
            self._proved = Now(now.boot, WallMs(beat.body.issued_at))

    def set_trust(self, before: Trust, after: Trust) -> None:
        """Forget the proven time if the new trust document replaces beat keys."""
        if before.has_other_keys(after, Role.BEAT):
            self._proved = None

    def discard_wrong_clock(
        self, beat: Beat, before: ObjectMark, terms: LeaseTerms, reported: Now | None
    ) -> bool:
        """Forget the proven time if a newer beat shows that its authority's clock was ahead.

        It does so if its date is clearly before that of an older beat, or before a time that had
        already passed when the beat was issued.

        Args:
            beat: A verified beat.
            before: The marked beat of the same issuer.
            terms: Contains the permitted difference between two clocks.
            reported: Both clocks when the report was made that the beat covers, or None. Without a
                report the beat may be old and withheld, so only the date of `before` counts.

        Returns:
            Whether the clock was ahead.
        """
        if beat.seq <= before.seq:
            return False
        # The marked beat was usually seen here, which saves parsing its envelope.
        least = self._dates.get(before.sha256) or _dated(before)
        self._dates[beat.sha256] = beat.body.issued_at
        if len(self._dates) > DATES_MAX:
            del self._dates[next(iter(self._dates))]
        if reported is not None and self._proved is not None:
            least = max(least, _since(self._proved, reported, terms))
        earlier = beat.body.issued_at + 2 * terms.skew_ms < least
        if earlier:
            self._proved = None
        return earlier

    def reading_for(self, beat: Beat, now: Now, terms: LeaseTerms) -> Now:
        """Return the clocks for checking the age of a beat, so that it never looks younger.

        Args:
            beat: A verified beat.
            now: Both clocks, or those of the send for a lease, which counts from there.
            terms: Contains the drift of the boot clock.
        """
        before = self._oldest.pop(beat.sha256, None)
        if before is not None:
            least = _since(before, now, terms)
            if least > now.wall:
                self._oldest[beat.sha256] = before
                return Now(now.boot, WallMs(least))
        self._oldest[beat.sha256] = now
        if len(self._oldest) > BEATS_MAX:
            del self._oldest[next(iter(self._oldest))]
        return now


@lru_cache(maxsize=64)  # called for each received beat; there are few issuers
def _dated(mark: ObjectMark) -> int:
    """Return the date of a marked beat, in milliseconds since 1970."""
    return parse_unverified(mark.envelope.encode()).issued_at


def _since(then: Now, now: Now, terms: LeaseTerms) -> int:
    """Return the earliest wall time now, if the wall clock was right then."""
    passed_ns = now.boot - then.boot
    if passed_ns > 0:  # otherwise `then` was read after the send of the current round
        passed_ns = passed_ns * (PPM - terms.drift_ppm) // PPM
    return then.wall + passed_ns // NS_PER_MS
