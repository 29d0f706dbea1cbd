"""The commands of an operator, in a Python without the features that macOS lacks."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from sidecar.deployment.demo.fleet import DemoFleet
from sidecar.deployment.local_fleet.fleet import running
from tests.support.paths import ROOT

pytestmark = pytest.mark.short_lease

IMPORT_ALL = """
import importlib, pkgutil, time, sidecar
assert not hasattr(time, "CLOCK_BOOTTIME")
for module in pkgutil.walk_packages(sidecar.__path__, "sidecar."):
    importlib.import_module(module.name)
sidecar.fence.guard.read_clocks()
"""


@pytest.fixture(autouse=True)
def macos(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", f"{Path(__file__).parent / 'macos'}{os.pathsep}{ROOT}")


def python(*arguments):
    command = [sys.executable, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)


def test_every_module_can_be_imported():
    done = python("-c", IMPORT_ALL)
    assert (done.returncode, done.stderr) == (0, "")


def test_every_claim_of_the_demo_holds(tmp_path):
    """The demo types `trust init`, `epoch issue`, `run`, `halt`, `clear` and `audit verify`."""
    done = python("-m", "sidecar", "demo", "--dir", tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


def test_features_of_linux_are_refused_with_the_reason(tmp_path, monkeypatch):
    fleet = DemoFleet(tmp_path)
    with running(fleet):
        fleet.prepare()
        fleet.command("config", "check", "sidecar.yaml")
        refusals = [fleet.run("intercept", "show")]
        for name, value in (("WORKERS", "2"), ("LISTEN__TRANSPARENT", "true")):
            with monkeypatch.context() as changed:
                changed.setenv(f"EPOCHGATE_{name}", value)
                changed.setenv("EPOCHGATE_LISTEN__INBOUND", "0.0.0.0:0")
                refusals.append(fleet.run("run", "sidecar", "--config", "sidecar.yaml"))
    for done in refusals:
        assert done.status != 0
        assert "Linux" in done.out + done.err
        assert "internal" not in done.err
