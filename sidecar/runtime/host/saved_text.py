"""Undo what editors, shells and formatters do to a file when they save it.

Notepad adds a byte order mark, Git on Windows changes line ends, `>` in Windows PowerShell writes
UTF-16, and `jq` indents JSON. None of them changes what the file means.

Use these functions only for files that people handle. Bytes from peers must be canonical already.
"""

import codecs
import json
from pathlib import Path

from sidecar.runtime.host import bounded_read

# UTF-32 comes first, because its little-endian mark begins with the mark of UTF-16.
_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
# UTF-16 without a mark, by which of the first four bytes are zero (RFC 4627 section 3).
_ZEROS: dict[tuple[bool, ...], str] = {
    (False, True, False, True): "utf-16-le",
    (True, False, True, False): "utf-16-be",
}


def encoding_of(raw: bytes) -> str:
    """Return the name of a file's encoding, given at least its first four bytes."""
    unmarked = _ZEROS.get(tuple(byte == 0 for byte in raw[:4]), "utf-8")
    return next((name for mark, name in _MARKS if raw.startswith(mark)), unmarked)


def decode(raw: bytes) -> str:
    """Return the text of a file, without a byte order mark and with LF as the line end.

    Raises:
        UnicodeDecodeError: The file is not UTF-8, UTF-16 or UTF-32. This is a ValueError.
    """
    return raw.decode(encoding_of(raw)).lstrip("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def filled_lines(raw: bytes) -> list[bytes]:
    """Return the lines that are not blank, in UTF-8 and without white space at their ends.

    A file that is not text is returned as one line, so that the caller's parser refuses it.
    """
    try:
        lines = decode(raw).split("\n")
    except UnicodeDecodeError:
        return [raw]
    return [line.strip().encode() for line in lines if line.strip()]


def compact_json(raw: bytes) -> bytes:
    """Return a JSON file in canonical form: UTF-8, sorted keys and no white space.

    A file that is not JSON, or that repeats a key and so has two meanings, is returned unchanged.
    The caller's parser then refuses it.
    """
    try:
        value = json.loads(decode(raw).strip(), object_pairs_hook=_without_repeats)
        return json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True).encode()
    except (ValueError, RecursionError):
        return raw


def read_signed(path: Path) -> bytes:
    """Return a saved trust document or epoch in canonical form, as `compact_json` does.

    Raises:
        OSError: The file cannot be read, or it is larger than such a file can be.
    """
    return compact_json(bounded_read.SIGNED.read(path))


def _without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("a key appears twice")
    return members
