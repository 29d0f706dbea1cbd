"""Start `epochgate` as a fork of a process that has already imported it.

    python -m tests.system.integration.forks DESCRIPTOR MODULE...

Importing is nearly all that a start costs, and the tests start hundreds of processes. A fork runs
`main` of `sidecar/__main__.py` with the arguments, environment, folder and output of the caller,
and inherits no other descriptor. It ends as an interpreter does. Tests of the process itself (its
limits, its network, the code that it finds) need a new interpreter: mark them `fresh`.

The server forks twice, because only a parent learns the exit status of a process: the first fork
waits for the second one and reports its end.
"""

import gc
import json
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import closing, contextmanager
from importlib import import_module
from pathlib import Path

import pytest

SIDECAR = ("sidecar.__main__", "sidecar.gate.run")
REQUEST_BYTES = 65_536
DESCRIPTORS_MAX = 1024


class Forked:
    """A forked process, with the methods of `subprocess.Popen` that the tests need."""

    def __init__(self, channel):
        self._channel = channel
        self._status = None
        self.pid = int(channel.recv(16))

    def poll(self):
        """Return the exit status, or minus the signal that ended it; None while it runs."""
        return self._read_status(0)

    def wait(self, timeout=None):
        """Wait for the end and return the same."""
        status = self._read_status(timeout)
        if status is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout)
        return status

    def send_signal(self, number):
        """Send a signal, unless the process has ended."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self):
        """Kill the process."""
        self.send_signal(signal.SIGKILL)

    def _read_status(self, timeout):
        if self._status is None and select.select([self._channel], [], [], timeout)[0]:
            # Ctrl-C ends the fork that would report, together with the process.
            self._status = int(self._channel.recv(16) or -signal.SIGINT)
            self._channel.close()
        return self._status


class Forks:
    """The process that has imported the modules and forks.

    Args:
        modules: Names of the modules to import.
    """

    def __init__(self, modules=SIDECAR):
        self._channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            command = [sys.executable, "-m", "tests.system.integration.forks", str(theirs.fileno())]
            self._child = subprocess.Popen([*command, *modules], pass_fds=[theirs.fileno()])

    def start(self, arguments, output, errors=None, folder=None, variables=None):
        """Run `python -m sidecar` with these arguments.

        Args:
            arguments: The command line after `sidecar`.
            output: File for standard output.
            errors: File for standard error; by default the same.
            folder: Working directory; by default that of the caller.
            variables: Environment variables to add to those of the caller.
        """
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            environment = {**os.environ, **(variables or {})}
            request = json.dumps([arguments, environment, str(folder or Path.cwd())])
            files = [output.fileno(), (errors or output).fileno(), theirs.fileno()]
            socket.send_fds(self._channel, [request.encode()], files)
        return Forked(ours)

    def run(self, arguments, folder, limit_s):
        """Run a command to its end, and return its exit status, output and errors."""
        with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
            child = self.start([str(word) for word in arguments], output, errors, folder)
            try:
                status = child.wait(limit_s)
            finally:
                child.kill()
            for file in (output, errors):
                file.seek(0)
            return status, output.read().decode(), errors.read().decode()

    def close(self):
        """End the server; its forks go on."""
        self._channel.close()
        self._child.wait()


@contextmanager
def forked_fleets(*modules):
    """Let local fleets start their commands, authorities and sidecars as forks during the block.

    Args:
        modules: Names of further modules that the forks need.
    """
    from sidecar.cli.main import COMMANDS  # noqa: PLC0415
    from sidecar.deployment.local_fleet import fleet, processes  # noqa: PLC0415

    commands = [place.partition(":")[0] for place, _ in COMMANDS.values()]
    forks = Forks([*SIDECAR, "sidecar.authority.run", *commands, *modules])
    epochgate = [str(part) for part in processes.epochgate()]
    spawn = processes.spawn

    def spawn_fork(command, output):
        if command[: len(epochgate)] == epochgate:
            return forks.start(command[len(epochgate) :], output)
        return spawn(command, output)

    def run_fork(folder, *arguments):
        return fleet.Finished(*forks.run(arguments, folder, fleet.COMMAND_S))

    with closing(forks), pytest.MonkeyPatch.context() as patch:
        patch.setattr(processes, "spawn", spawn_fork)
        patch.setattr(fleet, "run_command", run_fork)
        yield


def _start(request, output, errors, channel):
    """Fork, report the process ID, wait, and report the end. Returns in the new process alone."""
    child = os.fork()
    if child:
        os.write(channel, b"%d" % child)
        os.write(channel, b"%d" % os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        os._exit(0)
    arguments, environment, folder = json.loads(request)
    sys.argv[1:] = arguments
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(folder)
    for standard, descriptor in enumerate((os.open(os.devnull, os.O_RDONLY), output, errors)):
        os.dup2(descriptor, standard)
    os.closerange(3, DESCRIPTORS_MAX)


def _serve(channel, modules):
    """Serve requests until the tests end. Returns in each requested process, and nowhere else."""
    for name in modules:
        import_module(name)
    gc.freeze()
    waiting = set()
    with socket.socket(fileno=channel) as requests:
        while True:
            request, files, _, _ = socket.recv_fds(requests, REQUEST_BYTES, 3)
            if not request:
                os._exit(0)
            waiting.add(os.fork())
            if 0 in waiting:
                requests.detach()
                return _start(request, *files)
            waiting = {pid for pid in waiting if not os.waitpid(pid, os.WNOHANG)[0]}
            for descriptor in files:
                os.close(descriptor)


if __name__ == "__main__":
    _serve(int(sys.argv[1]), sys.argv[2:])
    import_module("sidecar.__main__").main()
