"""What the user chose for a new deployment, and the names and ports that follow from it."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.scaffold import accounts, keys, specs
from sidecar.deployment.scaffold.models.model_list import ModelList
from sidecar.deployment.scaffold.specs import HOST, INBOUND
from sidecar.runtime.config.field import WHEN_FULL
from sidecar.runtime.config.roles.console import DEFAULT_ADDRESS
from sidecar.runtime.config.sections import Address

PEER_PORTS = (17021, 17022, 17023)


@dataclass(frozen=True, slots=True)
class Role:
    """An authority, a sidecar or the console of the deployment.

    Attributes:
        kind: `authority`, `sidecar` or `console`.
        name: Its name among processes, units and containers.
        file: Its configuration file.
        spec: The content of this file.
        secrets: The files and folders with the keys and the password that it needs.
    """

    kind: str
    name: str
    file: str
    spec: dict[str, Any]
    secrets: tuple[str, ...]

    def manifest(self, domain: str, spec: dict[str, Any]) -> str:
        """Return the text of its configuration file with this content."""
        comment = "# `epochgate config show FILE` also lists the keys that have their defaults.\n"
        return comment + configuration.manifest(f"{self.kind.title()}Config", domain, spec)


@dataclass(frozen=True, slots=True)
class Plan:
    """The choices for a deployment.

    Attributes:
        folder: Where its files are written.
        domain: Name of the fleet.
        region: Name of the region of its sidecars.
        services: Names of its services.
        upstream: Where each service listens, on its own machine or in its own pod.
        policy: Name of the ready-made policy.
        peers: URLs of the user's own peers; empty if the deployment brings three.
        listen: The address for clients.
        image: The container image of Epochgate.
        namespaces: The Kubernetes namespaces whose pods the Helm chart gives a gate.
        when_full: The value of `audit.whenFull`.
        models: The models of the service, or why they are not listed; None if no list is needed.
        needs_models: Whether names of models count only if the route table lists the models.
    """

    folder: Path
    domain: str
    region: str
    services: tuple[str, ...]
    upstream: Address
    policy: str
    peers: tuple[str, ...]
    listen: Address
    image: str
    namespaces: tuple[str, ...] = ()
    when_full: str = WHEN_FULL[0]
    models: ModelList | None = None
    needs_models: bool = False

    @property
    def audit_choices(self) -> dict[str, str]:
        """The keys of `audit` for which the user did not choose the default."""
        return {} if self.when_full == WHEN_FULL[0] else {"whenFull": self.when_full}

    def port(self, usual: int) -> int:
        """Return a port that has its usual distance from the port for clients."""
        return usual + self.listen.port - INBOUND.port

    @property
    def ports(self) -> list[int]:
        """The port for clients, and the range that contains all other ports."""
        others = range(specs.SIDECAR_STATUS, PEER_PORTS[-1] + 1)
        return [self.listen.port, *map(self.port, others)]

    @property
    def new_peer_ports(self) -> tuple[int, ...]:
        """The loopback ports of the peers that the deployment brings."""
        return () if self.peers else tuple(map(self.port, PEER_PORTS))

    @property
    def peer_urls(self) -> tuple[str, ...]:
        """The URLs at which this machine reaches the peers."""
        return self.peers or tuple(f"redis://{HOST}:{port}" for port in self.new_peer_ports)

    @property
    def authorities(self) -> list[Role]:
        """Two authorities, whose ports differ so that they can share a machine."""
        peers = specs.peer_entries(self.peer_urls, self.domain, accounts.WRITER)
        roles: list[Role] = []
        for number in keys.AUTHORITIES:
            name, ports = f"authority-{number}", specs.AUTHORITY_PORTS[number]
            roles.append(
                Role(
                    "authority",
                    name,
                    f"{name}.yaml" if roles else "authority.yaml",
                    specs.authority(number, peers, *map(self.port, ports)),
                    (f"{keys.FOLDER}/{name}", accounts.password_file(accounts.WRITER)),
                )
            )
        return roles

    @property
    def sidecars(self) -> list[Role]:
        """One sidecar for each service."""
        status = self.port(specs.SIDECAR_STATUS)
        roles: list[Role] = []
        for name in self.services:
            peers = specs.service_peer_entries(self.peer_urls, self.domain, name)
            spec = specs.sidecar(name, self.region, peers, self.listen, status)
            spec["audit"] |= self.audit_choices
            roles.append(
                Role(
                    "sidecar",
                    f"sidecar-{name}",
                    f"sidecar-{name}.yaml" if roles else "sidecar.yaml",
                    spec,
                    (accounts.service_password_file(name), accounts.DIGEST_KEY_FILE),
                )
            )
        return roles

    def console(self, *, has_logs: bool) -> Role:
        """Return a console; `has_logs` if the sidecars keep their state in the folder."""
        peers = specs.peer_entries(self.peer_urls, self.domain, accounts.VIEWER)
        urls = [f"http://{role.spec['listen']['public']}" for role in self.authorities]
        logs = [f"{role.spec['state']['dir']}/audit" for role in self.sidecars]
        address = Address(HOST, self.port(DEFAULT_ADDRESS.port))
        states = [role.spec["state"]["dir"] for role in self.authorities if has_logs]
        spec = specs.console(peers, urls, logs if has_logs else [], address, states)
        secrets = (accounts.password_file(accounts.VIEWER),)
        return Role("console", "console", "console.yaml", spec, secrets)

    @property
    def first_machine(self) -> list[Role]:
        """What the printed commands start: both authorities, and the first sidecar."""
        return [*self.authorities, self.sidecars[0]]

    @property
    def state_folders(self) -> list[str]:
        """The state folders of all processes, if they are in the folder of the deployment."""
        peers = [f"state/peer-{number + 1}" for number in range(len(self.new_peer_ports))]
        return [*peers, *(f"state/{role.name}" for role in (*self.authorities, *self.sidecars))]


@dataclass(frozen=True, slots=True)
class Platform:
    """What a way of running the deployment adds to it.

    Attributes:
        files: Path -> text. These files replace common ones of the same name.
        described: Path -> one line about it, for the list of files.
        start: The lines of shell that start all processes.
        connect: The lines that make the gate reachable from this machine, once it is open.
        stop: The command that stops the processes.
        folders: Empty folders that the commands need.
        requirements: What the user has to do before the commands.
        steps: What the user has to do before production.
        runs_here: Whether the first sidecar runs on this machine.
        is_injected: Whether the Helm chart configures the sidecars and their log store. The lines
            of `start` then sign the first epoch too.
    """

    start: list[str]
    stop: str
    files: dict[str, str] = field(default_factory=dict)
    described: dict[str, str] = field(default_factory=dict)
    connect: list[str] = field(default_factory=list)
    folders: list[str] = field(default_factory=list)
    requirements: list[str] = field(default_factory=list)
    steps: list[str] = field(default_factory=list)
    runs_here: bool = True
    is_injected: bool = False
