"""Opens the log of another program: a file or standard input, in any encoding or compressed."""

import bz2
import gzip
import io
import lzma
import sys
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any, cast

from sidecar.runtime.host import bounded_read, saved_text
from sidecar.terminal import BAD_DATA, CliError

STANDARD_INPUT = Path("-")
LINE_MAX_BYTES = 4 * bounded_read.MIB  # in a pipe, a device or a compressed file
EXPANSION_MAX = 500  # logs shrink to between a fifth and a hundredth

_SMALL_BYTES = 8 * 1024  # a smaller compressed file may expand as far as one of this size
_MAGIC_BYTES = 6
_ARCHIVES = {b"\x28\xb5\x2f\xfd": ("zstd", "zstdcat"), b"PK\x03\x04": ("zip", "unzip -p")}


@contextmanager
def open_text(path: Path, place: str, piped: str) -> Iterator[IO[str]]:
    """Open a file as text, with LF as the line end.

    Args:
        path: The file, or `STANDARD_INPUT`.
        place: Error messages begin with it.
        piped: What the user types to read standard input.

    Raises:
        CliError: the file cannot be opened or read.
    """
    try:
        with ExitStack() as opened:
            is_piped = path == STANDARD_INPUT
            raw = sys.stdin.buffer if is_piped else opened.enter_context(path.open("rb"))
            source = _CountedStream(raw)
            saved: io.BufferedReader = opened.enter_context(io.BufferedReader(source))
            content = _decompressed(saved, place, piped)
            # A plain file ends, and logrotate can leave any number of zeros in its first line.
            if content is not saved or is_piped or not path.is_file():
                content = io.BufferedReader(_LimitedStream(content, source, piped))
            encoding = saved_text.encoding_of(content.peek(4)[:4])
            errors = "surrogateescape" if encoding == "utf-8" else "replace"
            yield opened.enter_context(io.TextIOWrapper(content, encoding, errors))
    except (EOFError, gzip.BadGzipFile, zlib.error, lzma.LZMAError):
        problem = "the compressed data is damaged or incomplete; copy the file again"
        raise CliError(f"{place}: {problem}", BAD_DATA) from None
    except OSError as error:
        raise CliError(f"{place}: {error.strerror or error}", BAD_DATA) from None


class _CountedStream(io.RawIOBase):
    def __init__(self, stream: IO[bytes] | io.BufferedIOBase) -> None:
        self._stream = stream
        self.read_bytes = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:  # noqa: ANN401, any writable buffer
        piece = self._next_piece(len(buffer))
        buffer[: len(piece)] = piece
        self.read_bytes += len(piece)
        return len(piece)

    def _next_piece(self, size: int) -> bytes:
        return self._stream.read(size)


class _LimitedStream(_CountedStream):
    """Refuses a line without an end, and compressed data that expands more than logs do."""

    def __init__(self, content: io.BufferedReader, source: _CountedStream, piped: str) -> None:
        super().__init__(content)
        self._source, self._piped = source, piped
        self._line_bytes = 0

    def _next_piece(self, size: int) -> bytes:
        piece = super()._next_piece(size)
        self._line_bytes = 0 if b"\n" in piece else self._line_bytes + len(piece)
        if self._line_bytes > LINE_MAX_BYTES:
            longest = bounded_read.show_size(LINE_MAX_BYTES)
            raise OSError(f"has a line longer than {longest}; check that this is a log")
        if self.read_bytes > EXPANSION_MAX * max(self._source.read_bytes, _SMALL_BYTES):
            raise OSError(
                f"expands to more than {EXPANSION_MAX} times its size; if it is a log, decompress "
                f"it and pipe it into {self._piped}"
            )
        return piece


def _peekable(stream: io.BufferedIOBase) -> io.BufferedReader:
    return io.BufferedReader(cast("io.RawIOBase", stream))


def _decompressed(stream: io.BufferedReader, place: str, piped: str) -> io.BufferedReader:
    start = stream.peek(_MAGIC_BYTES)
    if start.startswith(b"\x1f\x8b"):
        return _peekable(gzip.GzipFile(fileobj=stream))
    if start.startswith(b"BZh"):
        return _peekable(bz2.BZ2File(stream))
    if start.startswith(b"\xfd7zXZ\0"):
        return _peekable(lzma.LZMAFile(stream))
    for magic, (kind, command) in _ARCHIVES.items():
        if start.startswith(magic):
            problem = f"is a {kind} file; pipe `{command} FILE` into {piped}"
            raise CliError(f"{place}: {problem}", BAD_DATA)
    return stream
