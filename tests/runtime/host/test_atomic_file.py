"""The order of a durable replacement, and that a failure leaves what was there."""

import errno
import fcntl
import os
from pathlib import Path

import pytest

from sidecar.runtime.host import atomic_file
from tests.support import mounted


def test_the_bytes_are_synced_before_the_rename_and_the_folder_after_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """rename(2) is atomic, but neither file nor folder is durable by itself."""
    calls: list[str] = []
    sync, rename = os.fsync, Path.replace

    def fsync(descriptor: int) -> None:
        calls.append("folder" if os.path.isdir(f"/proc/self/fd/{descriptor}") else "file")  # noqa: PTH112
        sync(descriptor)

    def replace(self: Path, target: Path) -> Path:
        calls.append("rename")
        return rename(self, target)

    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.setattr(Path, "replace", replace)
    atomic_file.replace(tmp_path / "x.json", b"x")
    assert calls == ["file", "rename", "folder"]


def test_a_failure_leaves_the_old_bytes(tmp_path: Path) -> None:
    path = tmp_path / "x.json"
    atomic_file.replace(path, b"old")
    (tmp_path / "x.new").mkdir()
    with pytest.raises(OSError, match="directory"):
        atomic_file.replace(path, b"new")
    assert path.read_bytes() == b"old"


def test_a_link_in_the_place_of_the_temporary_file_is_not_followed(tmp_path: Path) -> None:
    """Else somebody who may write to the folder could have another file overwritten."""
    other = tmp_path / "other"
    other.write_bytes(b"precious")
    (tmp_path / "x.new").symlink_to(other)
    with pytest.raises(OSError, match="symbolic"):
        atomic_file.replace(tmp_path / "x.json", b"new")
    assert other.read_bytes() == b"precious"


@pytest.mark.parametrize("umask", [0o022, 0o077, 0])
def test_a_new_file_has_the_mode_that_was_asked_for_whatever_the_umask(
    tmp_path: Path, umask: int
) -> None:
    before = os.umask(umask)
    try:
        atomic_file.replace(tmp_path / "x.json", b"x", 0o640)
    finally:
        os.umask(before)
    assert (tmp_path / "x.json").stat().st_mode & 0o777 == 0o640


# -- spares, for full disks


def test_a_spare_is_filled_where_there_is_no_room_for_a_new_file(tmp_path: Path) -> None:
    with mounted.small_disk(tmp_path / "disk") as disk:
        path = disk / "x.json"
        for body in (b"a" * 4000, b"b" * 4000):
            atomic_file.replace(path, body, spare=True)
        mounted.fill(disk)
        for body in (b"c" * 8000, b"d" * 10, b"x" * 9000, b"e" * 4000):
            atomic_file.replace(path, body, 0o640, spare=True)
            assert path.read_bytes() == body
            assert path.stat().st_mode & 0o777 == 0o640
        with pytest.raises(OSError, match="No space"):
            atomic_file.replace(path, b"f" * 50_000, spare=True)
        assert path.read_bytes() == b"e" * 4000
        atomic_file.replace(path, b"g", spare=True)
        assert path.read_bytes() == b"g"


def test_who_has_just_opened_the_old_file_reads_it_whole(tmp_path: Path) -> None:
    path = tmp_path / "x"
    atomic_file.replace(path, b"old", spare=True)
    with path.open("rb") as file:
        atomic_file.replace(path, b"new", spare=True)
        atomic_file.replace(path, b"newer", spare=True)
        assert file.read() == b"old"


def test_a_second_name_of_the_present_file_is_no_spare(tmp_path: Path) -> None:
    """A process died between giving it that name and the replacement."""
    with mounted.small_disk(tmp_path / "disk") as disk:
        path = disk / "x.json"
        atomic_file.replace(path, b"precious")
        os.link(path, disk / "x.spare")
        mounted.fill(disk)
        with pytest.raises(OSError, match="No space"):
            atomic_file.replace(path, b"new", spare=True)
        assert path.read_bytes() == b"precious"


@pytest.mark.parametrize("links", [True, False])
def test_there_is_a_spare_from_the_first_file_on_and_without_links(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, links: bool
) -> None:
    def refused(*_: object, **__: object) -> None:
        raise PermissionError

    if not links:
        monkeypatch.setattr(os, "link", refused)
    with mounted.small_disk(tmp_path / "disk") as disk:
        atomic_file.replace(disk / "x", b"first", spare=True)
        mounted.fill(disk)
        atomic_file.replace(disk / "x", b"second" * 1000, spare=True)
        assert (disk / "x").read_bytes() == b"second" * 1000


@pytest.mark.parametrize("sync", [atomic_file.sync, atomic_file.sync_data])
@pytest.mark.parametrize(
    ("error", "outcome"), [(0, ["drive"]), (errno.ENOTSUP, ["fsync"]), (errno.EIO, ["raised"])]
)
def test_macos_flushes_the_drive_and_hides_no_failure(monkeypatch, sync, error, outcome) -> None:
    seen = []

    def control(descriptor, command):
        assert (descriptor, command) == (7, 51)
        if error:
            raise OSError(error, os.strerror(error))
        seen.append("drive")

    monkeypatch.setattr(atomic_file, "_FULL_SYNC", 51)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda _: seen.append("fsync"))
    try:
        sync(7)
    except OSError:
        seen.append("raised")
    assert seen == outcome
