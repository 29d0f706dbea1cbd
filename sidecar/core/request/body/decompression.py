"""Decompresses the body of a request while it arrives, within limits of time and memory.

A body must be exactly one gzip member or one zstd frame. Some servers read further ones and
others stop after the first, so they would see different bodies.
"""

import sys
import zlib
from collections.abc import Iterator
from typing import ClassVar, Final

from sidecar.core.request.body.problem import UnreadableError

_MIB: Final = 1024 * 1024
PIECE_MAX_BYTES: Final = 64 * 1024
TOTAL_MAX_BYTES: Final = 64 * _MIB
# Each stretch of the input may grow by the ratio, and by the allowance on top of that. What earlier
# input did not use is not saved up, because one small piece could then take a long time.
RATIO_MAX: Final = 50
ALLOWANCE_BYTES: Final = 4 * _MIB
WINDOW_MAX_LOG: Final = 23  # 8 MiB, the limit of RFC 9659
# A few bytes can fill a window, so clients that then stall could use up the memory of the process.
WINDOWS_MAX_BYTES: Final = 64 * _MIB

_ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
_TRAILING: Final = "the body has data after the end of its compressed stream"


class Decompressor:
    """Decompresses one body. After an `UnreadableError`, it must not be used again.

    Attributes:
        is_identity: Whether the coding says that the body is not compressed.
    """

    def __init__(self, content_encoding: bytes) -> None:
        coding = content_encoding.strip(b" \t").lower()
        self._stream: _Gzip | _Zstd | None = None  # None also after its end, to free its memory
        if coding in (b"gzip", b"x-gzip"):
            self._stream = _Gzip()
        elif coding == b"zstd":
            self._stream = _Zstd()
        elif coding not in (b"identity", b""):
            raise UnreadableError("the body has a Content-Encoding other than gzip or zstd")
        self.is_identity = self._stream is None
        self._total = 0
        self._credit = ALLOWANCE_BYTES

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Yield what the next piece of the body holds. The caller must take all of it."""
        if self.is_identity:
            for at in range(0, len(data), PIECE_MAX_BYTES):
                yield data[at : at + PIECE_MAX_BYTES]
            return
        if not data:
            return
        stream, self._stream = self._stream, None
        if stream is None:
            raise UnreadableError(_TRAILING)
        self._credit = min(self._credit, ALLOWANCE_BYTES) + RATIO_MAX * len(data)
        for piece in stream.pieces(data):
            self._count(len(piece))
            if piece:
                yield piece
        if not stream.has_ended():
            self._stream = stream

    def end(self) -> None:
        """Check that the body was complete."""
        stream, self._stream = self._stream, None
        if stream is not None:
            raise UnreadableError("the body ends before the end of its compressed stream")

    def _count(self, size: int) -> None:
        self._total += size
        self._credit -= size
        if self._total > TOTAL_MAX_BYTES:
            raise UnreadableError(
                f"the body has more than {TOTAL_MAX_BYTES // _MIB} MiB when it is decompressed"
            )
        if self._credit < 0:
            raise UnreadableError(
                f"the body grows more than {RATIO_MAX} times when it is decompressed"
            )


class _Gzip:
    def __init__(self) -> None:
        self._decoder = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS)

    def pieces(self, data: bytes) -> Iterator[bytes]:
        while True:
            try:
                piece = self._decoder.decompress(data, PIECE_MAX_BYTES)
            except zlib.error:
                raise UnreadableError("the body is not valid gzip") from None
            yield piece
            data = self._decoder.unconsumed_tail
            if self._decoder.eof or (not data and len(piece) < PIECE_MAX_BYTES):
                return

    def has_ended(self) -> bool:
        if self._decoder.unused_data:
            raise UnreadableError(_TRAILING)
        return self._decoder.eof


class _Zstd:
    _all_held_bytes: ClassVar[int] = 0  # in the windows of all unfinished bodies of this process
    _held_bytes = 0

    def __init__(self) -> None:
        # Imported here, so that a gate which never sees zstd does not load the library.
        if sys.version_info >= (3, 14):
            from compression import zstd  # noqa: PLC0415
        else:
            from backports import zstd  # noqa: PLC0415

        limit = {zstd.DecompressionParameter.window_log_max: WINDOW_MAX_LOG}
        self._decoder = zstd.ZstdDecompressor(options=dict(limit.items()))
        self._error = zstd.ZstdError
        self._start = b""

    def __del__(self) -> None:
        # Nobody tells a reader that its client has gone away.
        _Zstd._all_held_bytes -= self._held_bytes

    def pieces(self, data: bytes) -> Iterator[bytes]:
        # The library also accepts frames that are to be skipped.
        self._start += data[: len(_ZSTD_MAGIC) - len(self._start)]
        if not _ZSTD_MAGIC.startswith(self._start):
            raise UnreadableError("the body does not begin with a zstd frame that holds data")
        while True:
            try:
                piece = self._decoder.decompress(data, PIECE_MAX_BYTES)
            except self._error:
                raise UnreadableError(
                    "the body is not valid zstd, or needs a dictionary or a window of more than "
                    f"{(1 << WINDOW_MAX_LOG) // _MIB} MiB"
                ) from None
            if not self._decoder.eof:
                self._hold(len(piece))
            yield piece
            data = b""
            if self._decoder.eof or self._decoder.needs_input:
                return

    def has_ended(self) -> bool:
        if self._decoder.unused_data:
            raise UnreadableError(_TRAILING)
        return self._decoder.eof

    def _hold(self, size: int) -> None:
        """Count the memory that stays in use until the body has ended."""
        more = min(size, (1 << WINDOW_MAX_LOG) - self._held_bytes)
        if _Zstd._all_held_bytes + more > WINDOWS_MAX_BYTES:
            raise UnreadableError("too many large zstd bodies are arriving at the same time")
        _Zstd._all_held_bytes += more
        self._held_bytes += more
