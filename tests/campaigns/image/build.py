"""Builds the Dockerfile with Docker, on the host of tests/campaigns/walkthroughs/host.py.

The base image is made from Debian's packages and conda-forge's Python to resemble the official
one: Python in /usr/local, without bytecode and without a compiler. It is kept for later runs.
Unless EG_TEST_REBUILD is set, it turns off the optimisation of the compiler that the Dockerfile
installs, which saves minutes. `make test-compiled` tests the optimised code.
"""

import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support import programs
from tests.support.paths import ROOT

REGISTRY = "registry.example.com"
# mypyc puts -O3 after CFLAGS, and the last of these options counts.
QUICK_COMPILER = "/usr/local/bin/gcc"
_BUILD_LIMIT_S = 1800
# The variables that lead pip to a mirror.
_PASSED = re.compile(r"PIP_(INDEX_URL|EXTRA_INDEX_URL|TRUSTED_HOST|CERT|\w*TIMEOUT)")
_BASE, _PYTHON, _SUITE = re.search(
    r"^ARG BASE=(python:([0-9.]+)-slim-(\w+))$", (ROOT / "Dockerfile").read_text(), re.MULTILINE
).groups()


def run(*command, **options):
    """Return the output of a program that has to succeed."""
    done = subprocess.run(
        [str(word) for word in command], capture_output=True, text=True, check=False, **options
    )
    assert done.returncode == 0, f"{command}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
    return done.stdout


class Docker:
    """An engine that has the base image, and a terminal in the root of the repository."""

    def __init__(self, terminal):
        self.terminal = terminal
        terminal.limit_s = _BUILD_LIMIT_S
        additions = _write_additions(terminal.scratch / "additions")
        terminal.run(f"""
            sudo systemctl start docker
            docker import {_base_files()} base-files
            sudo docker build --tag {_BASE} {additions}
            cd {ROOT}
        """)

    def open(self, name):
        """Return a folder with the files of an image, and the settings of its process."""
        root = Path(tempfile.mkdtemp(dir=self.terminal.scratch))
        root.chmod(0o755)
        self.terminal.run(f"docker export $(docker create {name}) | sudo tar -x -C {root}")
        return root, json.loads(self.terminal.run(f"docker inspect {name}"))[0]["Config"]


def _write_additions(folder):
    """Return a context that gives the base image the mirror and the CA of this environment."""
    (folder / "files/etc").mkdir(parents=True)
    folder.chmod(0o700)  # the address of a mirror can contain a password
    (folder / "Dockerfile").write_text("FROM base-files\nCOPY files /\n")
    settings = {
        found[1].lower().replace("_", "-"): value
        for variable, value in os.environ.items()
        if (found := _PASSED.fullmatch(variable))
    }
    if "cert" in settings:
        shutil.copy(settings["cert"], folder / "files/etc/pip.crt")
        settings["cert"] = "/etc/pip.crt"
    lines = ["[global]", *(f"{key} = {value}" for key, value in settings.items())]
    (folder / "files/etc/pip.conf").write_text("\n".join(lines))
    if not os.environ.get("EG_TEST_REBUILD"):
        compiler = folder / f"files{QUICK_COMPILER}"
        compiler.parent.mkdir(parents=True)
        compiler.write_text('#!/bin/sh\nexec /usr/bin/gcc "$@" -O0\n')
        compiler.chmod(0o755)
    return folder


def _base_files():
    """Return the archive of the base image, after making it if it is missing."""
    archive = programs.prefix() / f"python-{_PYTHON}-{_SUITE}.tar"
    if not archive.exists():
        with tempfile.TemporaryDirectory(dir=programs.prefix()) as folder:
            _make_root(Path(folder, "root"))
            run("tar", "--create", "--file=files.tar", "--directory=root", ".", cwd=folder)
            Path(folder, "files.tar").rename(archive)
    return archive


def _make_root(root):
    micromamba, debootstrap = programs.require("micromamba"), programs.require("debootstrap")
    mirror = os.environ.get("EG_TEST_DEBIAN_MIRROR", "").split()
    packages = "--include=ca-certificates,netbase,tzdata"
    # In a mount namespace, so that the /proc of an interrupted run does not stay mounted.
    run("unshare", "--mount", debootstrap, "--variant=minbase", packages, _SUITE, root, *mirror)
    shutil.rmtree(root / "usr/local")
    run(
        micromamba, "create", "--yes", "--quiet", "--always-copy", "--no-pyc", "--prefix",
        root / "usr/local", "--relocate-prefix=/usr/local", "--channel=conda-forge",
        "--override-channels", f"python={_PYTHON}", "pip",
    )  # fmt: skip
    for path in [*(root / "usr/local").rglob("__pycache__"), root / "var/cache/apt/archives"]:
        shutil.rmtree(path)
