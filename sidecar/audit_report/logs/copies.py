"""Groups log folders by their log, and chooses the copies from which the records are taken.

Several folders can contain the same log, for example an old export, an archive and the journal. The
longest copy counts. If its oldest records were pruned, older copies supply these records. The
choice rests on what the files claim; `log_reader.py` verifies each copy and compares them.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from sidecar.audit.format import checkpoints, log_start, segments
from sidecar.audit.read import tail
from sidecar.audit.store.stored_log import CONFLICT
from sidecar.core.log import checkpoint, note, record
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Copy:
    """What the files in one folder claim.

    Attributes:
        shown: The folder as messages name it.
        origin: Name of the log; None if no file contains it.
        pruned: Index of the first record in the folder.
        signed: Number of records under the checkpoint.
        has_conflict: Whether a log store has refused other records for this log.
    """

    folder: Path
    shown: str
    origin: str | None
    stored_key: NoteKey | None
    pruned: int
    signed: int
    has_conflict: bool


@dataclass(frozen=True, slots=True)
class LogCopies:
    """All folders that contain one log.

    Attributes:
        name: Origin of the log, or its folder if the origin is unknown.
        used: The copies from which records are taken, oldest records first.
        spare: The other copies, which are only verified and compared.
        is_counted: Whether the log is an audit log of the domain.
    """

    name: str
    used: tuple[Copy, ...]
    spare: tuple[Copy, ...]
    is_counted: bool

    @property
    def copies(self) -> tuple[Copy, ...]:
        """All copies in the order in which they are read. The longest one is the last."""
        return (*self.spare, *self.used)

    @property
    def last_folder(self) -> Path:
        """The folder of the longest copy."""
        return self.used[-1].folder


def group(
    folders: Iterable[Path], base: Path | None, is_counted: Callable[[str], bool]
) -> list[LogCopies]:
    """Return the logs in some log folders, sorted by name.

    Args:
        folders: Log folders. A folder that is given twice counts once.
        base: Folders are shown relative to this one.
        is_counted: Says whether an origin is that of an audit log of the domain.

    Raises:
        OSError: a folder cannot be read.
    """
    distinct: dict[Path, Path] = {}
    for folder in folders:
        distinct.setdefault(folder.resolve(), folder)
    by_name: dict[str, list[Copy]] = {}
    for folder in distinct.values():
        copy = _describe(folder, str(folder if base is None else folder.relative_to(base)))
        by_name.setdefault(copy.origin or copy.shown, []).append(copy)
    logs = []
    for name, copies in sorted(by_name.items()):
        used = _choose(copies)
        spare = tuple(copy for copy in copies if copy not in used)
        logs.append(LogCopies(name, used, spare, copies[0].origin is None or is_counted(name)))
    return logs


def _choose(copies: list[Copy]) -> tuple[Copy, ...]:
    if len(copies) == 1:
        return tuple(copies)
    by_length = sorted(
        copies, key=lambda copy: (-copy.signed, -_last_index(copy.folder), copy.pruned, copy.shown)
    )
    used = by_length[:1]
    for copy in by_length[1:]:
        if copy.pruned < used[0].pruned:
            used.insert(0, copy)
    return tuple(used)


def _describe(folder: Path, shown: str) -> Copy:
    stated = _unless_damaged(lambda: _stated_checkpoint(folder))
    key = _unless_damaged(lambda: checkpoints.read_vkey(folder))
    start = _unless_damaged(lambda: log_start.read(folder)) or log_start.UNPRUNED
    origin = stated.origin if stated else key.name if key else None
    origin = origin or _unless_damaged(lambda: _origin_in_records(folder))
    signed, has_conflict = stated.size if stated else 0, (folder / CONFLICT).exists()
    return Copy(folder, shown, origin, key, start.pruned, signed, has_conflict)


def _stated_checkpoint(folder: Path) -> Checkpoint | None:
    raw = checkpoints.read_raw(folder)
    return None if raw is None else checkpoint.parse(note.unverified_text(raw))


def _origin_in_records(folder: Path) -> str | None:
    name = record.parse(next(segments.lines(folder), b"").removesuffix(b"\n")).inst
    return name if name.startswith("epochgate/") else None


def _last_index(folder: Path) -> int:
    lines = _unless_damaged(lambda: tail.last_lines(folder, 1)[0])
    last = _unless_damaged(lambda: record.parse(lines[0])) if lines else None
    return -1 if last is None else last.seq


def _unless_damaged(read: Callable[[], T]) -> T | None:
    """Return what was read, or None. The verifier reports the damage later."""
    try:
        return read()
    except ProtocolError:
        return None
