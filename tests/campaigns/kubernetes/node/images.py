"""Images for the node, put together from files of this machine in seconds, without a registry.

The image of Epochgate has this Python, the packages of requirements.lock, nft, BusyBox and the
uncompiled source. Its user, entry point, variables and volumes are those of the Dockerfile.
tests/campaigns/image tests the image that the Dockerfile builds.
"""

import compileall
import hashlib
import importlib.metadata
import json
import platform
import py_compile
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from contextlib import suppress
from functools import cached_property
from pathlib import Path

import yaml

from tests.support import programs
from tests.support.paths import ROOT

MODEL = "example.org/model:1"
PAUSE = "localhost/pause:1"

_PATH = "/opt/epochgate/bin:/bin"
_LIBRARY = f"opt/epochgate/lib/python{sysconfig.get_python_version()}"
_PACKAGES = f"{_LIBRARY}/site-packages"
_UNUSED = shutil.ignore_patterns(
    "site-packages", "dist-packages", "test", "idlelib", "lib2to3", "ensurepip", "*tkinter*",
    "config-*", "*.opt-?.pyc", "sitecustomize.*",
)  # fmt: skip
_ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


def _copy(source, target):
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy2(source, target)


def add_programs(root, files):
    """Copy programs to their paths, and add the libraries that they and all modules need."""
    for path, source in files.items():
        _copy(source, root / path)
    binaries = [*files.values(), *root.rglob("*.so")]
    listed = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
    for name, path in set(re.findall(r"^\t(?:(\S+) => )?(/\S+) \(", listed, re.MULTILINE)):
        if not Path(path).is_relative_to(root):
            _copy(path, root / (f"lib/{name}" if name and "/" not in name else (name or path)[1:]))


def _settings(dockerfile):
    """Return the configuration that the stage `sidecar` of a Dockerfile gives its image."""
    stage = dockerfile.partition(" AS sidecar\n")[2].partition("\nFROM ")[0]

    def each(instruction):
        return re.findall(rf"^{instruction} (.*)$", stage, re.MULTILINE)

    return {
        "User": each("USER")[-1],
        "WorkingDir": each("WORKDIR")[-1],
        "Entrypoint": json.loads(each("ENTRYPOINT")[-1]),
        "Cmd": json.loads(each("CMD")[-1]),
        "Env": " ".join(each("ENV")).replace("$PATH", "/bin").split(),
        "Volumes": {path: {} for path in each("VOLUME")},
    }


class Images:
    """Each method returns a docker-archive. The files are made in `folder`."""

    def __init__(self, folder):
        self._folder = folder
        folder.mkdir()

    def _layer(self, root, owners=None):
        def readable(member):  # whatever the umask and the owner of the clone are
            member.uid = member.gid = (owners or {}).get(member.name, 0)
            member.uname = member.gname = ""
            member.mode = 0o755 if member.isdir() or member.mode & 0o100 else 0o644
            member.mode = {"./tmp": 0o1777}.get(member.name, 0o700 if member.uid else member.mode)
            member.mtime = int(member.mtime)  # bytecode names the time of its source
            return member

        with tarfile.open(layer := Path(f"{root}.tar"), "w") as archive:
            archive.add(root, ".", filter=readable)
        shutil.rmtree(root)
        with layer.open("rb") as file:
            return layer, f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"

    def _archive(self, images):
        """`images` has the settings and the layers for each name."""
        manifest, files = [], set()
        for number, (name, (settings, *layers)) in enumerate(images.items()):
            config = {
                "os": "linux",
                "architecture": _ARCHITECTURE,
                "config": {"Env": [f"PATH={_PATH}"]} | settings,
                "rootfs": {"type": "layers", "diff_ids": [digest for _, digest in layers]},
            }
            (self._folder / f"{number}.json").write_text(json.dumps(config))
            names = [layer.name for layer, _ in layers]
            manifest.append({"Config": f"{number}.json", "RepoTags": [name], "Layers": names})
            files |= {f"{number}.json", *names}
        (self._folder / "manifest.json").write_text(json.dumps(manifest))
        with tarfile.open(result := self._folder / "images.tar", "w") as archive:
            for name in ("manifest.json", *files):
                archive.add(self._folder / name, name)
        return result

    @cached_property
    def _system(self):
        root, tools = self._folder / "system", programs.node_tools()
        files = {f"bin/{name}": programs.require(name) for name in ("nft", "curl")}
        # Redis gets the names that the chart uses for its peers.
        files |= {f"bin/valkey-{n}": programs.require(f"redis-{n}") for n in ("server", "cli")}
        files["bin/busybox"] = busybox = shutil.which(
            "busybox", path=f"{tools}/bin:{tools}/usr/bin"
        )
        files["bin/install"] = shutil.which("install")  # Debian's BusyBox lacks it
        add_programs(root, files | {"bin/catatonit": tools / "usr/bin/catatonit"})
        for name in subprocess.check_output([busybox, "--list"], text=True).split():
            with suppress(FileExistsError):
                (root / "bin" / name).symlink_to("busybox")
        for name in ("tmp", "etc"):
            (root / name).mkdir()
        (root / "etc/protocols").write_text("icmp 1\ntcp 6\nudp 17\nipv6-icmp 58\nsctp 132\n")
        return self._layer(root)

    @cached_property
    def _python(self):
        root = self._folder / "python"
        shutil.copytree(sysconfig.get_path("stdlib"), root / _LIBRARY, ignore=_UNUSED)
        # Debian's Python would look only in dist-packages.
        (root / _LIBRARY / "sitecustomize.py").write_text(
            f"import site\nsite.addsitedir('/{_PACKAGES}')\n"
        )
        for name in re.findall(r"^(\S+)==", (ROOT / "requirements.lock").read_text(), re.MULTILINE):
            with suppress(importlib.metadata.PackageNotFoundError):  # for another Python
                for file in importlib.metadata.files(name):
                    if ".." not in file.parts and file.locate().exists():
                        _copy(file.locate(), root / _PACKAGES / file)
        add_programs(root, {"opt/epochgate/bin/python": Path(sys.executable).resolve()})
        return self._layer(root)

    def others(self):
        """The images of the sandbox, the peers and the model."""
        root = self._folder / "model"
        _copy(Path(__file__).with_name("model.py"), root / "model.py")
        model = {"User": "1000", "Entrypoint": ["python", "-I", "-B", "-u", "/model.py"]}
        peer = yaml.safe_load((ROOT / "deploy/helm/values.yaml").read_text())["peers"]["image"]
        return self._archive({
            PAUSE: ({"Entrypoint": ["/bin/catatonit", "-P"]}, self._system),
            peer: ({"Cmd": ["valkey-server"]}, self._system),
            MODEL: (model, self._system, self._python, self._layer(root)),
        })  # fmt: skip

    def epochgate(self, name, source):
        """The image of the clone or release in the folder `source`."""
        root = self._folder / re.sub(r"\W", "-", name)
        package = root / _PACKAGES / "sidecar"
        ignore = shutil.ignore_patterns("__pycache__", "*.so", "compose")
        shutil.copytree(source / "sidecar", package, ignore=shutil.ignore_patterns("*.pyc", "*.so"))
        for part in ("policies", "deploy"):
            shutil.copytree(
                source / part, root / _PACKAGES / "epochgate_files" / part, ignore=ignore
            )
        unchecked = py_compile.PycInvalidationMode.UNCHECKED_HASH
        assert compileall.compile_dir(package, quiet=1, stripdir=root, invalidation_mode=unchecked)
        command = root / "opt/epochgate/bin/epochgate"
        command.parent.mkdir()
        command.write_text('#!/bin/sh\nexec /opt/epochgate/bin/python -P -m sidecar "$@"\n')
        command.chmod(0o755)
        settings = _settings((source / "Dockerfile").read_text())
        user, home = int(settings["User"].partition(":")[0]), "var/lib/epochgate"
        for folder in (home, "etc/epochgate"):
            (root / folder).mkdir(parents=True)
        (root / "etc/passwd").write_text(
            f"root:x:0:0::/root:/bin/sh\nepochgate:x:{user}:{user}::/{home}:/bin/false\n"
        )
        layer = self._layer(root, {f"./{home}": user})
        return self._archive({name: (settings, self._system, self._python, layer)})
