"""A real fleet with one gate, whose shipped policy and upstream a test chooses."""

import http.client
import json
import re
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet, running
from sidecar.deployment.local_fleet.processes import HOST, ending
from tests.support.paths import ROOT
from tests.system.integration.forks import forked_fleets

# The lease survives a busy machine. A hint brings each halt, so the gates need not poll often.
TIMING = Timing(ttl=30_000, skew=1000, interval=500, publish=100, poll=250, timeout=3000)
REQUEST_S = 30


class GateFleet(Fleet):
    """Three peers, an authority and one sidecar. Each method returns when the sidecar obeys.

    Args:
        folder: An existing folder.
        changes: Values to add to the `spec` of the sidecar.

    Attributes:
        gate: The sidecar.
    """

    def __init__(self, folder, changes=None):
        super().__init__(folder, "clients", TIMING)
        self.gate = self.add_sidecar("gate", changes)
        self._halt_id = None
        self._served = None

    def serve(self, policy, port, **others):
        """Put the gate in front of a port of the loopback, and return the URL of the gate.

        Args:
            policy: Name of a shipped policy, or the `Path` of NAME.yaml beside NAME.routes.yaml.
            port: Replaces the port of each upstream in the route table.
            others: The ports of those upstreams that have another one.
        """
        if self._served == (policy, port, others):
            return self.gate.url
        file = policy if isinstance(policy, Path) else ROOT / f"policies/{policy}.yaml"
        spec = yaml.safe_load(file.with_suffix(".routes.yaml").read_text("utf-8"))["spec"]
        spec["upstreams"] = {name: f"{HOST}:{others.get(name, port)}" for name in spec["upstreams"]}
        self.write("routes", "RouteTable", spec)
        before = 0 if self.gate.has_ended else self.state()["epoch"]["seq"]
        self._issue(file)
        if self.gate.has_ended:
            self.authority.start()
            self.gate.start()
            self.gate.wait_until_listening()
        self._wait("the epoch", lambda now: now["state"] == "running" and _seq(now) > before)
        self._served = (policy, port, others)
        return self.gate.url

    @contextmanager
    def further_gates(self, count, changes):
        """Run more gates during the block, which begins when they are open. Call `serve` first."""
        gates = [self.add_sidecar(f"gate-{len(self.sidecars)}", changes) for _ in range(count)]
        with ending(*gates):
            for gate in gates:
                gate.prepare()
                gate.start()
            for gate in gates:
                gate.wait_until_listening()
                self.wait_at(gate, "the lease", lambda now: now["state"] == "running")
            yield gates

    def _issue(self, file):
        """Issue an epoch. The command names the parts of the last one that it would remove."""
        issue = self.issue_command(str(file), "--reason", file.stem)
        if (first := self.run(*issue)).status:
            removed = re.findall(r"--remove (\S+)", first.err)
            self.command(*issue, *(f"--remove={name}" for name in removed))

    def halt(self, *options):
        """Close the gate (EG901), which cuts running responses. `options` can name a scope."""
        output = self.command(
            "halt", "--config", "authority.yaml", "--reason", "a test",
            "--key", "trust/keys/halt-1.key", "-o", "json", *options,
        )  # fmt: skip
        self._halt_id = json.loads(output)["halt_id"]
        self._wait("the halt", lambda now: now["halts"])

    def clear(self):
        """Open the gate again, if it is halted."""
        if self._halt_id is None:
            return
        halt_id, self._halt_id = self._halt_id, None
        self.command(
            "clear", halt_id, "--config", "authority.yaml", "--reason", "looked into",
            "--key", "trust/keys/resume-1.key", "--key", "trust/keys/resume-2.key",
        )  # fmt: skip
        self._wait("the clear", lambda now: now["state"] == "running" and not now["halts"])

    @contextmanager
    def halted(self, *options):
        """Keep the gate closed during the block."""
        self.halt(*options)
        try:
            yield
        finally:
            self.clear()

    def state(self, gate=None):
        """Return the sidecar's /v1/state."""
        address = urlsplit((gate or self.gate).status_url).netloc
        with closing(http.client.HTTPConnection(address, timeout=REQUEST_S)) as connection:
            connection.request("GET", "/v1/state")
            return json.loads(connection.getresponse().read())

    def wait_at(self, gate, what, is_true):
        """Wait until `is_true` holds for the state of a gate."""
        gate.wait_for(what, lambda: is_true(self.state(gate)))

    def _wait(self, what, is_true):
        for gate in self.sidecars:
            if gate is self.gate or not gate.has_ended:
                self.wait_at(gate, what, is_true)


def _seq(state):
    return state["epoch"]["seq"] if state["epoch"] else 0


@contextmanager
def gate_fleet(folder, changes=None):
    """Run a `GateFleet` during the block. Its authority and its gate start at the first `serve`."""
    fleet = GateFleet(folder, changes)
    with forked_fleets(), running(fleet):
        fleet.prepare()
        for peer in fleet.peers:
            peer.start()
        yield fleet
