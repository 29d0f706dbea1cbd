"""Environments of clients and servers. Each is installed once, in the user's cache folder.

The name of a folder contains a digest of the versions, so that a new version gets a new folder.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import yaml

from sidecar import terminal
from tests.support import programs

PINS = Path(__file__).with_name("pins.yaml")
INSTALL_S = 1800
UV = "uv==0.13.9"  # installs several times as fast as pip
NO_TELEMETRY = {
    "DO_NOT_TRACK": "1",
    "HF_HUB_DISABLE_TELEMETRY": "1",
    "HF_HUB_DISABLE_IMPLICIT_TOKEN": "1",
    "LANGSMITH_TRACING": "false",
    "OTEL_SDK_DISABLED": "true",
}


class MissingProgramError(Exception):
    """A program is not installed. The entry that needs it has not passed."""


def program(name):
    """Return the path of a program of the system or of `make programs`."""
    if found := shutil.which(name, path=programs.search_path()):
        return Path(found)
    raise MissingProgramError(f"{name} is not installed")


def output_of(*command, folder=None):
    """Run a command that has to succeed, and return what it printed."""
    done = subprocess.run(
        command, cwd=folder, text=True, check=False, timeout=INSTALL_S,
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )  # fmt: skip
    assert done.returncode == 0, f"{' '.join(map(str, command))}\n{done.stdout}"
    return done.stdout.strip()


def _installed(name, identity, fill):
    """Return the folder for `identity`. Call `fill` with it unless an earlier call succeeded."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "epochgate-tests"
    folder = cache / "clients" / f"{name}-{hashlib.sha256(identity.encode()).hexdigest()[:8]}"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "installed").exists():
            terminal.print_text(f"installing {name} in {folder}", err=True)
            shutil.rmtree(folder, ignore_errors=True)
            fill(folder)
            (folder / "installed").touch()
    return folder


def _uv():
    def fill(folder):
        output_of(sys.executable, "-m", "pip", "install", "--no-input", "--target", folder, UV)

    return _installed("uv", UV, fill) / "bin/uv"


def _add_requirements(folder, requirements):
    python = folder / "bin/python"
    output_of(_uv(), "pip", "install", "--python", python, *requirements, folder=folder)


def python_version(python, package):
    """Return the version of a package that an interpreter finds."""
    code = "import importlib.metadata as m, sys; print(m.version(sys.argv[1]))"
    return output_of(python, "-c", code, package)


@dataclass(frozen=True)
class Python:
    """A virtual environment. `requirements` are exact; pins.yaml pins what they depend on."""

    name: str
    requirements: tuple[str, ...]

    def install(self):
        """Return the folder, which contains bin/python."""

        def fill(folder):
            output_of(sys.executable, "-m", "venv", "--without-pip", folder)
            pins = yaml.safe_load(PINS.read_text("utf-8")).get(" ".join(self.requirements), [])
            (folder / "pins.txt").write_text("\n".join(pins))
            _add_requirements(folder, (*self.requirements, "--constraint", "pins.txt"))

        return _installed(self.name, " ".join([sys.version, *self.requirements]), fill)


def write_pins(environments, used):
    """Record the versions in the `used` environments, so that other machines install the same."""
    keys = {" ".join(one.requirements) for one in environments if isinstance(one, Python)}
    before = yaml.safe_load(PINS.read_text("utf-8"))
    pins = {key: before[key] for key in keys & before.keys()} | {
        " ".join(one.requirements): output_of(
            _uv(), "pip", "freeze", "--quiet", "--python", one.install() / "bin/python"
        ).split()
        for one in used
        if isinstance(one, Python)
    }
    heading = "# Requirements, and what they installed. Written by `make clients ARGS=--page`.\n"
    PINS.write_text(heading + yaml.safe_dump(pins, default_flow_style=None, width=98), "utf-8")


@dataclass(frozen=True)
class Conda:
    """Exact `packages` of conda-forge, and `requirements` from PyPI for a Python among them."""

    name: str
    packages: tuple[str, ...]
    requirements: tuple[str, ...] = ()

    def install(self):
        """Return the folder, which contains bin/."""

        def fill(folder):
            channel = ("--channel", "conda-forge", "--override-channels")
            create = ("create", "--yes", "--quiet", "--prefix", folder)
            output_of(program("micromamba"), *create, *channel, *self.packages)
            if self.requirements:
                _add_requirements(folder, self.requirements)

        return _installed(self.name, " ".join(self.packages + self.requirements), fill)


@dataclass(frozen=True)
class Built:
    """A copy of some source files, in which commands such as `go build` have run."""

    name: str
    sources: tuple[Path, ...]
    commands: tuple[tuple[str, ...], ...]

    def install(self):
        """Return the folder of the copy."""

        def fill(folder):
            folder.mkdir()
            for source in self.sources:
                shutil.copy(source, folder)
            for name, *arguments in self.commands:
                output_of(program(name), *arguments, folder=folder)

        texts = [source.read_text("utf-8") for source in self.sources]
        return _installed(self.name, repr((texts, self.commands)), fill)
