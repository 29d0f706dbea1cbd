"""Shared memory in which one process publishes bytes for others to read.

The memory has a header with the number of the newest frame, and two slots for frames
(`core/decision/snapshot_codec.py`). The writer fills the slot that doesn't hold the newest frame,
and then updates the header. So a reader gets a damaged frame only if the writer publishes twice
while the reader copies, and then the digest of the frame is wrong.

* The memory has no name, and its size is sealed, so no process can truncate it while others read.
* There is one writer. With `exclusive=True`, the kernel refuses all other ways to write, even for
  processes that inherit the descriptor.
* If the writer is killed at any moment, readers keep the last complete frame.

Source: memfd_create(2); fcntl(2) on seals.
"""

import errno
import fcntl
import mmap
import os

from sidecar.core.decision import snapshot_codec

_HEADER_BYTES = 8  # the number of the newest frame

# Constants from linux/memfd.h and linux/fcntl.h. Python has names for most of them, except in
# builds for an old C library, such as those of conda-forge.
_CLOEXEC, _SEALABLE = 0x0001, 0x0002
_ADD_SEALS = 1033
_SEAL, _SEAL_SHRINK, _SEAL_GROW = 0x0001, 0x0002, 0x0004
_SEAL_FUTURE_WRITE = 0x0010  # Linux 5.1


def create(name: str, capacity_bytes: int) -> int:
    """Create the memory.

    Args:
        name: A name for tools that inspect the process; it has no other effect.
        capacity_bytes: Maximum size of a body.

    Returns:
        The descriptor. Child processes don't inherit it by default.

    Raises:
        OSError: There is no memory left, or the system doesn't support this.
    """
    descriptor = _memory_file(name)
    try:
        os.ftruncate(descriptor, _HEADER_BYTES + 2 * (snapshot_codec.FRAME_BYTES + capacity_bytes))
        fcntl.fcntl(descriptor, _ADD_SEALS, _SEAL_SHRINK | _SEAL_GROW)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def _memory_file(name: str) -> int:
    flags = _CLOEXEC | _SEALABLE
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, flags)
    import ctypes  # noqa: PLC0415 (hardly any process needs it)

    # The running C library may have the function, even if Python was built for one without it.
    call = getattr(ctypes.CDLL(None, use_errno=True), "memfd_create", None)
    if call is None:
        raise OSError(errno.ENOSYS, "neither Python nor the C library has memfd_create")
    descriptor: int = call(name.encode(), flags)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


class Writer:
    """Publishes frames.

    Args:
        descriptor: The descriptor from `create`.
        exclusive: Whether to prevent all other writers from now on.

    Raises:
        OSError: The memory can't be mapped or sealed.
    """

    __slots__ = ("_memory", "_slot_bytes", "generation")

    def __init__(self, descriptor: int, *, exclusive: bool) -> None:
        self._memory = mmap.mmap(descriptor, os.fstat(descriptor).st_size)
        self._slot_bytes = _slot_bytes(self._memory)
        self.generation = int.from_bytes(self._memory[:_HEADER_BYTES], "little")
        if exclusive:
            fcntl.fcntl(descriptor, _ADD_SEALS, _SEAL_FUTURE_WRITE | _SEAL)

    def publish(self, body: bytes) -> int:
        """Publish a body. Return its number, which starts at 1.

        Raises:
            ValueError: The body is longer than the capacity.
        """
        generation = self.generation + 1
        frame = snapshot_codec.frame(generation, body)
        if len(frame) > self._slot_bytes:
            raise ValueError(f"{len(body)} bytes to share, room for {self._slot_bytes}")
        at = _slot_start(generation, self._slot_bytes)
        self._memory[at : at + len(frame)] = frame
        self._memory[:_HEADER_BYTES] = generation.to_bytes(_HEADER_BYTES, "little")
        self.generation = generation
        return generation

    def close(self) -> None:
        """Unmap the memory. Readers can still use it."""
        self._memory.close()


class Reader:
    """Reads frames.

    Args:
        descriptor: The descriptor from `create`; it may be inherited.

    Attributes:
        generation: The number of the last frame that was read, or 0.

    Raises:
        OSError: The memory can't be mapped.
    """

    __slots__ = ("_memory", "_slot_bytes", "generation")

    def __init__(self, descriptor: int) -> None:
        size = os.fstat(descriptor).st_size
        self._memory = mmap.mmap(descriptor, size, prot=mmap.PROT_READ)
        self._slot_bytes = _slot_bytes(self._memory)
        self.generation = 0

    def read(self) -> bytes | None:
        """Return the newest body, or None if there is no new one or the frame is damaged."""
        newest = int.from_bytes(self._memory[:_HEADER_BYTES], "little")
        if newest <= self.generation:
            return None
        at = _slot_start(newest, self._slot_bytes)
        head = self._memory[at : at + snapshot_codec.FRAME_BYTES]
        size = min(snapshot_codec.body_bytes(head), self._slot_bytes)
        at += snapshot_codec.FRAME_BYTES
        frame = snapshot_codec.unframe(head, self._memory[at : at + size])
        if frame is None or frame[0] <= self.generation:
            return None
        self.generation, body = frame
        return body

    def close(self) -> None:
        """Unmap the memory."""
        self._memory.close()


def _slot_bytes(memory: mmap.mmap) -> int:
    return (len(memory) - _HEADER_BYTES) // 2


def _slot_start(generation: int, slot_bytes: int) -> int:
    return _HEADER_BYTES + generation % 2 * slot_bytes
