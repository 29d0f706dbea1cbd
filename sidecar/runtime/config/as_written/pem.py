"""Prepare PEM files for OpenSSL, which skips or refuses what editors and `cat` make of them."""

import os
import re
import sys
import tempfile
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from sidecar.runtime.host import saved_text

_BLANK_LINES_INSIDE = re.compile(
    r"\n(?>(?:[ \t]*\n)+)(?=[A-Za-z0-9+/=]+[ \t]*$|-----END)", re.MULTILINE
)


def tidy(raw: bytes) -> bytes:
    """Return a PEM file in UTF-8, without indentation and with each marker on a line of its own."""
    try:
        text = saved_text.decode(raw)
    except UnicodeDecodeError:  # OpenSSL ignores the text around the markers
        return raw
    # In joined files, byte order marks and missing line ends are in the middle.
    text = textwrap.dedent(text.replace("\ufeff", "")).replace("------BEGIN", "-\n-----BEGIN")
    return _BLANK_LINES_INSIDE.sub("\n", text).encode()


@contextmanager
def for_openssl(path: Path, raw: bytes) -> Iterator[Path]:
    """Yield the path of a file with the content `raw`, or of a tidy copy if OpenSSL needs one."""
    if tidy(raw) == raw.replace(b"\r\n", b"\n"):
        yield path
        return
    with in_memory(raw) as copy:
        yield copy


@contextmanager
def in_memory(raw: bytes) -> Iterator[Path]:
    """Yield the path of a tidy copy of `raw`."""
    with _unnamed_file() as copy:
        copy.write(tidy(raw))
        copy.seek(0)
        yield Path(f"/dev/fd/{copy.fileno()}")


def _unnamed_file() -> IO[bytes]:
    # In memory where possible, because it may hold a private key and the disk may be read-only.
    if sys.platform == "linux" and hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("pem"), "w+b")
    return tempfile.TemporaryFile()
