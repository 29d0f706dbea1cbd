"""Start the processes of the gate, restart those that end, and end all of them in order."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import IO, BinaryIO

from sidecar.core.instant import BootNs, boot_after, ms_until
from sidecar.deployment.local_fleet.processes import Process, describe_end
from sidecar.runtime.config.roles.console import SOCKET_VARIABLE
from sidecar.runtime.host import clock
from sidecar.terminal import UNAVAILABLE, CliError, print_text

RESTARTS_MAX = 5  # in a row
FIRST_PAUSE_MS = 250  # doubles with each restart in a row
STABLE_MS = 30_000  # after a process has run for this long, its restarts are counted from 0 again

# Each line lists the running processes. The input closes if the command is killed with SIGKILL.
_END_ORPHANS = "while read -r line; do ids=$line; done; kill $ids"
_ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_CONSOLE = "console"
_CONSOLE_NICENESS = 5  # the gate and the service get CPU time before its search index does


class _Child(Process):
    """A process that gets no Ctrl-C from the terminal: the peers must end after the sidecar.

    Attributes:
        listener: A socket for the process. The command keeps it open, so that the port stays the
            same across restarts. Only the console gets one.
        restarts: The number of restarts since the process last ran for `STABLE_MS`.
        restart_at: Boot time of the next restart, or None if none is planned.
        stable_at: Boot time at which the process will have run for `STABLE_MS`.
    """

    def __init__(
        self, name: str, command: Sequence[str | Path], log: Path, listener: socket.socket | None
    ) -> None:
        super().__init__(name, command, log)
        self.listener = None if listener is None else listener.dup()
        self.restarts = 0
        self.restart_at: BootNs | None = None
        self.stable_at = clock.now().boot

    def start(self) -> None:
        """Start the process, for the first time or again."""
        self.restart_at, self.stable_at = None, boot_after(clock.now().boot, STABLE_MS)
        super().start()

    def _spawn(self, command: Sequence[str], output: BinaryIO) -> subprocess.Popen[bytes]:
        passed = {} if self.listener is None else {SOCKET_VARIABLE: str(self.listener.fileno())}
        process = subprocess.Popen(  # noqa: S603 - our own command line
            command,
            stdout=output,
            stderr=output,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            env=os.environ | passed,
            pass_fds=[int(number) for number in passed.values()],
        )
        if self.name == _CONSOLE:
            with contextlib.suppress(OSError):  # the command itself has a still lower priority
                os.setpriority(os.PRIO_PROCESS, process.pid, _CONSOLE_NICENESS)
        return process

    def collect_end(self) -> str:
        """Return how the process has ended, with the first error that it has printed."""
        ended = describe_end(self.name, self.end() or 0)
        with contextlib.suppress(OSError):  # the user has deleted the log
            for line in self.lines():
                if line.startswith("error: "):
                    return f"{ended}: {line.removeprefix('error: ')}"
        return ended

    def close(self) -> None:
        """Release the port that the command holds for the process."""
        if self.listener is not None:
            self.listener.close()


class Children:
    """The processes of a gate.

    Args:
        logs: The folder for their output.
        ids: Gets a line with the IDs of the running processes after each change.
    """

    def __init__(self, logs: Path, ids: IO[bytes]) -> None:
        self._logs, self._ids = logs, ids
        self.started: list[_Child] = []

    def start(
        self, name: str, *command: str | Path, listener: socket.socket | None = None
    ) -> Process:
        """Start a process. The log of its previous run is kept as `NAME.previous.log`."""
        child = _Child(name, command, self._logs / f"{name}.log", listener)
        with contextlib.suppress(FileNotFoundError):
            child.log.replace(self._logs / f"{name}.previous.log")
        self.started.append(child)
        try:
            child.start()
        except OSError:
            self._remove(child)
            raise
        self._send_ids()
        return child

    def start_role(self, role: str, config: Path, listener: socket.socket | None = None) -> Process:
        """Start a sidecar, an authority or a console."""
        # Without -P, a file such as yaml.py in the user's project would replace a library.
        command = (sys.executable, "-P", "-m", "sidecar", "run", role, "--config", config)
        return self.start(role, *command, listener=listener)

    def start_console(self, config: Path, listener: socket.socket) -> None:
        """Start the console on a socket that listens already."""
        self.start_role(_CONSOLE, config, listener)

    def check_running(self) -> None:
        """Check that no process has ended while the gate starts.

        Raises:
            CliError: one has ended.
        """
        for child in self.started:
            if child.has_ended:
                raise CliError(f"up: {child.collect_end()}; log: {child.log}", UNAVAILABLE)

    def restart_ended(self, can_continue: Callable[[Collection[str]], bool]) -> None:
        """Report each process that has ended, and start it again when its pause is over.

        Args:
            can_continue: Gets the names of the other processes if one keeps failing, and returns
                whether the gate works with these alone.

        Raises:
            CliError: a process keeps failing, and the gate does not work without it.
        """
        for child in [child for child in self.started if child.has_ended]:
            if child.restart_at is None:
                self._send_ids()
                self._plan_restart(child, child.collect_end(), can_continue)
            elif ms_until(child.restart_at, clock.now().boot) <= 0:
                try:
                    child.start()
                except OSError as error:
                    self._plan_restart(child, f"{child.name} cannot start: {error}", can_continue)
                else:
                    self._send_ids()
                    print_text(f"Started {child.name} again.", err=True)

    def _plan_restart(
        self, child: _Child, problem: str, can_continue: Callable[[Collection[str]], bool]
    ) -> None:
        now = clock.now().boot
        if ms_until(child.stable_at, now) <= 0:
            child.restarts = 0
        if child.restarts < RESTARTS_MAX:
            child.restart_at = boot_after(now, FIRST_PAUSE_MS << child.restarts)
            child.restarts += 1
            print_text(f"warning: {problem}; it will be started again; log: {child.log}", err=True)
            return
        self._remove(child)
        problem = f"{problem}; it was restarted {RESTARTS_MAX} times and keeps failing"
        advice = f"remove the cause and run `epochgate up` again; log: {child.log}"
        if not can_continue([other.name for other in self.started]):
            raise CliError(f"up: {problem}; {advice}", UNAVAILABLE)
        print_text(f"warning: {problem}, so the gate continues without it; {advice}", err=True)

    def _remove(self, child: _Child) -> None:
        self.started.remove(child)
        child.close()

    def _send_ids(self) -> None:
        # The ID of an ended process is left out, because another program can get it.
        running = [b"%d" % child.pid for child in reversed(self.started) if not child.has_ended]
        with contextlib.suppress(BrokenPipeError):  # the gate also works if the guard was killed
            self._ids.write(b" ".join(running) + b"\n")


@contextlib.contextmanager
def supervised(logs: Path) -> Iterator[Children]:
    """End the children after the block. SIGTERM and SIGHUP interrupt the block as Ctrl-C does."""
    logs.mkdir(exist_ok=True)
    handlers = {number: signal.getsignal(number) for number in _ENDING_SIGNALS}
    if handlers[signal.SIGHUP] is signal.SIG_IGN:  # started with nohup
        del handlers[signal.SIGHUP]
    with subprocess.Popen(  # noqa: S603 - our own command line
        ["/bin/sh", "-c", _END_ORPHANS],
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as guard:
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
                child.close()
            guard.kill()
            for number, handler in handlers.items():
                signal.signal(number, handler)


def _kill(children: Children) -> None:
    for child in children.started:
        if not child.has_ended:
            child.send(signal.SIGKILL)
