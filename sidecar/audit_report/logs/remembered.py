"""Reads checkpoints, receipts and proofs that somebody kept outside of a log.

A log that was cut or replaced by an older copy still verifies. Only something from the time before
can show the loss. Nothing is verified here, because that needs the key of the log.
"""

import base64
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from sidecar.audit.format import checkpoints
from sidecar.core.log import checkpoint, proof_bundle
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind

FILE_MAX_BYTES = 32 * 1024 * 1024  # about 300,000 receipts
PEER_SUFFIX = ".peer-checkpoints"  # of a file with the checkpoints that a peer returned

_HASH = r"[A-Za-z0-9+/]{43}="
_NOTE = re.compile(rf"^(\S{{1,256}}\n[0-9]{{1,19}}\n{_HASH}\n)\n(?:— .+\n)+", re.MULTILINE)
_NOTE_START = re.compile(r"^epochgate/\S{1,256}\n[0-9]+$", re.MULTILINE)
_RECEIPT = re.compile(rf"(epochgate/[^\s\"',]{{1,256}}) ([0-9]{{1,19}}) ({_HASH})")
_RECEIPT_START = re.compile(r"epochgate/[^\s\"',]{1,256} [0-9]+ [A-Za-z0-9+/]")


class RememberedError(Exception):
    """A file cannot be used. The message names the file, the problem and what to do."""


@dataclass(frozen=True, slots=True)
class Remembered:
    """An unverified statement about the first `size` records of a log.

    Attributes:
        source: Who kept it, for messages.
        digest: The root over these records; for a receipt, the leaf hash of the last one.
        note: The signed checkpoint; None if there is no signature to check with the log's key.
        seen_ms: A time at which the records existed already, if a signed list says so.
        current_ms: A time at which the log had no further checkpoint, likewise.
        is_from_peer: Whether a peer returned it. Each sidecar can write anything to a peer.
    """

    source: str
    kind: Literal["checkpoint", "receipt", "proof"]
    origin: str
    size: int
    digest: bytes
    note: bytes | None = None
    seen_ms: int | None = None
    current_ms: int | None = None
    is_from_peer: bool = False


def files(paths: Iterable[Path]) -> list[Path]:
    """Return the files that `read` reads: those given, and those at any depth in the folders.

    Hidden files are left out. Of a folder that contains a log, only the checkpoints are used.
    """
    return list(dict.fromkeys(file for path in paths for file in _files_in(path)))


def read(paths: Iterable[Path], base: Path | None = None) -> list[Remembered]:
    """Return everything that some files and folders remember.

    Args:
        paths: Files in any encoding, and folders of such files.
        base: Sources are named relative to this folder.

    Raises:
        RememberedError: a file contains nothing of this kind, or is damaged.
        OSError: a file cannot be read.
    """
    found: list[Remembered] = []
    for path in files(paths):
        with path.open("rb") as file:
            raw = file.read(FILE_MAX_BYTES + 1)
        source = str(path if base is None else path.relative_to(base))
        if path.name.endswith(PEER_SUFFIX):
            found += from_peer(raw, source)
            continue
        try:
            found += _parse(raw, source)
        except ValueError as error:
            other = file_kind.mismatch(path, FileKind.PROOF, FileKind.TLOG_PROOF)
            raise RememberedError(f"{path}: {other or error}") from None
    return found


def from_peer(raw: bytes, source: str) -> list[Remembered]:
    """Return the checkpoints in what a peer returned, and ignore everything else in it."""
    return list(_checkpoints(raw.decode(errors="replace"), source, is_from_peer=True))


def _files_in(path: Path) -> Iterator[Path]:
    if not path.is_dir():
        yield path
    elif (path / checkpoints.VKEY).exists() or (path / "tile").is_dir():
        names = (checkpoints.CHECKPOINT, checkpoints.COSIGNED)
        yield from (path / name for name in names if (path / name).is_file())
    else:
        for inner in sorted(path.iterdir()):
            is_folder = inner.is_dir() and not inner.is_symlink()
            if not inner.name.startswith(".") and (is_folder or inner.is_file()):
                yield from _files_in(inner)


def _parse(raw: bytes, source: str) -> list[Remembered]:
    if len(raw) > FILE_MAX_BYTES:
        raise ValueError(f"is larger than {FILE_MAX_BYTES >> 20} MiB; split it into several files")
    try:
        text = saved_text.decode(raw)
    except UnicodeDecodeError:
        raise ValueError("is not a text file; give a checkpoint, a receipt or a proof") from None
    if proof_bundle.TYPE in text:
        return [_proof(raw, source)]
    text = "".join(f"{line.strip()}\n" for line in text.split("\n"))
    notes = list(_checkpoints(text, source))
    receipts = [
        Remembered(source, "receipt", origin, int(index) + 1, base64.b64decode(leaf))
        for origin, index, leaf in _RECEIPT.findall(text)
    ]
    if len(notes) < len(_NOTE_START.findall(text)):
        raise ValueError("contains a checkpoint that is incomplete or damaged; copy it again")
    if len(receipts) < len(_RECEIPT_START.findall(text)):
        raise ValueError("contains a receipt that is incomplete or damaged; copy it again")
    if not notes and not receipts:
        raise ValueError("contains no checkpoint, receipt or proof; leave this file out")
    return [*notes, *receipts]


def _checkpoints(text: str, source: str, *, is_from_peer: bool = False) -> Iterator[Remembered]:
    """Yield the signed checkpoints in a text. A `.tlog-proof` file ends with one."""
    for note in _NOTE.finditer(text):
        try:
            stated = checkpoint.parse(note[1])
        except ProtocolError:
            continue
        yield Remembered(
            source,
            "checkpoint",
            stated.origin,
            stated.size,
            stated.root,
            note[0].encode(),
            is_from_peer=is_from_peer,
        )


def _proof(raw: bytes, source: str) -> Remembered:
    """Return the checkpoint of a proof, which covers its record and all records before."""
    try:
        bundle = proof_bundle.parse(saved_text.compact_json(raw))
    except ProtocolError as error:
        raise ValueError(f"is a damaged proof: {error.detail}; copy it again") from None
    stated = bundle.checkpoint
    return Remembered(
        source, "proof", stated.origin, stated.size, stated.root, bundle.proof.checkpoint
    )
