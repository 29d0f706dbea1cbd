"""The first program of a container: it builds the root file system, and becomes the command.

It runs as root in new mount, PID and UTS namespaces, so its mounts end with the container. Its
argument is a JSON file that `container.py` wrote.
"""

import ctypes
import json
import os
import socket
import sys
from pathlib import Path

_READ_ONLY, _REMOUNT, _BIND = 0x1, 0x20, 0x1000
_libc = ctypes.CDLL(None, use_errno=True)


def mount(source, target, kind="", flags=0, options=""):
    if _libc.mount(source.encode(), bytes(target), kind.encode(), flags, options.encode()):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(target))


def main(plan):
    socket.sethostname(plan["hostname"])
    os.umask(0o022)
    root = Path(plan["root"])
    mount("tmpfs", root, "tmpfs", options="mode=0755")

    def place(path):
        target = root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        return target

    for path, (owner, mode) in plan["folders"].items():
        place(path).mkdir(exist_ok=True)
        os.chown(place(path), owner, owner)
        place(path).chmod(mode)
    for path, target in plan["links"].items():
        place(path).symlink_to(target)
    for path, source, _ in plan["mounts"]:
        if Path(source).is_dir():
            place(path).mkdir(exist_ok=True)
        elif not place(path).exists():
            place(path).touch()
        mount(source, place(path), flags=_BIND)
    for path, _, read_only in plan["mounts"]:  # afterwards, because mounts can contain mounts
        if read_only:
            mount("", place(path), flags=_BIND | _REMOUNT | _READ_ONLY)
    mount("proc", root / "proc", "proc")
    mount("tmpfs", root / "dev/shm", "tmpfs")
    if plan["read_only"]:
        mount("", root, flags=_BIND | _REMOUNT | _READ_ONLY)
    os.chroot(root)
    os.chdir(plan["working_folder"])
    os.execve(plan["command"][0], plan["command"], plan["environment"])


if __name__ == "__main__":
    main(json.loads(Path(sys.argv[1]).read_text()))
