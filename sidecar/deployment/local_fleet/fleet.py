"""Run a fleet on this machine, set up with the commands that a user would type.

The demo, the conformance checks and the benchmarks share it.
"""

import contextlib
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from sidecar.core import canonical, envelope
from sidecar.core.objects import beat
from sidecar.deployment.local_fleet import certificate, configuration, processes
from sidecar.deployment.local_fleet.configuration import Spec, Timing
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.deployment.local_fleet.peer_accounts import PeerAccounts
from sidecar.deployment.local_fleet.processes import HOST, Process, epochgate
from sidecar.deployment.local_fleet.sidecar import Sidecar
from sidecar.deployment.local_fleet.transport import Transport
from sidecar.deployment.local_fleet.web_console import WebConsole
from sidecar.deployment.scaffold import accounts
from sidecar.terminal import CliError

COMMAND_S = 60
CERT_FILE, KEY_FILE = "tls.crt", "tls.key"  # of sidecars and upstream alike
TLS = {
    "tls": {"certFile": CERT_FILE, "keyFile": KEY_FILE},
    "upstreamTls": {"serverName": HOST, "caFile": CERT_FILE},
}
EPOCH_KEYS = ("--key", "trust/keys/epoch-1.key", "--key", "trust/keys/epoch-2.key")
POLICY = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: demo}
spec:
  audit: {receipts: true, beats: true}
  rules:
    - {name: chat, action: permit, methods: [POST], paths: [/v1/chat/completions]}
"""
MODELS = "    - {name: models, action: permit, methods: [GET], paths: [/v1/models]}\n"


@dataclass(frozen=True, slots=True)
class Finished:
    """Exit status and output of a command."""

    status: int
    out: str
    err: str


class CommandError(CliError):
    """An `epochgate` command has ended with the exit status `status`."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status


class Fleet:
    """Three peers, an authority and an upstream in one folder; sidecars are added by name.

    Args:
        folder: An existing folder for this run.
        domain: Domain of the trust document.
        timing: Time limits of authority and sidecars.
        has_accounts: Whether the peers have the shipped accounts and settings. Each sidecar then
            logs in as its service, the authority as `writer` and a console as `viewer`.
        transport: How the sidecars reach the upstream. With TLS, their clients need it, too.

    Attributes:
        sidecars: What `add_sidecar` added.
        consoles: What `add_console` added.
        public_url: URL where the authority publishes its governance log.
        received: File to which the upstream appends the decision ID of each request.
    """

    def __init__(
        self,
        folder: Path,
        domain: str,
        timing: Timing,
        *,
        has_accounts: bool = False,
        transport: Transport = Transport.HTTP1,
    ) -> None:
        self.transport = transport
        self.folder, self.domain, self.timing = folder, domain, timing
        *ports, public = processes.free_ports(4)
        self.accounts = PeerAccounts(folder, domain) if has_accounts else None
        self.peers = [
            Peer(number, port, folder, self.accounts) for number, port in enumerate(ports, start=1)
        ]
        self.sidecars: list[Sidecar] = []
        self.consoles: list[WebConsole] = []
        self.public_url = f"http://{HOST}:{public}"
        self.received = folder / "upstream-seen.txt"
        self.upstream = Process(
            "upstream",
            [
                *epochgate()[:1],
                "-m",
                "sidecar.deployment.local_fleet.upstream",
                "--seen",
                self.received,
                *(["--http2"] if transport.is_http2 else []),
                *(
                    ["--tls", str(folder / CERT_FILE), str(folder / KEY_FILE)]
                    if transport.has_tls
                    else []
                ),
            ],
            folder / "upstream.log",
        )
        self.authority = Process(
            "authority",
            epochgate("run", "authority", "--config", folder / "authority.yaml"),
            folder / "authority.log",
        )

    @property
    def processes(self) -> Sequence[Process]:
        """All processes in start order."""
        return (*self.peers, self.upstream, self.authority, *self.sidecars, *self.consoles)

    def entries(self, account: str) -> list[Spec]:
        """Return the peers for a configuration that logs in with one of `accounts.ACCOUNTS`."""
        login = accounts.login(self.domain, account) if self.accounts else {}
        return [{**peer.entry, **login} for peer in self.peers]

    def sidecar_entries(self, service: str | None) -> list[Spec]:
        """Create the account of a service, or the shared one for None, and return the peers."""
        if self.accounts is None:
            return self.entries(accounts.READER)
        rule = self.accounts.add(service)
        for peer in self.peers:
            if processes.listens(peer.port):
                peer.set_account(rule)
        if service is None:
            return self.entries(accounts.READER)
        login = accounts.service_login(self.domain, service)
        return [{**peer.entry, **login} for peer in self.peers]

    def add_sidecar(
        self,
        name: str,
        changes: Spec | None = None,
        program: Sequence[str | Path] = (),
        *,
        is_shared: bool = False,
    ) -> Sidecar:
        """Add a sidecar. `prepare` writes its configuration; the caller starts it.

        Args:
            name: Name of its configuration file, its state folder and its log.
            changes: Values to add to its configuration, or to replace.
            program: Command line of the `epochgate` to run.
            is_shared: In a fleet with accounts, log in with the shared account `reader`.
        """
        service = (changes or {}).get("service", configuration.SERVICE)
        entries = self.sidecar_entries(None if is_shared else service)
        accounts.create_digest_key(self.folder)
        shared = {"audit": {"digestKeyFile": accounts.DIGEST_KEY_FILE}}
        changes = configuration.merge(
            shared | (TLS if self.transport.has_tls else {}), changes or {}
        )
        spec = configuration.sidecar_spec(name, entries, self.timing, changes)
        sidecar = Sidecar(name, self.folder, spec, program)
        self.sidecars.append(sidecar)
        return sidecar

    def add_console(self, changes: Spec | None = None, name: str = "console") -> WebConsole:
        """Add a console for the logs of the sidecars so far. The caller starts it after `prepare`.

        Args:
            changes: Values to add to its configuration, or to replace.
            name: Name of its configuration file, its state folder and its log.
        """
        entries = self.entries(accounts.VIEWER)
        logs = [f"{sidecar.name}/audit" for sidecar in self.sidecars]
        spec = configuration.console_spec(name, entries, [self.public_url], logs)
        console = WebConsole(name, self.folder, configuration.merge(spec, changes or {}))
        self.consoles.append(console)
        return console

    def prepare(self, *trust_options: str, keys: Sequence[str] = ("beat", "log")) -> None:
        """Create the keys, and write all configurations and two policies.

        Args:
            *trust_options: Further options of `trust init`.
            keys: Kinds of keys that the authority uses.
        """
        (self.folder / "authority").mkdir(mode=0o700)
        if self.transport.has_tls:
            certificate.write(self.folder / CERT_FILE, self.folder / KEY_FILE)
        changes: dict[str, Any] = {"keys": {kind: f"trust/keys/{kind}-1.key" for kind in keys}}
        if "log" in keys:
            changes["listen"] = {"public": self.public_url.removeprefix("http://")}
        entries = self.entries(accounts.WRITER)
        spec = configuration.authority_spec("authority", entries, self.timing, changes)
        self.write("authority", "AuthorityConfig", spec)
        for sidecar in self.sidecars:
            sidecar.prepare()
        (self.folder / "policy.yaml").write_text(POLICY + MODELS)
        (self.folder / "policy-2.yaml").write_text(POLICY)
        self.command(
            "trust",
            "init",
            "--domain",
            self.domain,
            "--out",
            "trust",
            "--peers",
            "3",
            "--read-quorum",
            "2",
            "--write-quorum",
            "2",
            *self.timing.trust_options,
            *trust_options,
        )

    def write(self, name: str, kind: str, spec: Spec) -> None:
        """Write a manifest to the file `name`.yaml."""
        configuration.write(self.folder / f"{name}.yaml", kind, self.domain, spec)

    def start(self) -> None:
        """Start peers, upstream and authority, and issue the first epoch."""
        for peer in self.peers:
            peer.start()
        self.upstream.start()
        self.upstream.wait_for("its port", lambda: bool(self.upstream.lines()))
        address = f"{HOST}:{self.upstream.lines()[0]}"
        upstream = {"address": address, "protocol": "http2"} if self.transport.is_http2 else address
        self.write(
            "routes",
            "RouteTable",
            {
                "upstreams": {"model": upstream},
                "routes": [{"name": "model", "paths": ["/v1/**"], "upstream": "model"}],
                "exempt": [{"target": "/health", "upstream": "model"}],
            },
        )
        self.command(*self.issue_command("policy.yaml", "--reason", "the first epoch"))
        self.authority.start()

    def wait_for_beat(self) -> None:
        """Wait until the authority has published a beat."""
        self.authority.wait_for("its beats", lambda: self.newest_beat() is not None)

    @staticmethod
    def issue_command(policy: str, *options: str, routes: str = "routes.yaml") -> tuple[str, ...]:
        """Return the command that signs and publishes the next epoch with two epoch keys."""
        return (
            "epoch",
            "issue",
            "--config",
            "authority.yaml",
            "--policy",
            policy,
            "--routes",
            routes,
            *options,
            *EPOCH_KEYS,
        )

    def run(self, *arguments: str) -> Finished:
        """Run an `epochgate` command in the folder, and append it to `commands.sh` there."""
        with (self.folder / "commands.sh").open("a") as commands:
            commands.write(f"epochgate {shlex.join(arguments)}\n")
        return run_command(self.folder, *arguments)

    def command(self, *arguments: str) -> str:
        """Run an `epochgate` command that has to succeed, and return its output.

        Raises:
            CommandError: the command failed; the message contains its output.
        """
        done = self.run(*arguments)
        if done.status:
            output = done.err.strip() or done.out.strip()
            raise CommandError(f"epochgate {arguments[0]}: {output}", done.status)
        return done.out

    def newest_beat(self) -> beat.BeatBody | None:
        """Return the newest beat on any peer, without checking its signature."""
        beats = [read_beat(raw) for peer in self.peers for raw in peer.beats(self.domain).values()]
        return max(beats, key=lambda body: body.issued_at, default=None)

    def close(self) -> None:
        """Close the connections to the peers."""
        for peer in self.peers:
            peer.client.close()


def read_beat(raw: bytes) -> beat.BeatBody:
    """Return what a beat says, without checking its signature."""
    payload = envelope.parse(raw, beat.MAX_BYTES).unverified_payload
    return canonical.load(payload, beat.BeatBody, beat.MAX_BYTES)


def run_command(folder: Path, *arguments: str) -> Finished:
    """Run an `epochgate` command in a folder."""
    done = subprocess.run(  # noqa: S603 - our own command line
        [str(part) for part in epochgate(*arguments)],
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
        timeout=COMMAND_S,
    )
    return Finished(done.returncode, done.stdout, done.stderr)


@contextlib.contextmanager
def running(fleet: Fleet) -> Iterator[None]:
    """End all processes of a fleet and close its connections when the block ends."""
    with contextlib.closing(fleet), processes.ending(*fleet.processes):
        yield
