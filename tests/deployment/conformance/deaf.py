"""A deployment whose sidecars ignore every fault: they permit, and report that all is well.

Peers, authority and upstream are real, so that every fault really happens. A check that still holds
here would not notice the fault in a real sidecar either.
"""

import asyncio
import contextlib
import json

from sidecar.core.decision.validations import VALIDATIONS
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.view import Answer, View
from sidecar.deployment.local_fleet.processes import Process

LIMIT_S = 0.2  # how long a check waits here for a symptom that never comes


class DeafView(View):
    """A sidecar that permits every request."""

    async def ask(self, method="POST", path="", headers=None):
        await asyncio.sleep(0.001)
        return Answer(200, {}, b"{}")

    async def stream(self, tokens, on_start=None):
        return await self.ask()

    async def get(self, path):
        await asyncio.sleep(0.001)
        if path == "/v1/state":
            return Answer(200, {}, json.dumps(self.healthy_state()).encode())
        lines = [f'epochgate_validation{{number="{n}",name="x"}} 1.0' for n in range(1, 9)]
        lines.append('epochgate_rounds_total{result="agreed"} 1.0')
        return Answer(200, {}, "\n".join(lines).encode())

    def healthy_state(self):
        """Return the state of a sidecar that serves and has no complaints."""
        validations = [
            {"number": number, "name": name, "holds": True, "reasons": []}
            for number, (name, _) in enumerate(VALIDATIONS, start=1)
        ]
        return {
            "state": "running", "reason": None, "causes": [], "lease": {"left_ms": 1000},
            "epoch": {"seq": 1, "sha256": "0" * 16}, "validations": validations, "holds": [],
            "halts": [], "trust_version": 1,
        }  # fmt: skip

    def records(self, *kinds):
        return []


class DeafDeployment(Deployment):
    """Runs processes that do nothing in place of the sidecars."""

    def __init__(self, folder):
        super().__init__(folder, LIMIT_S)
        for gate in self.gates:
            gate.process = Process(gate.name, ["sleep", "600"], folder / f"{gate.name}.log")
            gate.view = DeafView("http://in", "http://st", gate.view.journal, LIMIT_S)
            gate.wait_until_listening = _do_nothing
            gate.replaced = lambda *_: contextlib.nullcontext()

    @property
    def processes(self):
        return [*self.peers, self.upstream, self.authority, *(gate.process for gate in self.gates)]

    async def launch(self):
        for gate in self.gates:
            gate.view.journal.mkdir(parents=True)
            (gate.view.journal / "0.jsonl").write_text("{}\n")
            gate.marks.write_bytes(b'{"generation":1,"halts":[]}')
        await super().launch()

    async def wait_until_adopted(self, epoch):
        """Do nothing: no sidecar reads the epoch."""

    async def restore(self):
        for gate in self.gates:
            if not gate.is_up:
                gate.launch()


async def _do_nothing():
    """Return at once: a process that does not listen is ready when it is started."""
