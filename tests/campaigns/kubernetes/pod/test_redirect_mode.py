"""Redirect mode: real rules and a real gate, alone and beside the stand-ins for service meshes."""

import asyncio
import errno
import signal
import socket

import pytest

from sidecar.runtime.host.pod_network import STATUS_PORT
from tests.campaigns.kubernetes.pod import meshes
from tests.campaigns.kubernetes.pod.meshes import AMBIENT, ISTIO, LINKERD
from tests.campaigns.kubernetes.pod.processes import PROBE, get, listen, set_variables, until_ok
from tests.system.integration.harness import LIMIT_S
from tests.system.integration.namespaces import GATE_V4, GATE_V6, OUTSIDE_V4, NotPermittedError
from tests.system.integration.test_intercept import (
    FAMILIES,
    INBOUND,
    NOBODY,
    PORT,
    ask,
    connect,
    intercept,
    knock,
    opened,
)

pytestmark = [
    pytest.mark.fresh,
    pytest.mark.sidecar(intercept={"uid": 0}),
]
HIGH, EXCLUDED = 50051, 6379


def is_unanswered(net, port):
    """Return whether a connection stays unanswered. A listener answers within microseconds."""
    with net.outside.socket() as sock:
        sock.settimeout(0.1)
        return sock.connect_ex((GATE_V4, port)) == errno.EAGAIN


def udp(namespace, host, port):
    with namespace.inside():
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.bind((host, port))
    sock.settimeout(LIMIT_S)
    return sock


async def test_all_ports_lead_to_the_gate_except_the_excluded_ones(world, pod, monkeypatch):
    set_variables(monkeypatch, "redirect", exclude=f"{EXCLUDED},29500-29510")
    for port in (PORT, HIGH, EXCLUDED, 29510):
        await world.service.listen("::", port)
    await opened(world, pod)
    assert intercept(world, "check") == 0
    for family in FAMILIES:
        assert await ask(pod, family) == (200, "")
        assert await ask(pod, family, HIGH) == (403, "EG303")
        assert await ask(pod, family, INBOUND) == (403, "EG306")
        assert await get(pod, "/readyz?local", STATUS_PORT, family) == 200
    assert world.service.exempt == 0
    for port in (EXCLUDED, 29510):
        assert await ask(pod, port=port) == (200, "")
    assert world.service.exempt == 2

    # The processes of a model reach each other, and get replies from outside.
    assert all(knock(NOBODY, host, HIGH) for host in ("127.0.0.1", GATE_V4, GATE_V6))
    with (
        udp(pod.gate, GATE_V4, PORT) as gated,
        udp(pod.gate, GATE_V4, EXCLUDED) as excluded,
        udp(pod.outside, OUTSIDE_V4, 53) as outside,
    ):
        outside.sendto(b"unasked", (GATE_V4, PORT))
        outside.sendto(b"unasked", (GATE_V4, EXCLUDED))
        assert excluded.recv(64) == b"unasked"
        gated.sendto(b"question", (OUTSIDE_V4, 53))
        outside.sendto(b"reply", outside.recvfrom(64)[1])
        assert gated.recv(64) == b"reply"

    world.sidecar.end(signal.SIGKILL)
    for family in FAMILIES:
        with pytest.raises(ConnectionRefusedError):
            await ask(pod, family)
    # Neither the gate's port nor a port of a mesh is of use to the service.
    for port, asked in ((INBOUND, PORT), (15020, 15020), (4191, 4191)):
        with listen("::", port, socket.SO_REUSEADDR):
            assert is_unanswered(pod, asked), port


async def test_a_connection_through_a_mesh_passes_the_gate_in_either_order_of_the_rules(
    world, pod, agent, monkeypatch
):
    set_variables(monkeypatch, "redirect")
    await world.service.listen("::")
    await agent.start()
    await opened(world, pod)
    cases = [(mesh, None) for mesh in (ISTIO, LINKERD, AMBIENT)]
    cases += [(ISTIO, "127.0.0.1")]  # a Sidecar resource with defaultEndpoint
    for mesh, service_host in cases:
        for is_mesh_first in (True, False):
            pod.gate.run("nft", "flush", "ruleset")
            if is_mesh_first:
                meshes.install(pod, mesh)
            assert intercept(world, "install") == 0
            if not is_mesh_first:
                meshes.install(pod, mesh)
            async with meshes.proxy(mesh, service_host) as proxied:
                seen = len(world.service.seen)
                for family in FAMILIES:
                    assert await ask(pod, family) == (200, ""), (mesh, family)
                    assert await get(pod, "/started", family=family) == 200
                    assert await get(pod, "/livez", STATUS_PORT, family) == 200
                    (await connect(pod, family, mesh.status)).close()
                assert len(world.service.seen) == seen + 2, mesh
                assert proxied == [PORT, PORT], mesh

    # The rules cannot recognise a proxy of another user, so nobody reaches it.
    pod.gate.run("nft", "flush", "ruleset")
    assert intercept(world, "install") == 0
    meshes.install(pod, meshes.istio(uid=1500))
    async with meshes.proxy(meshes.istio(uid=1500)):
        assert is_unanswered(pod, PORT)

    world.sidecar.end(signal.SIGKILL)
    for mesh in (ISTIO, LINKERD, AMBIENT):
        pod.gate.run("nft", "flush", "ruleset")
        assert intercept(world, "install") == 0
        meshes.install(pod, mesh)
        async with meshes.proxy(mesh):
            assert [await ask(pod, family) for family in FAMILIES] == [(0, ""), (0, "")]
    assert world.service.exempt == 0


async def test_linkerds_network_validator_reaches_itself_and_nobody_else_reaches_its_port(
    world, pod, monkeypatch
):
    set_variables(monkeypatch, "redirect")
    assert intercept(world, "install") == 0
    assert intercept(world, "check") == 0
    with listen("::", LINKERD.outbound, socket.SO_REUSEADDR):
        assert is_unanswered(pod, LINKERD.outbound)
        with socket.socket() as sock:  # as a proxy connects for a client
            sock.settimeout(0.1)
            assert sock.connect_ex((GATE_V4, LINKERD.outbound)) == errno.EAGAIN
        meshes.install(pod, LINKERD)
        socket.create_connection((OUTSIDE_V4, 20001), LIMIT_S).close()


async def test_a_gate_that_starts_before_the_proxy_of_the_mesh_opens_when_the_proxy_runs(
    world, pod, agent, monkeypatch
):
    set_variables(monkeypatch, "redirect")
    config = world.sidecar.folder / "sidecar.yaml"
    config.write_text(config.read_text().replace("redis://127.0.0.1", f"redis://{OUTSIDE_V4}"))
    with pod.outside.inside():
        listeners = [listen(OUTSIDE_V4, peer.port, uid=0) for peer in world.hand.valkeys]

    def to_peer(writer):
        return meshes.connected(socket.socket(), "127.0.0.1", writer.get_extra_info("sockname")[1])

    async with meshes.relays(listeners, to_peer):
        assert intercept(world, "install") == 0
        meshes.install(pod, ISTIO)
        world.hand.put_epoch(routes=world.routes)
        world.hand.start()
        await asyncio.gather(world.sidecar.start(), agent.start(), world.service.listen("::"))
        async with asyncio.timeout(LIMIT_S):
            while not (await world.state())["causes"]:  # the gate has tried to reach the peers
                await asyncio.sleep(0.02)
        assert await get(pod, PROBE) == 200
        assert await get(pod, "/livez", STATUS_PORT) == 200
        assert await get(pod, "/readyz?local", STATUS_PORT) == 503
        async with meshes.proxy(ISTIO):
            await until_ok(pod, "/readyz?local", STATUS_PORT)
            assert await ask(pod) == (200, "")
            await asyncio.to_thread(world.sidecar.end)


async def test_a_mesh_with_the_legacy_variant_of_iptables_also_leads_to_the_gate(
    world, pod, monkeypatch
):
    set_variables(monkeypatch, "redirect")
    await world.service.listen("::")
    await opened(world, pod)
    try:
        meshes.install(pod, ISTIO, "legacy")
    except NotPermittedError as error:
        pytest.skip(f"this kernel lacks the legacy variant: {error}")
    try:
        async with meshes.proxy(ISTIO) as proxied:
            assert [await ask(pod, family) for family in FAMILIES] == [(200, ""), (200, "")]
        assert (proxied, world.service.exempt) == ([PORT, PORT], 0)
    finally:
        for tool in ("iptables-legacy", "ip6tables-legacy"):
            pod.gate.run(tool, "-t", "nat", "-F")


@pytest.mark.parametrize(
    ("mode", "exclude", "message"),
    [
        ("redirect", "1-65535", "EPOCHGATE_POD_EXCLUDE: must not list all ports"),
        ("redirect", "80 } flush ruleset", "EPOCHGATE_POD_EXCLUDE: must list ports"),
        ("port", "", "EPOCHGATE_POD_MODE: only the mode redirect has rules"),
    ],
)
async def test_invalid_variables_install_no_rules(
    world, monkeypatch, capsys, mode, exclude, message
):
    set_variables(monkeypatch, mode, exclude=exclude)
    assert intercept(world, "install") == 78
    assert message in capsys.readouterr().err
