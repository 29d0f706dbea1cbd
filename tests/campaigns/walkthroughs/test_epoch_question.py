"""`epochgate epoch issue` and `sign` as processes on a terminal."""

import os
import pty
import subprocess
import sys
from contextlib import suppress

import pytest

from sidecar.core.objects.trust import Role
from sidecar.terminal import FAILURE
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def on_terminal(operator, answer, *options):
    """Run `epoch issue` on a terminal; `answer` returns what the user types after a question."""
    fleet = operator.fleet
    words = ["epoch", "issue", "--keep", *options, *fleet.peers(), *fleet.keys(Role.EPOCH, 1, 2)]
    return run_on_terminal(words, answer)


def run_on_terminal(words, answer, **redirected):
    ours, theirs = pty.openpty()
    with subprocess.Popen(
        [sys.executable, "-m", "sidecar", *words], env={**os.environ, "CI": ""},
        stdin=theirs, **{"stdout": theirs, "stderr": theirs} | redirected,
    ) as process, os.fdopen(ours, "r+b", buffering=0) as terminal:  # fmt: skip
        os.close(theirs)
        seen = b""
        with suppress(OSError):  # the command has closed the terminal
            while byte := terminal.read(1):
                seen += byte
                if seen.endswith(b"[y/N]:"):
                    terminal.write(answer())
    return process.returncode, seen.decode()


def test_a_terminal_is_asked_only_if_an_instance_would_be_denied(operator):
    operator.issue()
    operator.report()
    assert on_terminal(operator, lambda: b"\n", "--region", "eu")[0] == FAILURE
    assert operator.newest()["seq"] == 1
    assert on_terminal(operator, lambda: b"n\n", "--region", "here")[0] == 0
    assert on_terminal(operator, lambda: b"n\n", "--region", "eu", "--yes")[0] == 0


def test_nothing_is_signed_if_an_epoch_was_issued_during_the_question(operator):
    """Two epochs with one number would quarantine the fleet."""
    operator.issue()
    operator.report()

    def answer():
        operator.issue("--reason", "a colleague")
        return b"y\n"

    assert "in the meantime" in on_terminal(operator, answer, "--region", "eu")[1]
    assert operator.newest()["reason"] == "a colleague"


@pytest.mark.parametrize("redirected", [["stdout"], ["stderr"], ["stdout", "stderr"]], ids=str)
def test_sign_asks_wherever_its_output_goes(operator, tmp_path, redirected):
    operator.issue()
    fleet, draft = operator.fleet, tmp_path / "draft.json"
    drafting = ["epoch", "renew", "--draft", str(draft), *fleet.peers()]
    assert run_on_terminal(drafting, bytes)[0] == 0
    unsigned = draft.read_bytes()
    words = [
        "sign",
        str(draft),
        "--trust",
        str(fleet.folder / "trust.json"),
        *fleet.keys(Role.EPOCH, 1),
    ]
    streams = dict.fromkeys(redirected, subprocess.DEVNULL)
    status, seen = run_on_terminal(words, lambda: b"\n", **streams)
    assert (status, "Sign epoch 2" in seen, draft.read_bytes()) == (FAILURE, True, unsigned)
    assert run_on_terminal(words, lambda: b"y\n", **streams)[0] == 0
    assert draft.read_bytes() != unsigned
