"""Keeps the ID of a digest key in a log when the records that name it are pruned."""

from pathlib import Path

from sidecar.audit.format import segments
from sidecar.audit.subjects.key_check import key_ids_in


def find(folder: Path, removed: range, boot: str) -> dict[str, str]:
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
