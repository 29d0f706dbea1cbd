"""Digests of files and folders, compared with those of coreutils."""

import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import sidecar
from sidecar.gate.integrity import file_digests
from sidecar.gate.integrity.file_digests import (
    SINGLE_FILE,
    SLICE_BYTES,
    Tree,
    UnreadableError,
    digest_file,
    stamp,
    tree_digest,
)

SUMMED = "LC_ALL=C sort | xargs -d '\\n' sha256sum | sha256sum"
MANIFEST = f"find -L . -type f -printf '%P\\n' | {SUMMED}"


def sha256(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()


def measured(tree: Tree) -> str:
    return tree_digest(
        {
            name: digest_file(tree.path(name), found, lambda _: None)
            for name, found in tree.stamps().items()
        }
    )


def shell(command: str, folder: Path) -> str:
    done = subprocess.run(command, shell=True, cwd=folder, capture_output=True, check=True)
    return done.stdout.decode().split()[0]


def append(path: Path, body: bytes) -> None:
    with path.open("ab") as file:
        file.write(body)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Files at two levels, whose names have another order in every locale but C."""
    for name in ("b", "a/z", "a.b", "A", "a/ä ö", ".hidden", "a/empty"):
        path = tmp_path / "tree" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"" if name.endswith("empty") else name.encode() * 1000)
    return tmp_path / "tree"


@pytest.mark.parametrize("size", [0, 1, SLICE_BYTES - 1, SLICE_BYTES, 2 * SLICE_BYTES + 1])
def test_a_file_has_the_digest_of_its_bytes(tmp_path: Path, size: int) -> None:
    path = tmp_path / "weights"
    path.write_bytes(os.urandom(size))
    slices: list[int] = []
    assert digest_file(path, stamp(path), slices.append) == sha256(path.read_bytes())
    assert sum(slices) == size
    assert measured(Tree(path)) == sha256(path.read_bytes())


def test_a_folder_has_the_digest_that_coreutils_calculate(folder: Path) -> None:
    assert measured(Tree(folder)) == shell(MANIFEST, folder)


def test_location_and_dates_do_not_change_the_digest_of_a_folder(
    folder: Path, tmp_path: Path
) -> None:
    before = measured(Tree(folder))
    copy = shutil.copytree(folder, tmp_path / "elsewhere")
    os.utime(copy / "b", (1, 1))
    (copy / "nothing in it").mkdir()
    assert measured(Tree(copy)) == before


@pytest.mark.parametrize("change", ["content", "name", "new", "gone"])
def test_each_change_of_a_folder_changes_its_digest(folder: Path, change: str) -> None:
    before = measured(Tree(folder))
    match change:
        case "content":
            body = (folder / "b").read_bytes()
            (folder / "b").write_bytes(body[:-1] + bytes([body[-1] ^ 1]))
        case "name":
            (folder / "b").rename(folder / "c")
        case "new":
            (folder / "a" / "new").touch()
        case _:
            (folder / "a" / "empty").unlink()
    assert measured(Tree(folder)) != before


def test_links_to_files_count_as_files(folder: Path, tmp_path: Path) -> None:
    """Model caches do this: they have the names in one folder and the content in another."""
    (tmp_path / "blob").write_bytes(b"b" * 1000)
    (folder / "b").unlink()
    before = measured(Tree(tmp_path / "tree"))
    (folder / "b").symlink_to("../blob")
    assert measured(Tree(folder)) == shell(MANIFEST, folder) != before
    (tmp_path / "link").symlink_to("blob")
    assert measured(Tree(tmp_path / "link")) == sha256(b"b" * 1000)


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    """Create a mounted ConfigMap in the same way as the kubelet."""
    mounted = tmp_path / "volume"
    mounted.mkdir()
    publish(mounted, "..2026_01_31_23_59_59.123456789")
    for name in ("config.json", "prompts"):
        (mounted / name).symlink_to(f"..data/{name}")
    return mounted


def publish(mounted: Path, dated: str, key: bytes = b"{}") -> None:
    """Replace the content in the same order as the kubelet."""
    (mounted / dated / "prompts").mkdir(parents=True)
    (mounted / dated / "config.json").write_bytes(key)
    (mounted / dated / "prompts" / "system").write_bytes(b"Be kind.")
    (mounted / "..data_tmp").symlink_to(dated)
    before = (mounted / "..data").resolve()
    (mounted / "..data_tmp").rename(mounted / "..data")
    if before.name != "..data":
        shutil.rmtree(before)


def test_a_mounted_volume_is_measured_by_the_names_that_a_service_reads(
    volume: Path, tmp_path: Path
) -> None:
    assert set(Tree(volume).stamps()) == {"config.json", "prompts/system"}
    copy = tmp_path / "copy"
    (copy / "prompts").mkdir(parents=True)
    for name in ("config.json", "prompts/system"):
        shutil.copy(volume / name, copy / name)
    assert measured(Tree(volume)) == measured(Tree(copy))
    find = "find -L . -name '..?*' -prune -o -type f -printf '%P\\n'"
    assert measured(Tree(volume)) == shell(f"{find} | {SUMMED}", volume)
    assert measured(Tree(tmp_path)) != measured(Tree(copy))  # inside of another folder, too


def test_a_replaced_volume_has_another_digest_only_with_other_content(volume: Path) -> None:
    before = measured(Tree(volume))
    publish(volume, "..2026_02_01_00_00_00.1")
    assert measured(Tree(volume)) == before
    (volume / "..2026_02_01_00_00_01.987").mkdir()  # the next one is being written
    (volume / "..data_tmp").symlink_to("..2026_02_01_00_00_01.987")
    assert measured(Tree(volume)) == before
    (volume / "..data_tmp").unlink()
    publish(volume, "..2026_02_01_00_00_02.1", b"{ }")
    assert measured(Tree(volume)) != before


@pytest.mark.parametrize(
    ("name", "target", "why"),
    [
        ("x", "..data/prompts", "x: is a link to a folder, not a regular file"),
        ("x", "/etc", "x: is a link to a folder, not a regular file"),
        ("x", "x", "x: Too many levels of symbolic links"),
        ("x", "..data/none", "x: No such file or directory"),
    ],
)
def test_other_links_in_a_volume_are_refused_by_name(
    volume: Path, name: str, target: str, why: str
) -> None:
    (volume / name).unlink(missing_ok=True)
    (volume / name).symlink_to(target)
    with pytest.raises(UnreadableError, match=re.escape(why)):
        Tree(volume).stamps()


def test_names_with_two_dots_count_outside_of_volumes(folder: Path) -> None:
    """Epochs that were signed long ago may require their digests."""
    dated = folder / "..2026_01_31_23_59_59.123456789"
    dated.mkdir()
    (dated / "x").touch()
    (folder / "..file").touch()
    assert {"..file", f"{dated.name}/x"} <= Tree(folder).stamps().keys()
    assert measured(Tree(folder)) == shell(MANIFEST, folder)


@pytest.mark.parametrize(
    "what", ["fifo", "device", "loop", "broken", "folder", "line break", "backslash"]
)
def test_a_folder_with_anything_but_regular_files_has_no_digest(folder: Path, what: str) -> None:
    match what:
        case "fifo":
            os.mkfifo(folder / "x")
        case "device":
            (folder / "x").symlink_to("/dev/zero")
        case "loop":
            (folder / "x").symlink_to("x")
        case "broken":
            (folder / "x").symlink_to("nowhere")
        case "folder":
            (folder / "x").symlink_to("a")
        case "line break":
            (folder / "x\ny").touch()
        case _:
            (folder / "x\\y").touch()
    with pytest.raises((UnreadableError, OSError)):
        Tree(folder).stamps()


@pytest.mark.parametrize("make", [os.mkfifo, lambda path: Path(path).symlink_to("/dev/zero")])
def test_a_pipe_or_device_does_not_block_the_measurement(tmp_path: Path, make: object) -> None:
    path = tmp_path / "weights"
    path.write_bytes(b"1")
    before = stamp(path)
    path.unlink()
    make(path)  # type: ignore[operator]
    with pytest.raises(UnreadableError, match="is not a regular file"):
        digest_file(path, before, lambda _: None)
    with pytest.raises(UnreadableError, match="is not a regular file"):
        Tree(path).stamps()


def test_a_file_without_a_size_is_not_read_without_limit() -> None:
    path = Path("/proc/self/mounts")
    with pytest.raises(UnreadableError, match="changed while it was read"):
        digest_file(path, stamp(path), lambda _: None)


@pytest.mark.parametrize("change", ["grows", "shrinks", "other bytes", "other file", "gone"])
def test_a_file_that_changes_while_it_is_read_has_no_digest(tmp_path: Path, change: str) -> None:
    path = tmp_path / "weights"
    path.write_bytes(b"0" * 3 * SLICE_BYTES)
    before, done = stamp(path), 0

    def meddle(count: int) -> None:
        nonlocal done
        done += count
        match change:
            case "grows":
                append(path, b"0" * 2 * SLICE_BYTES)  # faster than it is read
            case "shrinks":
                os.truncate(path, SLICE_BYTES)
            case "other bytes":
                while stamp(path) == before:  # until the clock of the file system has ticked
                    with path.open("r+b") as file:
                        file.write(b"1")
            case "other file" if done == count:
                (tmp_path / "new").write_bytes(b"1" * 3 * SLICE_BYTES)
                (tmp_path / "new").rename(path)
            case _ if change == "gone":
                path.unlink(missing_ok=True)
            case _:
                pass

    with pytest.raises((UnreadableError, FileNotFoundError)):
        digest_file(path, before, meddle)
    assert done <= 3 * SLICE_BYTES


def test_a_file_that_changed_since_it_was_listed_is_not_opened(tmp_path: Path) -> None:
    path = tmp_path / "weights"
    path.write_bytes(b"1")
    before = stamp(path)
    append(path, b"2")
    with pytest.raises(UnreadableError, match="changed before"):
        digest_file(path, before, lambda _: pytest.fail("it was read"))


def test_a_link_that_changes_while_it_is_read_has_no_digest(tmp_path: Path) -> None:
    for name in ("one", "two"):
        (tmp_path / name).write_bytes(name.encode())
    link = tmp_path / "weights"
    link.symlink_to("one")

    def swap(_: int) -> None:
        (tmp_path / "new").symlink_to("two")
        (tmp_path / "new").rename(link)

    with pytest.raises(UnreadableError, match="changed while it was read"):
        digest_file(link, stamp(link), swap)


def test_a_folder_with_too_many_files_has_no_digest(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_digests, "FILES_MAX", 3)
    with pytest.raises(UnreadableError, match="more than 3"):
        Tree(folder).stamps()


def test_the_code_consists_of_all_modules_of_the_package() -> None:
    package = Path(sidecar.__file__).parent
    wanted = "find . \\( -name '*.py' -o -name '*.so' -o -name '*.yaml' \\) -type f -printf '%P\\n'"
    expected = shell(f"{wanted} | {SUMMED}", package)
    found = {
        name: seen for name, seen in file_digests.code_tree().stamps().items() if name[:3] != "../"
    }
    assert {"core/decision/gate.py", "explain/advice.yaml"} <= found.keys()
    digests = {
        name: digest_file(package / name, seen, lambda _: None) for name, seen in found.items()
    }
    assert tree_digest(digests) == expected


def test_only_the_library_of_the_compiled_package_counts(tmp_path: Path) -> None:
    package = tmp_path / "sidecar"
    package.mkdir()
    (package / "gate.cpython-311.so").write_bytes(b"\x7fELF ... 0123456789abcdef__mypyc ...")
    (package / "gate.py").touch()
    (package / "gate.pyc").touch()
    for name in ("0123456789abcdef__mypyc.cpython-311.so", "feed__mypyc.cpython-311.so"):
        (tmp_path / name).write_bytes(name.encode())
    tree = file_digests.code_tree(package)
    ours = "../0123456789abcdef__mypyc.cpython-311.so"
    assert set(tree.stamps()) == {"gate.cpython-311.so", "gate.py", ours}
    before = measured(tree)
    append(tree.path(ours), b".")
    assert measured(tree) != before
    (tmp_path / "x").mkdir()
    (package / "hidden").symlink_to("../x")
    with pytest.raises(UnreadableError, match="hidden"):
        tree.stamps()


def test_a_file_alone_and_a_folder_with_that_file_differ(tmp_path: Path) -> None:
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / "a").write_bytes(b"1")
    assert Tree(tmp_path / "tree" / "a").stamps().keys() == {SINGLE_FILE}
    assert measured(Tree(tmp_path / "tree" / "a")) != measured(Tree(tmp_path / "tree"))
