"""`epochgate demo --stay` says why it ends."""

import os
import select
import signal
import subprocess
import sys
from pathlib import Path


def kill_sidecar(demo, name):
    for child in Path(f"/proc/{demo.pid}/task/{demo.pid}/children").read_text().split():
        if f"/{name}.yaml" in Path(f"/proc/{child}/cmdline").read_text():
            os.kill(int(child), signal.SIGKILL)
            return


def test_ended_sidecars_are_named_and_the_demo_fails_without_the_first(tmp_path):
    command = [sys.executable, "-m", "sidecar", "demo", "--stay", "--dir", tmp_path]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as demo:
        try:
            assert any("Ctrl-C" in line for line in demo.stdout)
            kill_sidecar(demo, "sidecar-2")
            assert select.select([demo.stderr], [], [], 30)[0]
            assert "warning: sidecar-2 has ended" in demo.stderr.readline()
            kill_sidecar(demo, "sidecar")
            _, error = demo.communicate(timeout=30)
        finally:
            demo.terminate()
    assert demo.returncode == 1
    assert "error: sidecar has ended (signal 9)" in error
    assert str(tmp_path / "sidecar.log") in error
    again = subprocess.run(command, capture_output=True, text=True, check=False)
    assert "name a new folder" in again.stderr
