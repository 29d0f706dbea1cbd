"""Shared memory: readers get complete bodies or none, whatever happens to the writer."""

import ctypes
import mmap
import os
import resource
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from sidecar.core.decision import snapshot_codec
from sidecar.runtime.host import shared_memory
from sidecar.runtime.host.shared_memory import Reader, Writer

CAPACITY = 4096
NEWEST = 8
PLACE = snapshot_codec.FRAME_BYTES + CAPACITY


@pytest.fixture
def memory() -> Iterator[int]:
    descriptor = shared_memory.create("test", CAPACITY)
    yield descriptor
    os.close(descriptor)


def lowest_free() -> int:
    with Path(os.devnull).open("rb") as file:
        return file.fileno()


def test_shared_memory_works_with_a_python_built_for_an_old_c_library(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delattr(os, "memfd_create")
    descriptor = shared_memory.create("test", CAPACITY)
    try:
        Writer(descriptor, exclusive=True).publish(b"whole")
        assert Reader(descriptor).read() == b"whole"
        assert not os.get_inheritable(descriptor)
        with pytest.raises(PermissionError):
            os.ftruncate(descriptor, 0)
        with pytest.raises(PermissionError):
            os.write(descriptor, b"x")
    finally:
        os.close(descriptor)


def test_a_system_without_memfd_is_a_clear_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "memfd_create")
    monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: object())
    with pytest.raises(OSError, match="memfd_create"):
        shared_memory.create("test", CAPACITY)


def test_there_is_nothing_to_read_before_the_first_write(memory: int) -> None:
    assert Reader(memory).read() is None


def test_a_failed_creation_leaves_no_descriptor_open() -> None:
    limits, free = resource.getrlimit(resource.RLIMIT_FSIZE), lowest_free()
    resource.setrlimit(resource.RLIMIT_FSIZE, (CAPACITY, limits[1]))
    try:
        with pytest.raises(OSError, match="File too large"):
            shared_memory.create("test", CAPACITY)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert lowest_free() == free


def test_only_the_newest_body_is_read_and_only_once(memory: int) -> None:
    writer, reader = Writer(memory, exclusive=True), Reader(memory)
    assert [writer.publish(body) for body in (b"one", b"two", b"three")] == [1, 2, 3]
    assert (reader.read(), reader.read(), reader.generation) == (b"three", None, 3)
    writer.publish(b"")
    assert reader.read() == b""


def test_a_body_that_is_too_large_is_refused_and_the_last_one_stays(memory: int) -> None:
    writer, reader = Writer(memory, exclusive=True), Reader(memory)
    writer.publish(b"x" * CAPACITY)
    with pytest.raises(ValueError, match="to share"):
        writer.publish(b"y" * (CAPACITY + 1))
    assert reader.read() == b"x" * CAPACITY


@pytest.mark.parametrize("at", range(snapshot_codec.FRAME_BYTES + 5))
def test_a_damaged_body_is_never_returned(memory: int, at: int) -> None:
    writer, reader = Writer(memory, exclusive=False), Reader(memory)
    writer.publish(b"whole")
    other = mmap.mmap(memory, 0)
    other[NEWEST + PLACE + at] ^= 0x10
    assert (reader.read(), reader.generation) == (None, 0)
    other[NEWEST + PLACE + at] ^= 0x10
    assert reader.read() == b"whole"


def test_the_previous_body_stays_readable_if_the_writer_is_killed(memory: int) -> None:
    """Half of the next frame is written, and even its number."""
    writer, reader = Writer(memory, exclusive=False), Reader(memory)
    writer.publish(b"first")
    assert reader.read() == b"first"
    half = snapshot_codec.frame(2, b"second" * 100)[:200]
    other = mmap.mmap(memory, 0)
    other[NEWEST : NEWEST + len(half)] = half
    assert reader.read() is None
    other[:NEWEST] = (2).to_bytes(NEWEST, "little")
    assert (reader.read(), reader.generation) == (None, 1)


def test_a_new_number_without_its_frame_returns_nothing(memory: int) -> None:
    """The slot still holds an older frame, which is complete."""
    writer, reader = Writer(memory, exclusive=False), Reader(memory)
    for body in (b"one", b"two"):
        writer.publish(body)
    assert reader.read() == b"two"
    mmap.mmap(memory, 0)[:NEWEST] = (3).to_bytes(NEWEST, "little")
    assert (reader.read(), reader.generation) == (None, 2)


def test_an_older_frame_is_never_returned(memory: int) -> None:
    writer, reader = Writer(memory, exclusive=False), Reader(memory)
    for body in (b"one", b"two", b"three"):
        writer.publish(body)
    assert reader.read() == b"three"
    mmap.mmap(memory, 0)[:NEWEST] = (2).to_bytes(NEWEST, "little")
    assert reader.read() is None


def test_no_other_process_can_write_or_truncate(memory: int) -> None:
    writer = Writer(memory, exclusive=True)
    size = os.fstat(memory).st_size
    with pytest.raises(PermissionError):
        mmap.mmap(memory, size)
    with pytest.raises(PermissionError):
        os.pwrite(memory, b"x", 0)
    for cut in (0, size - 1, size + 1):
        with pytest.raises(PermissionError):
            os.ftruncate(memory, cut)
    writer.publish(b"still ours")
    assert Reader(memory).read() == b"still ours"


def test_another_process_can_read_the_memory(memory: int) -> None:
    Writer(memory, exclusive=True).publish(b"over there")
    code = (
        "from sidecar.runtime.host.shared_memory import Reader\n"
        f"print(Reader({memory}).read().decode())"
    )
    out = subprocess.check_output([sys.executable, "-c", code], pass_fds=(memory,))
    assert out == b"over there\n"


def test_a_concurrent_reader_gets_only_complete_bodies_in_order(memory: int) -> None:
    """The writer is another process that publishes without pause. Bodies differ in every byte."""
    code = (
        "from sidecar.runtime.host.shared_memory import Writer\n"
        f"writer = Writer({memory}, exclusive=True)\n"
        "for n in range(1, 20001): writer.publish(bytes([n % 251]) * (n % 4000))\n"
    )
    reader = Reader(memory)
    with subprocess.Popen([sys.executable, "-c", code], pass_fds=(memory,)) as child:
        seen = 0
        while reader.generation < 20_000:
            body = reader.read()
            if body is not None:
                n = reader.generation
                assert body == bytes([n % 251]) * (n % 4000)
                seen += 1
            else:
                assert child.poll() in (None, 0)
    assert seen > 1
