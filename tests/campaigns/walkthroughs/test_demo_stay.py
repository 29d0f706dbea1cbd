"""`epochgate demo --stay` says why it ends, and leaves no process behind."""

import json
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import yaml

from tests.console.demo.launch import launched

pytestmark = pytest.mark.short_lease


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


def children(pid):
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def press(folder, token, action):
    url = yaml.safe_load((folder / "console.yaml").read_text())["spec"]["demo"]["url"]
    headers = {"Authorization": f"Bearer {token}"}
    request = Request(f"{url}/actions/{action}", method="POST", headers=headers)
    with urlopen(request, timeout=60) as response:
        return json.load(response)


@pytest.mark.parametrize("flag", ["--stay", "--keep"])
def test_ctrl_c_ends_all_processes_also_paused_and_restarted_ones(tmp_path, flag):
    command = [sys.executable, "-m", "sidecar", "demo", flag, "--dir", tmp_path]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, process_group=0
    ) as demo:
        try:
            token = next(line for line in demo.stdout if "#token=" in line).split("=")[1].strip()
            for action in ("kill", "start", "silence", "cut"):
                state = press(tmp_path, token, action)
            faults = state["faults"]
            assert bool(state["family"]) == (flag == "--keep")
            assert (faults["authority"], faults["peers"], faults["sidecar"]) == (True, True, False)
            assert faults["policy"] == (flag == "--keep")  # as the sixth claim has left it
            os.killpg(demo.pid, signal.SIGINT)  # as a terminal does
            _, error = demo.communicate(timeout=30)
        finally:
            demo.terminate()
    assert (demo.returncode, error) == (0, "")
    until_group_is_empty(demo.pid)


def until_group_is_empty(group):
    for _ in range(100):
        try:
            os.killpg(group, 0)
        except ProcessLookupError:
            return
        time.sleep(0.05)  # the console's own child ends a moment after it
    pytest.fail("a process of the demo still runs")


def is_permitted(url):
    try:
        urlopen(url, timeout=60).close()
    except HTTPError as denial:
        denial.close()
    except OSError:
        pass
    else:
        return True
    return False


def test_faults_are_undone_if_the_controls_end(tmp_path):
    with launched(tmp_path) as demo:
        for action in ("kill", "silence"):
            press(tmp_path, demo.token, action)
        for child in children(demo.process.pid):
            if "demo.controls" in Path(f"/proc/{child}/cmdline").read_text():
                os.kill(child, signal.SIGKILL)
        demo.process.wait_for("an open gate", lambda: is_permitted(f"{demo.gate_url}/v1/models"))
        assert any("warning: controls has ended" in line for line in demo.process.lines())
