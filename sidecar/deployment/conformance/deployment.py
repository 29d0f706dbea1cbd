"""The deployment that `epochgate conformance` tests: a fleet with two sidecars in one folder.

Checks cause faults only where an attacker or an accident could: in the peers, the processes, the
files, the command line, and with the signing keys of this deployment.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from functools import cached_property
from pathlib import Path

from sidecar.core.objects.beat import BeatBody
from sidecar.core.objects.epoch import Epoch
from sidecar.core.request import parent_decision
from sidecar.deployment.conformance.check import BrokenError, count_until, expect, settle
from sidecar.deployment.conformance.gate import WEIGHTS, Gate
from sidecar.deployment.conformance.rogue_authority import RogueAuthority
from sidecar.deployment.conformance.symptoms import until_open
from sidecar.deployment.conformance.view import PATIENCE_S, State, View
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import CERT_FILE, Finished, Fleet
from sidecar.deployment.local_fleet.processes import HOST, paused
from sidecar.deployment.local_fleet.transport import Transport

DOMAIN = "conformance"
TIMING = Timing(ttl=1500, skew=100, interval=200, publish=100, poll=50, timeout=150)
# How long a change may take to spread. Each takes one or two steps if no peer times out.
SPREAD_BEATS = 4
SPREAD_ROUNDS = 20  # rounds go on while the sidecar stores its state
PARENT_KEY = "parent.key"  # the same in every run: only this deployment uses it


class Deployment(Fleet):
    """The fleet, and how checks operate it.

    Args:
        folder: An existing folder for this run.
        limit_s: How long a check waits for anything.
        transport: Between the checks and the sidecars, and between these and the upstream.

    Attributes:
        here: The first sidecar.
        there: The second sidecar.
        console: The web console. It runs only after a check has started it.
    """

    def __init__(
        self, folder: Path, limit_s: float = PATIENCE_S, transport: Transport = Transport.HTTP1
    ) -> None:
        super().__init__(folder, DOMAIN, TIMING, transport=transport)
        self.limit_s = limit_s
        self.here = self._add_gate("here")
        self.there = self._add_gate("there")
        self.console = self.add_console()

    @property
    def gates(self) -> tuple[Gate, Gate]:
        """Both sidecars."""
        return self.here, self.there

    @property
    def view(self) -> View:
        """The first sidecar as a client and an operator see it."""
        return self.here.view

    @cached_property
    def rogue(self) -> RogueAuthority:
        """An authority that signs what no command would."""
        return RogueAuthority(self.folder / "trust" / "keys", self.peers)

    def prepare(
        self, *trust_options: str, keys: Sequence[str] = ("beat", "log", "witness")
    ) -> None:
        """Create the keys and write all files."""
        (self.folder / PARENT_KEY).write_text("5e" * parent_decision.KEY_BYTES + "\n")
        for gate in self.gates:
            gate.weights.write_bytes(WEIGHTS)
        super().prepare("--witness-keys", "1", "--beat-keys", "3", *trust_options, keys=keys)

    async def launch(self) -> None:
        """Start everything, issue the first epoch, and wait until both sidecars listen."""
        await asyncio.to_thread(self.start)
        for gate in self.gates:
            gate.launch()
        await asyncio.to_thread(self.wait_for_beat)
        for gate in self.gates:
            await gate.wait_until_listening()

    @contextlib.asynccontextmanager
    async def connected(self) -> AsyncIterator[None]:
        """Let checks send requests during the block."""
        async with self.here.view.connected(), self.there.view.connected():
            yield

    async def wait_until_open(self) -> None:
        """Wait until both sidecars permit requests and all validations hold."""
        for gate in self.gates:
            await until_open(gate.view)

    async def wait_until_served(self, epoch: Epoch) -> None:
        """Wait until both sidecars permit requests under an epoch."""
        await self.wait_until_adopted(epoch)
        await self.wait_until_open()

    async def wait_until_adopted(self, epoch: Epoch) -> None:
        """Wait until both sidecars have got a lease under an epoch."""

        async def look(view: View) -> None:
            shown = (await view.state())["epoch"]
            seq = None if shown is None else shown["seq"]
            expect(seq == epoch.seq, f"serves epoch {seq}, not {epoch.seq}")

        for gate in self.gates:
            await settle(lambda view=gate.view: look(view), self.limit_s)  # type: ignore[misc]

    async def wait_until_spread(
        self, is_named: Callable[[BeatBody], bool], is_shown: Callable[[State], bool]
    ) -> str:
        """Expect that authority and sidecars promptly adopt a change that was just published.

        Returns:
            A description of how long it took.
        """

        def newest() -> BeatBody:
            beat = self.newest_beat()
            if beat is None:
                raise BrokenError("no peer has a beat")
            return beat

        async def count_rounds(view: View) -> int:
            async def is_done() -> bool:
                return is_shown(await view.state())

            return await count_until(is_done, lambda: view.rounds("agreed"), self.limit_s)

        beats = await count_until(
            lambda: asyncio.to_thread(lambda: is_named(newest())),
            lambda: asyncio.to_thread(lambda: newest().seq),
            self.limit_s,
        )
        expect(beats <= SPREAD_BEATS, f"the authority is {beats} beats late, limit {SPREAD_BEATS}")
        rounds = sum([await count_rounds(gate.view) for gate in self.gates])
        expect(rounds <= SPREAD_ROUNDS, f"a sidecar is {rounds} rounds late, limit {SPREAD_ROUNDS}")
        return f"adopted after {beats} further beats and {rounds} further rounds"

    async def restore(self) -> None:
        """Start the sidecars that a broken check has left down."""
        for gate in self.gates:
            if not gate.is_up:
                gate.sidecar.configure()
                await gate.start()

    async def attempt(self, *arguments: str) -> Finished:
        """Run an `epochgate` command in the folder; it may fail."""
        return await asyncio.to_thread(self.run, *arguments)

    async def succeed(self, *arguments: str) -> str:
        """Run an `epochgate` command that has to succeed, and return its output."""
        done = await self.attempt(*arguments)
        expect(
            done.status == 0, f"epochgate {arguments[0]}: exit {done.status}: {done.err.strip()}"
        )
        return done.out

    @contextlib.asynccontextmanager
    async def replaced_authority(self) -> AsyncIterator[RogueAuthority]:
        """Pause the authority, and let the rogue authority publish beats instead."""
        with paused(self.authority):
            async with self.rogue.publishing() as rogue:
                yield rogue

    def received_ids(self) -> list[str]:
        """Return the decision ID of each request that reached the upstream."""
        return self.received.read_text().split()

    def _add_gate(self, name: str) -> Gate:
        copy = {"name": "copy", "kind": "redis", "url": f"redis://{HOST}:{self.peers[-1].port}"}
        sidecar = self.add_sidecar(
            name,
            {
                "region": name,
                "audit": {
                    "checkpointPeriod": "200ms",
                    "sinks": [copy],
                    "witnesses": [{"url": self.public_url}],
                },
                "parent": {"keyFile": PARENT_KEY},
                "integrity": {
                    "period": "1s",
                    "files": [{"name": "weights", "path": f"{name}.weights"}],
                },
                "drain": {"timeout": "500ms"},
            },
        )
        gate = Gate(sidecar, self.limit_s)
        gate.view.transport, gate.view.trusted = self.transport, self.folder / CERT_FILE
        return gate
