"""A fleet whose processes are replaced one by one by those of another release, under load.

The first release makes configuration, keys, epochs and state folders; the release that takes over
has to read them. The peers begin with the accounts and settings of that release. The first sidecar
needs beats that cover its nonces, and the second one goes by the clock.
"""

import asyncio
import itertools
import json
import shutil
import signal
from collections import Counter

import aiohttp

from sidecar.core.reason import Reason
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.processes import free_ports
from sidecar.deployment.scaffold import accounts
from tests.cli.peers.deployment import ADMINISTRATOR, Server, first_accounts
from tests.support.role_process import RoleProcess, answer_to
from tests.support.valkey import HOST
from tests.system.integration.harness import Service

AUTHORITIES = ("authority-1", "authority-2")
SIDECARS = ("sidecar-1", "sidecar-2")
FRESHNESS = ("nonce", "clock")  # of these sidecars
TIMING = Timing()
FIRST_SETTINGS = {
    "maxmemory": "256mb", "maxmemory-policy": "noeviction", "maxmemory-clients": "0",
    "client-output-buffer-limit": "pubsub 1mb 256kb 10",
}  # fmt: skip
SPARE_ROUTES = 3  # routes without load, each of which can be halted once
# Kubernetes removes the endpoint of a pod that ends while the pod still serves (`drain.delay`).
REMOVED_S = 0.3
DELAY_MS = 1000
REQUESTS_PER_S = 50
POLICY = {
    "audit": {"receipts": True},
    "rules": [
        {"name": "chat", "action": "permit", "methods": ["POST"], "paths": ["/v1/chat/**"]},
        {"name": "no-trial", "action": "deny", "paths": ["/v1/models"],
         "headers": [{"name": "x-tier", "value": "trial"}]},
        {"name": "models", "action": "permit", "methods": ["GET"], "paths": ["/v1/models"]},
    ],
}  # fmt: skip


class Peer(Server):
    """A Valkey server, or another program that takes the same settings."""

    program = None

    def _spawn(self, port):
        if self.program is None:
            return super()._spawn(port)
        return self._run(self.program, {"port": str(port)})


class Member:
    """One process of the fleet.

    Args:
        name: Name of its configuration, its state folder and its log.
        folder: Folder of the fleet.
        status: Port of its probes.
        inbound: Port for clients; 0 for an authority.
    """

    def __init__(self, name, folder, status, inbound=0):
        self.name, self.folder, self.status, self.inbound = name, folder, status, inbound
        self.release = None
        self.process = None

    def start(self, release):
        """Start the process from a release, with the configuration and state that it always has."""
        role = "sidecar" if self.inbound else "authority"
        command = release.command("run", role, "--config", f"{self.name}.yaml")
        log = self.folder / f"{self.name}.log"
        self.process = RoleProcess(self.name, command, log, release.environment)
        self.process.start()
        self.release = release

    async def wait_ready(self, session):
        """Wait until `/readyz` responds with 200."""
        await self.process.until(lambda: self._is_ready(session), "it is ready")

    async def _is_ready(self, session):
        try:
            async with session.get(f"http://{HOST}:{self.status}/readyz") as answer:
                return answer.status == 200
        except aiohttp.ClientError:
            return False

    async def wait_for_renewal(self, session):
        """Wait until a sidecar has had leases from two more beats.

        The first of them may have been on the peers already.
        """
        beats = set()

        async def has_renewed():
            if lease := (await self.process.state(session))["lease"]:
                beats.add(json.dumps(lease["beat"]))
            return len(beats) > 2

        await self.process.until(has_renewed, "it renews its lease")

    async def wait_for_denial(self, session, path, reason):
        """Wait until a sidecar denies requests for a path with this reason."""

        async def denies():
            return reason.code in await answer_to(session, f"http://{HOST}:{self.inbound}{path}")

        await self.process.until(denies, f"it denies with {reason.code}")

    async def end(self, number=signal.SIGTERM):
        """End the process with a signal, and return its exit status."""
        return self.process and await asyncio.to_thread(self.process.end, number)


class Load:
    """Sends steady requests to the endpoints of the service, and counts the results."""

    def __init__(self, session):
        self._session = session
        self._task = None
        self.endpoints = []
        self.answers = Counter()

    def start(self):
        self._task = asyncio.get_running_loop().create_task(self._run())

    async def stop(self):
        """Stop sending, and wait for the last responses."""
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _run(self):
        turns = itertools.count()
        running = set()
        try:
            while True:
                if self.endpoints:
                    port = self.endpoints[next(turns) % len(self.endpoints)]
                    task = asyncio.get_running_loop().create_task(self._ask(port))
                    running.add(task)
                    task.add_done_callback(running.discard)
                await asyncio.sleep(1 / REQUESTS_PER_S)
        finally:
            await asyncio.gather(*running)

    async def _ask(self, port):
        url = f"http://{HOST}:{port}/v1/chat/completions"
        answer = await answer_to(self._session, url)
        self.answers[answer] += 1


class RollingFleet:
    """Three peers, two authorities, two sidecars and an upstream.

    The first peer is Redis if that is installed, and the others are Valkey.

    Args:
        folder: An empty folder for all files.
        first: The release that sets everything up and starts all processes.
        more_rights: Rules to add to the account `writer` of that release.
    """

    def __init__(self, folder, first, more_rights=""):
        self.folder, self.first = folder, first
        file = folder / accounts.ACL_FILE
        file.parent.mkdir()
        users = first_accounts(folder, "rolling", "", more_rights)
        file.write_text("\n".join(("user default reset", ADMINISTRATOR, *users)) + "\n")
        options = {**FIRST_SETTINGS, "aclfile": str(file)}
        self.peers = [Peer(folder / f"peer-{number}", options) for number in (1, 2, 3)]
        self.peers[0].program = shutil.which("redis-server")
        ports = free_ports(6)
        self.authorities = [
            Member(name, folder, port) for name, port in zip(AUTHORITIES, ports, strict=False)
        ]
        self.sidecars = [
            Member(name, folder, status, inbound)
            for name, status, inbound in zip(SIDECARS, ports[2:4], ports[4:], strict=True)
        ]
        self.service = Service()
        self._digests = []
        self._spare = [f"spare-{number}" for number in range(SPARE_ROUTES)]

    @property
    def members(self):
        return [*self.authorities, *self.sidecars]

    async def start(self):
        """Set up and start everything; the load starts when both sidecars are ready."""
        self.session = aiohttp.ClientSession()
        self.load = Load(self.session)
        await self.service.start()
        for peer in self.peers:
            await asyncio.to_thread(peer.start)
        await self.run(
            self.first, "trust", "init", "--domain", "rolling", "--out", "trust", "--peers", 3,
            "--read-quorum", 2, "--write-quorum", 2, *TIMING.trust_options,
        )  # fmt: skip
        self._write_files()
        await self.permit(self.first, *(sidecar.name for sidecar in self.sidecars))
        for member in self.members:
            member.start(self.first)
        for member in self.members:
            await member.wait_ready(self.session)
        self.load.endpoints = [sidecar.inbound for sidecar in self.sidecars]
        self.load.start()

    async def close(self):
        """End all processes."""
        await self.load.stop()
        for member in self.members:
            await member.end(signal.SIGKILL)
        for peer in self.peers:
            peer.stop()
        await self.session.close()
        await self.service.close()

    async def run(self, release, *arguments):
        """Run a command of a release in the folder of the fleet, and return its output."""
        return await asyncio.to_thread(release.run, *arguments, cwd=self.folder)

    async def issue(self, release, *options):
        """Sign the next epoch with the command line of a release."""
        keys = ("--key", "trust/keys/epoch-1.key", "--key", "trust/keys/epoch-2.key")
        return await self.run(
            release, "epoch", "issue", "--config", "authority-1.yaml", *options, *keys
        )

    async def permit(self, release, *names):
        """Sign an epoch that permits these configurations of sidecars, and all earlier ones."""
        self._digests += await asyncio.gather(*map(self._measure, names))
        demands = [f"--config-sha256={digest}" for digest in self._digests]
        await self.issue(release, "--policy", "policy.yaml", "--routes", "routes.yaml", *demands)

    async def replace(self, member, release):
        """Replace a process by that of another release, as a rolling update does."""
        is_endpoint = member.inbound in self.load.endpoints
        if is_endpoint:
            member.process.send(signal.SIGTERM)
            await asyncio.sleep(REMOVED_S)  # this is how long the cluster takes to notice
            self.load.endpoints.remove(member.inbound)
        assert await member.end() == 0, member.process.lines()[-10:]
        member.start(release)
        await member.wait_ready(self.session)
        if is_endpoint:
            self.load.endpoints.append(member.inbound)

    async def expect_control(self, release, sidecars=()):
        """Check that all or some sidecars obey a halt that a release signs, and renew leases."""
        route, sidecars = self._spare.pop(), sidecars or self.sidecars
        await self.run(
            release, "halt", "--config", "authority-1.yaml", "--key", "trust/keys/halt-1.key",
            "--scope", f"route:{route}", "--reason", "a test",
        )  # fmt: skip
        for sidecar in sidecars:
            await sidecar.wait_for_denial(self.session, f"/{route}", Reason.HALT_SCOPED)
        await asyncio.gather(*(sidecar.wait_for_renewal(self.session) for sidecar in sidecars))

    async def _measure(self, name):
        """Return the digest of a configuration, as the first release measures it."""
        output = await self.run(self.first, "measure", "--config", f"{name}.yaml", "-o", "json")
        return json.loads(output)["config_sha256"]

    def _login(self, account):
        """Return the keys with which `reader` or `writer` logs in to a peer."""
        return {"username": account, "passwordFile": accounts.password_file(account)}

    def _write_files(self):
        peers = [
            {"id": f"p{number}", "url": f"redis://{HOST}:{peer.port}/0"}
            for number, peer in enumerate(self.peers, start=1)
        ]
        for number, authority in enumerate(self.authorities, start=1):
            self._write(authority.name, "AuthorityConfig", configuration.authority_spec(
                authority.name, [peer | self._login("writer") for peer in peers], TIMING, {
                    "keys": {"beat": f"trust/keys/beat-{number}.key"},
                    "listen": {"status": f"{HOST}:{authority.status}"},
                },
            ))  # fmt: skip
        for sidecar, freshness in zip(self.sidecars, FRESHNESS, strict=True):
            listen = {port: f"{HOST}:{getattr(sidecar, port)}" for port in ("inbound", "status")}
            self._write(sidecar.name, "SidecarConfig", configuration.sidecar_spec(
                sidecar.name, [peer | self._login("reader") for peer in peers], TIMING,
                {"service": "chat", "listen": listen, "drain": {"delay": f"{DELAY_MS}ms"},
                 "sync": {"freshness": freshness}},
            ))  # fmt: skip
        for member in self.members:
            (self.folder / member.name).mkdir(mode=0o700)
        self._write("policy", "GatePolicy", POLICY)
        self._write("routes", "RouteTable", {
            "upstreams": {"model": f"{HOST}:{self.service.port}"},
            "routes": [
                {"name": "model", "paths": ["/v1/**"], "upstream": "model"},
                *({"name": one, "paths": [f"/{one}"], "upstream": "model"} for one in self._spare),
            ],
            "exempt": [{"target": "/health", "upstream": "model"}],
        })  # fmt: skip

    def _write(self, name, kind, spec):
        configuration.write(self.folder / f"{name}.yaml", kind, "rolling", spec)
