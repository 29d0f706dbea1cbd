"""Processes to compare a sidecar with: sidecars of the first release, and Envoy."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import click

from benchmarks.contestants import Envoy
from benchmarks.fleet import followers, halts
from benchmarks.fleet.deployment import ROOT, Setup, deployed

FIRST = "3ee06c2"
FIRST_RELEASE, THIS_RELEASE, ENVOY = "first release", "this release", "Envoy"
SIDECARS = 3


@contextlib.contextmanager
def running(figures: dict[str, float]) -> Iterator[dict[str, list[int]]]:
    """Run those that are available, and return their processes by name.

    The first release has peers and an authority of its own. Its time until the first permit is
    added to `figures`.
    """
    pids = {}
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="epochgate-first-")))
        if _unpack(folder):
            fleet = stack.enter_context(deployed(Setup(is_shared=True, package=folder)))
            starts = followers.timed_starts(fleet, SIDECARS)
            figures |= {f"{FIRST_RELEASE}: {name}": value for name, value in starts.items()}
            pids[FIRST_RELEASE] = [sidecar.pid for sidecar in fleet.sidecars]
        else:
            click.echo(f"not compared with the first release: git has no commit {FIRST}", err=True)
        if missing := Envoy.missing():
            click.echo(f"not compared with Envoy; not installed: {missing}", err=True)
        else:
            envoy = Envoy(folder, upstream=1)  # It gets no request, so it connects to no upstream.
            stack.callback(envoy.stop)
            envoy.start()
            pids[ENVOY] = list(envoy.pids.values())
        yield pids


def compare_halts(count: int) -> dict[str, float]:
    """Send halts to a few sidecars of each release; 50 of the first one would fill two cores."""
    times_ms = {}
    with tempfile.TemporaryDirectory(prefix="epochgate-first-") as folder:
        if not _unpack(Path(folder)):
            return {}
        first = Setup(is_shared=True, package=Path(folder))
        for name, setup in ((FIRST_RELEASE, first), (THIS_RELEASE, Setup())):
            with deployed(setup) as fleet:
                followers.grow(fleet, SIDECARS)
                for condition in (halts.USUAL, halts.NO_HINTS):
                    times_ms[f"{name}: {condition}"] = halts.send(fleet, count, condition)
    return halts.percentiles(times_ms)


def _unpack(folder: Path) -> bool:
    try:
        command = ["git", "archive", FIRST, "sidecar"]
        packed = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return False
    subprocess.run(["tar", "-x", "-C", folder], input=packed, check=True)
    return True
