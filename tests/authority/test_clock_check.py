"""An authority learns from reports and peers that its clock is wrong."""

import pytest

from sidecar.authority.clock_check import CONFIRMATIONS, ClockCheck
from sidecar.core.issuer.fleet import Fleet
from sidecar.runtime.host import clock
from sidecar.runtime.sync.redis_client import Peer
from tests.core.issuer.fleet_updates import update
from tests.support import builders

SKEW_MS = 500
INTERVAL_MS = 500


class Clocks:
    """A check, and sidecars whose reports it sees 400 ms after they were made."""

    def __init__(self) -> None:
        self.check, self.fleet, self.looks = ClockCheck(INTERVAL_MS), Fleet("test", 60_000), 0

    def look(self, sidecars, peers=(), times=CONFIRMATIONS + 1) -> str:
        """Compare some times; the arguments say how far the authority is ahead of each clock."""
        for _ in range(times):
            self.looks += 1
            now = builders.now(1000 * self.looks)
            raws = [
                builders.report_bytes(number, seq=self.looks, sent_at=now.wall - ms - 400)
                for number, ms in enumerate(sidecars, start=1)
            ]
            update(self.fleet, [raws], now)
            self.check.compare(self.fleet.members, peers, SKEW_MS, now)
        return self.check.problem


@pytest.mark.parametrize(
    ("sidecars", "peers", "text"),
    [
        ([10_000] * 2, [], "9.9 s ahead; it differs from 2 of 2 sidecars by"),
        ([-10_000], [-10_000] * 3, "10.0 s behind; it differs from 1 of 1 sidecars and 3 of 3"),
        ([], [2000, 2000, 0], "2.0 s ahead; it differs from 2 of 3 peers by"),
        ([3000] * 3, [0] * 3, "3 of 3 sidecars and 0 of 3 peers"),
    ],
)
def test_a_clock_that_differs_from_most_is_reported(sidecars, peers, text) -> None:
    clocks = Clocks()
    assert text in clocks.look(sidecars, peers)
    assert not clocks.check.is_right
    assert clocks.look([0] * len(sidecars), [0] * len(peers), times=1) == ""
    assert (clocks.check.is_right, clocks.check.ahead_ms) == (True, 0)


@pytest.mark.parametrize(
    ("sidecars", "peers"),
    [([10_000], [0] * 3), ([10_000, 0], []), ([0, 0], [10_000] * 3), ([450, 450], [])],
)
def test_wrong_clocks_of_others_are_not_blamed_on_the_authority(sidecars, peers) -> None:
    assert Clocks().look(sidecars, peers) == ""


def test_reports_of_sidecars_that_have_ended_prove_nothing() -> None:
    clocks = Clocks()
    clocks.look([60_000] * 2, times=1)
    assert clocks.look([]) == ""
    assert (clocks.check.is_right, clocks.check.ahead_ms) == (False, None)


def test_a_difference_is_reported_only_if_it_lasts_and_restated_only_if_it_changes_much() -> None:
    clocks = Clocks()
    assert clocks.look([], [9000], times=CONFIRMATIONS - 1) == ""
    first = clocks.look([], [9000], times=1)
    assert clocks.look([], [9300]) == first != ""
    assert "20.0 s" in clocks.look([], [20_000])


@pytest.mark.redis
async def test_a_peer_tells_its_time(valkeys) -> None:
    peer, before = Peer(valkeys[0].address("a"), 5000), clock.now().wall
    try:
        assert before <= await peer.read_time_ms(b"tag") <= clock.now().wall
    finally:
        peer.close()


def test_sidecars_that_one_pod_invents_do_not_outvote_the_others() -> None:
    clocks = Clocks()
    assert clocks.look([0, *[60_000] * 5], [0] * 3) == ""
    assert (clocks.check.is_right, clocks.check.ahead_ms) == (True, 0)


def test_most_sidecars_decide_if_the_peers_confirm_them() -> None:
    assert "2 of 3 sidecars and 3 of 3 peers" in Clocks().look([0, 9000, 9000], [9000] * 3)


def test_sidecars_cannot_confirm_a_clock_against_the_peers() -> None:
    """A waiting process with a confirmed clock replaces a signer whose clock differs."""
    clocks = Clocks()
    clocks.look([0] * 5, [60_000] * 3)
    assert not clocks.check.is_right
