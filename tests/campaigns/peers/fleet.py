"""A small fleet with three peers, of which the third will fail.

It has one authority, one sidecar and steady requests, all with default settings. Several fleets
share the first two peers, because each has a domain of its own.
"""

import asyncio
import os
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import aiohttp

from sidecar.authority.signing import object_signer
from sidecar.authority.signing.object_signer import TrustPlan
from sidecar.core.objects.trust import Limits, Quorum
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.runtime.host import clock
from tests.support import builders
from tests.support.paths import ROOT
from tests.support.role_process import RoleProcess, answer_to

LAUNCHER = Path(__file__).with_name("launcher.py")
PAUSE_S = 0.02  # from one request to the next


class Fleet:
    """The processes of one domain.

    Args:
        folder: Folder for all files.
        name: Name of the domain.
        peers: The peers as configurations name them.
        port: Port of the upstream.
        ttl_ms: Life of a lease; the other settings are the defaults.
        source: Folder of the program's code.
        measures: Whether the turns of the event loops are measured.
    """

    def __init__(
        self,
        folder: Path,
        name: str,
        peers: Sequence[Mapping[str, str]],
        port: int,
        *,
        ttl_ms: int = 4000,
        source: Path = ROOT,
        measures: bool = False,
    ) -> None:
        self.folder, self.name, self.source = folder, name, source
        self.ttl_ms, self.measures = ttl_ms, measures
        self.answers: Counter[str] = Counter()
        self._peers, self._port = peers, port
        self._processes = {
            role: RoleProcess(
                role,
                self._command("run", role, "--config", f"{role}.yaml"),
                folder / f"{role}.log",
                self._environment(role),
            )
            for role in ("authority", "sidecar")
        }
        self._url = ""

    async def start(self) -> None:
        """Issue the first epoch, start both processes, and wait for the first permit."""
        self._write()
        await self._issue()
        for process in self._processes.values():
            process.start()
        sidecar = self._processes["sidecar"]
        self._url = f"http://{await sidecar.address('listening')}/v1/chat/completions"
        async with aiohttp.ClientSession() as session:

            async def permits():
                return await answer_to(session, self._url) == "200"

            await sidecar.until(permits, "it permits a request")

    async def ask(self, seconds: float) -> Counter[str]:
        """Send steady requests; return how often each status with its reason occurred."""
        answers: Counter[str] = Counter()
        end = time.monotonic() + seconds
        async with aiohttp.ClientSession() as session:
            while time.monotonic() < end:
                answers[await answer_to(session, self._url)] += 1
                await asyncio.sleep(PAUSE_S)
        return answers

    async def committed(self) -> int:
        """Return how many beats a write quorum has accepted."""
        return int((await self.state("authority"))["committed"])

    async def state(self, role: str = "sidecar") -> dict[str, Any]:
        """Return `/v1/state` of a process."""
        async with aiohttp.ClientSession() as session:
            return await self._processes[role].state(session)

    def forget_turns(self) -> None:
        """Start measuring turns anew."""
        for path in self.folder.glob("*.turns"):
            path.unlink()

    def longest_turn(self, role: str) -> float:
        """Return the CPU time of the longest event loop turn in ms; 0 if it is not measured."""
        path = self.folder / f"{role}.turns"
        return float(path.read_text()) if path.exists() else 0.0

    def stop(self) -> None:
        """End both processes."""
        for process in self._processes.values():
            process.end()

    def _write(self) -> None:
        keys = {role: builders.signers(role, count) for role, (count, _) in builders.ROLES.items()}
        for role, held in keys.items():
            for number, key in enumerate(held, start=1):
                key.save(self.folder / f"{role.value}-{number}.key")
        plan = TrustPlan(
            domain=self.name,
            thresholds={role: threshold for role, (_, threshold) in builders.ROLES.items()},
            quorum=Quorum(n=3, r=2, w=2),
            limits=Limits(ttl_max_ms=self.ttl_ms, skew_max_ms=500, drift_ppm=2000),
            expires_ms=builders.DAY_MS,
        )
        raw = object_signer.make_trust(plan, keys, clock.now().wall)
        (self.folder / "trust.json").write_bytes(raw)
        (self.folder / "policy.json").write_bytes(builders.POLICY)
        (self.folder / "routes.json").write_bytes(builders.routes_bytes(self._port))
        timing = Timing(ttl=self.ttl_ms)
        trust = {"file": "trust.json"}
        authority = configuration.authority_spec("authority", self._peers, timing, {
            "trust": trust, "keys": {"beat": "beat-1.key"},
        })  # fmt: skip
        sidecar = configuration.sidecar_spec(
            "sidecar", self._peers, timing, {"service": "chat", "trust": trust}
        )
        for name, kind, spec in (
            ("authority", "AuthorityConfig", authority), ("sidecar", "SidecarConfig", sidecar),
        ):  # fmt: skip
            (self.folder / name).mkdir(mode=0o700)
            configuration.write(self.folder / f"{name}.yaml", kind, name, spec)

    async def _issue(self) -> None:
        keys = [part for number in (1, 2) for part in ("--key", f"epoch-{number}.key")]
        files = ("--policy", "policy.json", "--routes", "routes.json")
        child = await asyncio.create_subprocess_exec(
            *self._command("epoch", "issue", "--config", "authority.yaml", *files, *keys),
            cwd=self.folder, env=self._environment("issue"),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        output, _ = await child.communicate()
        assert child.returncode == 0, output.decode()

    def _command(self, *words: str) -> list[str]:
        return [sys.executable, "-P", str(LAUNCHER), *words]

    def _environment(self, role: str) -> dict[str, str]:
        more = {"NAMES": str(self.folder / "names.json")}
        if self.measures:
            more["TURNS"] = str(self.folder / f"{role}.turns")
        return {**os.environ, "PYTHONPATH": str(self.source), **more}
