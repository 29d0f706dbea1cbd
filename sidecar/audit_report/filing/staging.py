"""Lets a report appear in its folder only when it is finished.

The report is written to a hidden subfolder, and then moved up, with `SHA256SUMS` last. This also
works if the folder is a mount point or the current directory. An earlier report in the folder stays
until then. If the process is killed, the next run removes the subfolder.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from sidecar.audit_report.filing import checksums
from sidecar.audit_report.filing.layout import REPORT_JSON, REQUEST, SUMS
from sidecar.audit_report.request import ReportError

UNFINISHED = ".unfinished-report"
FOLDER_MODE = 0o750  # the records can contain personal data

_NEW, _OLD = "new", "old"


@contextmanager
def staged(folder: Path) -> Iterator[Path]:
    """Yield an empty folder, whose content replaces that of `folder` unless an error occurs.

    Raises:
        ReportError: the folder contains something other than a report, or is being written.
        OSError: it cannot be written.
    """
    is_new = not folder.exists()
    folder.mkdir(FOLDER_MODE, parents=True, exist_ok=True)
    work = folder / UNFINISHED
    with _locked(folder):
        if (work / _OLD).is_dir() and not (folder / SUMS).exists():
            _move_entries(folder, work / _OLD / _OLD)  # A process was killed while it moved them.
        _refuse_other_content(folder)
        shutil.rmtree(work, ignore_errors=True)
        try:
            (work / _NEW).mkdir(parents=True)
            yield work / _NEW
            _move_entries(folder, work / _OLD)
            _move_entries(work / _NEW, folder)
        finally:
            shutil.rmtree(work, ignore_errors=True)
            if is_new:
                with suppress(OSError):  # it contains the report
                    folder.rmdir()


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ReportError(
                f"{folder}: another process is writing to this folder; wait, or use another folder"
            ) from None
        except OSError:
            pass  # Some network file systems cannot lock a folder.
        yield
    finally:
        os.close(descriptor)


def _refuse_other_content(folder: Path) -> None:
    try:
        listed = checksums.read(folder)
    except (OSError, ValueError):
        listed = {}
    own = {*listed, SUMS} if {REPORT_JSON, REQUEST} <= listed.keys() else set()
    for name in checksums.file_names(folder):
        if name not in own and not name.startswith(f"{UNFINISHED}/"):
            raise ReportError(
                f"{folder}: contains {name}, which is no part of a report; use an empty folder"
            )


def _move_entries(source: Path, to: Path) -> None:
    to.mkdir(exist_ok=True)
    names = sorted((entry.name for entry in source.iterdir()), key=lambda name: name == SUMS)
    for name in names:
        if name != UNFINISHED:
            (source / name).rename(to / name)
