"""A flush makes records durable in the right order, and detects changed files."""

import errno
import os
from pathlib import Path

import pytest

from sidecar.audit.format import segments
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.core.decision.gate import Gate
from tests.audit import journals
from tests.audit.journals import DENIAL, HEAD
from tests.support import builders


def append(recorder: Recorder, count: int) -> None:
    for _ in range(count):
        assert recorder.record_decision(DENIAL, HEAD, None, builders.now()) is not None


def test_a_flush_makes_what_was_written_durable(journal: Journal, recorder: Recorder) -> None:
    append(recorder, 3)
    flush = journal.start_flush()
    append(recorder, 1)
    journal.finish_flush(flush, flush.run())
    assert (journal.durable, journal.seq) == (3, 4)


def test_a_segment_deleted_while_it_is_written_is_detected(
    folder: Path, journal: Journal, recorder: Recorder
) -> None:
    """Writes into a deleted file succeed, so the flush has to check that the file exists."""
    append(recorder, 1)
    (folder / segments.name(0)).unlink()
    append(recorder, 1)
    with pytest.raises(OSError, match="removed, moved or truncated") as caught:
        journal.start_flush().run()
    assert caught.value.errno == errno.EIO


@pytest.mark.parametrize("other", [b"", None])
def test_a_segment_moved_while_it_is_written_is_detected(
    folder: Path, journal: Journal, recorder: Recorder, other: bytes | None
) -> None:
    """The file still exists, but readers look for it under its old name."""
    append(recorder, 1)
    path = folder / segments.name(0)
    path.rename(folder / "elsewhere")
    if other is not None:
        path.write_bytes(other)
    append(recorder, 1)
    with pytest.raises(OSError, match="removed, moved or truncated"):
        journal.start_flush().run()


def test_a_segment_truncated_while_it_is_written_is_detected(
    folder: Path, journal: Journal, recorder: Recorder
) -> None:
    append(recorder, 1)
    os.truncate(folder / segments.name(0), 5)
    with pytest.raises(OSError, match="removed, moved or truncated"):
        journal.start_flush().run()


@pytest.mark.parametrize("length", range(0, 1500, 61))
def test_a_segment_truncated_and_then_extended_is_detected(
    folder: Path, journal: Journal, recorder: Recorder, length: int
) -> None:
    """The next write fills the gap with zeros, so the file size looks right."""
    append(recorder, 2)
    flush = journal.start_flush()
    journal.finish_flush(flush, flush.run())
    append(recorder, 2)
    path = folder / segments.name(0)
    assert path.stat().st_size > 1500
    os.truncate(path, length)
    append(recorder, 1)
    with pytest.raises(OSError, match="removed, moved or truncated"):
        journal.start_flush().run()


def test_an_unchanged_segment_passes_each_flush(folder: Path) -> None:
    journal = journals.open_journal(folder, segment_bytes=1500)
    recorder = journals.make_recorder(journal, Gate())
    for count in (0, 1, 0, 3, 2, 1, 0, 4):
        append(recorder, count)
        flush = journal.start_flush()
        journal.finish_flush(flush, flush.run())
    assert journal.segment_number > 1
    journal.close()


def test_a_flush_syncs_the_full_segment_before_the_current_one(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only a power loss would show a wrong order, so the test checks the system calls."""
    synced: list[int] = []
    real = os.fdatasync

    def fdatasync(descriptor: int) -> None:
        synced.append(os.fstat(descriptor).st_ino)
        real(descriptor)

    journal = journals.open_journal(folder, segment_bytes=1500)
    recorder = journals.make_recorder(journal, Gate())
    append(recorder, 2)
    flush = journal.start_flush()
    journal.finish_flush(flush, flush.run())
    append(recorder, 3)
    monkeypatch.setattr(os, "fdatasync", fdatasync)
    full, current = (path.stat().st_ino for path in segments.find(folder))
    journal.start_flush().run()
    assert synced == [full, current]
    synced.clear()
    journal.close()
    journals.open_journal(folder).close()
    assert synced == [path.stat().st_ino for path in segments.find(folder)]
