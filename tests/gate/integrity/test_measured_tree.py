"""The known digests of one file or folder."""

import os
from pathlib import Path

import pytest

from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.gate.integrity.file_digests import SINGLE_FILE, Tree
from sidecar.gate.integrity.measured_tree import TICK_MS, MeasuredTree

LATER_MS = 10 * TICK_MS


def at(subject: MeasuredTree, ms: int) -> Now:
    """Return the clocks this long after the last change of the measured files."""
    changed_ms = max(stamp.ctime_ns for stamp in subject.stamps.values()) // NS_PER_MS
    return Now(BootNs(ms * NS_PER_MS), WallMs(changed_ms + ms))


def learn(
    subject: MeasuredTree, name: str, sha256: str, ms: int = LATER_MS, took_ms: int = 1
) -> None:
    subject.learn(name, subject.stamps[name], sha256, at(subject, ms - took_ms), at(subject, ms))


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name in ("a", "b"):
        (tmp_path / "tree" / name).parent.mkdir(exist_ok=True)
        (tmp_path / "tree" / name).write_bytes(name.encode() * 100)
    return tmp_path / "tree"


@pytest.fixture
def known(folder: Path) -> MeasuredTree:
    """Store the digests of both files."""
    subject = MeasuredTree("model", Tree(folder))
    subject.refresh()
    learn(subject, "a", "1" * 64)
    learn(subject, "b", "2" * 64)
    return subject


def test_the_digest_is_known_after_every_file_was_read(folder: Path) -> None:
    subject = MeasuredTree("model", Tree(folder))
    assert (subject.sha256, subject.problem) == (None, "has not been listed yet")
    subject.refresh()
    assert (subject.pending, subject.known_bytes, subject.total_bytes) == ({"a", "b"}, 0, 200)
    learn(subject, "a", "1" * 64)
    assert (subject.pending, subject.known_bytes, subject.sha256) == ({"b"}, 100, None)
    learn(subject, "b", "2" * 64)
    assert subject.sha256 is not None
    assert (subject.pending, subject.known_bytes, subject.problem) == (set(), 200, "")


def test_a_changed_file_has_no_digest_until_it_is_read_again(
    known: MeasuredTree, folder: Path
) -> None:
    before = known.sha256
    (folder / "b").write_bytes(b"other")
    known.refresh()
    assert (known.sha256, known.pending, known.problem) == (None, {"b"}, "")
    learn(known, "b", "3" * 64)
    assert known.sha256 not in (None, before)


def test_a_reset_date_does_not_hide_a_change(known: MeasuredTree, folder: Path) -> None:
    before = (folder / "b").stat()
    (folder / "b").write_bytes(b"c" * 100)
    os.utime(folder / "b", ns=(before.st_atime_ns, before.st_mtime_ns))
    known.refresh()
    assert known.pending == {"b"}


def test_digests_are_kept_if_the_files_cannot_be_listed(known: MeasuredTree, folder: Path) -> None:
    before = known.sha256
    os.mkfifo(folder / "x")
    known.refresh()
    assert (known.sha256, known.pending, known.problem) == (None, set(), "x: is not a regular file")
    (folder / "x").unlink()
    known.refresh()
    assert (known.sha256, known.pending, known.problem) == (before, set(), "")


def test_an_added_or_deleted_file_changes_the_digest(known: MeasuredTree, folder: Path) -> None:
    before = known.sha256
    (folder / "b").rename(folder / "c")
    known.refresh()
    assert (known.sha256, known.pending) == (None, {"c"})
    (folder / "c").unlink()
    known.refresh()
    assert known.sha256 not in (None, before)


def test_an_unreadable_file_is_tried_again(known: MeasuredTree) -> None:
    known.fail("b", "changed while it was read")
    assert (known.sha256, known.problem) == (None, "b: changed while it was read")
    assert (known.pending, known.known_bytes) == (set(), 100)
    known.refresh()
    assert (known.pending, known.problem) == ({"b"}, "b: changed while it was read")
    learn(known, "b", "2" * 64)
    assert (known.pending, known.problem, known.known_bytes) == (set(), "", 200)


def test_the_digest_of_a_deleted_file_is_discarded(known: MeasuredTree, folder: Path) -> None:
    stamp = known.stamps["b"]
    (folder / "b").write_bytes(b"other")
    known.refresh()  # while it was being read
    known.learn("b", stamp, "2" * 64, at(known, LATER_MS), at(known, LATER_MS))
    assert known.sha256 is None
    known.refresh()
    assert known.pending == {"b"}


def test_all_files_are_read_again_after_the_period(known: MeasuredTree) -> None:
    period_ns = 1_000 * NS_PER_MS
    assert known.overdue(at(known, LATER_MS + 1_000).boot, period_ns) == []
    assert known.overdue(at(known, LATER_MS + 1_001).boot, period_ns) == ["a", "b"]


def test_a_slow_file_is_read_less_often(folder: Path) -> None:
    subject = MeasuredTree("model", Tree(folder))
    subject.refresh()
    learn(subject, "a", "1" * 64, took_ms=1_000)
    assert subject.overdue(at(subject, LATER_MS + 9_000).boot, 1) == []
    assert subject.overdue(at(subject, LATER_MS + 9_001).boot, 1) == ["a"]


def test_a_recently_changed_file_is_read_once_more(folder: Path) -> None:
    subject = MeasuredTree("model", Tree(folder))
    subject.refresh()
    learn(subject, "b", "1" * 64, ms=TICK_MS)
    assert subject.overdue(at(subject, TICK_MS + 100).boot, 60_000 * NS_PER_MS) == ["b"]
    learn(subject, "b", "1" * 64, ms=2 * TICK_MS)
    assert subject.overdue(at(subject, 2 * TICK_MS + 100).boot, 60_000 * NS_PER_MS) == []


def test_a_single_file_has_its_own_digest_and_no_name_in_problems(tmp_path: Path) -> None:
    (tmp_path / "weights").write_bytes(b"1")
    subject = MeasuredTree("weights", Tree(tmp_path / "weights"))
    subject.refresh()
    learn(subject, SINGLE_FILE, "1" * 64)
    assert subject.sha256 == "1" * 64
    subject.fail(SINGLE_FILE, "is damaged")
    assert subject.problem == "is damaged"
    (tmp_path / "weights").unlink()
    subject.refresh()
    assert [subject.sha256, subject.problem] == [None, "No such file or directory"]
