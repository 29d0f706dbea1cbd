"""The child process that writes the index.

Parsing a million records in a thread would hold the interpreter's lock, and delay the events of the
console. The process reads one line with its settings from standard input, and writes a line with
its status whenever that changes. It ends when standard input is closed, so it also ends if the
console is killed. It may itself be killed at any time: the position in each segment is stored in
the same transaction as the decisions.
"""

import contextlib
import fcntl
import os
import select
import sqlite3
import sys
from pathlib import Path

import msgspec

from sidecar.console.lineage import database, log_folders
from sidecar.console.lineage.database import DamagedIndexError
from sidecar.console.lineage.status import Status
from sidecar.console.lineage.updater import Updater
from sidecar.runtime.host import clock

COMMIT_PERIOD_S = 0.5
PAUSE_S = 0.25  # between two looks at the folders
PAUSE_FACTOR = 10  # with thousands of logs, the pause is this many times as long as the look
LOCK_FILE = "lineage.lock"


class Settings(msgspec.Struct, frozen=True):
    """What the console tells the indexer.

    Attributes:
        folders: The configured folders.
        path: The file of the index.
        rebuilds: Whether a search has found the index damaged.
    """

    folders: list[bytes]
    path: bytes
    rebuilds: bool


def main() -> int:
    """Keep the index up to date, and return the exit status."""
    os.umask(0o077)  # the index contains paths of requests, whatever the console hides
    settings = msgspec.json.decode(sys.stdin.buffer.readline(), type=Settings)
    path = Path(os.fsdecode(settings.path))
    folders = [Path(os.fsdecode(folder)) for folder in settings.folders]
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.with_name(LOCK_FILE).open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if settings.rebuilds:
                database.remove(path)
            _index_or_rebuild(path, folders)
    except (EOFError, BrokenPipeError):
        return 0
    except BlockingIOError:
        problem = "Another console uses this folder. Give each console its own state.dir."
    except (OSError, sqlite3.Error, DamagedIndexError) as error:
        problem = f"{getattr(error, 'strerror', error)}. Check state.dir and its free space."
    else:
        return 0
    _report(Status("failed", f"The index in {path.parent} cannot be written: {problem}"))
    return 1


def _index_or_rebuild(path: Path, folders: list[Path]) -> None:
    """Return if the index had to be removed. The console then starts a new process."""
    try:
        with contextlib.closing(database.open_for_writing(path)) as connection:
            _index(connection, path, folders)
    except (sqlite3.Error, DamagedIndexError) as error:
        if isinstance(error, sqlite3.Error) and not database.is_damage(error):
            raise
        _report(Status("opening", f"The index is built again: {error}."))
        database.remove(path)


def _index(connection: sqlite3.Connection, path: Path, folders: list[Path]) -> None:
    updater, inode, reported = Updater(connection), path.stat().st_ino, None
    while True:
        started = _seconds()
        logs = list(log_folders.find(folders))
        committed = _seconds()
        pause_s = max(PAUSE_S, PAUSE_FACTOR * (committed - started))
        is_first, is_unchecked = reported is None, reported is None
        for _ in updater.update(logs):
            if is_first or _seconds() - committed > COMMIT_PERIOD_S:
                connection.commit()
                _report(reported := updater.status(is_ready=False))
                _pause(0)
                committed, is_first = _seconds(), False
        connection.commit()
        if (status := updater.status(is_ready=True)) != reported:
            _report(reported := status)
        # This takes seconds for a large index, so searches do not wait for it.
        if is_unchecked and connection.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
            raise DamagedIndexError("its file is damaged")
        _pause(pause_s)
        if not path.exists() or path.stat().st_ino != inode:
            raise DamagedIndexError("its file was deleted or replaced")


def _report(status: Status) -> None:
    # Without a buffer, nothing is left to write at the exit if the console has ended.
    with open(sys.stdout.fileno(), "wb", buffering=0, closefd=False) as output:
        output.write(msgspec.json.encode(status) + b"\n")


def _pause(seconds: float) -> None:
    """Wait, and raise EOFError as soon as the console has ended."""
    if select.select([sys.stdin], [], [], seconds)[0]:
        raise EOFError


def _seconds() -> float:
    return clock.now().boot / 1e9
