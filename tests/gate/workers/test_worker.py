"""A worker reads snapshots from shared memory, and notices when the other process is gone."""

import asyncio
import io
import os
import socket
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

import pytest

from sidecar.core.decision import snapshot_codec
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import CLOSED, Snapshot
from sidecar.gate.workers.worker import EXIT_UNAVAILABLE, SnapshotReceiver, main
from sidecar.runtime.host import shared_memory
from sidecar.runtime.telemetry import logs
from tests.core.decision.test_snapshot_codec import OPEN

LIMIT_S = 10


@dataclass
class Sides:
    """Both ends of the channel to a worker."""

    channel: socket.socket
    board: shared_memory.Writer
    gate: Gate
    feed: SnapshotReceiver
    log: io.StringIO


@pytest.fixture
async def sides() -> AsyncIterator[Sides]:
    memory = shared_memory.create("test", snapshot_codec.MAX_BYTES)
    ours, theirs = socket.socketpair()
    theirs.setblocking(False)  # noqa: FBT003
    board, reader = shared_memory.Writer(memory, exclusive=True), shared_memory.Reader(memory)
    log, gate = io.StringIO(), Gate()
    feed = SnapshotReceiver(theirs, reader, gate, logs.setup("info", log, lambda _: None))
    yield Sides(ours, board, gate, feed, log)
    if not feed.is_orphaned:
        asyncio.get_running_loop().remove_reader(theirs.fileno())
    ours.close()
    theirs.close()
    os.close(memory)


def same(sides: Sides, snapshot: Snapshot) -> bool:
    return snapshot_codec.encode(sides.gate.snapshot) == snapshot_codec.encode(snapshot)


async def until(sides: Sides, generation: int) -> None:
    async with asyncio.timeout(LIMIT_S):
        while sides.feed.generation != generation:
            await asyncio.sleep(0)


async def test_an_existing_snapshot_is_read_at_once(sides: Sides) -> None:
    assert sides.gate.snapshot == CLOSED
    sides.board.publish(snapshot_codec.encode(OPEN))
    sides.feed.start()
    assert same(sides, OPEN)


async def test_one_byte_in_the_channel_makes_the_worker_read_the_snapshot(sides: Sides) -> None:
    sides.feed.start()
    sides.board.publish(snapshot_codec.encode(OPEN))
    sides.board.publish(snapshot_codec.encode(replace(OPEN, lease=None)))
    sides.channel.send(b"\0")
    await until(sides, 2)
    assert sides.gate.snapshot.lease is None


async def test_a_new_snapshot_is_also_read_without_a_notification(sides: Sides) -> None:
    sides.feed.start()
    sides.board.publish(snapshot_codec.encode(OPEN))
    sides.feed.read()
    assert same(sides, OPEN)


async def test_an_invalid_snapshot_does_not_replace_the_previous_one(sides: Sides) -> None:
    sides.board.publish(snapshot_codec.encode(OPEN))
    sides.feed.start()
    sides.board.publish(b"{}\n")
    sides.feed.read()
    assert same(sides, OPEN)
    assert "shared snapshot" in sides.log.getvalue()
    sides.board.publish(snapshot_codec.encode(replace(OPEN, lease=None)))
    sides.feed.read()
    assert sides.gate.snapshot.lease is None


async def test_an_orphaned_worker_keeps_its_lease_and_is_marked_as_orphaned(sides: Sides) -> None:
    sides.feed.start()
    sides.board.publish(snapshot_codec.encode(OPEN))
    sides.channel.close()
    async with asyncio.timeout(LIMIT_S):
        while not sides.feed.is_orphaned:
            await asyncio.sleep(0)
    assert same(sides, OPEN)
    assert logs.ALONE in sides.log.getvalue()


def test_a_worker_without_a_configuration_ends(capsys: pytest.CaptureFixture[str]) -> None:
    ours, theirs = socket.socketpair()
    ours.close()
    assert main(theirs.detach()) == EXIT_UNAVAILABLE
    assert capsys.readouterr().err.startswith("error: worker: ")
