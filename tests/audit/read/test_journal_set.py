"""The logs of a sidecar are found, and none can replace another."""

import shutil
from pathlib import Path

import pytest

from sidecar.audit.read import journal_set, verifier
from sidecar.audit.write.journal import Journal
from sidecar.core.log.note import NoteKey
from tests.audit.journals import BOOT, SEGMENT_BYTES, SIGNER
from tests.support import builders

NAMES = ("follower", "worker-0", "worker-1")


def key(name: str) -> NoteKey:
    return NoteKey(f"epochgate/test/chat-{name}", SIGNER.public)


KEYS = [key(name) for name in NAMES]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name in NAMES:
        journal = Journal(tmp_path / name, SEGMENT_BYTES)
        journal.recover(SIGNER, key(name).name, BOOT, "pod", builders.now())
        journal.close()
    return tmp_path


def test_logs_in_subfolders_are_found(folder: Path) -> None:
    (folder / "lost+found").mkdir()
    assert journal_set.find(folder) == [folder / name for name in NAMES]


def test_a_log_in_the_folder_itself_is_found_too(folder: Path) -> None:
    """A sidecar that once ran in a single process left this log."""
    Journal(folder, SEGMENT_BYTES).close()
    (folder / "00000000.jsonl").touch()
    assert journal_set.find(folder) == [folder, *(folder / name for name in NAMES)]


def test_a_gap_in_the_segments_does_not_hide_a_log(folder: Path) -> None:
    for path in (folder / "worker-1").iterdir():
        path.unlink()
    (folder / "worker-1" / "00000005.jsonl").touch()
    assert folder / "worker-1" in journal_set.find(folder)


def test_a_folder_without_a_log_is_returned_itself(tmp_path: Path) -> None:
    assert journal_set.find(tmp_path) == [tmp_path]


def test_a_copied_log_is_reported_without_keys(folder: Path) -> None:
    shutil.copytree(folder / "worker-0", folder / "worker-2")
    reports = {path: verifier.verify(path, KEYS[1]) for path in journal_set.find(folder)}
    journal_set.report_duplicates(reports)
    assert reports[folder / "worker-0"].fault is None
    fault = reports[folder / "worker-2"].fault
    assert fault is not None
    assert "so does worker-0" in fault.why
