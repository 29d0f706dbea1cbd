"""Replaces files in each way that people, their tools and Kubernetes replace them."""

import os
from pathlib import Path


def rename(path, content):
    """Write a new file and rename it over the old one: `mv`, and most programs."""
    new = path.with_name(f".{path.name}.new")
    new.write_bytes(content)
    new.replace(path)


def in_place(path, content):
    """Write over the old file, which keeps its inode: `cp`, shells and some editors."""
    path.write_bytes(content)


def unnoticed(path, content):
    """Write over the old file, and set its time back, as `cp -p` and backups do."""
    before = path.stat()
    path.write_bytes(content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


WAYS = (rename, in_place, unnoticed)


class SecretVolume:
    """A folder as the kubelet keeps it for a Secret or ConfigMap.

    Each file is a link to `..data/NAME`; `..data` is a link to a folder with the current files, and
    is exchanged at once for all of them.

    Args:
        folder: Of the volume; made.
        files: Name -> content.
    """

    def __init__(self, folder, files):
        self.folder = folder
        self._count = 0
        folder.mkdir()
        self.replace(files)
        for name in files:
            (folder / name).symlink_to(Path("..data", name))

    def replace(self, files):
        """Exchange all files at once."""
        self._count += 1
        data = self.folder / f"..2026_{self._count}"
        data.mkdir()
        for name, content in files.items():
            (data / name).write_bytes(content)
        link = self.folder / "..data_tmp"
        link.symlink_to(data.name)
        link.replace(self.folder / "..data")
