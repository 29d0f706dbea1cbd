"""A follower driver with a real follower, and with peers and marks in memory."""

import asyncio
import os
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from sidecar.core import canonical
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.core.follower.events import (
    Notification,
    PeerReplied,
    ReadPeer,
    RoundEnded,
    WriteCommand,
)
from sidecar.core.follower.follower import Follower, FollowerConfig
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.gate.lease.follower_driver import FollowerDriver
from sidecar.runtime.host import clock
from tests.support import builders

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
        self.slow = None  # a threading.Event for which the next save waits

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
