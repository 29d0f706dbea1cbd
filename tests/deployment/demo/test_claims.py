"""The demo: all its claims hold, and `--stay` leaves valid files."""

import contextlib
import os
import re
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

import aiohttp
import pytest

from sidecar.deployment.demo import stay
from sidecar.deployment.demo.client import Client, Stream, _message, _read_event
from sidecar.deployment.demo.fleet import DemoFleet
from sidecar.runtime.config import read

pytestmark = [pytest.mark.campaign, pytest.mark.short_lease]

DEMO_S = 300  # on a busy machine


def run_demo(folder, disturb=lambda _line, _pid: None):
    """Return the exit status and the output. `disturb` gets each line as soon as its step runs."""
    command = [sys.executable, "-m", "sidecar", "demo", "--dir", str(folder)]
    output = b""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as demo:
        try:
            while select.select([demo.stdout], [], [], DEMO_S)[0] and (new := demo.stdout.read1()):
                output += new
                if output.endswith(b" ... "):
                    disturb(output.decode().splitlines()[-1], demo.pid)
            demo.wait(DEMO_S)
        finally:
            demo.terminate()  # a demo that takes too long ends its processes then
    return demo.returncode, output.decode()


def child_of(pid, text):
    """Wait for a process of a demo whose command line contains a text, and return its ID."""
    command = ["pgrep", "--oldest", "--parent", str(pid), "--full", text]
    deadline = time.monotonic() + 30
    while not (found := subprocess.run(command, capture_output=True, check=False).stdout):
        assert time.monotonic() < deadline, f"no process {text!r}"
    return int(found)


def pause(ids, seconds):
    try:
        for pid in ids:
            os.kill(pid, signal.SIGSTOP)
        time.sleep(seconds)  # the length of the pause is what is tested
    finally:
        for pid in ids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


def test_a_step_in_which_a_process_stalls_is_repeated_and_breaks_no_claim(tmp_path):
    stalls = {
        "[3/": (["run sidecar"], 6),
        "[5/": (["run authority"], 2.5),
        "[7/": (["run authority", "halt --config"], 2.5),  # the lease expires before the halt
        "[8/": (["run authority"], 8),
    }

    def disturb(line, pid):
        if stall := stalls.pop(line[:3], None):
            pause([child_of(pid, text) for text in stall[0]], stall[1])

    status, output = run_demo(tmp_path, disturb)
    assert (status, "BROKEN" in output, stalls) == (0, False, {}), output
    assert re.search(r"^\[5/9].* repeating: .* denied, but .* stalled", output, re.MULTILINE)


def test_a_machine_that_stays_busy_is_named_with_a_status_of_its_own(tmp_path):
    def disturb(line, pid):
        if line.startswith("[4/"):
            os.kill(child_of(pid, "run authority"), signal.SIGSTOP)

    status, output = run_demo(tmp_path, disturb)
    assert (status, "BROKEN" in output) == (75, False), output
    assert "authority stalled" in output
    assert "this machine is too busy" in output


def test_a_gate_that_fails_while_nothing_stalls_breaks_its_claim(tmp_path):
    killed = []

    def disturb(line, pid):
        if line.startswith("[2/") and not killed:
            killed.append(child_of(pid, "run sidecar"))
            os.kill(killed[0], signal.SIGKILL)

    status, output = run_demo(tmp_path, disturb)
    assert status == 1, output
    assert re.search(r"^2 .* BROKEN$", output, re.MULTILINE)


def test_every_claim_of_the_demo_holds(tmp_path):
    status, output = run_demo(tmp_path / "demo")
    assert status == 0, output
    assert len(re.findall(r"^\d .* ok$", output, re.MULTILINE)) == 9
    commands = (tmp_path / "demo" / "commands.sh").read_text()
    for command in ("trust init", "epoch issue", "halt", "clear", "audit verify"):
        assert f"epochgate {command}" in commands
    assert not (tmp_path / "demo" / "console.yaml").exists()


def test_an_error_body_gives_its_message() -> None:
    assert _message('{"error": {"message": "no (EG102)"}}') == "no (EG102)"
    assert _message("<html>") == ""


@pytest.mark.parametrize(
    ("line", "words", "done", "error"),
    [
        (b'data: {"choices": [{"delta": {"content": "hi"}}]}\n', 1, False, ""),
        (b'data: {"choices": [{"delta": {}}]}\n', 0, False, ""),
        (b"data: [DONE]\n", 0, True, ""),
        (b'data: {"error": {"message": "cut"}}\n', 0, False, "cut"),
        (b"event: error\n", 0, False, ""),
    ],
)
def test_each_event_of_a_stream_is_read(line: bytes, words: int, done: bool, error: str) -> None:  # noqa: FBT001
    stream = Stream()
    _read_event(line, stream)
    assert (stream.words, stream.done, stream.error) == (words, done, error)


async def test_a_failed_connection_is_an_answer_with_status_0() -> None:
    async with aiohttp.ClientSession() as session:
        answer = await Client(session, "http://127.0.0.1:1").ask()
    assert (answer.status, answer.reason) == (0, "")


def test_each_sidecar_has_ports_and_a_state_folder_of_its_own(tmp_path: Path) -> None:
    fleet = DemoFleet(tmp_path, stay.TIMING, 3, has_console=True)
    stay.prepare(fleet)
    files = [tmp_path / f"sidecar{suffix}.yaml" for suffix in ("", "-2", "-3")]
    configurations = [read.read_sidecar(file, {}).config for file in files]
    assert len({str(config.proxy.inbound) for config in configurations}) == 3
    assert len({str(config.status) for config in configurations}) == 3
    assert len({config.state_dir for config in configurations}) == 3
    assert {config.service for config in configurations} == {"demo-model"}
    assert all(config.state_dir.is_dir() for config in configurations)
    assert len({process.log for process in fleet.processes}) == 3 + 2 + 3

    commands = stay.what_to_try(fleet)
    assert f"cd {tmp_path}" in commands
    for name in ("demo.env", "policy.yaml", "cases.yaml", "authority.yaml"):
        assert name in commands
        assert (tmp_path / name).is_file()
    urls = (tmp_path / "demo.env").read_text().splitlines()
    assert urls[0] == f"GATE={fleet.sidecar.url}"
    for number in (1, 2):
        key = f"trust/keys/epoch-{number}.key"
        assert f"--key {key}" in commands
        assert (tmp_path / key).is_file()
