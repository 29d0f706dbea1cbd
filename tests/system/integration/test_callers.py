"""Clients with certificates on a real sidecar, whose tenants are the verified callers."""

import asyncio
import json
import subprocess
import sys

import pytest

from sidecar.core.objects import halt
from sidecar.core.reason import Reason
from tests.gate.proxy.tls.secured import NAME, Files
from tests.support import builders, programs
from tests.system.integration.harness import LIMIT_S

PLANNER, CODER = "spiffe://example.org/agent/Planner", "coder.example.org"
TLS = {
    "certFile": "../server.pem", "clientCaFile": "../clients.crt",
    "requireClientCertificate": False,
}  # fmt: skip
HALTED = f"503 {Reason.HALT_SCOPED.code}"


class Curl:
    """A client that claims in its headers to be the other tenant."""

    def __init__(self, world, ca, version, name):
        self._world, self._version = world, version
        other = PLANNER if name == CODER else CODER
        self._options = [f"--http{version}", "--cacert", ca.ca_file, "--noproxy", "*", "-4sN"]
        for header in ("x-tenant", "x-epochgate-caller", "x_epochgate_caller"):
            self._options += ["-H", f"{header}: {other}"]
        if name:
            self._options += ["--cert", ca.issue(name)]

    async def start(self, *options):
        url = f"https://{NAME}:{self._world.sidecar.inbound}/v1/chat/completions"
        return await asyncio.create_subprocess_exec(
            programs.require("curl"), *self._options, *options, url, stdout=subprocess.PIPE
        )

    async def ask(self):
        """Return the status and the reason code."""
        written = "\n%{http_version} %{http_code} %header{x-epochgate-reason}"
        out, _ = await (await self.start("-X", "POST", "-w", written)).communicate()
        version, _, answer = out.decode().rpartition("\n")[2].strip().partition(" ")
        assert version == self._version
        return answer

    async def until(self, answer):
        async with asyncio.timeout(LIMIT_S):
            while await self.ask() != answer:
                await asyncio.sleep(0.02)

    async def stream(self):
        body = json.dumps({"stream": True, "max_tokens": 10**6})
        running = await self.start("--json", body)
        assert (await running.stdout.readline()).startswith(b"data: ")
        return running


async def start(world, folder, version):
    ca = Files(folder)
    (folder / "server.pem").write_bytes(ca.server.read_bytes())
    routes = builders.routes_bytes(world.service.port, attributes={"tenant": {"from": "caller"}})
    world.hand.put_epoch(routes=routes)
    world.hand.start()
    await world.sidecar.start()
    return [Curl(world, ca, version, name) for name in (PLANNER, CODER, "")]


def told_service(world):
    headers = world.service.requests[-1].headers
    return [value for name, value in headers.items() if name.lower().endswith("caller")]


@pytest.mark.parametrize("version", ["1.1", "2"])
@pytest.mark.sidecar(tls=TLS)
async def test_the_halt_of_a_tenant_stops_only_the_holder_of_its_certificate(
    world, tmp_path, version
):
    planner, coder, nobody = await start(world, tmp_path, version)
    await planner.until("200")
    assert told_service(world) == [PLANNER]
    assert (await nobody.ask(), told_service(world)) == ("200", [])
    cut, kept = await planner.stream(), await coder.stream()
    try:
        world.hand.put_order(world.hand.order(scope=halt.Scope(kind="tenant", value=PLANNER)))
        rest, _ = await asyncio.wait_for(cut.communicate(), LIMIT_S)
        assert b"[DONE]" not in rest
        assert [await one.ask() for one in (planner, nobody, coder)] == [HALTED, HALTED, "200"]
        assert told_service(world) == [CODER]
        assert kept.returncode is None
    finally:
        for running in (cut, kept):
            if running.returncode is None:
                running.kill()
                await running.communicate()
    world.sidecar.end()

    query = ["audit", "query", world.sidecar.journal, "--caller", PLANNER, "-o", "json"]
    found = await asyncio.to_thread(
        subprocess.check_output, [sys.executable, "-m", "sidecar", *query]
    )
    ends = [one.get("outcome") or one["decision"] for one in map(json.loads, found.splitlines())]
    assert ends[-3:] == ["permit", "abort", "deny"]


@pytest.mark.sidecar(tls=TLS, listen__mirror=True)
@pytest.mark.parametrize("version", ["1.1", "2"])
async def test_a_mirror_does_not_take_the_proxy_in_front_of_it_for_the_caller(
    world, tmp_path, version
):
    proxy, *_ = await start(world, tmp_path, version)
    await proxy.ask()
    world.sidecar.end()
    decisions = [one for one in world.sidecar.records() if one["type"] == "decision"]
    assert ["verified-caller" in one["annotations"] for one in decisions] == [False]
