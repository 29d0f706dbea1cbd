"""The follower driver, with a real follower and real signatures."""

import asyncio
import os
import threading
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar import clock
from sidecar.core import canonical
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.follower.events import (
    LocalStatus,
    Measured,
    Notification,
    PeerReplied,
    ReadPeer,
    RoundEnded,
    WriteCommand,
)
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.instant import Now, WallMs
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import report
from sidecar.core.objects.epoch import NO_DEMANDS, Telemetry
from sidecar.core.peers import high_water_marks, redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.reason import Reason
from sidecar.sync import follower_driver
from sidecar.sync.follower_driver import FollowerDriver
from tests import builders, covering

PEERS = (PeerId("a"), PeerId("b"), PeerId("c"))


class Shelf:
    """The stored values that three peers serve."""

    def __init__(self) -> None:
        now = clock.now().wall
        self.trust = builders.trust_document.parse(
            builders.trust_bytes(issued_at=now - 1, expires=now + builders.DAY_MS), now
        )
        self.vouch()

    def vouch(self, **changes: Any) -> None:
        now = clock.now().wall
        raw = builders.epoch_bytes(
            self.trust,
            issued_at=now,
            not_before=now - 1,
            not_after=now + builders.DAY_MS,
            **changes,
        )
        epoch = builders.open_epoch(raw, self.trust, now)
        domain = self.trust.domain
        issuer = builders.signer(builders.Role.BEAT, 1).key_id
        self.values = {
            redis_keys.epoch_key(domain, epoch.sha256): raw,
            redis_keys.beat_key(domain, issuer): builders.beat_bytes(
                self.trust, epoch, issued_at=now
            ),
        }
        for blob in (builders.POLICY, builders.ROUTES):
            self.values[redis_keys.blob_key(domain, canonical.digest(blob))] = blob


class Peer:
    """A peer in memory that can be made to fail."""

    def __init__(self, shelf: Shelf) -> None:
        self.shelf = shelf
        self.fails = False
        self.reads = 0
        self.takes = True
        self.written: list[WriteCommand] = []

    def send(self, want: ReadPeer, tag: bytes, on_result: Callable[[Any], None]) -> None:
        try:
            asyncio.get_running_loop().call_soon(on_result, self.reply(want))
        except PeerError as error:
            on_result(error)

    def reply(self, want: ReadPeer) -> PeerReplied:
        self.reads += 1
        if self.fails:
            raise PeerError(PeerFault.TIMEOUT, "silent")
        self.written += want.writes
        kept = self.shelf.values
        found = {
            key: (raw,)
            for key in (*want.strings, *want.hashes)
            if (raw := kept.get(key)) is not None
        }
        values = {**dict.fromkeys((*want.strings, *want.hashes), ()), **found}
        return PeerReplied(want.peer, want.round, values, self.takes or not want.writes)

    def listen(self, channel: str, on_hint: Callable[[bytes], None]) -> None:
        self.hint = lambda content=b"": on_hint(content)


class Saver:
    """Keeps marks in memory, or fails."""

    def __init__(self) -> None:
        self.saved: list[bytes] = []
        self.fails = False
        self.slow: threading.Event | None = None  # the next save waits for this event

    def save(self, body: bytes) -> None:
        slow, self.slow = self.slow, None
        if slow is not None:
            slow.wait()
        if self.fails:
            raise OSError("disk full")
        self.saved.append(body)


class Rig:
    """A driver and the snapshots that it has published."""

    def __init__(self, poll_ms: int = 20) -> None:
        self.shelf = Shelf()
        self.peers = {peer: Peer(self.shelf) for peer in PEERS}
        self.saver = Saver()
        self.snapshot = CLOSED
        self.saved_at_publish = 0
        self.told: asyncio.Queue[Notification] = asyncio.Queue()
        config = FollowerConfig("chat", "here", PEERS, 2, LeaseTerms(4000, 500, 2000), poll_ms)
        self.driver = FollowerDriver(
            Follower(self.shelf.trust, config, None), self.peers, self.saver,
            clock=clock.now, publish=self.publish, notify=self.told.put_nowait,
            random_bytes=os.urandom,
            channel="push",
        )  # fmt: skip

    def publish(self, snapshot: Snapshot) -> None:
        if snapshot.lease is not None and self.snapshot.lease is None:
            self.saved_at_publish = len(self.saver.saved)
        self.snapshot = snapshot

    async def rounds(self, count: int) -> list[RoundEnded]:
        ended: list[RoundEnded] = []
        async with asyncio.timeout(10):
            while len(ended) < count:
                event = await self.told.get()
                if isinstance(event, RoundEnded):
                    ended.append(event)
        return ended


@pytest.fixture
async def rig() -> AsyncIterator[Rig]:
    rig = Rig()
    task = asyncio.get_running_loop().create_task(rig.driver.run())
    yield rig
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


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
    hints: list[PeerId | None] = []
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
