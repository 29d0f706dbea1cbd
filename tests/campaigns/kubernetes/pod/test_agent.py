"""The agent as a process: what the kubelet and other clients can make it do."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack

import pytest

from sidecar.kubernetes.agent import server, shared_probe
from sidecar.kubernetes.agent.run import SIGNAL_WAIT_NS
from sidecar.runtime.host import clock
from sidecar.runtime.host.pod_network import AGENT_PORT, STATUS_PORT
from tests.campaigns.kubernetes.pod.processes import PROBE, TEMPLATE, get, set_variables, until_ok
from tests.system.integration.harness import LIMIT_S
from tests.system.integration.namespaces import GATE_V4
from tests.system.integration.test_intercept import PORT, ask, connect, exchange

HOOK = f"/drained/model/http/{PORT}/quit"


async def test_a_client_chooses_nothing_of_a_probe_and_gets_only_a_status(
    pod, service, agent, monkeypatch
):
    set_variables(monkeypatch, "redirect", probes=f"30 {PROBE}\n X-Key: 1")
    await agent.start()
    assert await get(pod, PROBE) == 502
    assert "Connection refused" in (await agent.logged("probe_failed"))[0]["why"]
    await service.listen("127.0.0.1")
    await until_ok(pod, PROBE)

    for path in ("/v1/models", "/probe/model/readiness/http/8000/health", "/probe/model", "/"):
        assert await get(pod, path) == 404
    for head in (f"POST {PROBE} HTTP/1.1\r\n", "GET http://model/ HTTP/1.1\r\n", "\x16\x03\r\n"):
        assert await ask(pod, port=AGENT_PORT, head=head.encode()) == (400, "")
    async with asyncio.timeout(LIMIT_S):
        while len(service.requests) < 2:
            with await connect(pod, socket.AF_INET6, AGENT_PORT) as sock:
                head = b"GET /probe/model/liveness/http/8000/v1/models HTTP/1.1\r\nX-Key: 2\r\n"
                assert await exchange(sock, head, b"prompt") == (200, "")
                assert await asyncio.get_running_loop().sock_recv(sock, 100) == b""
            await asyncio.sleep(0.05)
    seen = {(one.path, *one.headers.getall("X-Key"), one.body_exists) for one in service.requests}
    assert seen == {("/health", "1", False)}


async def test_a_flood_neither_fails_a_probe_nor_reaches_the_service(
    pod, service, agent, monkeypatch
):
    set_variables(monkeypatch, "redirect")
    await asyncio.gather(agent.start(), service.listen("127.0.0.1"))
    started = clock.now().boot
    with ExitStack() as flood, await connect(pod, socket.AF_INET, AGENT_PORT) as kubelet:
        # The kubelet's connection is the oldest one, and all others come from another address.
        for number in range(server.CONNECTIONS_MAX + 300):
            sock = flood.enter_context(await connect(pod, socket.AF_INET6, AGENT_PORT))
            whole = f"GET {PROBE} HTTP/1.1\r\n\r\n".encode()
            sock.send(whole if number % 8 == 0 else whole[:10])
        assert await get(pod, PROBE, family=socket.AF_INET6) == 200
        assert len(os.listdir(f"/proc/{agent.process.pid}/fd")) < server.CONNECTIONS_MAX + 16  # noqa: PTH208
        assert await exchange(kubelet, f"GET {PROBE} HTTP/1.1\r\n".encode()) == (200, "")
    assert len(service.requests) <= 1 + (clock.now().boot - started) / shared_probe.REUSE_NS


@pytest.mark.fresh
async def test_the_hook_returns_when_the_gate_has_ended_and_only_signals_start_the_drain(
    world, pod, agent, monkeypatch
):
    set_variables(monkeypatch, "port", probes=f"0 {HOOK}")
    model = world.service
    model.may_finish.clear()
    world.hand.put_epoch(routes=world.routes)
    world.hand.start()
    await agent.start()
    async with asyncio.timeout(LIMIT_S), asyncio.TaskGroup() as tasks:
        # This is how the kubelet restarts one container, and what anybody on the network can do.
        asked = clock.now().boot
        early = tasks.create_task(get(pod, HOOK))
        await asyncio.gather(world.sidecar.start(), model.listen("127.0.0.1"))
        await until_ok(pod, "/readyz?local", STATUS_PORT)
        slow = tasks.create_task(ask(pod))
        await model.has_request.wait()
        assert await early == 200
        assert clock.now().boot - asked >= SIGNAL_WAIT_NS
        assert await get(pod, "/readyz?local", STATUS_PORT) == 200

        hooks = [tasks.create_task(get(pod, path)) for path in (HOOK, HOOK, "/drained/other")]
        agent.process.send_signal(signal.SIGUSR1)
        os.kill(world.sidecar.pid, signal.SIGTERM)
        agent.process.send_signal(signal.SIGTERM)  # as if the main containers had not waited
        done, _ = await asyncio.wait(hooks, timeout=0.3)
        assert (done, model.requests, agent.process.poll()) == (set(), [], None)
        model.may_finish.set()
        assert await slow == (200, "")
        assert await asyncio.gather(*hooks) == [200, 200, 200]
    assert [request.path for request in model.requests] == ["/v1/chat/completions", "/quit"]
    assert await asyncio.to_thread(world.sidecar.wait) == 0
    assert await asyncio.to_thread(agent.process.wait, LIMIT_S) == 0


async def test_the_agent_is_small_and_ends_at_once_if_the_pod_is_not_ending(agent, monkeypatch):
    set_variables(monkeypatch, "redirect")
    monkeypatch.setenv("PYTHONPROFILEIMPORTTIME", "1")
    with socket.create_server(("127.0.0.1", STATUS_PORT)):
        await agent.start()
        agent.process.terminate()
        assert agent.process.wait(LIMIT_S) == 0
    imported = {line.rpartition("|")[2].strip() for line in agent.output().splitlines()}
    assert "sidecar.kubernetes.agent.prober" in imported
    large = {
        "asyncio",
        "ssl",
        "aiohttp",
        "redis",
        "yaml",
        "msgspec",
        "logging",
        "sidecar.runtime.config",
    }
    assert imported & large == set()


def test_an_agent_that_cannot_start_says_why(agent, monkeypatch):
    def run():
        agent.spawn()
        return agent.process.wait(LIMIT_S), agent.output().splitlines()[-1]

    status, message = run()
    assert (status, message.split(": the ")[0]) == (78, "error: EPOCHGATE_POD_MODE is not set")
    set_variables(monkeypatch, "redirect")
    with socket.create_server((GATE_V4, AGENT_PORT)):
        status, message = run()
    assert (status, message.split(";")[0]) == (
        69,
        "error: agent port: 17014: Address already in use",
    )


def test_a_gate_that_cannot_start_keeps_running_until_the_service_has_started(tmp_path):
    role, _, _, *options = TEMPLATE["gate"]["args"]
    command = [sys.executable, "-m", "sidecar", "run", role, "--config", tmp_path / "no", *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as gate:
        try:
            assert gate.stderr.readline().startswith("error: configuration: ")
            with pytest.raises(subprocess.TimeoutExpired):
                gate.wait(0.5)
        finally:
            gate.terminate()
        assert gate.wait(10) == 78
