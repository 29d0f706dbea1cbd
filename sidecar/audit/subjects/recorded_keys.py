"""Reads the IDs of digest keys from `start` and `prune` records."""

from pathlib import Path

import msgspec

from sidecar.audit.format import segments
from sidecar.audit.subjects.digest import KEY_ID_FIELD

EARLIER_KEYS_FIELD = "earlier_digest_key_ids"  # in the detail of `prune` records: boot -> key ID
_KEY_RECORD_ENDS = (b'"type":"start","v":1}\n', b'"type":"prune","v":1}\n')


class _KeyRecord(msgspec.Struct):
    boot: str
    detail: dict[str, object]


_decode_key_record = msgspec.json.Decoder(_KeyRecord).decode


def key_ids_in(line: bytes) -> dict[str, str]:
    """Return the key IDs that a line of a log names, by boot ID. The line ends with its newline."""
    if not line.endswith(_KEY_RECORD_ENDS):
        return {}
    try:
        parsed = _decode_key_record(line)
    except (ValueError, RecursionError):
        return {}
    earlier = parsed.detail.get(EARLIER_KEYS_FIELD)
    named = {**(earlier if isinstance(earlier, dict) else {})}
    named[parsed.boot] = parsed.detail.get(KEY_ID_FIELD)
    return {boot: key for boot, key in named.items() if isinstance(key, str)}


def find_before_pruning(folder: Path, removed: range, boot: str) -> dict[str, str]:
    """Return the key ID of a process, by its boot ID, if segments that will be removed name it.

    Args:
        folder: Folder of the journal.
        removed: Numbers of these segments.
        boot: Boot ID of the last record in them. No other process has records on both sides.

    Raises:
        OSError: a segment cannot be read.
    """
    for number in reversed(removed):
        for line in segments.read(folder / segments.name(number), 0):
            if boot in (named := key_ids_in(line)):
                return {boot: named[boot]}
    return {}
