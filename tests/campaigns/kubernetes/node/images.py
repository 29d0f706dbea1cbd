"""What the node runs in place of an image: programs of this machine, in a read-only root.

The image of Epochgate is this clone with its Python, started as the Dockerfile says.
tests/campaigns/image tests the real image.
"""

import json
import re
import sys
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from sidecar.deployment.local_fleet.processes import valkey_server

ROOT = Path(__file__).resolve().parents[4]
MODEL = "example.org/model:1"
PATH = "/opt/epochgate/bin:/opt/image/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

_SYSTEM = ("/usr", "/bin", "/sbin", "/lib", "/lib64")
_FILES = (
    "/dev/null", "/dev/zero", "/dev/random", "/dev/urandom", "/etc/ld.so.cache", "/etc/ssl",
    "/etc/alternatives", "/etc/protocols", "/etc/services",
)  # fmt: skip


@dataclass(frozen=True)
class Image:
    entrypoint: list
    arguments: list = field(default_factory=list)
    user: int = 0
    working_folder: str = "/"
    mounts: dict = field(default_factory=dict)  # path in the container -> path on the machine
    folders: dict = field(default_factory=dict)  # path -> (owner, mode)


def _python():
    """Return the mounts for this interpreter. Its folders may be below one that only root reads."""
    folders = {sys.base_prefix, str(Path(sys.executable).resolve().parents[1]), sys.prefix}
    own = {path: path for path in (*folders, str(ROOT)) if not path.startswith(_SYSTEM)}
    return own | {"/opt/epochgate": sys.prefix}


def _epochgate():
    stage = (ROOT / "Dockerfile").read_text().partition(" AS sidecar\n")[2]

    def first(instruction):
        return re.search(rf"^{instruction} (.*)$", stage, re.MULTILINE)[1]

    user, home = int(first("USER").partition(":")[0]), first("WORKDIR")
    entrypoint, arguments = json.loads(first("ENTRYPOINT")), json.loads(first("CMD"))
    return Image(entrypoint, arguments, user, home, _python(), {home: (user, 0o700)})


@cache
def find(name):
    """Return the stand-in for an image, or None if there is none."""
    repository = re.split("[:@]", name.rpartition("/")[2])[0]
    if repository.startswith("epochgate"):
        return _epochgate()
    if repository in {"valkey", "redis"}:
        server = valkey_server()
        programs = {f"/opt/image/bin/{repository}-server": str(server)}
        if (client := server.with_name(server.name.replace("server", "cli"))).exists():
            programs[f"/opt/image/bin/{repository}-cli"] = str(client)
        return Image([], [f"{repository}-server"], 0, "/data", programs, {"/data": (999, 0o755)})
    if name == MODEL:
        script = str(Path(__file__).with_name("model.py"))
        return Image(["python", "-I", "-S", "-u", script], user=1000, mounts=_python())
    return None


def system():
    """Return the mounts, links and folders that all images have."""
    links = {path: str(Path(path).readlink()) for path in _SYSTEM if Path(path).is_symlink()}
    mounts = {p: p for p in (*_SYSTEM, *_FILES) if p not in links and Path(p).exists()}
    links |= {"/etc/hosts": "/run/node/hosts", "/dev/fd": "/proc/self/fd"}
    for number, stream in enumerate(("stdin", "stdout", "stderr")):
        links[f"/dev/{stream}"] = f"/proc/self/fd/{number}"
    folders = {"/proc": (0, 0o555), "/dev/shm": (0, 0o1777), "/tmp": (0, 0o1777)}
    return mounts, links, folders
