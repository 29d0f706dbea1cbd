"""Fixtures that several folders of tests share."""

import gc
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from tests.support.valkey import ValkeyServer

ValkeyMaker = Callable[..., ValkeyServer]

# A process that a shell starts in the background ignores SIGINT, and so do its children. Tests stop
# processes like Ctrl-C does.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Property tests draw the same examples in each run, and do not fail because the machine is slow.
# `--hypothesis-profile default` draws new examples.
settings.register_profile(
    "seeded", derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("seeded")


def pytest_collection_finish() -> None:
    """Hide the collected tests from the garbage collector.

    A full collection would otherwise visit half a million objects. During that time, an authority
    inside this process sends no beats.
    """
    gc.freeze()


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
