"""Which signals end a process, how fast, and which ones have no effect."""

import asyncio
import io
import json
import os
import signal
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import pytest

from sidecar.runtime.host import credentials
from sidecar.runtime.process import signals
from sidecar.runtime.process.signals import Shutdown
from sidecar.runtime.telemetry import logs
from tests.support.waiting import until
from tests.system.integration.harness import HOST, LIMIT_S, World

pytestmark = pytest.mark.campaign

SLOW = {"delay": "60s", "timeout": "60s"}


def both(**settings: object) -> pytest.MarkDecorator:
    """The test, with a sidecar in one process and with one in several."""
    crowds = {"alone": settings, "workers": {"workers": 2, **settings}}
    marked = [
        pytest.param(marks=pytest.mark.sidecar(**each), id=name) for name, each in crowds.items()
    ]
    return pytest.mark.parametrize((), marked)


async def group(world: World) -> list[int]:
    """Every process of the sidecar, once all are up: what a terminal signals at Ctrl-C."""
    async with asyncio.timeout(LIMIT_S):
        while True:
            workers = (await world.state()).get("workers", [])
            if all(worker["up"] for worker in workers):
                return [world.sidecar.pid, *(worker["pid"] for worker in workers)]
            await asyncio.sleep(0.01)


def told(world: World, effect: str) -> list[str]:
    """Signals that had this effect, by name."""
    facts = [fact for fact in world.sidecar.facts() if fact["event"] == logs.SIGNAL]
    return [str(fact["signal"]) for fact in facts if fact["effect"] == effect]


async def end(world: World) -> None:
    """End a sidecar that drains already, without waiting for `drain.delay`."""
    await asyncio.sleep(signals.REPEAT_MIN_S)  # what comes sooner counts as the same request
    assert world.sidecar.end(signal.SIGTERM) == 0
    assert "SIGTERM" in told(world, "stop at once")


async def ready(world: World) -> tuple[int, str | None]:
    url = f"http://{HOST}:{world.sidecar.status}/readyz"
    async with world.session.get(url) as response:
        return response.status, (await response.json()).get("reason")


@both()
async def test_every_process_survives_signals_that_end_other_programs(world: World) -> None:
    await world.open()
    before = await group(world)
    for pid in before:
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
            os.kill(pid, number)

    def handled():
        # A set, because the event loop sometimes calls a handler twice for one signal.
        facts = (fact for fact in world.sidecar.facts() if fact["event"] == logs.SIGNAL)
        return {(fact.get("worker"), fact["signal"], fact["effect"]) for fact in facts}

    await until(lambda: len(handled()) == 3 * len(before))
    effects = {("SIGHUP", "read credentials"), ("SIGUSR1", "none"), ("SIGUSR2", "none")}
    assert {one[1:] for one in handled()} == effects
    assert (await world.ask())[0] == 200
    assert await group(world) == before


@both(drain=SLOW)
async def test_a_draining_process_is_not_ready_and_closes_connections(
    world: World,
) -> None:
    """Load balancers need the time of `drain.delay` to notice the change of /readyz."""
    await world.open()
    assert await ready(world) == (200, None)
    pids = await group(world)
    for pid in pids:
        os.kill(pid, signal.SIGQUIT)
    await until(lambda: len(told(world, "drain")) == len(pids))
    assert await ready(world) == (503, "EG904")
    async with world.session.post(f"{world.sidecar.url}/v1/chat/completions", json={}) as response:
        assert (response.status, response.headers.get("connection")) == (200, "close")
    await end(world)


@both(drain=SLOW)
async def test_a_second_request_ends_the_process_despite_a_running_stream(world: World) -> None:
    await world.open()
    await group(world)
    body = {"model": "m", "stream": True, "max_tokens": 5000}
    async with world.session.post(f"{world.sidecar.url}/v1/chat/completions", json=body) as answer:
        assert answer.status == 200
        await answer.content.readline()
        os.kill(world.sidecar.pid, signal.SIGTERM)
        await until(lambda: told(world, "drain") != [])
        await answer.content.readline()
        await end(world)
        with pytest.raises(aiohttp.ClientPayloadError):  # not as if the response were whole
            await answer.content.read()
    assert [line["type"] for line in world.sidecar.records()][-1] == "stop"


@pytest.fixture
async def watched() -> AsyncIterator[tuple[Shutdown, io.StringIO]]:
    """The signals of this test process, until its event loop ends."""
    stream = io.StringIO()
    yield signals.watch(logs.setup("info", stream, lambda _: None)), stream
    loop = asyncio.get_running_loop()
    for number in signal.Signals:
        loop.remove_signal_handler(number)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT])
async def test_each_of_these_signals_asks_the_process_to_end(
    watched: tuple[Shutdown, io.StringIO], number: signal.Signals
) -> None:
    os.kill(os.getpid(), number)
    async with asyncio.timeout(LIMIT_S):
        await watched[0].requested.wait()


@dataclass(frozen=True)
class Word:
    """A credential that is the content of one file."""

    path: Path

    @property
    def files(self) -> tuple[Path, ...]:
        return (self.path,)

    def load(self) -> str:
        return self.path.read_text()


async def test_a_changed_credential_is_read_without_a_new_connection(
    watched: tuple[Shutdown, io.StringIO], tmp_path: Path
) -> None:
    source = Word(tmp_path / "password")
    source.path.write_text("old")
    credential = credentials.shared(source)
    assert await credential.current() == "old"
    changed = asyncio.Event()
    loop = asyncio.get_running_loop()
    credentials.set_listener(lambda _: loop.call_soon_threadsafe(changed.set))
    try:
        source.path.write_text("new")
        os.kill(os.getpid(), signal.SIGHUP)
        async with asyncio.timeout(LIMIT_S):
            await changed.wait()
    finally:
        credentials.set_listener(lambda _: None)
    assert json.loads(watched[1].getvalue())["effect"] == "read credentials"


async def test_one_request_that_arrives_twice_is_one_request(
    watched: tuple[Shutdown, io.StringIO],
) -> None:
    """timeout(1) signals its child and then the process group of the child."""
    shutdown, stream = watched
    os.kill(os.getpid(), signal.SIGTERM)
    await shutdown.requested.wait()
    os.kill(os.getpid(), signal.SIGINT)
    os.kill(os.getpid(), signal.SIGUSR1)
    while len(stream.getvalue().splitlines()) < 2:
        await asyncio.sleep(0)
    assert [json.loads(line)["signal"] for line in stream.getvalue().splitlines()] == [
        "SIGTERM",
        "SIGUSR1",
    ]
    assert not shutdown.hurried


async def test_a_second_request_ends_the_current_wait_and_all_later_ones(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(signals, "REPEAT_MIN_S", 0)
    shutdown, never = Shutdown(), asyncio.Event()
    assert shutdown.request(repeatable=True)
    assert not shutdown.request(repeatable=False)
    async with asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(shutdown.unless_hurried(never.wait()))
        await asyncio.sleep(0)
        assert not waiting.done()
        assert shutdown.request(repeatable=True)
    await shutdown.unless_hurried(never.wait())
    assert not shutdown.request(repeatable=True)


async def test_ctrl_c_while_its_handler_is_removed_is_ignored(monkeypatch):
    loop, before = asyncio.get_running_loop(), signal.getsignal(signal.SIGINT)
    remove = loop.remove_signal_handler

    def remove_and_interrupt(number):
        if remove(number):
            signal.raise_signal(number)

    loop.add_signal_handler(signal.SIGINT, print)
    monkeypatch.setattr(loop, "remove_signal_handler", remove_and_interrupt)
    try:
        signals.ignore_interrupts()
    except KeyboardInterrupt:
        pytest.fail("the process would have ended with a traceback")
    finally:
        assert signal.signal(signal.SIGINT, before) is signal.SIG_IGN


async def test_results_and_errors_of_the_work_reach_the_caller() -> None:
    async def late() -> None:
        raise TimeoutError

    shutdown = Shutdown()
    await shutdown.unless_hurried(asyncio.sleep(0))
    with pytest.raises(TimeoutError):
        await shutdown.unless_hurried(late())


@both(drain=SLOW)
async def test_ctrl_c_twice_in_quick_succession_ends_the_sidecar_cleanly(world: World) -> None:
    await world.open()
    pids = await group(world)
    for _ in range(2):
        for pid in reversed(pids):
            os.kill(pid, signal.SIGINT)
        await until(lambda: len(told(world, "drain")) == len(pids))
        await asyncio.sleep(0.1)  # as fast as a finger
    assert world.sidecar.wait() == 0
    assert told(world, "stop at once") == ["SIGINT"]
    assert [line["type"] for line in world.sidecar.records()][-1] == "stop"


@pytest.mark.fresh
async def test_ctrl_c_held_down_ends_the_sidecar_with_status_0(world: World) -> None:
    await world.sidecar.start()
    pid = world.sidecar.pid
    async with asyncio.timeout(LIMIT_S):
        while not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):  # noqa: ASYNC222
            os.kill(pid, signal.SIGINT)
            await asyncio.sleep(0.005)
    assert world.sidecar.wait() == 0
    assert [line for line in world.sidecar.lines() if not line.startswith("{")] == []
