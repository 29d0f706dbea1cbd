"""Watch the processes of the demo, and carry out the requests of its controls.

This runs in the command itself, which is the parent of all processes. So signals never go to a
process ID that has been reused, and a sidecar that a button has restarted also ends with Ctrl-C.
"""

import contextlib
import json
import select
import signal
import socket
import subprocess
from collections.abc import Sequence
from typing import assert_never

import msgspec

from sidecar import terminal
from sidecar.deployment.demo.controls.channel import Plan, Reply, Request
from sidecar.deployment.demo.fleet import clear, halt, policy_text
from sidecar.deployment.local_fleet.fleet import EPOCH_KEYS, Fleet
from sidecar.deployment.local_fleet.processes import Process, describe_end

WATCH_S = 0.2


class Supervisor:
    """Pauses, ends and starts the processes of a fleet, and runs the commands that sign.

    Args:
        fleet: A running fleet. The buttons act on its first sidecar.
        channel: The connection to the controls.
        controls: Their process.
    """

    def __init__(self, fleet: Fleet, channel: socket.socket, controls: Process) -> None:
        self._fleet, self._sidecar = fleet, fleet.sidecars[0]
        self._channels = [channel]  # empty when the controls have ended
        self._watched = {*fleet.processes, controls}
        self._unread = b""

    def send(self, message: Plan | Reply) -> None:
        """Send a message to the controls, unless they have ended."""
        with contextlib.suppress(ConnectionError):
            self._channels[0].sendall(msgspec.json.encode(message) + b"\n")

    def poll(self) -> None:
        """Wait a moment for requests, carry them out, and report each process that has ended.

        People end some processes to see what happens.

        Raises:
            CliError: the sidecar whose address was printed has ended, but not by a button.
        """
        # macOS has no call that waits for any child without reaping it.
        is_readable = select.select(self._channels, [], [], WATCH_S)[0]
        self._report_ended()
        if is_readable:
            self._read()

    def _report_ended(self) -> None:
        for process in [process for process in self._watched if process.has_ended]:
            self._watched.remove(process)
            ended = describe_end(process.name, process.end() or 0)
            if process is self._sidecar:
                raise terminal.CliError(f"{ended}, so the demo ends too; log: {process.log}")
            terminal.print_text(f"warning: {ended}; log: {process.log}", err=True)

    def _read(self) -> None:
        data = b""
        with contextlib.suppress(ConnectionError):
            data = self._channels[0].recv(4096)
        if not data:
            # Without the buttons, nobody could undo what they have done to the processes.
            self._channels.clear()
            self._resume(*self._fleet.peers, self._fleet.authority, self._sidecar)
        *lines, self._unread = (self._unread + data).split(b"\n")
        for line in lines:
            try:
                self.send(Reply(result=self._carry_out(msgspec.json.decode(line, type=Request))))
            except (terminal.CliError, subprocess.TimeoutExpired, OSError) as error:
                self.send(Reply(error=str(error).rpartition("error: ")[2].removeprefix("clear: ")))

    def _carry_out(self, request: Request) -> int:
        fleet = self._fleet
        match request.operation:
            case "silence" | "cut":
                _pause(fleet.peers[:2] if request.operation == "cut" else [fleet.authority])
            case "resume":
                self._resume(fleet.authority)
            case "reconnect":
                self._resume(*fleet.peers)
            case "kill":
                self._watched.discard(self._sidecar)
                self._sidecar.end()
            case "start":
                self._resume(self._sidecar)
                self._sidecar.wait_until_listening()
            case "issue":
                return self._issue_epoch(request)
            case "halt":
                halt(fleet, "a visitor of the demo pressed the button")
            case "clear":
                clear(fleet, request.halt_id, request.keys)
            case _:
                assert_never(request.operation)
        return 0

    def _resume(self, *processes: Process) -> None:
        for process in processes:
            if process.has_ended:
                process.start()
                self._watched.add(process)
            else:
                process.send(signal.SIGCONT)

    def _issue_epoch(self, request: Request) -> int:
        # Not policy.yaml, which the visitor may be editing.
        name = "policy-of-button.yaml"
        text = policy_text(lists_models=request.lists_models, has_parents=request.has_parents)
        (self._fleet.folder / name).write_text(text)
        output = self._fleet.command(
            "epoch",
            "issue",
            "--config",
            "authority.yaml",
            "--policy",
            name,
            "--keep",
            "--reason",
            request.reason,
            *EPOCH_KEYS,
            "-o",
            "json",
        )
        return int(json.loads(output)["epoch"])


def _pause(processes: Sequence[Process]) -> None:
    for process in processes:
        if not process.has_ended:
            process.send(signal.SIGSTOP)
