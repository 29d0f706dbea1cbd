"""A real sidecar whose audit log reaches its budget, and its readiness."""

import asyncio
import json
import re
from collections import Counter

import pytest

from sidecar.audit.format import segments
from sidecar.audit.read import journal_set
from sidecar.core.reason import Reason
from tests.campaigns.upgrade import releases
from tests.campaigns.upgrade.releases import CURRENT
from tests.support import mounted
from tests.support.valkey import HOST
from tests.system.integration.harness import LIMIT_S, Sidecar
from tests.system.integration.reasons import produces

SMALL = {"segmentSize": "64KiB", "diskBudget": "512KiB", "retention": "1h"}
PADDED = "/v1/chat/" + "x" * 500  # for longer records


async def readiness(world, path="/readyz?local"):
    async with world.session.get(f"http://{HOST}:{world.sidecar.status}{path}") as response:
        return response.status, (await response.json()).get("reason")


async def metric(world, name):
    async with world.session.get(f"http://{HOST}:{world.sidecar.status}/metrics") as response:
        lines = (await response.text()).splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} "))


async def until(function, expected):
    async with asyncio.timeout(LIMIT_S):
        while await function() != expected:
            await asyncio.sleep(0.02)


async def command(world, *arguments, release=CURRENT):
    return await asyncio.to_thread(release.run, *arguments, cwd=world.sidecar.folder)


def take_pruned_permits(world, copies):
    """Check the invariant of `world` for the records that are only in a copy."""
    kept = world.sidecar.permits()
    copied = {one["decision_id"] for one in copies if one.get("decision") == "permit"}
    assert set(world.service.seen) - copied <= set(kept)
    world.service.seen[:] = Counter(world.service.seen) & kept


@produces(Reason.AUDIT_BUDGET_FULL)
@pytest.mark.sidecar(audit=SMALL, workers=2)
async def test_without_a_sink_the_gate_closes_until_the_log_is_archived(world, tmp_path):
    await world.open()
    assert await readiness(world) == (200, None)
    async with asyncio.timeout(LIMIT_S):
        while (answer := await world.ask(PADDED))[0] == 200:
            pass
    # The connection stays with the same worker.
    assert [answer[1]] + [(await world.ask())[1] for _ in range(30)] == ["EG708"] * 31
    # If the first of these requests was cut while it ran, it has records of its own.
    counted = 31 - sum(one.get("outcome") == "abort" for one in world.sidecar.records())
    await until(lambda: readiness(world), (503, "EG708"))
    assert await readiness(world, "/readyz") == (200, None)
    await until(lambda: metric(world, "epochgate_audit_counted_denials_total"), counted)
    assert await metric(world, "epochgate_audit_full_logs") == 1
    # The size dips after a checkpoint or a segment. The gate stays closed above three quarters.
    assert await metric(world, "epochgate_audit_budget_used_ratio") > 0.75
    await command(world, "audit", "prune", "--config", "sidecar.yaml", "--archive", "archive")
    await until(lambda: readiness(world), (200, None))
    assert (await world.ask())[0] == 200
    world.sidecar.end()
    gaps = [one["detail"]["denied"] for one in world.sidecar.records() if one["type"] == "gap"]
    assert gaps == [{"EG708": counted}]
    first = releases.released(releases.FIRST, tmp_path)
    for folder in ("state/audit", "archive"):
        await command(world, "audit", "verify", folder, release=first)
    logs = journal_set.find(world.sidecar.folder / "archive")
    take_pruned_permits(world, [json.loads(line) for log in logs for line in segments.lines(log)])


@pytest.mark.sidecar(audit={**SMALL, "sinks": [{"name": "out", "kind": "stdout"}]})
async def test_with_a_sink_no_request_is_denied_and_no_record_is_lost(world):
    await world.open()
    async with asyncio.timeout(LIMIT_S):
        while (await world.state())["audit"]["pruned"] < 1500:  # more than twice the budget
            assert [(await world.ask(PADDED))[0] for _ in range(20)] == [200] * 20
    world.sidecar.end()
    copies = [fact["record"] for fact in world.sidecar.facts() if fact["event"] == "audit"]
    assert [one["seq"] for one in copies] == list(range(world.sidecar.records()[-1]["seq"] + 1))
    take_pruned_permits(world, copies)


@pytest.mark.sidecar(audit={"segmentSize": "1MiB", "diskBudget": "64MiB"}, workers=2)
async def test_status_and_a_metric_say_when_the_budget_will_be_used_up(world):
    async def is_soon():
        return await metric(world, "epochgate_audit_budget_left_seconds") < 86_400

    await world.open()
    assert [(await world.ask())[0] for _ in range(100)] == [200] * 100
    await until(is_soon, expected=True)
    assert await metric(world, "epochgate_audit_prunes_at_budget") == 0
    shown = await command(world, "status", "--url", f"http://{HOST}:{world.sidecar.status}")
    assert re.search(r"warning: at the present rate .* budget in \d+ (minutes|hours); the", shown)


@pytest.mark.short_lease
async def test_the_pod_stays_ready_with_the_reason_during_an_outage_and_a_halt(world):
    await world.open()
    await world.hand.stop()
    await world.until(503, "EG102")
    assert await readiness(world) == (200, "EG102")
    world.hand.put_order(world.hand.order())
    world.hand.start()
    await world.until(503, "EG901")
    assert await readiness(world) == (200, "EG901")


async def test_a_first_start_waits_for_room_for_its_keys(world, tmp_path):
    with mounted.small_disk(tmp_path / "disk") as disk:
        ballast = mounted.fill(disk)
        audit = {"dir": str(tmp_path / "audit")}
        sidecar = Sidecar(tmp_path / "other", world.hand, state={"dir": str(disk)}, audit=audit)
        sidecar.forks = world.sidecar.forks
        starting = asyncio.create_task(sidecar.start())
        try:
            async with asyncio.timeout(LIMIT_S):
                while "continues when there is room" not in "".join(sidecar.lines()):
                    assert not starting.done()
                    await asyncio.sleep(0.02)
                ballast.unlink()
                await starting
        finally:
            starting.cancel()
            assert sidecar.end() == 0
