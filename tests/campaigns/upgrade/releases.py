"""Run earlier releases from the git history beside the current code."""

import functools
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.paths import ROOT

FIRST = "3ee06c2"  # the first release, whose data and settings every later one reads
SECOND = "5ccfc1f9"
THIRD = "ae186ebd"
VERSIONS = {FIRST: "0.1.0", SECOND: "0.3.0", THIRD: "0.6.0"}  # of all releases
# For tests of the fields that the third release was the first to read.
before_third = pytest.mark.parametrize("earlier", [FIRST, SECOND], indirect=True)
TIMEOUT_S = 60


@dataclass(frozen=True)
class Release:
    """A version of the program. It is not installed: its folder comes first on the module path.

    Args:
        name: A commit, or "current".
        folder: Folder that contains the package `sidecar`.
    """

    name: str
    folder: Path

    @property
    def environment(self) -> dict[str, str]:
        """The environment for a process of this release, whatever its working directory is."""
        return {**os.environ, "PYTHONPATH": str(self.folder), "PYTHONSAFEPATH": "1"}

    def command(self, *arguments: object) -> list[str]:
        """Return the command line of `epochgate` in this release."""
        return [sys.executable, "-m", "sidecar", *map(str, arguments)]

    def run(self, *arguments: object, cwd: Path) -> str:
        """Run a command and return its output; fail the test with its output if it fails."""
        done = subprocess.run(
            self.command(*arguments),
            cwd=cwd, env=self.environment, capture_output=True, text=True, check=False,
            timeout=TIMEOUT_S,
        )  # fmt: skip
        assert done.returncode == 0, f"{self.name}: {arguments}: {done.stdout}{done.stderr}"
        return done.stdout


CURRENT = Release("current", ROOT)


@functools.cache
def _archive(commit: str, *paths: str) -> bytes | None:
    done = subprocess.run(
        ["git", "archive", commit, *paths],
        cwd=ROOT,
        capture_output=True,
        check=False,
        timeout=TIMEOUT_S,
    )
    return done.stdout if done.returncode == 0 else None


def released(commit: str, folder: Path, *paths: str) -> Release:
    """Unpack and return the release of a commit; skip the test if there is no git history.

    Args:
        commit: A commit of this repository.
        folder: The release gets a folder with the name of the commit in it.
        paths: Paths to unpack; by default the package.
    """
    try:
        packed = _archive(commit, *(paths or ("sidecar",)))
    except FileNotFoundError:
        packed = None
    if packed is None:
        pytest.skip(f"needs git and the history of this repository, with commit {commit}")
    target = folder / commit
    if not target.exists():
        target.mkdir(parents=True)
        subprocess.run(["tar", "-x", "-C", str(target)], input=packed, check=True)
    return Release(commit, target)
