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
from typing import IO, cast

from sidecar import saved_text
from sidecar.cli.output.console import BAD_DATA, CliError

STANDARD_INPUT = Path("-")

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
            content = _decompressed(opened.enter_context(_peekable(raw)), place, piped)
            encoding = saved_text.encoding_of(content.peek(4)[:4])
            errors = "surrogateescape" if encoding == "utf-8" else "replace"
            yield opened.enter_context(io.TextIOWrapper(content, encoding, errors))
    except (EOFError, gzip.BadGzipFile, zlib.error, lzma.LZMAError):
        problem = "the compressed data is damaged or incomplete; copy the file again"
        raise CliError(f"{place}: {problem}", BAD_DATA) from None
    except OSError as error:
        raise CliError(f"{place}: {error.strerror or error}", BAD_DATA) from None


def _peekable(stream: IO[bytes] | io.BufferedIOBase) -> io.BufferedReader:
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
