"""Start the process behind the buttons of the demo page."""

import asyncio
import contextlib
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import BinaryIO

from sidecar.deployment.demo.controls.channel import Plan
from sidecar.deployment.demo.supervisor import Supervisor
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.fleet import Fleet
from sidecar.deployment.local_fleet.processes import Process
from sidecar.runtime.host import randomness
from sidecar.terminal import UNAVAILABLE, CliError

TOKEN_BYTES = 16


class _Controls(Process):
    """The process. Its standard input is the channel to the supervisor."""

    def __init__(self, fleet: Fleet, channel: socket.socket) -> None:
        command = [sys.executable, "-m", "sidecar.deployment.demo.controls"]
        super().__init__("controls", command, fleet.folder / "controls.log")
        self._channel = channel

    def _spawn(self, command: Sequence[str], output: BinaryIO) -> subprocess.Popen[bytes]:
        with self._channel as channel:
            return subprocess.Popen(  # noqa: S603 - our own command line
                command, stdin=channel.fileno(), stdout=output, stderr=output
            )


def make_plan(fleet: Fleet) -> Plan:
    """Choose the ports of controls and console, and a token.

    Raises:
        CliError: no peer has a beat.
    """
    port, console_port = processes.free_ports(2)
    beat = fleet.newest_beat()
    if beat is None:
        raise CliError(f"no peer has a beat; log: {fleet.authority.log}", UNAVAILABLE)
    return Plan(
        port=port,
        console_port=console_port,
        token=randomness.fresh_bytes(TOKEN_BYTES).hex(),
        folder=str(fleet.folder),
        domain=fleet.domain,
        ttl_ms=fleet.timing.ttl,
        peer_port=fleet.peers[-1].port,
        issuer=beat.issuer,
        gate_urls=tuple(sidecar.url for sidecar in fleet.sidecars),
        status_url=fleet.sidecars[0].status_url,
        journals=tuple(str(sidecar.state / "audit") for sidecar in fleet.sidecars),
        received=str(fleet.received),
    )


@contextlib.contextmanager
def running_controls(fleet: Fleet, plan: Plan) -> Iterator[Supervisor]:
    """Run the controls during the block, in which the caller polls the supervisor.

    Raises:
        CliError: the controls did not start.
    """
    ours, theirs = socket.socketpair()
    controls = _Controls(fleet, theirs)
    with ours, theirs, processes.ending(controls):
        supervisor = Supervisor(fleet, ours, controls)
        controls.start()
        supervisor.send(plan)
        controls.wait_for("its port", lambda: processes.listens(plan.port))
        yield supervisor


@contextlib.asynccontextmanager
async def attached_controls(fleet: Fleet) -> AsyncIterator[Plan]:
    """Run controls for any local fleet during the block. The caller undoes the faults."""
    with contextlib.ExitStack() as stack:
        plan = await asyncio.to_thread(make_plan, fleet)
        supervisor = await asyncio.to_thread(stack.enter_context, running_controls(fleet, plan))
        has_ended = False

        def serve() -> None:
            while not has_ended:
                supervisor.poll()

        serving = asyncio.get_running_loop().run_in_executor(None, serve)
        try:
            yield plan
        finally:
            has_ended = True
            await serving
