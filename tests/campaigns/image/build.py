"""Builds the Dockerfile with buildah, without Docker and without a registry. Needs root.

The base image is made from Debian's packages and conda-forge's Python to resemble the official
one: Python in /usr/local, without bytecode and without a compiler. It is kept for later runs.
Unless EG_TEST_REBUILD is set, it turns off the optimisation of the compiler that the Dockerfile
installs, which saves minutes. `make test-compiled` tests the optimised code.
Everything that buildah stores is in `CACHE`, apart from the user's own containers.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support import programs
from tests.support.paths import ROOT

CACHE = programs.prefix().parent / "image"
# The variables that lead pip to a mirror.
_PASSED = re.compile(r"PIP_(INDEX_URL|EXTRA_INDEX_URL|TRUSTED_HOST|CERT|FIND_LINKS|\w*TIMEOUT)")
_DEFAULT_BASE = re.compile(r"^ARG BASE=python:([0-9.]+)-slim-(\w+)$", re.MULTILINE)
# mypyc puts -O3 after CFLAGS, and the last of these options counts.
QUICK_COMPILER = "/usr/local/bin/gcc"
_WRAPPER = "" if os.environ.get("EG_TEST_REBUILD") else '#!/bin/sh\nexec /usr/bin/gcc "$@" -O0\n'


def run(*command, **options):
    """Return the output of a program that has to succeed."""
    done = subprocess.run(
        [str(word) for word in command], capture_output=True, text=True, check=False, **options
    )
    assert done.returncode == 0, f"{command}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
    return done.stdout


class Builder:
    """buildah with its own storage and configuration."""

    def __init__(self):
        self._buildah = programs.require("buildah")
        (CACHE / "tmp").mkdir(parents=True, exist_ok=True)
        helpers = json.dumps([str(programs.prefix() / "lib" / "podman")])
        settings = {
            "CONTAINERS_CONF": f"[engine]\nhelper_binaries_dir = {helpers}\n"
            f'[network]\nnetwork_config_dir = "{CACHE}/networks"\n'
            '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=8192:8192"]\n',
            "CONTAINERS_STORAGE_CONF": f'[storage]\ndriver = "{_storage_driver()}"\n'
            f'graphroot = "{CACHE}/storage"\nrunroot = "{CACHE}/run"\n',
            "CONTAINERS_REGISTRIES_CONF": "",
        }
        self._environment = os.environ | {
            "PATH": programs.search_path(), "BUILDAH_ISOLATION": "chroot",
            "TMPDIR": str(CACHE / "tmp"),
        }  # fmt: skip
        for variable, text in settings.items():
            (CACHE / variable.lower()).write_text(text)
            self._environment[variable] = str(CACHE / variable.lower())
        # No image comes from a registry, so there are no signatures to ask for.
        (CACHE / "policy.json").write_text('{"default": [{"type": "insecureAcceptAnything"}]}')
        self._policy = f"--signature-policy={CACHE / 'policy.json'}"
        self.clean()

    def __call__(self, *words):
        return run(self._buildah, *words, env=self._environment).strip()

    def clean(self):
        """Remove all containers, and all images but the base."""
        self("rm", "--all")
        for image in json.loads(self("images", "--json")) or ():
            if not any(name.startswith(f"{_base_name()}:") for name in image["names"] or ()):
                self("rmi", "--force", image["id"])

    def base(self):
        """Return the name of the base image, after making it if it is missing."""
        python, suite = _DEFAULT_BASE.search((ROOT / "Dockerfile").read_text()).groups()
        if _base_name() in self("images", "--format={{.Name}}").split():
            return _base_name()
        with tempfile.TemporaryDirectory(dir=CACHE / "tmp") as folder:
            root = Path(folder) / "root"
            _make_root(root, python, suite)
            container = self("from", self._policy, "scratch")
            self("add", "--quiet", container, root, "/")
        path = "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
        self("config", f"--env=PATH={path}", container)
        self("commit", "--quiet", "--rm", self._policy, container, _base_name())
        return _base_name()

    def build(self, name, context=ROOT, *options):
        """Build the Dockerfile of a folder."""
        self(
            "build", "--pull=never", "--network=host", "--jobs=2", "--layers", self._policy,
            f"--build-arg=BASE={self.base()}", f"--tag={name}", *_pip_options(), *options, context,
        )  # fmt: skip

    def push(self, name, target):
        """Push an image to a registry without TLS."""
        self("push", "--quiet", "--tls-verify=false", self._policy, name, f"docker://{target}")

    def create(self, name):
        """Return a new container of an image."""
        return self("from", "--pull=never", self._policy, name)

    def open(self, name):
        """Return the root folder of an image, and the settings of its process."""
        root = self("mount", self.create(name))
        return Path(root), json.loads(self("inspect", "--type=image", name))["OCIv1"]["config"]


def _pip_options():
    """Return the mounts that give pip in the build the mirror and the CA of this environment."""
    lines, options = ["[global]"], [f"--volume={CACHE / 'pip.conf'}:/etc/pip.conf:ro"]
    for variable, value in os.environ.items():
        if found := _PASSED.fullmatch(variable):
            lines += [f"{found[1].lower().replace('_', '-')} = {value}"]
            if value.startswith("/") and Path(value).exists():
                options += [f"--volume={value}:{value}:ro"]
    (CACHE / "pip.conf").touch(0o600)  # the address of a mirror can contain a password
    (CACHE / "pip.conf").write_text("\n".join(lines))
    return options


def _base_name():
    default = _DEFAULT_BASE.search((ROOT / "Dockerfile").read_text())[0]
    return f"localhost/base-{hashlib.sha256((default + _WRAPPER).encode()).hexdigest()[:8]}"


def _storage_driver():
    """Return overlay if it can work in the cache folder. vfs copies each layer instead."""
    is_known = "overlay" in Path("/proc/filesystems").read_text()
    return "overlay" if is_known and "overlay" not in run("stat", "-f", "-c%T", CACHE) else "vfs"


def _make_root(root, python, suite):
    micromamba, debootstrap = programs.require("micromamba"), programs.require("debootstrap")
    mirror = os.environ.get("EG_TEST_DEBIAN_MIRROR", "").split()
    packages = "--include=ca-certificates,netbase,tzdata"
    # In a mount namespace, so that the /proc of an interrupted run does not stay mounted.
    run("unshare", "--mount", debootstrap, "--variant=minbase", packages, suite, root, *mirror)
    shutil.rmtree(root / "usr/local")
    run(
        micromamba, "create", "--yes", "--quiet", "--always-copy", "--no-pyc", "--prefix",
        root / "usr/local", "--relocate-prefix=/usr/local", "--channel=conda-forge",
        "--override-channels", f"python={python}", "pip",
    )  # fmt: skip
    for path in [*(root / "usr/local").rglob("__pycache__"), root / "var/cache/apt/archives"]:
        shutil.rmtree(path)
    if _WRAPPER:
        (root / QUICK_COMPILER[1:]).write_text(_WRAPPER)
        (root / QUICK_COMPILER[1:]).chmod(0o755)
