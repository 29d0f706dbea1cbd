"""An older beat lifts no hold while the beat that demands it is live."""

from sidecar.core.follower.holds.beat_holds import BeatHolds
from sidecar.core.follower.state import FollowerState
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.reason import Reason
from tests.builders import now, open_beat
from tests.core.follower.rig import FIRST, HALT, TRUST, beat


def test_a_hold_lasts_until_its_beat_is_too_old() -> None:
    holds = BeatHolds(FollowerState(TRUST, None), lambda _, at: at.boot < now(1000).boot)
    older = open_beat(beat(FIRST, 1), TRUST)
    demanding = open_beat(beat(FIRST, 2, orders=NO_HALTS.union([HALT])), TRUST)
    assert holds.add([demanding], now(0))
    assert not holds.add([demanding], now(0))
    holds.replace([older], now(999))
    assert Reason.HALT_WITHHELD in [hold.reason for hold in holds.current]
    holds.replace([older], now(1000))
    assert holds.current == ()
