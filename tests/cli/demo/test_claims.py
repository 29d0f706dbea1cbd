"""The demo: all its claims hold, and `--stay` leaves valid files."""

import re
import subprocess
import sys
from pathlib import Path

import aiohttp
import pytest

from sidecar.cli.demo import stay
from sidecar.cli.demo.claims import BrokenError, expect
from sidecar.cli.demo.client import Client, Stream, _message, _read_event
from sidecar.cli.demo.fleet import DemoFleet
from sidecar.config import read

DEMO_S = 300  # on a busy machine


def test_every_claim_of_the_demo_holds(tmp_path):
    command = [sys.executable, "-m", "sidecar", "demo", "--dir", str(tmp_path / "demo")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as demo:
        try:
            output, _ = demo.communicate(timeout=DEMO_S)
        finally:
            demo.terminate()  # a demo that takes too long ends its processes then
    assert demo.returncode == 0, output
    assert len(re.findall(r"^\d .* ok$", output, re.MULTILINE)) == 9
    commands = (tmp_path / "demo" / "commands.sh").read_text()
    for command in ("trust init", "epoch issue", "halt", "clear", "audit verify"):
        assert f"epochgate {command}" in commands
    assert not (tmp_path / "demo" / "console.yaml").exists()


def test_a_claim_that_does_not_hold_is_an_error() -> None:
    expect(holds=1, otherwise="unused")
    with pytest.raises(BrokenError, match="seen instead"):
        expect(holds=None, otherwise="seen instead")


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
