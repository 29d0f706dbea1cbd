"""For each local hold of a real sidecar: the client is denied, and the fleet view says so."""

import asyncio
import json
import os
import resource
import shutil
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from click.testing import CliRunner, Result

from sidecar.cli.main import epochgate
from sidecar.core.objects import report
from sidecar.core.objects.report import ReportBody
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import configuration
from sidecar.terminal import TIMED_OUT
from tests.system.integration import test_audit_space as space
from tests.system.integration import test_integrity as integrity
from tests.system.integration import test_memory as memory
from tests.system.integration import test_witness as witness
from tests.system.integration.harness import HOST, LIMIT_S, World

package = integrity.package

DOWN = {"name": "siem", "kind": "http", "url": f"http://{HOST}:1/logs", "required": True}


def newest_report(world: World) -> ReportBody | None:
    raws = world.hand.clients[0].hvals(redis_keys.reports_key("test"))
    return report.open_report(raws[0], "test").body if raws else None


async def until_report(world: World, condition: Callable[[ReportBody], bool]) -> ReportBody:
    async with asyncio.timeout(LIMIT_S):
        while (body := newest_report(world)) is None or not condition(body):
            await asyncio.sleep(0.005)
    return body


async def command(world: World, *words: str) -> Result:
    file = world.sidecar.folder / "authority.yaml"
    peers = [
        {"id": f"p{number}", "url": f"redis://{HOST}:{peer.port}/0"}
        for number, peer in enumerate(world.hand.valkeys, start=1)
    ]
    configuration.write(file, "AuthorityConfig", "test", {
        "trust": {"file": "trust.json"}, "state": {"dir": "."}, "keys": {"beat": "beat.key"},
        "beat": {"ttl": "4s"}, "peers": peers,
    })  # fmt: skip
    return await asyncio.to_thread(CliRunner().invoke, epochgate, [*words, "--config", str(file)])


async def fleet_view(world: World, *, silent: bool = False) -> dict[str, Any]:
    """Return `status --fleet`. On a busy machine, a living sidecar can be silent for a moment."""
    async with asyncio.timeout(LIMIT_S):
        while True:
            view = json.loads((await command(world, "status", "--fleet", "-o", "json")).stdout)
            if silent or view["instances"][0]["state"] != "silent":
                return view


async def metrics(world: World) -> str:
    async with world.session.get(f"http://{HOST}:{world.sidecar.status}/metrics") as response:
        return await response.text()


async def expect_shown(world: World, code: str, state: str, *faults: str) -> None:
    """Wait until the client is denied, and expect every view to agree within two polls."""
    await world.until(503, code)
    first = await until_report(world, lambda body: "EG904" not in body.reasons)  # of this process
    polls = 2 if "workers" not in await world.state() else 4  # workers report every 100 ms
    body = await until_report(world, lambda body: body.seq >= first.seq + polls)
    assert (body.state, code in body.reasons) == (state, True)
    view = await fleet_view(world)
    (row,) = view["instances"]
    assert (row["state"], code in row["reasons"]) == (state, True)
    assert set(faults) <= set(row["faults"])
    assert any(f"denies requests with {code}" in line for line in view["problems"])
    waited = await command(world, "wait", "--epoch", "1", "--timeout", "1ms")
    assert (waited.exit_code, code in waited.stderr) == (TIMED_OUT, True)
    own = await world.state()
    assert (own["state"], own["reason"]) == (state, code)
    scraped = await metrics(world)
    assert f'epochgate_gate_state{{state="{state}"}} 1.0' in scraped
    assert f'epochgate_gate_hold{{reason="{code}"}} 1.0' in scraped


async def start(world: World, **changes: Any) -> None:
    world.hand.put_epoch(routes=world.routes, **changes)
    world.hand.start()
    await world.sidecar.start()


def damage(path: Path) -> bytes:
    whole = path.read_bytes()
    path.write_bytes(whole.replace(b'"start"', b'"Start"', 1))
    return whole


async def test_a_log_that_cannot_be_written(world: World) -> None:
    await world.open()
    for _ in range(120):  # so that the limit affects no other file
        await world.ask()
    size = max(path.stat().st_size for path in world.sidecar.journal.glob("*.jsonl"))
    resource.prlimit(world.sidecar.pid, resource.RLIMIT_FSIZE, (size, size))
    await expect_shown(world, "EG702", "contained", "disk")


@pytest.mark.sidecar(audit={"sinks": [{**DOWN, "maxLag": "1s"}], "checkpointPeriod": "50ms"})
async def test_a_required_sink_that_is_down(world: World) -> None:
    await start(world)
    await expect_shown(world, "EG703", "contained", "sink siem")
    body = await until_report(world, lambda body: body.epoch is not None)
    assert body.epoch.sha256 == world.hand.epoch.sha256, "or it would count as diverged"
    world.sidecar.end(signal.SIGKILL)  # it would wait for the sink


@pytest.mark.sidecar(audit__checkpointPeriod="1h")
async def test_an_overdue_checkpoint_until_the_hold_is_lifted(world: World) -> None:
    await start(world, audit=witness.demands(checkpoint_ms=100))
    await expect_shown(world, "EG704", "contained", "disk")
    world.hand.put_epoch(routes=world.routes)
    assert (await command(world, "wait", "--epoch", "2")).stdout == "epoch 2: 1 of 1\n"
    await world.until(200)


@pytest.mark.trust(roles=witness.WITNESSED)
async def test_missing_cosignatures(world: World) -> None:
    await start(world, audit=witness.demands(unacked_ms=100))
    await expect_shown(world, "EG705", "contained", "witnesses")


async def test_a_damaged_log(world: World) -> None:
    await world.open()
    world.sidecar.end()
    damage(min(world.sidecar.journal.glob("*.jsonl")))
    await world.sidecar.start()
    await expect_shown(world, "EG701", "quarantined", "audit log")


async def test_a_log_that_lost_records(world: World) -> None:
    await world.open()
    world.sidecar.end()
    shutil.rmtree(world.sidecar.journal)
    memory.spoilt(world)
    await world.sidecar.start()
    await expect_shown(world, "EG707", "quarantined", "audit log")


async def test_a_log_that_was_rewritten(world: World) -> None:
    await world.open()
    world.sidecar.end()
    heads = memory.remembered(world, 0)
    shutil.rmtree(world.sidecar.journal)
    memory.spoilt(world)
    key = redis_keys.heads_key("test")
    for client in world.hand.clients:
        client.delete(key)
    await world.sidecar.start()
    await world.until(200)
    for _ in range(memory.size(heads)):
        await world.ask()
    world.sidecar.end()
    world.hand.clients[1].hset(key, mapping=heads)
    await world.sidecar.start()
    await expect_shown(world, "EG706", "quarantined", "audit log")


@pytest.mark.sidecar(audit=space.SMALL)
async def test_a_log_that_has_used_up_its_budget(world: World) -> None:
    await world.open()
    async with asyncio.timeout(LIMIT_S):
        while (await world.ask(space.PADDED))[1] != "EG708":
            pass
    await expect_shown(world, "EG708", "contained", "disk")


@pytest.mark.sidecar(drain={"delay": "0ms", "timeout": "60s"})
async def test_a_shutdown_that_waits_for_a_stream(world: World) -> None:
    await world.open()
    asked = {"model": "m", "stream": True, "max_tokens": 10_000}
    async with world.session.post(f"{world.sidecar.url}/v1/chat/completions", json=asked):
        os.kill(world.sidecar.pid, signal.SIGTERM)
        await until_report(world, lambda body: body.state == "draining")
        with pytest.raises(aiohttp.ClientConnectionError):
            await world.ask()
        assert (await fleet_view(world))["instances"][0]["reasons"].count("EG904") == 1


@pytest.mark.sidecar(integrity=integrity.FILES)
async def test_a_changed_model(world: World) -> None:
    weights = world.sidecar.folder / "weights"
    weights.write_bytes(integrity.BODY)
    integrity.demand(world, model_digests={"weights": integrity.sha256(integrity.BODY)})
    await world.open()
    integrity.write(weights, integrity.CHANGED)
    await expect_shown(world, "EG403", "contained", "integrity")


@pytest.mark.sidecar(integrity=integrity.OFTEN)
async def test_a_changed_configuration(world: World) -> None:
    await world.open()
    integrity.demand(world, config_sha256=((await integrity.measured(world))["config_sha256"],))
    await until_report(world, lambda body: body.epoch and body.epoch.seq == 2)
    file = world.sidecar.folder / "sidecar.yaml"
    file.write_text(file.read_text().replace("poll: 50ms", "poll: 51ms"))
    await expect_shown(world, "EG402", "contained", "integrity")


@pytest.mark.parametrize("code", ["EG401", "EG404"])
@pytest.mark.sidecar(integrity={"maxAge": "5s", **integrity.OFTEN})
async def test_code_that_changes_or_cannot_be_read(world: World, package: Path, code: str) -> None:
    module = package / "gate/integrity/file_digests.py"
    module.write_text(module.read_text() + integrity.HANGS)
    await world.open()
    integrity.demand(world, code_sha256=((await integrity.measured(world))["code_sha256"],))
    await until_report(world, lambda body: body.epoch and body.epoch.seq == 2)
    away = package.parent / "server-is-away"
    if code == "EG401":
        module.write_text(module.read_text() + "\n")
    else:
        away.touch()
    await expect_shown(world, code, "contained", "integrity")
    away.unlink(missing_ok=True)


async def test_corrupt_state_with_which_no_follower_starts(world: World) -> None:
    await world.open()
    world.sidecar.end()
    (world.sidecar.folder / "state" / "marks.json").write_bytes(b"{")
    await world.sidecar.start()
    await expect_shown(world, "EG405", "quarantined", "stored state")
    world.hand.rotate()
    world.hand.put_epoch(routes=world.routes)
    # An authority of an older release would otherwise count it as diverged.
    await until_report(world, lambda body: (body.epoch.seq, body.trust.version) == (2, 2))
    assert (await fleet_view(world))["instances"][0]["epoch"] is None


@pytest.mark.sidecar(workers=2)
async def test_a_hold_of_one_worker(world: World) -> None:
    await world.open()
    async with asyncio.timeout(LIMIT_S):
        while not all(worker["up"] for worker in (await world.state())["workers"]):
            await asyncio.sleep(0.01)
    world.sidecar.end()
    damage(min((world.sidecar.journal / "worker-1").glob("*.jsonl")))
    await world.sidecar.start()
    world.session.headers["Connection"] = "close"  # each request may reach another worker
    await world.until(200)
    await expect_shown(world, "EG701", "quarantined", "audit log", "1 of 2 workers")


@pytest.mark.sidecar(drain={"delay": "0ms"})
@pytest.mark.short_lease
async def test_an_ended_sidecar_is_silent_and_says_whether_it_was_shut_down(world: World) -> None:
    await world.open()
    world.sidecar.end()
    assert (newest_report(world).state, newest_report(world).reasons) == ("draining", ("EG904",))
    await world.sidecar.start()
    await until_report(world, lambda body: body.state == "running")
    os.kill(world.sidecar.pid, signal.SIGKILL)
    world.sidecar.wait()
    view = await fleet_view(world, silent=True)
    assert [(row["state"], row["lease_ms_left"]) for row in view["instances"]] == [("silent", 0)]
    assert any(line.startswith("no new report from chat-") for line in view["problems"])


@pytest.mark.short_lease
async def test_a_silent_authority_is_named_and_the_peers_are_not(world: World) -> None:
    await world.open()
    await world.hand.stop()
    name = world.hand.issuer[:16]
    await world.until(503, "EG102")
    await until_report(world, lambda body: "EG103" in body.reasons)
    view, own, scraped = await fleet_view(world), await world.state(), await metrics(world)
    assert view["authorities"][name]["state"] == own["authorities"][name]["state"] == "silent"
    assert f"authority {name}" in view["instances"][0]["faults"]
    assert all(one["problems"][0].startswith(f"authority {name} is silent") for one in (view, own))
    assert f'epochgate_authority_up{{authority="{name}"}} 0.0' in scraped
    assert "EG103" not in [peer["result"] for peer in own["peers"].values()]
    assert any(fact["event"] == "authority_state" for fact in world.sidecar.facts())


@pytest.mark.short_lease
async def test_a_peer_that_gets_no_beats_is_named_and_the_authority_is_not(world: World) -> None:
    await world.open()
    world.hand.mutate = lambda index, raw: None if index == 1 else raw
    await until_report(world, lambda body: "failing-peer.p2" in body.counters)
    view = await fleet_view(world)
    assert any(line.startswith("peer p2 fails for all sidecars") for line in view["problems"])


@pytest.mark.short_lease
async def test_a_clock_that_is_ahead_is_named(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "off").write_text("3000")
    monkeypatch.setenv("STEPPING", str(tmp_path / "off"))
    world.sidecar.program = ("-m", "tests.system.integration.stepping")
    await start(world)
    await until_report(world, lambda body: "clock-wrong" in body.counters)
    assert (await world.ask())[0] == 503
    view, own = await fleet_view(world), await world.state()
    (row,) = view["instances"]
    assert (row["state"], "clock" in row["faults"]) == ("contained", True)
    assert view["problems"][0].startswith(f"the clock of {row['instance']} is ")
    assert own["clock"]["wrong"]
    assert own["clock"]["offset_ms"] == pytest.approx(3000, abs=1000)
    assert "\nepochgate_clock_offset_seconds " in await metrics(world)
    assert any(fact["event"] == "clock" for fact in world.sidecar.facts())
