"""Start the processes of the gate, and end them in order, however the command ends."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, BinaryIO

from sidecar.cli.local_fleet.processes import Process
from sidecar.cli.output.console import UNAVAILABLE, CliError, print_text
from sidecar.config.roles.console import SOCKET_VARIABLE

# Reads process IDs until its input closes, which happens if the command is killed with SIGKILL.
_END_ORPHANS = 'while read -r id; do ids="$id $ids"; done; kill $ids'
_ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_CONSOLE_NICENESS = 5  # the gate and the service get CPU time before its search index does


class _Child(Process):
    """A process that gets no Ctrl-C from the terminal: the peers must end after the sidecar."""

    listener: socket.socket | None = None  # only the console gets one

    def _spawn(self, command: Sequence[str], output: BinaryIO) -> subprocess.Popen[bytes]:
        passed = {} if self.listener is None else {SOCKET_VARIABLE: str(self.listener.fileno())}
        return subprocess.Popen(  # noqa: S603 - our own command line
            command, stdout=output, stderr=output, stdin=subprocess.DEVNULL, start_new_session=True,
            env=os.environ | passed, pass_fds=[int(number) for number in passed.values()],
        )  # fmt: skip


class Children:
    """The processes of a gate.

    Args:
        logs: The folder for their output.
        ids: Gets the ID of each process.
    """

    def __init__(self, logs: Path, ids: IO[bytes]) -> None:
        self._logs, self._ids = logs, ids
        self.started: list[Process] = []
        self._console: Process | None = None

    def start(
        self, name: str, *command: str | Path, listener: socket.socket | None = None
    ) -> Process:
        """Start a process. The log of its previous run is kept as `NAME.previous.log`."""
        child = _Child(name, command, self._logs / f"{name}.log")
        child.listener = listener
        with contextlib.suppress(FileNotFoundError):
            child.log.replace(self._logs / f"{name}.previous.log")
        self.started.append(child)
        child.start()
        self._ids.write(b"%d\n" % child.pid)
        return child

    def start_role(self, role: str, config: Path, listener: socket.socket | None = None) -> Process:
        """Start a sidecar, an authority or a console."""
        # Without -P, a file such as yaml.py in the user's project would replace a library.
        command = (sys.executable, "-P", "-m", "sidecar", "run", role, "--config", config)
        return self.start(role, *command, listener=listener)

    def start_console(self, config: Path, listener: socket.socket) -> None:
        """Start the console on a socket that listens already."""
        self._console = self.start_role("console", config, listener)
        with contextlib.suppress(OSError):  # the command itself has a still lower priority
            os.setpriority(os.PRIO_PROCESS, self._console.pid, _CONSOLE_NICENESS)

    def check_running(self) -> None:
        """Check that no process has ended. The end of the console only causes a warning.

        Raises:
            CliError: one has ended.
        """
        for child in [child for child in self.started if child.has_ended]:
            errors = [line for line in child.lines() if line.startswith("error: ")]
            cause = "".join(f": {line.removeprefix('error: ')}" for line in errors[:1])
            problem = f"{child.name} has ended{cause}; log: {child.log}"
            if child is not self._console:
                raise CliError(f"up: {problem}", UNAVAILABLE)
            self.started.remove(child)
            print_text(f"warning: the gate continues, but its {problem}", err=True)


@contextlib.contextmanager
def supervised(logs: Path) -> Iterator[Children]:
    """End the children after the block. SIGTERM and SIGHUP interrupt the block as Ctrl-C does."""
    logs.mkdir(exist_ok=True)
    handlers = {number: signal.getsignal(number) for number in _ENDING_SIGNALS}
    if handlers[signal.SIGHUP] is signal.SIG_IGN:  # started with nohup
        del handlers[signal.SIGHUP]
    with subprocess.Popen(  # noqa: S603 - our own command line
        ["/bin/sh", "-c", _END_ORPHANS], bufsize=0, stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
    ) as guard:  # fmt: skip
        assert guard.stdin is not None
        children = Children(logs, guard.stdin)
        try:
            for number in handlers:
                signal.signal(number, signal.default_int_handler)
            yield children
        finally:
            for number in handlers:
                signal.signal(number, lambda *_: _kill(children))
            for child in reversed(children.started):
                child.end(signal.SIGTERM)
            guard.kill()
            for number, handler in handlers.items():
                signal.signal(number, handler)


def _kill(children: Children) -> None:
    for child in children.started:
        if not child.has_ended:
            child.send(signal.SIGKILL)
