"""Fixtures that several folders of tests share."""

import gc
import os
import shlex
import signal
import sys
from collections import Counter
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from pathlib import Path

import aiohttp
import pytest
from hypothesis import HealthCheck, settings

from tests.support.valkey import ValkeyServer, three_peers
from tests.system.integration.forks import Forks
from tests.system.integration.harness import TTL_MS, Hand, Service, Sidecar, World

ValkeyMaker = Callable[..., ValkeyServer]

# A process that a shell starts in the background ignores SIGINT, and so do its children. Tests stop
# processes like Ctrl-C does.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Property tests draw the same examples in each run, and do not fail because the machine is slow.
# `--hypothesis-seed N` draws other examples.
settings.register_profile(
    "given seed", derandomize=False, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("seeded", settings.get_profile("given seed"), derandomize=True)
settings.load_profile("seeded")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("hypothesis_seed") is not None:
        settings.load_profile("given seed")


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Print the command that runs each failed test by itself."""
    reports = [one for word in ("failed", "error") for one in terminalreporter.getreports(word)]
    seed = config.getoption("hypothesis_seed")
    options = [] if seed is None else [f"--hypothesis-seed={seed}"]
    for test in sorted({report.nodeid for report in reports}):
        command = shlex.join([sys.executable, "-m", "pytest", *options, test])
        terminalreporter.line(f"again: cd {shlex.quote(str(config.rootpath))} && {command}")


def pytest_collectstart(collector: pytest.Collector) -> None:
    """Give the `pytestmark` of a conftest.py to each test file in and below its folder."""
    if isinstance(collector, pytest.Module):
        for folder in collector.path.parents:
            conftest = collector.config.pluginmanager.get_plugin(str(folder / "conftest.py"))
            if marker := getattr(conftest, "pytestmark", None):
                collector.add_marker(marker)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Hide the collected tests from the garbage collector.

    A full collection would otherwise visit half a million objects. During that time, an authority
    inside this process sends no beats.
    """
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_xdist_auto_num_workers() -> int | None:
    """Run three workers for every two cores, because the tests wait for a third of their time."""
    if "PYTEST_XDIST_AUTO_NUM_WORKERS" in os.environ:
        return None  # pytest-xdist reads it
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return (cores or 1) * 3 // 2


@pytest.fixture
def make_valkey(tmp_path: Path) -> Iterator[ValkeyMaker]:
    """Start as many servers as the test asks for; they end with the test."""
    servers: list[ValkeyServer] = []

    def make(options: dict[str, str] | None = None) -> ValkeyServer:
        server = ValkeyServer(tmp_path / f"valkey-{len(servers)}", options)
        servers.append(server)
        return server.start()

    yield make
    for server in servers:
        server.stop()


@pytest.fixture
def valkey(make_valkey: ValkeyMaker) -> ValkeyServer:
    """One fresh, empty server."""
    return make_valkey()


@pytest.fixture
def valkeys(make_valkey: ValkeyMaker) -> tuple[ValkeyServer, ValkeyServer, ValkeyServer]:
    """Three fresh, empty, independent servers."""
    return make_valkey(), make_valkey(), make_valkey()


@pytest.fixture(scope="session")
def shared_valkeys(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ValkeyServer, ...]]:
    """Run three servers for the whole session, because starting them takes a second."""
    with three_peers(tmp_path_factory.mktemp("peers")) as servers:
        yield servers


@pytest.fixture
def peers(shared_valkeys: tuple[ValkeyServer, ...]) -> tuple[ValkeyServer, ...]:
    """Return the same three servers, emptied."""
    for server in shared_valkeys:
        server.do("FLUSHALL")
    return shared_valkeys


@pytest.fixture(scope="session")
def forks() -> Iterator[Forks]:
    """Run one server of forks for the whole session."""
    forks = Forks()
    yield forks
    forks.close()


@pytest.fixture
async def service() -> AsyncIterator[Service]:
    service = Service()
    await service.start()
    yield service
    await service.close()


@pytest.fixture
async def world(
    peers: tuple[ValkeyServer, ...],
    service: Service,
    forks: Forks,
    tmp_path: Path,
    request: pytest.FixtureRequest,
) -> AsyncIterator[World]:
    """Run a sidecar with everything around it.

    `@pytest.mark.sidecar(...)` and `@pytest.mark.trust(...)` change its configuration and trust
    document. The sidecar is a fork; with `@pytest.mark.fresh`, it is a new interpreter.
    Its leases last a minute; with `@pytest.mark.short_lease`, they last `TTL_MS`.

    After each test, the sidecar is ended, and every request that reached the upstream must have its
    permit record, and vice versa.
    """
    short = {"ttl_ms": TTL_MS} if request.node.get_closest_marker("short_lease") else {}
    hand = Hand(peers, **short | _marked(request, "trust"))
    sidecar = Sidecar(tmp_path / "sidecar", hand, **_marked(request, "sidecar"))
    sidecar.forks = None if request.node.get_closest_marker("fresh") else forks
    async with aiohttp.ClientSession() as session:
        yield World(hand, service, sidecar, session)
        await hand.stop()
    hand.close()
    sidecar.end()
    assert Counter(service.seen) == sidecar.permits()


def _marked(request: pytest.FixtureRequest, name: str) -> dict[str, object]:
    marker = request.node.get_closest_marker(name)
    return {} if marker is None else dict(marker.kwargs)
