"""The follower driver, with a real follower and real signatures."""

import asyncio
import os
import threading
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.core.follower.events import (
    LocalStatus,
    Measured,
)
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.instant import Now, WallMs
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects import report
from sidecar.core.objects.epoch import NO_DEMANDS, Telemetry
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.reason import Reason
from sidecar.gate.lease.follower_driver import FollowerDriver
from sidecar.runtime.host import clock
from tests.gate.lease import driver_rig
from tests.gate.lease.driver_rig import PEERS, Rig
from tests.support import builders, covering

rig = driver_rig.rig


async def test_a_lease_is_published_after_its_marks_are_saved(rig: Rig) -> None:
    async with asyncio.timeout(10):
        while rig.snapshot.lease is None:  # a slow disk may take longer than some rounds
            await rig.rounds(1)
    assert rig.saved_at_publish == 1


async def test_a_disk_error_prevents_a_lease_and_is_reported() -> None:
    rig = Rig()
    rig.saver.fails = True
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await rig.rounds(3)
    assert rig.snapshot.lease is None
    assert [fault.code for fault in rig.snapshot.faults] == ["EG406"]
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


@pytest.mark.parametrize("busy", [False, True])
async def test_a_halt_is_stored_before_the_process_ends(busy: bool) -> None:  # noqa: FBT001
    """This also works while an older save is still running, which must not be the last one."""
    rig = Rig()
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await rig.rounds(2)
    slow = rig.saver.slow = threading.Event()
    orders = redis_keys.halts_key(rig.shelf.trust.domain)
    wanted = [builders.order_bytes(rig.shelf.trust, number=number) for number in range(1, 2 + busy)]
    for order in wanted:
        known = len(rig.snapshot.orders.orders)
        rig.shelf.values[orders] = order
        async with asyncio.timeout(10):
            while len(rig.snapshot.orders.orders) == known:
                await rig.rounds(1)
    task.cancel()
    asyncio.get_running_loop().call_later(0.05, slow.set)
    await asyncio.gather(task, return_exceptions=True)
    await asyncio.get_running_loop().shutdown_default_executor()
    stored = high_water_marks.decode(rig.saver.saved[-1], rig.shelf.trust.domain)
    assert {raw.encode() for raw in stored.halts} == set(wanted)


async def test_a_failed_peer_is_reported_and_the_others_are_enough(rig: Rig) -> None:
    rig.peers[PEERS[2]].fails = True
    last = (await rig.rounds(4))[-1]
    assert last.results == {"a": "ok", "b": "ok", "c": "timeout"}
    assert rig.snapshot.lease is not None


async def test_events_from_this_process_reach_the_follower_between_two_rounds() -> None:
    """A changed measurement doesn't wait for the peers."""
    rig = Rig(poll_ms=3_600_000)
    runtime = msgspec.structs.replace(NO_DEMANDS, image_digests=("one",))
    rig.shelf.vouch(runtime=runtime)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    right = Measurement(None, None, "one", {}, clock.now(), 1)
    rig.driver.feed(Measured(right))
    async with asyncio.timeout(10):
        while rig.snapshot.lease is None:
            await asyncio.sleep(0.001)
    rig.driver.feed(Measured(replace(right, image_digest="two")))
    async with asyncio.timeout(10):
        while rig.snapshot.closed_reason is not Reason.CODE_DIGEST_MISMATCH:
            await asyncio.sleep(0.001)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_a_bug_in_the_follower_ends_the_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    """The lease then expires, because nothing renews it."""
    rig = Rig()

    def broken(*_: object) -> list[object]:
        raise AssertionError("a bug")

    monkeypatch.setattr(Follower, "handle", broken)
    with pytest.raises(AssertionError, match="a bug"):
        await rig.driver.run()


@pytest.mark.parametrize("place", ["publish", "notify", "local_status", "save", "peer"])
async def test_a_bug_in_any_callback_ends_the_loop(place: str) -> None:
    """The event loop would only log it, and the sidecar would go on without rounds."""
    rig = Rig()

    def broken(*_: object) -> None:
        if rig.peers[PEERS[0]].reads and not has_failed:
            has_failed.append(place)
            raise AssertionError("a bug")

    has_failed: list[str] = []
    if place == "save":
        rig.saver.save = broken
    if place == "peer":
        rig.peers[PEERS[1]].send = lambda _, __, on_result: on_result(AssertionError("a bug"))
    changes = {
        "publish": broken, "notify": broken, "local_status": lambda: broken() or LocalStatus(),
    }  # fmt: skip
    reporting(rig, **{name: call for name, call in changes.items() if name == place})
    with pytest.raises(AssertionError, match="a bug"):
        async with asyncio.timeout(10):
            await rig.driver.run()


def reporting(rig: Rig, poll_ms: int = 20, **changes: Any) -> None:
    """Replace the driver by one whose follower sends reports."""
    config = FollowerConfig(
        "chat", "here", PEERS, 2, LeaseTerms(4000, 500, 2000), poll_ms, identity=covering.identity()
    )
    given: dict[str, Any] = {
        "clock": clock.now, "publish": rig.publish, "notify": rig.told.put_nowait,
        "random_bytes": os.urandom, "channel": "push", **changes,
    }  # fmt: skip
    follower = Follower(rig.shelf.trust, config, None)
    rig.driver = FollowerDriver(follower, rig.peers, rig.saver, **given)


async def reported(rig: Rig, rounds: int) -> list[report.ReportBody]:
    """Return each report that the first peer got during this number of rounds."""
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await rig.rounds(rounds)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    raws = dict.fromkeys(line[3] for line in rig.peers[PEERS[0]].written)
    return [report.open_report(raw, "test").body for raw in raws if isinstance(raw, bytes)]


async def test_the_nonce_of_a_report_is_drawn_when_its_round_starts() -> None:
    rig = Rig()
    drawn: list[bytes] = []

    def draw(count: int) -> bytes:
        drawn.append(os.urandom(count))
        return drawn[-1]

    reporting(rig, random_bytes=draw)
    found = await reported(rig, 3)
    nonces = [one.nonce for one in found]
    assert len(set(nonces)) == len(nonces) >= 2
    fresh = [raw[:32].hex() for raw in drawn]
    assert nonces == [nonce for nonce in fresh if nonce in nonces]


async def test_no_nonce_is_drawn_between_rounds() -> None:
    """A nonce drawn in advance could leak from memory and be used too early."""
    rig = Rig()
    drawn: list[int] = []

    def draw(count: int) -> bytes:
        drawn.append(count)
        return os.urandom(count)

    reporting(rig, poll_ms=3_600_000, random_bytes=draw)
    await reported(rig, 1)
    assert sum(count >= 32 for count in drawn) == 1


async def test_a_nonce_is_drawn_after_the_clocks_were_read() -> None:
    """The lease counts from that reading, so nobody may have known the nonce before."""
    rig = Rig()
    steps: list[object] = []

    def draw(count: int) -> bytes:
        steps.append(count >= 32 and "draw")
        return os.urandom(count)

    reporting(rig, 3_600_000, random_bytes=draw, clock=lambda: steps.append("clock") or clock.now())
    rig.peers[PEERS[0]].send = lambda *_: steps.append("send")
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert steps[steps.index("draw") - 1 :][:3] == ["clock", "draw", "send"]


async def test_reports_contain_the_local_status() -> None:
    rig = Rig()
    reporting(rig, local_status=lambda: LocalStatus({"permitted": 7}))
    (says, *_) = await reported(rig, 1)
    assert says.counters == {"permitted": 7}


async def test_the_follower_learns_that_a_peer_refuses_reports() -> None:
    rig = Rig()
    rig.shelf.vouch(telemetry=Telemetry(max_unacked_ms=1000, max_diverged=None))
    for peer in rig.peers.values():
        peer.takes = False
    reporting(rig)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    (ended,) = await rig.rounds(1)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert Reason.TELEMETRY_BACKPRESSURE in ended.faults


async def test_the_clocks_are_compared_even_if_no_peer_replies() -> None:
    rig = Rig(poll_ms=3_600_000)
    shift_ms = 0

    def read() -> Now:
        now = clock.now()
        return Now(now.boot, WallMs(now.wall + shift_ms))

    reporting(rig, poll_ms=3_600_000, clock=read)
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    async with asyncio.timeout(10):
        while rig.snapshot.lease is None:
            await asyncio.sleep(0.001)
        for peer in rig.peers.values():
            peer.fails = True
        shift_ms = 5000
        while rig.snapshot.closed_reason is not Reason.CLOCK_STEP:
            await asyncio.sleep(0.001)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
