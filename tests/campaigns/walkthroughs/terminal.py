"""A shell into which tests type commands as a user would, and a service to put behind a gate."""

import contextlib
import os
import random
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.shell import split_commands

COMMAND_S = 240
# Own ports, so that the numbers in the docs can be used; no route to any other machine.
ISOLATED = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
if os.geteuid():
    ISOLATED.append("--map-root-user")


class Terminal:
    """One bash, which keeps its folder, variables and background jobs between commands."""

    def __init__(self, folder, *, isolated=False, enter=()):
        """`enter` is a command that runs the shell, for example in other namespaces."""
        self.scratch = folder / ".terminal"
        self.scratch.mkdir(parents=True)
        self.limit_s = COMMAND_S
        self._count = 0
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin"
        env = {
            "PATH": path,
            "HOME": str(self.scratch),
            "PYTHONPATH": str(ROOT),
            "SHELL": "/bin/bash",
            # No command needs a public CA, and each import of aiohttp would read them all twice.
            "SSL_CERT_FILE": os.devnull,
        }
        trial = ["env", *ISOLATED, "ip", "link", "set", "lo", "up"]
        if isolated and subprocess.run(trial, env=env, capture_output=True, check=False).returncode:
            pytest.skip("needs unshare, ip and the permission to create namespaces")
        self._bash = subprocess.Popen(
            [*ISOLATED * isolated, *enter, "bash", "--norc"], cwd=folder, env=env, bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
            start_new_session=True,
        )  # fmt: skip
        if isolated:
            self.run("ip link set lo up")

    def attempt(self, command):
        """Return the exit status of one command, and what it printed on both streams."""
        self._count += 1
        output = self.scratch / f"{self._count}.out"
        line = f"eval {shlex.quote(command)} </dev/null >{shlex.quote(str(output))} 2>&1; echo $?\n"
        self._bash.stdin.write(line.encode())
        is_done = select.select([self._bash.stdout], [], [], self.limit_s)[0]
        assert is_done, f"does not end: {command}\n{output.read_text()}"
        return int(self._bash.stdout.readline()), output.read_text(errors="replace")

    def run(self, text):
        """Run each command of a text; all must succeed. Return what they printed."""
        printed = ""
        for command in split_commands(text):
            status, output = self.attempt(command)
            assert status == 0, f"status {status}: {command}\n{output}"
            printed += output
        return printed

    def until(self, command, pattern):
        """Repeat a command until its output matches, and return this output."""
        began = time.monotonic()
        while not re.search(pattern, output := self.attempt(command)[1]):
            waited_s = time.monotonic() - began
            assert waited_s < self.limit_s / 2, f"no {pattern!r}: {command}\n{output}"
            # Each attempt starts a process, which takes CPU time from what it waits for.
            time.sleep(min(0.05 + waited_s / 5, 1))
        return output

    def start(self, command, pattern):
        """Start a command that keeps running; return its process ID and its output so far."""
        log = shlex.quote(str(self.scratch / f"job-{self._count}.log"))
        pid = int(self.run(f"eval {shlex.quote(f'exec {command}')} >{log} 2>&1 & echo $!"))
        output = self.until(f"cat {log}", f"{pattern}|error: ")
        assert re.search(pattern, output), f"{command}\n{output}"
        return pid, output

    def end(self, pid, name="TERM"):
        """End a command that `start` has started, and return its exit status."""
        return self.attempt(f"kill -{name} {pid}; wait {pid}")[0]

    def serve(self, port, files=None):
        """Start Python's own web server; by default, it looks like an OpenAI-compatible one."""
        root = self.scratch / f"www-{port}"
        for name, text in (files or {"v1/models": '{"data": [{"id": "small"}]}'}).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        return self.start(f"python -u -m http.server {port} -b 127.0.0.1 -d {root}", "Serving")[0]

    def serve_chat(self, port):
        """Start a service that streams chat completions."""
        options = f"--port {port} --seen {self.scratch}/seen"
        self.start(f"python -m sidecar.deployment.local_fleet.upstream {options}", str(port))

    def close(self):
        os.killpg(self._bash.pid, signal.SIGKILL)
        self._bash.communicate()


def printed_commands(output):
    """Return the commands at the end of the output of `epochgate init`."""
    return output.rpartition("how to stop:\n")[2]


def free_port_range(count=25):
    """Return the first of some free ports, below those that the kernel gives to connections."""
    while True:
        first = random.SystemRandom().randrange(20_000, 32_000, count)
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return first
