"""Running processes show the same list in their log, state, metrics and `epochgate status`."""

import asyncio

import pytest
from click.testing import CliRunner

from sidecar.cli.status import status
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from tests.authority.test_run import Authority
from tests.runtime.process.test_signals import both, group
from tests.support.builders import DAY_MS
from tests.support.waiting import until
from tests.system.integration.harness import HOST


def logged(process, event):
    return [fact for fact in process.facts() if fact["event"] == event]


async def shown(port):
    done = await asyncio.to_thread(CliRunner().invoke, status, ["--url", f"http://{HOST}:{port}"])
    return done.output


async def metrics(world, port):
    async with world.session.get(f"http://{HOST}:{port}/metrics") as response:
        lines = (await response.text()).splitlines()
    return {line.rpartition(" ")[0]: line.rpartition(" ")[2] for line in lines}


def put_epoch(world, days_left):
    end = clock.now().wall + days_left * DAY_MS
    epoch = world.hand.put_epoch(routes=world.routes, not_before=end - 365 * DAY_MS, not_after=end)
    world.hand.put(redis_keys.head_key(world.hand.trust.domain), epoch.sha256.encode())
    return end


async def check_warns(world, process, port, end):
    await until(lambda: logged(process, "expiry"))
    (line,) = logged(process, "expiry")
    assert (line["level"], line["message"]) == ("warning", "epoch 1 expires in 6 days")
    text = await shown(port)
    assert "warning: epoch 1 expires in 6 days" in text
    assert "epochgate epoch renew" in text
    name = 'epochgate_expiry_timestamp_seconds{kind="epoch",name="epoch 1"}'
    assert float((await metrics(world, port))[name]) == end / 1000


@pytest.mark.campaign
@both()
async def test_a_sidecar_warns_until_the_epoch_is_renewed(world):
    end, sidecar = put_epoch(world, 6), world.sidecar
    await world.open()
    await group(world)
    await check_warns(world, sidecar, sidecar.status, end)
    world.hand.rotate()
    put_epoch(world, 365)
    await until(lambda: any(line["seq"] == 2 for line in logged(sidecar, "epoch")))
    listed = {entry["name"]: entry["status"] for entry in (await world.state())["expiries"]}
    assert listed == {"epoch 2": "ok", "trust document 2": "ok"}
    assert not any("epoch 1" in name for name in await metrics(world, sidecar.status))


async def test_a_sidecar_that_starts_after_the_expiry_names_it(world):
    put_epoch(world, -2)
    world.hand.start()
    await world.sidecar.start()
    await until(lambda: logged(world.sidecar, "expiry"))
    assert logged(world.sidecar, "expiry")[0]["level"] == "error"
    assert "epoch 1 expired 2 days ago" in await shown(world.sidecar.status)


@pytest.mark.campaign
async def test_an_authority_warns_too(world, tmp_path, monkeypatch):
    monkeypatch.setenv("EPOCHGATE_BEAT_INTERVAL", "1s")
    end = put_epoch(world, 6)
    authority = Authority(tmp_path / "authority", world.hand, 1, state={"dir": "new"})
    authority.start()
    try:
        await until(lambda: logged(authority, "status_listening"))
        port = logged(authority, "status_listening")[0]["address"].rpartition(":")[2]
        assert logged(authority, "state_created")
        assert logged(authority, "setting_ignored")
        await check_warns(world, authority, port, end)
    finally:
        assert authority.end() == 0
