"""What real processes leave behind: core files, modes of files, and traces of their secrets."""

import base64
import json
import os
import re
import signal
import socket
import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path

import pytest

from sidecar.cli.main import main
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.processes import Process
from sidecar.runtime.process import core_files
from tests.support.paths import ROOT

pytestmark = [pytest.mark.campaign, pytest.mark.redis, pytest.mark.slow]

MARK = "s3cretMARK"
ENVIRONMENT = os.environ | {"PYTHONPATH": str(ROOT)}
CARELESS = ("sh", "-c", 'ulimit -c "$(ulimit -Hc)"; umask 000; exec "$@"', "sh")
MODES = {0o600, 0o640, 0o644, 0o700, 0o750, 0o755}


class Up(Process):
    """`epochgate up`, started from a shell that permits core files and has no umask."""

    def _spawn(self, command, output):
        return subprocess.Popen(
            [*CARELESS, *command], cwd=self.log.parent, env=ENVIRONMENT, stdin=subprocess.DEVNULL,
            stdout=output, stderr=output,
        )  # fmt: skip


def files(folder):
    return [path for path in folder.rglob("*") if path.is_file()]


def modes(folder):
    return {str(p.relative_to(folder)): p.lstat().st_mode & 0o777 for p in folder.rglob("*")}


def secrets_in(folder):
    """Return each seed, password and shared key below a folder, with the file that keeps it."""
    found = {}
    for path in files(folder):
        if seed := re.search(rb'"seed":"(\w+)"', path.read_bytes()):
            found[seed[1]] = path
        elif "passwords" in path.relative_to(folder).parts or path.suffix == ".key":
            found[path.read_bytes().strip()] = path
    return found


def assert_kept_secret(folder, texts=()):
    """No secret is in another file or in these texts, and only its owner can read its file."""
    secrets = secrets_in(folder)
    assert len(secrets) >= 8
    assert [path for path in secrets.values() if path.stat().st_mode & 0o077] == []
    others = {path: path.read_bytes() for path in files(folder) if path not in secrets.values()}
    places = others | dict(enumerate(texts))
    encoded = {base64.b64encode(secret[:30]): path for secret, path in secrets.items()}
    wanted = secrets | encoded | {MARK.encode(): "the mark"}
    assert [(wanted[s], at) for s in wanted for at, text in places.items() if s in text] == []


@pytest.fixture(scope="module")
def left_behind(tmp_path_factory):
    """Runs a gate, sends it marked credentials, and crashes its sidecar."""
    folder = tmp_path_factory.mktemp("up")
    (port,) = processes.free_ports(1)
    with socket.create_server(("127.0.0.1", 0)) as service:
        words = ("up", str(service.getsockname()[1]), "--policy", "openai", "--listen", str(port))
        up = Up("up", processes.epochgate(*words), folder / "up.log")
        up.start()
        try:
            up.wait_for("the gate", lambda: any("The gate is" in line for line in up.lines()))
            children = Path(f"/proc/{up.pid}/task/{up.pid}/children").read_text().split()
            seen = {
                int(pid): {
                    name: Path(f"/proc/{pid}/{name}").read_bytes()
                    for name in ("cmdline", "environ", "limits", "coredump_filter")
                }
                for pid in (up.pid, *children)
            }
            _send_credentials(port)
            up.wait_for("the record of a denial", lambda: _has_denial(folder))
            (sidecar,) = (pid for pid in seen if b"run\0sidecar" in seen[pid]["cmdline"])
            os.kill(sidecar, signal.SIGABRT)
            up.wait_for("the restart", lambda: any("Started" in line for line in up.lines()))
        finally:
            up.end(signal.SIGTERM)
    return folder, seen


def _has_denial(folder):
    return any(b'"path":"/denied"' in path.read_bytes() for path in folder.rglob("*.jsonl"))


def _send_credentials(port):
    headers = {"Authorization": f"Bearer {MARK}", "Cookie": MARK, "X-Goog-Api-Key": MARK}
    for target in (f"/denied?key={MARK}", f"http://u:{MARK}@a/denied"):
        connection = HTTPConnection("127.0.0.1", port, timeout=30)
        connection.request("POST", target, json.dumps({"key": MARK}), headers)
        response = connection.getresponse()
        assert response.status >= 400
        assert MARK.encode() not in response.read()
        connection.close()


def test_a_crash_leaves_no_core_and_no_process_could_write_one(left_behind):
    folder, seen = left_behind
    assert len(seen) >= 7, "the command, three peers, authority, sidecar and console"
    assert list(folder.rglob("core*")) == []
    for process in seen.values():
        assert re.search(rb"Max core file size +[01] +[01] ", process["limits"])
        assert int(process["coredump_filter"], 16) == 0


def test_no_secret_is_in_a_log_a_record_an_argument_or_the_environment(left_behind):
    folder, seen = left_behind
    assert_kept_secret(folder, [text for process in seen.values() for text in process.values()])


def test_no_file_of_a_running_gate_is_writable_by_others_without_a_umask(left_behind):
    found = modes(left_behind[0] / ".epochgate")
    assert len(found) > 30
    assert {name: oct(mode) for name, mode in found.items() if mode not in MODES} == {}


def test_init_gives_the_same_modes_under_any_umask_and_prints_no_secret(tmp_path):
    made = []
    for umask in (0o000, 0o077):
        folder = tmp_path / f"{umask:03o}"
        command = processes.epochgate("init", folder, "--yes", "--domain", "d")
        done = subprocess.run(
            command, umask=umask, env=ENVIRONMENT, capture_output=True, check=True
        )
        assert_kept_secret(folder, [done.stdout, done.stderr])
        made.append(modes(folder))
    assert made[0] == made[1]
    assert set(made[0].values()) <= MODES
    assert made[0]["trust.json"] == 0o644


STAND_IN = """#!/bin/sh
echo "$0 $*" >> "$CALLS/arguments"; /usr/bin/env >> "$CALLS/arguments"
case "$*" in
  *--filename=-*|*--values=-*) /bin/cat >> "$CALLS/input of ${0##*/}";;
  "get namespace "*) echo '{"metadata": {"name": "models", "labels": {}}}';;
  *--ignore-not-found*) ;;
  *--output=json*) echo '{"items": []}';;
esac
"""


def test_cluster_install_gives_secrets_only_to_the_input_of_kubectl(tmp_path, monkeypatch, capsys):
    """Helm would keep its values in the history of the release."""
    folder, calls = tmp_path / "deployment", tmp_path / "calls"
    calls.mkdir()
    for program in ("kubectl", "helm"):
        (tmp_path / program).write_text(STAND_IN)
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("CALLS", str(calls))
    for words in (["init", "--for", "helm", "--yes"], ["cluster", "install", "--timeout", "1ms"]):
        with pytest.raises(SystemExit):
            main([*words, str(folder)])
    assert b'"kind": "Secret"' in (calls / "input of kubectl").read_bytes()
    assert b"helm upgrade" in (calls / "arguments").read_bytes()
    shown = [(calls / name).read_bytes() for name in ("arguments", "input of helm")]
    assert_kept_secret(folder, [*shown, *map(str.encode, capsys.readouterr())])


@pytest.mark.parametrize(
    ("pattern", "hard_limit", "dumpable"),
    [("core", 0, 1), ("|/bin/handler", 1, 1), ("|/bin/handler", 0, 0), ("@/run/socket", 1, 0)],
)
def test_a_process_becomes_undumpable_only_where_the_limit_is_ignored(
    tmp_path, pattern, hard_limit, dumpable
):
    (tmp_path / "pattern").write_text(pattern)
    code = f"""if True:
        import ctypes, resource
        resource.setrlimit(resource.RLIMIT_CORE, (0, {hard_limit}))
        exec(open({core_files.__file__!r}).read())
        PATTERN = {str(tmp_path / "pattern")!r}
        disable()
        print(ctypes.CDLL(None).prctl(3), *resource.getrlimit(resource.RLIMIT_CORE))
    """
    printed = subprocess.check_output([sys.executable, "-S", "-c", code], text=True)
    assert printed.split() == [str(dumpable), str(hard_limit), str(hard_limit)]
