"""Fixtures of the integration tests: shared peers, and a sidecar with its surroundings."""

from collections import Counter
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import aiohttp
import pytest

from tests.support.valkey import ValkeyServer
from tests.system.integration.forks import Forks
from tests.system.integration.harness import Hand, Service, Sidecar, World


@pytest.fixture(scope="session")
def shared_valkeys(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ValkeyServer, ...]]:
    """Run three servers for the whole session, because starting them takes a second."""
    folder = tmp_path_factory.mktemp("peers")
    servers = tuple(ValkeyServer(folder / str(index)).start() for index in range(3))
    yield servers
    for server in servers:
        server.stop()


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

    After each test, the sidecar is ended, and every request that reached the upstream must have its
    permit record, and vice versa.
    """
    hand = Hand(peers, **_marked(request, "trust"))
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
