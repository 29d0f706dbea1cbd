"""Reads the file `trust.file`, and tells the operator if a sidecar uses another trust document.

A sidecar keeps the newest document that it has accepted, because an older one could undo a
revocation. After a new `epochgate trust init`, the file has version 1 again and is not used.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from sidecar.core.objects import trust
from sidecar.core.objects.trust import Trust
from sidecar.core.peers.high_water_marks import START_OVER, Marks
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import clock, file_kind, saved_text
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

PERIOD_S = 5.0


def load_trust(path: Path) -> Trust:
    """Return the pinned trust document.

    Raises:
        StartError: the document cannot be read or is invalid.
    """
    try:
        return trust.parse(saved_text.read_signed(path), clock.now().wall)
    except OSError as error:
        raise StartError(f"trust document: {path}: {error.strerror}; set spec.trust.file") from None
    except ProtocolError as error:
        problem = file_kind.mismatch(path, file_kind.FileKind.TRUST) or (
            f"{error}; spec.trust.file must name a complete, signed trust document, such as the "
            "trust.json of `epochgate trust init`"
        )
        raise StartError(f"trust document: {path}: {problem}") from None


def find_problem(file: Trust, used: Trust) -> str | None:
    """Return why the file is not used, and what to do; None if it is merely an earlier version."""
    if file.sha256 == used.sha256:
        return None
    both = f"trust.file has {_name(file)}, but the sidecar uses {_name(used)} from its state"
    older, newer = sorted((file, used), key=lambda document: document.version)
    if _are_unrelated(older, newer):
        return f"{both}, and neither follows the other; {START_OVER}"
    if newer is file:
        return f"{both}; publish the file with `epochgate trust publish`, or restart the sidecar"
    if used.body.prev_sha256 != file.sha256 and not file.body.keys.keys() & used.body.keys.keys():
        return f"{both}, and they have no key in common; {START_OVER}"
    return None


def _are_unrelated(older: Trust, newer: Trust) -> bool:
    """Return whether it is certain that no chain of versions leads from one to the other."""
    return (
        older.domain != newer.domain
        or older.version == newer.version
        or older.body.issued_at > newer.body.issued_at
        or (older.version + 1 == newer.version and newer.body.prev_sha256 != older.sha256)
    )


def _name(document: Trust) -> str:
    return f"version {document.version} ({document.sha256[:16]})"


class TrustFileWatch:
    """Compares the file with the stored state at the start, and with the document in use later.

    Attributes:
        state_problem: Why the stored state cannot be used with the file, or None.
    """

    def __init__(self, path: Path, pinned: Trust, log: Log) -> None:
        self._path, self._file, self._log = path, pinned, log
        self._content: bytes | None = None  # from which `_file` was last read again
        self._problem: str | None = None
        self.state_problem: str | None = None

    @property
    def problems(self) -> list[str]:
        """The current problems, for `/v1/state`."""
        return [problem for problem in (self.state_problem, self._problem) if problem]

    def on_start(self, used: Trust, marks: Marks | None) -> None:
        """Log which document the sidecar starts with, unless file and state agree."""
        file = self._file
        self.compare(used)
        if self._problem is None and used.version != file.version:
            self._log.info(logs.TRUST_FILE, file_version=file.version, used_version=used.version)
        stored = None if marks is None else marks.trust
        if stored and stored.version + 1 == file.version and stored.sha256 != file.body.prev_sha256:
            self.state_problem = (
                f"trust.file has {_name(file)}, which does not follow version {stored.version} "
                f"({stored.sha256[:16]}) of the stored state; {START_OVER}"
            )
            self._warn(used, self.state_problem)

    def compare(self, used: Trust) -> None:
        """Log a problem once."""
        before, self._problem = self._problem, find_problem(self._file, used)
        if self._problem is not None and self._problem != before:
            self._warn(used, self._problem)

    def _warn(self, used: Trust, problem: str) -> None:
        self._log.warning(
            logs.TRUST_FILE,
            file_version=self._file.version,
            used_version=used.version,
            file=str(self._path),
            problem=problem,
        )

    async def run(self, used: Callable[[], Trust]) -> None:
        """Read the file periodically until this task is cancelled."""
        while True:
            await asyncio.sleep(PERIOD_S)
            # This is the previous reading, so the peers have had time to bring the same document.
            self.compare(used())
            # The file may be missing or half written, or no thread may be available.
            with suppress(OSError, ProtocolError, RuntimeError):
                self._file = await asyncio.to_thread(self._read_again)

    def _read_again(self) -> Trust:
        content = saved_text.read_signed(self._path)
        if content == self._content:
            return self._file
        document, self._content = trust.parse(content, clock.now().wall), content
        return document
