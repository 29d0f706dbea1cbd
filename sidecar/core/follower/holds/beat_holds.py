"""Hold the gate when a beat says to stop, or names orders that are missing here.

A hold remains until its demand is met or its beat is too old to give a lease. Otherwise a peer
could lift the hold by serving an older beat in the next round.
"""

from collections.abc import Callable, Collection, Iterable

from sidecar.core.decision.snapshot import Hold
from sidecar.core.follower.state import FollowerState
from sidecar.core.instant import Now
from sidecar.core.objects.beat import Beat


class BeatHolds:
    """The holds that the latest beats demand.

    Args:
        state: Knows the orders.
        is_live: Returns whether an earlier beat is still fresh.

    Attributes:
        current: The holds.
    """

    def __init__(self, state: FollowerState, is_live: Callable[[Beat, Now], bool]) -> None:
        self._state = state
        self._is_live = is_live
        self._demanding: dict[str, Beat] = {}  # by issuer
        self.current: tuple[Hold, ...] = ()

    def add(self, beats: Iterable[Beat], now: Now) -> bool:
        """Add the holds that the beats of one peer demand, and return whether any is new."""
        holds = [hold for hold in self._find(beats, now) if hold not in self.current]
        self.current = (*self.current, *holds)
        return bool(holds)

    def replace(self, beats: Collection[Beat], now: Now) -> None:
        """Keep only the holds that are still demanded after a round with these beats."""
        if beats and self.current:
            self.current = self._find(beats, now)

    def keep_issuers(self, issuers: Collection[str]) -> None:
        """Forget the earlier beats of all other issuers."""
        self._demanding = {key: beat for key, beat in self._demanding.items() if key in issuers}

    def _find(self, beats: Iterable[Beat], now: Now) -> tuple[Hold, ...]:
        self._demanding = {
            key: beat for key, beat in self._demanding.items() if self._is_live(beat, now)
        }
        holds: dict[Hold, None] = {}
        for beat in (*beats, *self._demanding.values()):
            beat_holds = self._state.holds_from_beat(beat)
            holds |= dict.fromkeys(beat_holds)
            demanding = self._demanding.get(beat.issuer)
            if beat_holds and (demanding is None or _demand_rank(beat) > _demand_rank(demanding)):
                self._demanding[beat.issuer] = beat
        return tuple(holds)


def _demand_rank(beat: Beat) -> tuple[int, bool, int]:
    """Return a sort key: a beat that names more orders demands more."""
    return (beat.body.halts.seq, beat.body.state == "halt", beat.body.issued_at)
