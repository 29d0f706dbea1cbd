"""What the follower driver does with the hints of peers."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from sidecar.core.reason import Reason
from sidecar.gate.lease import follower_driver
from sidecar.runtime.host import clock
from tests.gate.lease import driver_rig
from tests.gate.lease.driver_rig import PEERS, Rig
from tests.support import builders

rig = driver_rig.rig


async def test_many_hints_never_start_overlapping_rounds(rig: Rig) -> None:
    await rig.rounds(2)  # the second one finds no new beat, so no order checks follow it
    before = rig.peers[PEERS[0]].reads
    ended = await rig.rounds(3)
    assert rig.peers[PEERS[0]].reads - before <= 2 * len(ended)


async def test_a_hint_starts_the_next_round_early() -> None:
    rig = Rig(poll_ms=3_600_000)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await rig.rounds(1)
    rig.peers[PEERS[1]].hint()
    await rig.rounds(1)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_the_first_hint_is_read_at_once_and_those_of_other_peers_later(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """All peers announce a halt. Reading it three times would delay the gates of other pods."""
    rig = Rig(poll_ms=3_600_000)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    monkeypatch.setattr(follower_driver, "CLOSED_GAP_S", 3600)  # an open gate must not wait for it
    async with asyncio.timeout(10):
        while rig.snapshot.lease is None:
            await asyncio.sleep(0)
    hints = []
    rig.driver.feed = lambda event: hints.append(event.peer) if "Hint" in repr(event) else None
    for peer in (*PEERS, *PEERS):
        rig.peers[peer].hint()
    assert hints == ["a"]
    async with asyncio.timeout(10):
        while len(hints) == 1:
            await asyncio.sleep(0)
    assert hints == ["a", "b", "c", "a"]
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


@pytest.fixture
async def resting(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Rig]:
    """Return a driver that has a lease and starts no further read by itself."""
    monkeypatch.setattr(follower_driver, "HINT_GAP_S", 3600)
    rig = Rig(poll_ms=3_600_000)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await rig.rounds(1)
    async with asyncio.timeout(10):
        while rig.snapshot.lease is None:
            await asyncio.sleep(0)
    for peer in rig.peers.values():
        peer.reads = 0
    yield rig
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_a_halt_in_the_hints_of_all_peers_closes_the_gate_without_a_read(
    resting: Rig,
) -> None:
    raw = builders.order_bytes(resting.shelf.trust, issued_at=clock.now().wall)
    for peer in resting.peers.values():
        peer.hint(raw)
        assert [hold.reason for hold in resting.snapshot.holds] == [Reason.HALT_GLOBAL]
    assert [peer.reads for peer in resting.peers.values()] == [0, 0, 0]


async def test_forged_hints_delay_only_the_halts_of_their_own_peer(resting: Rig) -> None:
    raw = builders.order_bytes(resting.shelf.trust, issued_at=clock.now().wall)
    hostile, honest, _ = resting.peers.values()
    hostile.hint(b"forged")
    hostile.hint(raw)
    assert (resting.snapshot.holds, hostile.reads) == ((), 1)
    honest.hint(raw)
    assert resting.snapshot.orders.stops_everything
