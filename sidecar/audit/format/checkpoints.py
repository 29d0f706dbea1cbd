"""Reads and writes the checkpoint files and the verifier key beside the segments of a journal.

* `checkpoint` is the newest checkpoint, a C2SP signed note. It is replaced atomically (temporary
  file, fsync, rename, fsync of the folder), so there is always exactly one, old or new.
* `cosigned` is the newest checkpoint that enough witnesses have cosigned, with their signatures.
* `log.vkey` is the verifier key as text, so that `epochgate audit verify` works in this folder. It
  proves nothing against someone who can replace both files; give verifiers the key another way.
"""

from pathlib import Path

from sidecar.audit.format import segments
from sidecar.core.instant import WallMs
from sidecar.core.log import checkpoint, cosignature, note
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import atomic_file, bounded_read
from sidecar.runtime.host.signer import Signer

CHECKPOINT = "checkpoint"
# Not `checkpoint.…`: temporary and spare files of both are named after the part before the dot.
COSIGNED = "cosigned"
VKEY = "log.vkey"


def sign_checkpoint(unsigned: Checkpoint, signer: Signer) -> str:
    """Sign a checkpoint, and return the note. The key has the name of the log."""
    text = unsigned.text()
    return note.assemble(text, NoteKey(unsigned.origin, signer.public), signer.sign(text.encode()))


def write(folder: Path, signed_note: str) -> None:
    """Replace the checkpoint durably.

    Raises:
        OSError: the old checkpoint may still be in place.
    """
    atomic_file.replace(folder / CHECKPOINT, signed_note.encode(), segments.FILE_MODE, spare=True)


def read(folder: Path, key: NoteKey) -> Checkpoint | None:
    """Return the verified newest checkpoint, or None if the file does not exist.

    Raises:
        ProtocolError: the file is no checkpoint of this log, or is not signed by this key.
    """
    raw = read_raw(folder)
    return None if raw is None else verify(raw, key)


def read_raw(folder: Path) -> bytes | None:
    """Return the unverified content of the checkpoint file, or None if it does not exist."""
    return _read(folder / CHECKPOINT)


def verify(raw: bytes, key: NoteKey) -> Checkpoint:
    """Return a checkpoint after verifying its signature.

    Raises:
        ProtocolError: the note is no checkpoint of this log, or is not signed by this key.
    """
    opened = checkpoint.parse(note.open_note(raw, {key.name: key}))
    if opened.origin != key.name:
        raise ProtocolError(
            Reason.AUDIT_CHAIN_BREAK, f"the checkpoint belongs to the log {opened.origin}"
        )
    return opened


def write_cosigned(folder: Path, raw: bytes) -> None:
    """Replace the cosigned checkpoint durably.

    Raises:
        OSError: the old one may still be in place.
    """
    atomic_file.replace(folder / COSIGNED, raw, segments.FILE_MODE, spare=True)


def read_cosigned_raw(folder: Path) -> bytes | None:
    """Return the unverified content of the file `cosigned`, or None if it does not exist."""
    return _read(folder / COSIGNED)


def read_cosigned(
    folder: Path, key: NoteKey, witnesses: WitnessPolicy, now: WallMs
) -> Checkpoint | None:
    """Return the cosigned checkpoint if enough witnesses have signed it, else None.

    Args:
        folder: Folder of the journal.
        key: Key of the log.
        witnesses: The permitted witnesses, and how many of them are needed.
        now: Wall clock, to ignore expired witness keys.

    Raises:
        ProtocolError: the file is no checkpoint of this log, or a signature of a known key is
            invalid.
        OSError: the file cannot be read.
    """
    raw = read_cosigned_raw(folder)
    if raw is None:
        return None
    newest = verify(raw, key)
    _, cosignatures = cosignature.find_cosignatures(raw, witnesses.usable(now))
    return newest if len(cosignatures) >= witnesses.threshold else None


def write_vkey(folder: Path, key: NoteKey) -> None:
    """Write the verifier key beside the log, unless the file already contains it."""
    text = f"{key}\n".encode()
    if _read(folder / VKEY) != text:  # so a restart works on a full disk
        atomic_file.replace(folder / VKEY, text, segments.FILE_MODE)


def read_vkey(folder: Path) -> NoteKey | None:
    """Return the verifier key beside the log, or None if the file does not exist.

    Raises:
        ProtocolError: NONCANONICAL.
    """
    raw = _read(folder / VKEY)
    return None if raw is None else parse_vkey(raw)


def parse_vkey(raw: bytes) -> NoteKey:
    """Parse the content of a verifier key file.

    Raises:
        ProtocolError: NONCANONICAL.
    """
    try:
        text = raw.decode("ascii")
    except UnicodeDecodeError:
        raise ProtocolError(Reason.NONCANONICAL, "is not a verifier key") from None
    return note.parse_key(text.removesuffix("\n"))


def _read(path: Path) -> bytes | None:
    try:
        with bounded_read.open_regular(path) as file:
            # one byte more than permitted, so that the parser notices an oversized file
            return file.read(note.MAX_BYTES + 1)
    except FileNotFoundError:
        return None
