"""Port mode: the agent reserves the ports of the service, and the gate listens on them."""

import asyncio
import itertools
import signal
import socket

import pytest

from sidecar.kubernetes.agent import port_watch
from sidecar.kubernetes.agent.port_watch import reserve
from sidecar.runtime.host.pod_network import STATUS_PORT, PodNetwork
from tests.campaigns.kubernetes.pod import meshes
from tests.campaigns.kubernetes.pod.processes import (
    PROBE,
    TEMPLATE,
    get,
    listen,
    set_variables,
    until_ok,
)
from tests.system.integration.namespaces import GATE_V4, GATE_V6
from tests.system.integration.test_intercept import (
    FAMILIES,
    OTHER,
    PORT,
    POST,
    ask,
    connect,
    exchange,
)

pytestmark = pytest.mark.fresh
REUSE = [(), (socket.SO_REUSEADDR,), (socket.SO_REUSEPORT,)]
REUSE += [(socket.SO_REUSEADDR, socket.SO_REUSEPORT)]
WILDCARDS = [("0.0.0.0", True), ("::", True), ("::", False)]


def successful_binds(ports, hosts=WILDCARDS):
    """Return the ways in which the service can listen on these addresses."""
    found = []
    for port, (host, dual), options in itertools.product(ports, hosts, REUSE):
        try:
            listen(host, port, *options, dual=dual).close()
        except OSError as error:
            if error.strerror != "Address already in use":
                raise
        else:
            found.append((port, host, dual, options))
    return found


@pytest.mark.parametrize("addresses", [(GATE_V4,), (GATE_V6,), (GATE_V4, GATE_V6)])
def test_the_service_can_bind_a_reserved_port_only_on_loopback(pod, addresses):
    ports = (8100, 8101)
    assert len(successful_binds(ports)) == 24
    socks = reserve(PodNetwork("port", addresses, ports))
    try:
        assert successful_binds(ports, [*WILDCARDS, *((one, True) for one in addresses)]) == []
        assert len(successful_binds(ports, [("127.0.0.1", True), ("::1", True)])) == 16
    finally:
        for sock in socks:
            sock.close()


@pytest.mark.parametrize("workers", ["1", "2"])
async def test_the_ports_stay_reserved_while_the_gate_or_the_agent_restarts(
    world, pod, agent, monkeypatch, workers
):
    set_variables(monkeypatch, "port", ports=f"{PORT},{OTHER}")
    monkeypatch.setenv("EPOCHGATE_WORKERS", workers)
    world.hand.put_epoch(routes=world.routes)
    world.hand.start()
    await agent.start()
    assert successful_binds([PORT, OTHER]) == []
    assert "must listen on 127.0.0.1" in (await agent.logged("port_reserved"))[0]["advice"]
    with pytest.raises(ConnectionRefusedError):
        await ask(pod)
    assert await get(pod, PROBE) == 502

    await world.sidecar.start()
    await world.service.listen("127.0.0.1")
    await until_ok(pod, "/readyz?local", STATUS_PORT)
    async with asyncio.timeout(30):
        while await ask(pod, port=OTHER) != (403, "EG303") or await ask(pod) != (200, ""):
            await asyncio.sleep(0.02)

    with await connect(pod, socket.AF_INET, PORT) as open_connection:
        await exchange(open_connection, POST, b"{}")
        agent.kill()
        assert successful_binds([PORT, OTHER]) == []
        await agent.start()
    if workers == "1":
        for mesh in (meshes.ISTIO, meshes.LINKERD):
            skipped = TEMPLATE["meshAnnotations"]["config.linkerd.io/skip-inbound-ports"]
            meshes.install(pod, mesh, skip_ports=skipped)
            async with meshes.proxy(mesh) as proxied:
                for family in FAMILIES:
                    assert await ask(pod, family) == (200, "")
                    assert await get(pod, "/livez", STATUS_PORT, family) == 200
                assert proxied == [PORT, PORT]
            pod.gate.run("nft", "flush", "ruleset")
    assert world.service.exempt == 0

    await asyncio.to_thread(world.sidecar.end, signal.SIGKILL if workers == "1" else signal.SIGTERM)
    assert successful_binds([OTHER]) == []
    for family in FAMILIES:
        with pytest.raises(ConnectionRefusedError):
            await ask(pod, family)
    await until_ok(pod, PROBE)


async def test_a_port_that_was_taken_first_keeps_gate_and_agent_from_starting(
    world, pod, agent, monkeypatch
):
    set_variables(monkeypatch, "port", ports="8200")
    with listen("0.0.0.0", 8200, socket.SO_REUSEPORT):
        agent.spawn()
        world.sidecar.spawn()
        [line] = await agent.logged("port_not_reserved")
        assert (line["port"], line["why"]) == (8200, "Address already in use")
        assert await get(pod, "/started") == 503
        assert await asyncio.to_thread(world.sidecar.wait) == 69
        assert f"port of the service: {GATE_V4}:8200: " in world.sidecar.output()
        assert "let the service listen on 127.0.0.1" in world.sidecar.output()
    await until_ok(pod, "/started")


def test_the_log_names_ungated_ports_and_a_service_that_does_not_listen(pod, monkeypatch):
    lines = []
    monkeypatch.setattr(
        port_watch.log, "write", lambda *line, port, **_: lines.append((*line, port))
    )
    monkeypatch.setattr(port_watch, "ABSENT_AFTER_NS", 0)
    monkeypatch.setattr(port_watch, "CHECK_PERIOD_NS", 0)
    monkeypatch.setattr(port_watch, "reserve", lambda _: [])
    watch = port_watch.PortWatch(PodNetwork("port", (GATE_V4,), (8300, 8301), ((6379, 6379),)))
    places = [("127.0.0.1", 8300), ("::1", 8302), ("::", 6379), ("::", 15020)]
    socks = [listen(*place) for place in (*places, ("::", 8303), (GATE_V4, 8304))]
    watch.update()
    watch.update()
    for sock in socks:
        sock.close()
    assert sorted(line[1:] for line in lines if line[0] == "warning") == [
        ("port_not_gated", 8303),
        ("port_not_gated", 8304),
        ("service_not_listening", 8301),
    ]
