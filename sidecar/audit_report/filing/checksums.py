"""Writes and checks `SHA256SUMS`, in the format of `sha256sum`.

The list shows accidental damage. It is not signed, so it proves nothing against somebody who
replaces both a file and the list.
"""

import hashlib
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from sidecar.audit_report.filing.layout import SUMS
from sidecar.runtime.host import bounded_read

LINE_MAX_BYTES = 4096

_LINE = re.compile(rb"([0-9a-f]{64}) [ *](.+?)\r?\n?")


def file_names(folder: Path, prefix: str = "") -> Iterator[str]:
    """Yield the paths of all entries below a folder that are no folders. Links are not followed."""
    with os.scandir(folder) as listing:
        entries = sorted((entry.name, entry.is_dir(follow_symlinks=False)) for entry in listing)
    for name, is_folder in entries:
        yield from file_names(folder / name, f"{prefix}{name}/") if is_folder else [prefix + name]


def digest_of(file: Path) -> str:
    """Return the SHA-256 digest of a file, hex."""
    with bounded_read.open_regular(file) as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def write(folder: Path, progress: Callable[[str], None]) -> None:
    """List all files of a folder with their digests."""
    names = list(file_names(folder))
    with (folder / SUMS).open("wb") as sums:
        for number, name in enumerate(names, 1):
            progress(f"writing {SUMS}: file {number:,} of {len(names):,}")
            sums.write(f"{digest_of(folder / name)}  ".encode() + os.fsencode(name) + b"\n")


def read(folder: Path) -> dict[str, str]:
    """Return the digests in the list by path.

    Raises:
        ValueError: a line has another form.
        OSError: the list cannot be read.
    """
    digests = {}
    with bounded_read.open_regular(folder / SUMS) as sums:
        for number, line in enumerate(iter(lambda: sums.readline(LINE_MAX_BYTES), b""), 1):
            found = _LINE.fullmatch(line)
            if found is None:
                raise ValueError(f"line {number} is not a digest and a path")
            digests[os.fsdecode(found[2])] = found[1].decode()
    return digests


def differences(folder: Path, progress: Callable[[str], None]) -> Iterator[str]:
    """Yield a sentence for each file that was changed, removed or added.

    Only files that were found in the folder are opened, whatever paths the list contains.
    """
    try:
        listed = read(folder)
    except FileNotFoundError:
        yield f"{SUMS} is missing"
        return
    except ValueError as error:
        yield f"{SUMS}: {error}"
        return
    names = [name for name in file_names(folder) if name != SUMS]
    for number, name in enumerate(names, 1):
        progress(f"checking {SUMS}: file {number:,} of {len(names):,}")
        digest = listed.pop(name, None)
        if digest is None:
            yield f"{name} was added: it is not in {SUMS}"
        elif digest_of(folder / name) != digest:
            yield f"{name} was changed: its digest is not the one in {SUMS}"
    yield from (f"{name} is missing, although it is in {SUMS}" for name in listed)
