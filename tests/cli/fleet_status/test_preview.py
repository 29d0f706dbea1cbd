"""Commands name the instances that an epoch would deny, and ask only on a terminal."""

import json
import os
import pty
import subprocess
import sys
from contextlib import suppress

import pytest

from sidecar import clock
from sidecar.cli.output.console import FAILURE
from sidecar.core import canonical
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests import builders
from tests.cli.operator_session import Operator

pytestmark = pytest.mark.redis


@pytest.fixture
def operator(valkeys, tmp_path):
    return Operator(tmp_path, valkeys)


def test_a_script_gets_the_denied_instances_and_no_question(operator):
    operator.report(1, service="chat")
    denied = operator.report(2)
    operator.report(3, sent_at=1)
    assert json.loads(operator.issue("--dry-run", "-o", "json").stdout)["follows"] is None
    done = operator.issue("--service", "chat", "-o", "json")
    assert "warning: 1 of 2 reporting instances would deny all requests" in done.stderr
    assert f"{denied}: the epoch is for service chat, not model" in done.stderr
    assert [one["instance"] for one in json.loads(done.stdout)["fleet"]["denied"]] == [denied]
    operator.report(2, state="contained")
    assert "would still deny" in operator.epoch("renew").stderr
    assert "2 of 2 reporting instances can adopt epoch 3" in operator.issue().stderr
    assert "would deny" in operator.epoch("rollback", "--dry-run").stderr


def test_publish_shows_the_effect_and_a_command_that_activates_the_files(operator):
    operator.issue()
    name, file = operator.report(), operator.folder / "eu.json"
    body = {**json.loads(builders.POLICY), "name": "eu", "budgets": {"regions": ["eu"]}}
    file.write_bytes(canonical.encode(body))
    done = operator.run("policy", "publish", file)
    assert f"{name}: the policy is for region eu, not here" in done.stderr
    operator.paste(done.stdout.replace(" --watch", ""))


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


def test_a_fleet_larger_than_one_read_is_counted_completely(operator):
    fields = [
        part
        for n in range(1, 601)
        for part in (n, builders.report_bytes(n, sent_at=clock.now().wall))
    ]
    operator.servers[0].do("HSET", redis_keys.reports_key("test"), *fields)
    assert "600 of 600 reporting instances would deny" in operator.issue("--region", "eu").stderr
