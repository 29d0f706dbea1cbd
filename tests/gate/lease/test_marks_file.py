"""The marks file is replaced atomically, and only a missing file counts as a first start."""

import errno
import os
import stat
import sys
from pathlib import Path

import pytest

from sidecar.gate.lease.marks_file import MarksStore, MarksWriter
from sidecar.runtime.host import atomic_file
from tests.support import mounted


def test_a_missing_file_means_a_first_start(tmp_path: Path) -> None:
    assert MarksStore(tmp_path).load() is None


def test_saved_marks_are_loaded_and_only_their_owner_can_read_them(tmp_path: Path) -> None:
    store = MarksStore(tmp_path)
    store.save(b"one")
    store.save(b"two")
    assert store.load() == b"two"
    assert store.path.stat().st_mode & 0o777 == 0o600
    assert {path.name for path in tmp_path.iterdir()} == {store.path.name, "marks.spare"}


def test_marks_are_saved_on_a_full_disk(tmp_path: Path) -> None:
    """Otherwise a full disk would end every lease."""
    with mounted.small_disk(tmp_path / "disk") as disk:
        store = MarksStore(disk)
        for number in range(2):
            store.save(b"before%d" % number)
        mounted.fill(disk)
        for number in range(5):
            store.save(b"full%d" % number)
            assert store.load() == b"full%d" % number


def test_an_unreadable_file_is_not_treated_as_missing(tmp_path: Path) -> None:
    store = MarksStore(tmp_path)
    store.path.mkdir()
    with pytest.raises(OSError, match="directory"):
        store.load()


def test_a_failed_save_leaves_the_old_marks(tmp_path: Path) -> None:
    store = MarksStore(tmp_path)
    store.save(b"old")
    store.path.with_suffix(".new").mkdir()
    with pytest.raises(OSError, match="directory"):
        store.save(b"new")
    assert store.load() == b"old"


linux_only = pytest.mark.skipif(sys.platform != "linux", reason="only Linux exchanges names")


def used_store(folder: Path) -> MarksStore:
    store = MarksStore(folder)
    store.save(b"first")
    store.save(b"old")
    return store


@linux_only
def test_two_files_take_turns_with_marks_of_any_length(tmp_path: Path) -> None:
    store = used_store(tmp_path)
    files = {path.stat().st_ino for path in tmp_path.iterdir()}
    for body in (b"long" * 9000, b"longer" * 9000, b"a", b"b", b"c"):
        before = store.path.stat().st_ino
        store.save(body)
        assert store.path.read_bytes() == body
        assert {before, store.path.stat().st_ino} == files
        assert store.path.stat().st_mode & 0o777 == 0o600


@linux_only
def test_the_marks_are_durable_before_they_get_the_name_and_the_name_before_the_return(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, synced = used_store(tmp_path), []

    def sync(descriptor: int) -> None:
        is_folder = stat.S_ISDIR(os.fstat(descriptor).st_mode)
        content = "folder" if is_folder else Path(f"/proc/self/fd/{descriptor}").read_bytes()
        synced.append((content, store.load()))

    monkeypatch.setattr(os, "fsync", sync)
    monkeypatch.setattr(os, "fdatasync", sync)
    store.save(b"n")
    assert synced == [(b"n", b"old"), ("folder", b"n")]


@linux_only
@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_spare_that_may_be_the_marks_after_a_power_loss_is_not_overwritten(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_restarted: bool
) -> None:
    def fail(_descriptor: int) -> None:
        raise OSError(errno.EIO, "failed")

    store = used_store(tmp_path)
    with store.path.open("rb") as durable:
        with monkeypatch.context() as patched:
            patched.setattr(os, "fsync", fail)
            with pytest.raises(OSError, match="failed"):
                store.save(b"named, but not durably")
        (MarksStore(tmp_path) if is_restarted else store).save(b"new")
        assert (durable.read(), store.load()) == (b"old", b"new")


def test_a_backup_with_hard_links_keeps_its_content(tmp_path: Path) -> None:
    store, backup = used_store(tmp_path), tmp_path / "backup"
    backup.hardlink_to(store.path)
    for body in (b"one", b"two", b"three"):
        store.save(body)
    assert (backup.read_bytes(), store.load()) == (b"old", b"three")


@pytest.mark.parametrize("name", ["marks.json", "marks.spare"])
def test_marks_are_saved_after_a_file_was_removed(tmp_path: Path, name: str) -> None:
    store = used_store(tmp_path)
    (tmp_path / name).unlink()
    store.save(b"new")
    assert store.load() == b"new"


def test_a_file_system_that_cannot_exchange_names_is_asked_only_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts = []
    monkeypatch.setattr(atomic_file, "_renameat2", lambda *_: attempts.append(1) or -1)
    monkeypatch.setattr(atomic_file.ctypes, "get_errno", lambda: errno.EINVAL)
    store = used_store(tmp_path)
    store.save(b"new")
    assert (store.load(), attempts) == (b"new", [1])


async def test_the_writer_saves_in_order_and_reports_each_result() -> None:
    saved, results = [], []

    def save(body: bytes) -> None:
        if body == b"bad":
            raise OSError(errno.EIO, "failed")
        saved.append(body)

    writer = MarksWriter(save)
    for body in (b"one", b"bad", b"two"):
        writer.submit(body, results.append)
    await writer.close(b"last")
    assert saved == [b"one", b"two", b"last"]
    assert [type(result) for result in results] == [type(None), OSError, type(None)]
    with pytest.raises(OSError, match="failed"):
        await MarksWriter(save).close(b"bad")
