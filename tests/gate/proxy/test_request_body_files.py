"""Buffered bodies: no byte is lost, and the reserve on the disk stays free."""

import asyncio
import logging
import os
import random
import stat
import threading
from pathlib import Path

import pytest

from sidecar.gate.proxy import request_body_files
from sidecar.gate.proxy.request_body_files import (
    QUEUE_BYTES,
    WRITE_BYTES,
    BodyFiles,
    NoSpace,
    WaitingBody,
)
from sidecar.runtime.config import sections

MIB = 1024 * 1024


def files_in(folder: Path | None, limit: int = 64 * MIB, reserve: int = 0) -> BodyFiles:
    return BodyFiles(folder, limit, reserve)


def names_in(folder: Path) -> list[str]:
    return [path.name for path in folder.iterdir()]


async def settled(files: BodyFiles) -> None:
    """Wait until the file thread has finished its current work."""
    done = asyncio.Event()
    files.run(lambda: None, lambda _: done.set())
    async with asyncio.timeout(10):
        await done.wait()


async def all_of(body: WaitingBody, files: BodyFiles) -> bytes:
    taken = body.take()
    while not body.is_empty:
        await settled(files)
        taken += body.take()
    return taken


def waiting(files: BodyFiles | None, memory: int = 10) -> WaitingBody:
    return WaitingBody(memory, files, lambda: None)


@pytest.mark.parametrize("seed", range(12))
async def test_bytes_are_taken_in_the_order_in_which_they_were_added(
    tmp_path: Path, seed: int
) -> None:
    dice = random.Random(seed)
    files = files_in(tmp_path, limit=dice.choice((64 * MIB, 300_000)))
    body = waiting(files, dice.choice((1, 1000, 200_000)))
    sent = b""
    for _ in range(dice.randrange(1, 40)):
        piece = dice.randbytes(dice.choice((1, 100, 30_000, 100_000)))
        body.add(piece)
        sent += piece
        if dice.random() < 0.3:
            await settled(files)
        if body.problem is not None:
            break
    assert await all_of(body, files) == sent
    assert files.taken_bytes == 0


async def test_a_small_body_stays_in_memory() -> None:
    files = files_in(Path("/nowhere"))
    body = waiting(files, 1000)
    body.add(b"a" * 600)
    body.add(b"b" * 400)
    body.add(b"c" * (WRITE_BYTES - 1))
    await settled(files)
    assert body.problem is None
    assert files.taken_bytes == 0
    assert body.take() == b"a" * 600 + b"b" * 400 + b"c" * (WRITE_BYTES - 1)
    assert body.is_empty


async def test_a_file_has_no_name_and_only_its_owner_can_read_it(tmp_path: Path) -> None:
    """So the kernel removes the file when the process ends for any reason."""
    files = files_in(tmp_path)
    body = waiting(files)
    body.add(b"a" * WRITE_BYTES)
    await settled(files)
    assert body._file is not None
    status = os.fstat(body._file.fileno())
    assert (status.st_size, stat.S_IMODE(status.st_mode)) == (WRITE_BYTES, 0o600)
    assert (status.st_nlink, names_in(tmp_path)) == (0, [])
    body.close()
    await settled(files)
    assert body._file.closed


async def test_a_closed_body_frees_its_space_at_once(tmp_path: Path) -> None:
    files = files_in(tmp_path, limit=WRITE_BYTES)
    body, next_body = waiting(files), waiting(files)
    body.add(b"a" * WRITE_BYTES)  # still being written
    assert files.space_problem(1) is NoSpace.LIMIT
    next_body.add(b"b" * WRITE_BYTES)
    assert next_body.problem is NoSpace.LIMIT
    body.close()
    assert files.taken_bytes == 0
    assert files.space_problem(WRITE_BYTES) is None
    assert await all_of(next_body, files) == b"b" * WRITE_BYTES
    await settled(files)
    assert body._file is not None
    assert body._file.closed


async def test_the_reserve_on_the_disk_stays_free(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The audit log needs the reserve. The problem is logged once, not for each body."""
    files = files_in(tmp_path, reserve=2**62)
    with caplog.at_level(logging.WARNING):
        for _ in range(3):
            body = waiting(files)
            body.add(b"a" * WRITE_BYTES)
            await settled(files)
            body.add(b"b")
            assert body.problem is NoSpace.DISK
            assert files.taken_bytes == 0
            assert await all_of(body, files) == b"a" * WRITE_BYTES + b"b"
    [record] = caplog.records
    assert str(tmp_path) in record.getMessage()


async def test_a_full_disk_and_a_broken_disk_have_different_problems_and_lose_no_bytes(
    tmp_path: Path,
) -> None:
    files = files_in(tmp_path / "gone")
    body = waiting(files)
    body.add(b"a" * WRITE_BYTES)
    await settled(files)
    assert body.problem is NoSpace.BROKEN
    assert await all_of(body, files) == b"a" * WRITE_BYTES


async def test_a_disk_error_after_some_writes_loses_no_bytes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = files_in(tmp_path)
    body = waiting(files)
    body.add(b"a" * WRITE_BYTES)
    await settled(files)
    monkeypatch.setattr(files, "_reserve_bytes", 2**62)
    body.add(b"b" * WRITE_BYTES)
    body.add(b"c")
    await settled(files)
    assert body.problem is NoSpace.DISK
    assert files.taken_bytes == WRITE_BYTES
    assert await all_of(body, files) == b"a" * WRITE_BYTES + b"b" * WRITE_BYTES + b"c"


async def test_a_slow_disk_pauses_the_client_and_memory_stays_limited(tmp_path: Path) -> None:
    files, go_on, moved = files_in(tmp_path), threading.Event(), asyncio.Event()
    files.run(go_on.wait, lambda _: None)
    body = WaitingBody(10, files, moved.set)
    try:
        added = 0
        while not body.is_full:
            body.add(b"a" * 10_000)
            added += 10_000
        assert added < QUEUE_BYTES + 20_000
        assert not moved.is_set()
    finally:
        go_on.set()
    async with asyncio.timeout(10):
        await moved.wait()
    await settled(files)
    assert not body.is_full
    assert await all_of(body, files) == b"a" * added


async def test_an_unreadable_file_is_an_error_and_not_a_short_body(tmp_path: Path) -> None:
    files = files_in(tmp_path)
    body = waiting(files)
    body.add(b"a" * WRITE_BYTES)
    await settled(files)
    assert body._file is not None
    os.ftruncate(body._file.fileno(), 0)
    assert body.take() == b""
    await settled(files)
    with pytest.raises(OSError, match="shorter than it was"):
        body.take()
    body.close()


async def test_without_a_folder_bodies_are_buffered_in_memory_only() -> None:
    for files in (None, files_in(None)):
        body = waiting(files)
        body.add(b"a" * 10)
        assert body.problem is None
        body.add(b"b")
        assert body.problem is NoSpace.MEMORY
        assert body.take() == b"a" * 10 + b"b"


async def test_folder_and_limits_come_from_the_settings(tmp_path: Path) -> None:
    address = sections.Address("127.0.0.1", 0)
    limits = sections.Limits(body_files_bytes=WRITE_BYTES)
    settings = sections.Proxy(address, limits=limits, body_dir=tmp_path, body_reserve_bytes=2**62)
    files = BodyFiles.from_settings(settings)
    assert files.space_problem(WRITE_BYTES) is None
    assert files.space_problem(WRITE_BYTES + 1) is NoSpace.LIMIT
    body = waiting(files)
    body.add(b"a" * WRITE_BYTES)
    await settled(files)
    assert body.problem is NoSpace.DISK
    body.close()
    assert BodyFiles.from_settings(sections.Proxy(address)).space_problem(1) is NoSpace.MEMORY


def test_each_problem_can_be_used_within_a_sentence() -> None:
    for reason in request_body_files.NoSpace:
        assert reason.value.isascii()
        assert not reason.value.endswith(".")
