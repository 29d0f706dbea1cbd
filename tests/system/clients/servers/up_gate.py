"""A real `epochgate up` in front of a server, operated with the commands that a user types."""

import json
import os
import re
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.processes import HOST, Process, free_ports
from tests.system.clients.servers.calls import RESPONSE_S, Call, response_to


class UpGate(Process):
    """The gate of a new folder, for a running `Server`."""

    def __init__(self, server, **variables):
        self._variables = variables
        self._folder = Path(tempfile.mkdtemp(prefix="up-", dir=server.folder))
        [port] = free_ports(1)
        self.url = f"http://{HOST}:{port}"
        words = ("up", str(server.port), "--listen", str(port), "--no-console")
        super().__init__("up", processes.epochgate(*words), self._folder / "up.log")

    def _spawn(self, command, output):
        return subprocess.Popen(
            command, cwd=self._folder, env=os.environ | self._variables, stdin=subprocess.DEVNULL,
            stdout=output, stderr=subprocess.STDOUT,
        )  # fmt: skip

    @contextmanager
    def running(self):
        """Run during the block, which begins when the gate is open."""
        self.start()
        try:
            self.wait_for("the gate", lambda: "The gate is open" in self._output())
            yield self
        finally:
            self.end(signal.SIGTERM)

    def command(self, *words, statuses=(0,)):
        """Run a command in the folder of the gate, and return its output."""
        done = subprocess.run(
            processes.epochgate(*words), cwd=self._folder, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, check=False, timeout=RESPONSE_S,
        )  # fmt: skip
        assert done.returncode in statuses, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def _state(self):
        url = re.search(r"Status +(\S+)", self._output())[1]
        with response_to(url, Call("GET /v1/state")) as response:
            return json.load(response)

    @contextmanager
    def halted(self, scope):
        """Keep a halt in force during the block."""
        self.command("halt", "--scope", scope, "--reason", "a test")
        self.wait_for("the halt", lambda: self._state()["halts"])
        yield
        self.command("clear")
        self.wait_for("the clear", lambda: not self._state()["halts"])

    def permit_only(self, key, name):
        """Add a budget to the policy, such as `models: [small]`, and sign it."""
        policy = self._folder / ".epochgate/policy.yaml"
        policy.write_text(policy.read_text() + f"  budgets: {json.dumps({key: [name]})}\n")
        before = self._state()["epoch"]["seq"]
        self.command("epoch", "issue", "--policy", str(policy), "--keep")
        self.wait_for("the epoch", lambda: self._state()["epoch"]["seq"] > before)

    def decisions(self, *filters):
        """Return the results of the decisions that `audit query` finds, such as `permit`."""
        words = ("audit", "query", "--type", "decision", "-o", "json", *filters)
        return {
            json.loads(line)["decision"]
            for line in self.command(*words, statuses=(0, 1)).splitlines()
        }
