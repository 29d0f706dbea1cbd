r"""Digests of files and folders that anyone can verify with standard tools.

* A file: the SHA-256 of its bytes, as `sha256sum FILE` prints it.
* A folder: the SHA-256 of its manifest, which has one line `<digest>  <path>` for each file, sorted
  by the bytes of the path:

      find -L . -type f -printf '%P\n' | LC_ALL=C sort | xargs -d '\n' sha256sum | sha256sum

* A mounted ConfigMap or Secret: like a folder, with the file names that a service reads. Kubernetes
  stores the files in a folder whose name is a timestamp, links `..data` to it, and replaces both
  together. Neither name is a part of the manifest, so the digest changes only if the content does:

      find -L . -name '..?*' -prune -o -type f -printf '%P\n' | (as above)

* The sidecar's own code: like a folder, with the `*.py`, `*.so` and `*.yaml` files of the installed
  package `sidecar` only. A compiled build has one more library beside the package, which is listed
  as `../<its name>`. The digest does not depend on the location, dates, owners or `__pycache__`.

Rules:

* Only regular files are opened, so that a pipe cannot block the process and no device is accessed.
  If a folder contains anything else, it has no digest. The same is true for a link to a folder (it
  could lead back to a parent folder; links of Kubernetes volumes are an exception) and for a name
  with a line break or a backslash (a manifest cannot represent it).
* A file that changes while it is read has no digest: its size, dates and identity must be the same
  before and after, and its name must still lead to the same file.
* A file is read in slices. The caller controls the speed and can stop the reading after each slice.
"""

import hashlib
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import sidecar

SLICE_BYTES = 1024 * 1024
FILES_MAX = 10_000  # in one folder, because all files are listed every few seconds
CODE = (".py", ".so", ".yaml")
INSTALLED = Path(sidecar.__file__).parent
SINGLE_FILE = ""  # relative path of a file that is measured without its folder
VOLUME_LINK = "..data"  # link to the current files of a ConfigMap or Secret
_VOLUME_FOLDER = re.compile(r"\.\.\d{4}(_\d\d){5}\.\d+")  # ..2026_01_31_23_59_59.123456789
_NOTHING_ELSE = os.O_CLOEXEC | os.O_NOCTTY | os.O_NONBLOCK


class UnreadableError(Exception):
    """A file or folder has no digest. The message says why."""


class Stamp(NamedTuple):
    """The properties by which a changed file is detected.

    A process that can write the file cannot reset `ctime_ns`.
    """

    device: int
    inode: int
    size: int
    mtime_ns: int
    ctime_ns: int


def stamp(path: Path | str | int) -> Stamp:
    """Return the stamp of a regular file, given by name or descriptor.

    Raises:
        UnreadableError: the path is no regular file.
        OSError: the file cannot be accessed.
    """
    status = os.stat(path)  # noqa: PTH116, Path.stat() takes no descriptor
    if not stat.S_ISREG(status.st_mode):
        if stat.S_ISDIR(status.st_mode):
            raise UnreadableError("is a link to a folder, not a regular file")
        raise UnreadableError("is not a regular file")
    return Stamp(
        status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    )


@dataclass(frozen=True, slots=True)
class Tree:
    """A file, or a folder with its content.

    Attributes:
        root: The file or folder.
        endings: Endings of the file names that are included; empty for all files.
        beside: Names of files beside the folder that are included, too.
    """

    root: Path
    endings: tuple[str, ...] = ()
    beside: tuple[str, ...] = ()

    def stamps(self, folders: list[str] | None = None) -> dict[str, Stamp]:
        """Return relative path -> stamp for all included files.

        Args:
            folders: Gets the relative path of each subfolder, after that of its parent.

        Raises:
            UnreadableError, OSError: an entry of the folder cannot be included in a digest.
        """
        if not self.root.is_dir():
            return {SINGLE_FILE: stamp(self.root)}
        stamps = dict(self._walk([] if folders is None else folders))
        return stamps | {f"../{name}": stamp(self.root.parent / name) for name in self.beside}

    def path(self, relative: str) -> Path:
        """Return the path of an included file."""
        return self.root / relative if relative != SINGLE_FILE else self.root

    def _walk(self, folders: list[str]) -> Iterator[tuple[str, Stamp]]:
        # Paths are plain text here, because creating a `Path` takes longer than a system call.
        pending = [(str(self.root), "")]
        count, endings = 0, self.endings or ""
        while pending:
            folder, prefix = pending.pop()
            volume = not self.endings and _is_volume(Path(folder))
            with os.scandir(folder) as entries:
                for entry in entries:
                    name = entry.name
                    if volume and _is_hidden(entry):
                        continue
                    if entry.is_dir(follow_symlinks=volume and _is_shown(entry)):
                        folders.append(prefix + name)
                        pending.append((entry.path, f"{prefix}{name}/"))
                    # A link to a folder is included and then causes an error, because Python could
                    # import modules through it.
                    elif name.endswith(endings) or entry.is_dir():
                        count, relative = count + 1, prefix + name
                        yield relative, _stamp_member(entry.path, relative, count)


def is_replaceable(path: Path) -> bool:
    """Return whether a file belongs to a volume that Kubernetes replaces as a whole."""
    return any(_VOLUME_FOLDER.fullmatch(part) for part in Path(os.path.realpath(path)).parts)


def _is_volume(folder: Path) -> bool:
    """Return whether a folder is a volume that Kubernetes replaces as a whole."""
    try:
        return _VOLUME_FOLDER.fullmatch(os.readlink(folder / VOLUME_LINK)) is not None  # noqa: PTH115
    except OSError:
        return False


def _is_hidden(entry: "os.DirEntry[str]") -> bool:
    """Return whether an entry of a volume changes with each replacement."""
    if entry.is_symlink():
        return entry.name.startswith(VOLUME_LINK)  # also the next one: ..data_tmp
    return _VOLUME_FOLDER.fullmatch(entry.name) is not None


def _is_shown(entry: "os.DirEntry[str]") -> bool:
    """Return whether an entry of a volume is a link to a file under the same name."""
    return entry.is_symlink() and os.readlink(entry.path) == f"{VOLUME_LINK}/{entry.name}"  # noqa: PTH115


def _stamp_member(path: str, relative: str, count: int) -> Stamp:
    if count > FILES_MAX:
        raise UnreadableError(f"contains more than {FILES_MAX} files")
    if "\n" in relative or "\r" in relative or "\\" in relative:
        raise UnreadableError(f"{relative!r}: the name contains a line break or a backslash")
    try:
        return stamp(path)
    except UnreadableError as error:
        how = "; declare the folder that it leads to" if Path(path).is_dir() else ""
        raise UnreadableError(f"{relative}: {error}{how}") from None
    except OSError as error:
        raise UnreadableError(f"{relative}: {error.strerror}") from None


def digest_file(path: Path, before: Stamp, on_progress: Callable[[int], None]) -> str:
    """Return the digest of one file.

    Args:
        path: The file.
        before: Its stamp when the caller decided to read it.
        on_progress: Called after each slice with its size. It may block to limit the speed, or
            raise an exception to stop.

    Raises:
        UnreadableError: the file has changed.
        OSError: the file cannot be read.
    """
    if stamp(path) != before:  # before it is opened, because opening a device has effects
        raise UnreadableError("changed before it was read")
    digest, remaining = hashlib.sha256(), before.size
    buffer = memoryview(bytearray(min(SLICE_BYTES, before.size + 1)))
    descriptor = os.open(path, os.O_RDONLY | _NOTHING_ELSE)
    try:
        while count := os.readv(descriptor, [buffer]):
            remaining -= count
            # Checked after each slice: a large file that changed is not read to its end, and a file
            # that grows constantly is not read without limit.
            if remaining < 0 or stamp(descriptor) != before:
                raise UnreadableError("changed while it was read")
            digest.update(buffer[:count])
            on_progress(count)
        if remaining or stamp(descriptor) != before or stamp(path) != before:
            raise UnreadableError("changed while it was read")
    finally:
        os.close(descriptor)
    return digest.hexdigest()


def digest_small_file(path: str, listed: Stamp) -> str | None:
    """Return the digest of a file that was listed a moment ago, with as little work as possible.

    Returns:
        None if anything is unexpected; `digest_file` then finds out what it is.
    """
    try:
        status = os.stat(path)  # noqa: PTH116, before it is opened, as in `digest_file`
        if status.st_ctime_ns != listed.ctime_ns or not stat.S_ISREG(status.st_mode):
            return None
        descriptor = os.open(path, os.O_RDONLY | _NOTHING_ELSE)
        try:
            content = os.read(descriptor, listed.size + 1)
            is_same = len(content) == listed.size and stamp(descriptor) == listed
        finally:
            os.close(descriptor)
    except (OSError, UnreadableError):
        return None
    return hashlib.sha256(content).hexdigest() if is_same else None


def tree_digest(digests: Mapping[str, str]) -> str:
    """Return the digest of a file or folder.

    Args:
        digests: Relative path -> digest, for all included files.
    """
    if SINGLE_FILE in digests:
        return digests[SINGLE_FILE]
    lines = sorted((os.fsencode(path), sha256) for path, sha256 in digests.items())
    manifest = hashlib.sha256()
    for path, sha256 in lines:
        manifest.update(sha256.encode() + b"  " + path + b"\n")
    return manifest.hexdigest()


def code_tree(package: Path = INSTALLED) -> Tree:
    """Return the files of the sidecar's installed code, or of another package."""
    return Tree(package, CODE, tuple(sorted(_libraries(package))))


def _libraries(package: Path) -> Iterable[str]:
    """Yield the names of the libraries beside a package that its compiled modules load.

    mypyc calls them <id>__mypyc.
    """
    near = {path.name for path in package.parent.glob("*__mypyc.*.so")}
    if not near:
        return
    bodies = [path.read_bytes() for path in package.rglob("*.so")]
    for name in near:
        module = name.partition(".")[0].encode()
        if any(module in body for body in bodies):
            yield name
