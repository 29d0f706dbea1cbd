"""A fleet for one drill, in a folder with the names that `epochgate init` uses.

.epochgate/          the context, so that commands need no paths
trust.json, keys/    from `epochgate trust init`, such as keys/beat-1.key
authority.yaml       authority-1; then authority-2.yaml
sidecar.yaml         the first sidecar; then sidecar-NAME.yaml
policy.yaml, routes.yaml, state/NAME/, NAME.log
"""

import sys
import tempfile
import threading
from contextlib import ExitStack
from typing import NamedTuple

from sidecar.cli.context import folder as context
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.fleet import COMMAND_S, MODELS, POLICY
from sidecar.deployment.local_fleet.processes import HOST, Process
from sidecar.deployment.scaffold import accounts, specs
from tests.campaigns.walkthroughs.terminal import free_port_range
from tests.system.drills.harness.members import Member, Peer, Starter

DOMAIN = "prod"
PORTS = 25  # for one fleet

_first_ports = set()
_first_ports_lock = threading.Lock()


class Finished(NamedTuple):
    """Exit status and output of a command."""

    status: int
    out: str
    err: str

    @property
    def text(self):
        """All that the person reads."""
        return self.err + self.out


def _reserve_ports():
    # A port is free while its process is down, so drills that run together must not share a range.
    with _first_ports_lock:
        while (first := free_port_range(PORTS)) in _first_ports:
            pass
        _first_ports.add(first)
    return iter(range(first, first + PORTS))


class Fleet:
    """Three peers, an upstream, authorities and sidecars, all with the default time limits.

    Attributes:
        cleanup: An `ExitStack` that is closed after all processes have ended.
        transcript: File with all commands and their output.
    """

    def __init__(self, folder, forks):
        self.folder, self.starter = folder, Starter(forks, folder)
        self.cleanup = ExitStack()
        self.transcript = folder / "transcript.txt"
        self._ports = _reserve_ports()
        self.peers = [Peer(number, next(self._ports), folder) for number in (1, 2, 3)]
        self.authorities, self.sidecars = [], []
        self.upstream_address = self.free_address()
        self._received = folder / "upstream-seen.txt"
        options = ["--port", self.upstream_address.rpartition(":")[2], "--seen", self._received]
        command = [sys.executable, "-m", "sidecar.deployment.local_fleet.upstream", *options]
        self.upstream = Process("upstream", command, folder / "upstream.log")

    @property
    def authority(self):
        """The first authority, which the context names."""
        return self.authorities[0]

    @property
    def sidecar(self):
        """The first sidecar, which the context names."""
        return self.sidecars[0]

    @property
    def processes(self):
        return [*self.peers, self.upstream, *self.authorities, *self.sidecars]

    def free_address(self):
        """Return HOST:PORT for a server of this drill."""
        return f"{HOST}:{next(self._ports)}"

    def prepare(self, *, authorities=1, services=("chat",), trust=()):
        """Write keys, configurations and the context, and start nothing.

        Args:
            authorities: Number of authorities.
            services: The service of each sidecar; a service can be named several times.
            trust: Further options of `epochgate trust init`.
        """
        self.command("trust", "init", "--domain", DOMAIN, "--out", ".", *trust)
        for _ in range(authorities):
            self.add_authority()
        for service in services:
            self.add_sidecar(service)
        settings = context.Settings("../authority.yaml", "../sidecar.yaml", "../keys")
        context.create(self.folder / context.NAME, settings)
        (self.folder / "policy.yaml").write_text(POLICY + MODELS)
        configuration.write(self.folder / "routes.yaml", "RouteTable", DOMAIN, {
            "upstreams": {"model": self.upstream_address},
            "routes": [{"name": "model", "paths": ["/v1/**"], "upstream": "model"}],
            "exempt": [{"target": "/health", "upstream": "model"}],
        })  # fmt: skip

    def add_authority(self, changes=None, *, keys=None):
        """Configure the next authority, and do not start it.

        Args:
            changes: Nested values for its configuration.
            keys: Number of its beat key and log key; by default its own number.
        """
        number = len(self.authorities) + 1
        spec = specs.authority(number, self._peer_entries(), next(self._ports), next(self._ports))
        spec["keys"] = {role: f"keys/{role}-{keys or number}.key" for role in ("beat", "log")}
        return self._add("authority", f"authority-{number}", spec, changes, self.authorities)

    def add_sidecar(self, service, changes=None):
        """Configure a sidecar of this service, and do not start it."""
        twins = sum(sidecar.spec["service"] == service for sidecar in self.sidecars)
        name = f"sidecar-{service}" + f"-{twins + 1}" * bool(twins)
        accounts.create_digest_key(self.folder)
        spec = specs.sidecar(
            service, "eu", self._peer_entries(), self.free_address(), next(self._ports)
        )
        spec |= {"state": {"dir": f"state/{name}"}, "drain": {"delay": "0s"}}
        return self._add("sidecar", name, spec, changes, self.sidecars)

    def _add(self, role, name, spec, changes, members):
        file = self.folder / f"{name if members else role}.yaml"
        spec = configuration.merge(spec, changes or {})
        members.append(Member(role, name, file, spec, self.starter))
        return members[-1]

    def _peer_entries(self):
        return [peer.entry for peer in self.peers]

    def launch(self, epoch=()):
        """Start what does not run yet, and issue the first epoch with these further options."""
        for process in (self.upstream, *self.peers):
            if process.has_ended:
                process.start()
        self.command("epoch", "issue", "--policy", "policy.yaml", "--routes", "routes.yaml", *epoch)
        for member in (*self.authorities, *self.sidecars):
            member.start()

    def run(self, *arguments):
        """Run `epochgate` with these arguments in the folder, and return how it finished."""
        words = [str(argument) for argument in arguments]
        with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
            child = self.starter.start(words, output, errors)
            try:
                status = child.wait(COMMAND_S)
            finally:
                child.kill()
                child.wait()
            for file in (output, errors):
                file.seek(0)
            finished = Finished(status, output.read().decode(), errors.read().decode())
        self.note(f"$ epochgate {' '.join(words)}\n{finished.text}[exit status {status}]")
        return finished

    def command(self, *arguments):
        """Run `epochgate` like `run`; the command has to succeed."""
        finished = self.run(*arguments)
        assert finished.status == 0, f"epochgate {arguments}: {finished.status}\n{finished.text}"
        return finished

    def note(self, text):
        """Add text to the transcript."""
        with self.transcript.open("a") as file:
            file.write(f"{text}\n\n")

    def forwarded(self):
        """Return the decision IDs of the requests that have reached the upstream."""
        return set(self._received.read_text().split()) if self._received.exists() else set()

    def close(self):
        with self.cleanup:
            for process in reversed(self.processes):
                process.end()
            for peer in self.peers:
                peer.client.close()
