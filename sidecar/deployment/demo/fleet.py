"""The fleet of the demo, and what an operator does to it."""

import json
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from sidecar.core.request import parent_decision
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import MODELS, POLICY, Fleet
from sidecar.deployment.local_fleet.processes import HOST
from sidecar.deployment.local_fleet.sidecar import Sidecar
from sidecar.runtime.host import randomness

TIMING = Timing(ttl=2000, skew=250, interval=200, publish=100, poll=100, timeout=200)
PARENT_KEY = "parent.key"
PARENTS = "  parent: {maxAge: 5m, required: false}\n"


class DemoFleet(Fleet):
    """A fleet whose sidecars keep their ports when they are started again.

    Args:
        folder: An existing folder for this run.
        timing: Time limits of authority and sidecars.
        count: Number of sidecars.
        has_console: Whether to add what only the console shows: a witness, and the key for parent
            decisions.
    """

    def __init__(
        self, folder: Path, timing: Timing = TIMING, count: int = 1, *, has_console: bool = False
    ) -> None:
        super().__init__(folder, "demo", timing)
        self._has_console = has_console
        additions = (
            {"audit": {"witnesses": [{"url": self.public_url}]}, "parent": {"keyFile": PARENT_KEY}}
            if has_console
            else {}
        )
        names = ["sidecar", *(f"sidecar-{number}" for number in range(2, count + 1))]
        ports = iter(processes.free_ports(2 * count))
        for name in names:
            addresses = {port: f"{HOST}:{next(ports)}" for port in ("inbound", "status")}
            self.add_sidecar(name, {"service": "demo-model", "listen": addresses, **additions})

    def prepare(self, *trust_options: str, keys: Sequence[str] = ("beat", "log")) -> None:
        """Create the keys, and write all configurations and two policies."""
        if not self._has_console:
            super().prepare(*trust_options, keys=keys)
            return
        super().prepare("--witness-keys", "1", *trust_options, keys=(*keys, "witness"))
        key = self.folder / PARENT_KEY
        key.touch(mode=0o600)
        key.write_text(randomness.fresh_bytes(parent_decision.KEY_BYTES).hex() + "\n")

    @property
    def sidecar(self) -> Sidecar:
        """The first sidecar."""
        return self.sidecars[0]

    @property
    def journal(self) -> Path:
        """Folder of the first sidecar's audit log."""
        return self.sidecar.state / "audit"

    def open_gates(self) -> None:
        """Start the sidecars, and wait until each has a lease."""
        # One after the other: started together, they would take longer than a lease on a busy
        # machine.
        for sidecar in self.sidecars:
            sidecar.start()
            sidecar.wait_for("its gate opens", partial(_is_open, sidecar))


def policy_text(*, lists_models: bool, has_parents: bool) -> str:
    """Return a policy of the demo."""
    return POLICY + (MODELS if lists_models else "") + (PARENTS if has_parents else "")


def halt(fleet: Fleet, reason: str) -> str:
    """Halt the whole fleet with one halt key, and return the ID of the halt."""
    output = fleet.command(
        "halt",
        "--config",
        "authority.yaml",
        "--reason",
        reason,
        "--key",
        "trust/keys/halt-1.key",
        "-o",
        "json",
    )
    halt_id: str = json.loads(output)["halt_id"]
    return halt_id


def clear(fleet: Fleet, halt_id: str, keys: int) -> None:
    """Clear a halt with a number of resume keys.

    Raises:
        CliError: the keys do not suffice.
    """
    options = [
        part
        for number in range(1, keys + 1)
        for part in ("--key", f"trust/keys/resume-{number}.key")
    ]
    fleet.command(
        "clear", halt_id, "--config", "authority.yaml", "--reason", "looked into", *options
    )


def _is_open(sidecar: Sidecar) -> bool:
    facts = list(sidecar.facts())
    states = [fact["to"] for fact in facts if fact.get("event") == "gate_state"]
    return states[-1:] == ["running"] and any(fact.get("event") == "listening" for fact in facts)
