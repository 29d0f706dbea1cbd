"""Real sidecars with `listen.authz`: start, records, metrics, workers and shutdown."""

import asyncio
import os
import signal
import socket
import sys

import grpc
import pytest
import yaml

from sidecar.audit.read.query import Stats
from sidecar.core import canonical
from sidecar.core.log import record
from sidecar.deployment.local_fleet.fleet import run_command
from sidecar.gate import servers
from sidecar.runtime.process.start_error import StartError
from tests.campaigns.upgrade.releases import FIRST, released
from tests.gate.ext_authz.adapters import CHECK, Request, decode, read_reply
from tests.gate.proxy.world import Client
from tests.support.waiting import until
from tests.system.integration.harness import HOST

pytestmark = pytest.mark.campaign

ANY = f"{HOST}:0"
CHAT = Request(target=b"/v1/chat/completions")


def listen(world, **keys):
    path = world.sidecar.folder / "sidecar.yaml"
    document = yaml.safe_load(path.read_text())
    document["spec"]["listen"] = {"status": ANY, **keys}
    path.write_text(yaml.safe_dump(document))


class Proxy:
    """Asks a sidecar, and notes the permits as the service would."""

    def __init__(self, world):
        self.world = world
        self.addresses = {}

    async def start(self, listeners):
        async def listens():
            facts = [one for one in self.world.sidecar.facts() if one["event"] == "listening"]
            self.addresses = {one.get("listener"): one["address"] for one in facts}
            return len(facts) == listeners

        self.world.sidecar.spawn()
        await until(listens)
        [status] = [one for one in self.world.sidecar.facts() if one["event"] == "status_listening"]
        self.status_url = f"http://{status['address']}"

    async def open(self):
        self.world.hand.put_epoch(routes=self.world.routes)
        self.world.hand.pulse()
        self.world.hand.start()
        await self.until("permit")

    async def until(self, verdict):
        async def is_there():
            return (await self.ask("forwarded")).verdict == verdict

        await until(is_there)

    async def ask(self, adapter, request=CHAT):
        if adapter == "envoy-grpc":
            options = [("grpc.enable_http_proxy", 0)]
            async with grpc.aio.insecure_channel(self.addresses["authz.grpc"], options) as channel:
                reply = decode(await channel.unary_unary(CHECK)(request.envoy_grpc()))
        else:
            host, _, port = self.addresses["authz.http"].rpartition(":")
            is_unix = host == "unix"
            opening = (
                asyncio.open_unix_connection(port)
                if is_unix
                else asyncio.open_connection(host, port)
            )
            client = Client(*await opening)
            client.send(request.forwarded() if adapter == "forwarded" else request.envoy_http())
            reply = await read_reply(client)
            await client.close()
        if reply.verdict == "permit":
            self.world.service.seen.append(reply.headers[b"x-epochgate-decision-id"].decode())
        return reply

    async def get(self, path):
        async with self.world.session.get(self.status_url + path) as response:
            return response.status, await response.text()


def command(world, *arguments):
    done = run_command(world.sidecar.folder, *map(str, arguments))
    assert done.status == 0, done.err
    return done.out


async def test_a_sidecar_with_only_authz_decides_counts_and_leaves_a_valid_log(world, tmp_path):
    listen(world, authz={"http": ANY, "grpc": "unix:g"})
    proxy = Proxy(world)
    await proxy.start(2)
    assert (await proxy.ask("envoy-grpc")).verdict in ("EG101", "EG905")
    assert (await proxy.get("/readyz"))[0] == 503
    await proxy.open()
    assert (await proxy.get("/readyz"))[0] == 200
    for adapter in ("envoy-http", "envoy-grpc"):
        assert (await proxy.ask(adapter)).verdict == "permit"

    async def is_counted():
        metrics = (await proxy.get("/metrics"))[1]
        return 'epochgate_decisions_total{decision="permit",reason="none"} 3' in metrics

    await until(is_counted)  # the answer can arrive before the decision is counted
    assert "authz grpc" in await asyncio.to_thread(
        command, world, "status", "--url", proxy.status_url
    )
    assert world.sidecar.end() == 0
    assert not (world.sidecar.folder / "g").exists()

    log = world.sidecar.journal
    verified = command(world, "audit", "verify", log)
    assert "3 permit" in verified
    assert "interrupted" not in verified
    assert command(world, "audit", "query", log).count("outcome permit delegated") == 3
    totals = Stats()
    for line in world.sidecar.records():
        totals.add(record.parse(canonical.encode(line)))
    assert totals.percentile_us(0.5) is None, "the time of an answer is not that of the request"
    assert "3 permit" in released(FIRST, tmp_path).run("audit", "verify", log, cwd=tmp_path)


@pytest.mark.sidecar(workers=2)
async def test_workers_share_the_http_socket(world):
    listen(world, authz={"http": "unix:h"})
    proxy = Proxy(world)
    await proxy.start(1)
    await proxy.open()
    assert world.sidecar.end() == 0
    assert not (world.sidecar.folder / "h").exists()
    [permit] = [one for one in world.sidecar.records() if one.get("decision") == "permit"]
    assert "worker-" in permit["inst"]


@pytest.mark.sidecar(drain={"delay": "0s", "timeout": "60s"})
async def test_while_streams_drain_authorization_requests_are_denied_and_not_refused(world):
    listen(world, inbound=ANY, authz={"http": ANY, "grpc": ANY})
    proxy = Proxy(world)
    await proxy.start(3)
    await proxy.open()
    host, _, port = proxy.addresses[None].rpartition(":")
    running = Client(*await asyncio.open_connection(host, port))
    running.send(Request(target=CHAT.target, body=b'{"model": "m"}').in_path()[:-1])

    async def is_forwarded():
        return "epochgate_inflight_requests 1" in (await proxy.get("/metrics"))[1]

    await until(is_forwarded)
    os.kill(world.sidecar.pid, signal.SIGTERM)
    await proxy.until("EG904")
    assert (await proxy.ask("envoy-grpc")).verdict == "EG904"
    running.send(b"}")
    assert (await running.response()).status == 200
    await running.close()
    assert await asyncio.to_thread(world.sidecar.wait) == 0


@pytest.mark.parametrize("protocol", ["http", "grpc"])
async def test_a_taken_port_ends_the_start_and_is_named(world, protocol):
    with socket.create_server((HOST, 0)) as taken:
        listen(world, inbound=ANY, authz={protocol: f"{HOST}:{taken.getsockname()[1]}"})
        world.sidecar.spawn()
        assert world.sidecar.wait() != 0
    assert f"change spec.listen.authz.{protocol} or stop what" in world.sidecar.output()
    assert "Traceback" not in world.sidecar.output()


def test_grpc_without_the_extra_says_what_to_install(monkeypatch):
    monkeypatch.delitem(sys.modules, "sidecar.gate.ext_authz.grpc_server")
    monkeypatch.setitem(sys.modules, "grpc", None)
    with pytest.raises(StartError, match=r"extra `extauthz` is not installed; run: .*grpcio"):
        servers._import_grpc_server()
