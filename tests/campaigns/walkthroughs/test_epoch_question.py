"""`epochgate epoch issue` as a process on a terminal."""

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
    fleet, (ours, theirs) = operator.fleet, pty.openpty()
    words = ["epoch", "issue", "--keep", *options, *fleet.peers(), *fleet.keys(Role.EPOCH, 1, 2)]
    with subprocess.Popen(
        [sys.executable, "-m", "sidecar", *words], env={**os.environ, "CI": ""},
        stdin=theirs, stdout=theirs, stderr=theirs,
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
