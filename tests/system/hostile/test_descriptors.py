"""A real sidecar process without free file descriptors still serves its clients."""

import asyncio
import os
import resource
import socket
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, closing, suppress
from pathlib import Path

import pytest

from sidecar.core import canonical
from sidecar.gate import fd_limit
from sidecar.gate.proxy.connection_limit import DENIALS_MAX
from tests.support import builders
from tests.system.integration.harness import HOST, LIMIT_S, World

WARM = 0  # the default of warmConnections
# The process starts with other limits, and its own event loop meets the attack.
pytestmark = [pytest.mark.fresh, pytest.mark.asyncio(loop_factories=["uvloop"])]
ROOM = 40  # connections
DESCRIPTORS = fd_limit.RESERVED + DENIALS_MAX + fd_limit.UPSTREAMS * WARM + 3 * ROOM
FLOOD = 400
BODY = b'{"model": "m"}'
POST = b"POST /v1/chat/completions HTTP/1.1\r\nHost: m\r\ncontent-type: application/json\r\n"
ASK = POST + b"content-length: %d\r\n\r\n%b" % (len(BODY), BODY)
TICKS_PER_S = os.sysconf("SC_CLK_TCK")

Connected = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@pytest.fixture
def limited(world: World, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> World:
    """Let the sidecar start with few file descriptors."""
    real, count = subprocess.Popen, getattr(request, "param", DESCRIPTORS)

    def popen(command: list[str], **options: object) -> "subprocess.Popen[bytes]":
        limit = ["sh", "-c", 'ulimit -n "$0" && exec "$@"', str(count)]
        return real([*limit, *command] if "sidecar" in command else command, **options)  # type: ignore[call-overload,no-any-return]

    monkeypatch.setattr(subprocess, "Popen", popen)
    return world


@asynccontextmanager
async def connected(world: World) -> AsyncIterator[Connected]:
    reader, writer = await asyncio.open_connection(HOST, world.sidecar.inbound)
    try:
        yield reader, writer
    finally:
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()


@pytest.fixture
def idle(world: World) -> Iterator[Callable[[], None]]:
    """Open another connection and leave it idle. The kernel accepts it in any case."""
    with ExitStack() as opened:

        def connect() -> None:
            where = HOST, world.sidecar.inbound
            opened.enter_context(closing(socket.create_connection(where, LIMIT_S)))

        yield connect


async def answer(to: Connected) -> bytes:
    """Return the status line for another request on a connection, or b"" if there is none."""
    reader, writer = to
    async with asyncio.timeout(LIMIT_S):
        writer.write(ASK)
        head = await reader.readuntil(b"\r\n\r\n")
        lengths = [line for line in head.lower().split(b"\r\n") if b"content-length" in line]
        await reader.readexactly(int(lengths[0].split(b":")[1]))
    return head.split(b"\r\n")[0]


def opened(pid: int) -> list[int]:
    """Return the number of open descriptors of the process."""
    return [int(path.name) for path in Path(f"/proc/{pid}/fd").iterdir()]


def targets(pid: int) -> dict[int, str]:
    """Return what each descriptor of the process refers to."""
    found = {}
    for number in opened(pid):
        with suppress(FileNotFoundError):  # it was closed meanwhile
            found[number] = str(Path(f"/proc/{pid}/fd/{number}").readlink())
    return found


def cpu_ticks(pid: int) -> int:
    stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(stat[11]) + int(stat[12])


@pytest.mark.campaign
async def test_a_flood_never_uses_the_last_file_descriptor(
    limited: World, idle: Callable[[], None]
) -> None:
    world = limited
    await world.open()
    (lowered,) = [fact for fact in world.sidecar.facts() if fact["event"] == "connections_lowered"]
    assert (lowered["to"], lowered["descriptors"]) == (ROOM, DESCRIPTORS)
    most = 0
    for _ in range(FLOOD):
        idle()
        most = max(most, len(opened(world.sidecar.pid)))
    assert most < DESCRIPTORS - 50
    async with connected(world) as good:
        assert b"200" in await answer(good)
    assert (await world.state())["state"] == "running"
    assert not any("Too many open files" in line for line in world.sidecar.lines())


@pytest.mark.campaign
@pytest.mark.parametrize("limited", [256], indirect=True)
async def test_connections_to_the_status_port_leave_descriptors_for_the_rest(
    limited: World,
) -> None:
    world = limited
    await world.open()
    with ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(socket.create_connection((HOST, world.sidecar.status), LIMIT_S))
        reader, writer = await asyncio.open_connection(HOST, world.sidecar.status)
        with closing(writer):  # the last one in the queue, so all others were accepted
            writer.write(b"GET /readyz HTTP/1.1\r\nHost: m\r\n\r\n")
            assert b"200" in await asyncio.wait_for(reader.readline(), LIMIT_S)
        assert len(opened(world.sidecar.pid)) < 128
        async with connected(world) as good:
            assert b"200" in await answer(good)


@pytest.mark.campaign
@pytest.mark.parametrize("limited", [700], indirect=True)
async def test_bodies_that_wait_in_files_never_use_the_last_descriptor(limited: World) -> None:
    """Each client has its connection, one to the service from its first request, and a file."""
    world = limited
    body = canonical.parse(builders.POLICY, 4096) | {"model": {"max_bytes": 1024}}
    world.hand.put_epoch(canonical.encode(body), world.routes)
    await world.open()
    (lowered,) = [fact for fact in world.sidecar.facts() if fact["event"] == "connections_lowered"]
    count = lowered["to"] - 2

    def files() -> int:
        return sum(name.endswith("(deleted)") for name in targets(world.sidecar.pid).values())

    async with AsyncExitStack() as stack, asyncio.timeout(LIMIT_S):
        clients = [await stack.enter_async_context(connected(world)) for _ in range(count)]
        await asyncio.gather(*map(answer, clients))
        for _, writer in clients:
            writer.write(POST + b'content-length: 200000\r\n\r\n{"a": "' + b"x" * 70_000)
        while files() < count and "Too many open files" not in world.sidecar.output():
            await asyncio.sleep(0.02)
        assert len(opened(world.sidecar.pid)) < 700 - 50
    await world.until(200)
    assert "Too many open files" not in world.sidecar.output()


@pytest.mark.campaign
@pytest.mark.short_lease
async def test_without_free_descriptors_requests_are_denied_without_a_busy_loop(
    world: World, idle: Callable[[], None]
) -> None:
    """Other code in the process can use the last descriptors, which no connection limit prevents.

    The state can't be stored then, so the gate closes. It opens when descriptors are back.
    """
    await world.open()
    async with connected(world) as good:
        assert b"200" in await answer(good)
        await world.state()  # its connection stays open as well
        pid = world.sidecar.pid
        before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        async with asyncio.timeout(LIMIT_S):  # coverage tools hold some descriptors, too
            while not (await world.state())["runtime"].get("code_sha256"):
                await asyncio.sleep(0.01)
        # The event loop needs its spare descriptor to refuse connections. Those below it stay open.
        last = max(number for number, name in targets(pid).items() if name in ("/", os.devnull))
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (last + 1, before[1]))
        for _ in range(FLOOD):
            idle()
        async with asyncio.timeout(LIMIT_S):
            while b"503" not in await answer(good):
                idle()  # takes a descriptor that has become free meanwhile
                await asyncio.sleep(0.05)
        lines, spins = len(world.sidecar.lines()), True
        async with asyncio.timeout(LIMIT_S):
            while spins:  # the flood itself takes time, but a busy loop would never become calm
                ticks, began = cpu_ticks(pid), time.monotonic()
                for _ in range(5):
                    assert b"503" in await answer(good)
                    assert not (await world.state())["holds"]
                    await asyncio.sleep(0.1)
                spent, took_s = cpu_ticks(pid) - ticks, time.monotonic() - began
                spins = spent >= took_s * TICKS_PER_S / 2
        assert len(world.sidecar.lines()) - lines < 20
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)
    await world.until(200)
