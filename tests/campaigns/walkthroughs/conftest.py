"""Shells for the walkthroughs, and a deployment that `epochgate init` has created."""

import contextlib
from types import SimpleNamespace

import pytest

from tests.campaigns.walkthroughs.terminal import Terminal, free_port_range, printed_commands


def pytest_collection_modifyitems(items):
    """Start the longest tests first, so that the other workers do not wait for them at the end."""
    items.sort(key=lambda item: item.path.name != "test_slow_examples.py")


@pytest.fixture
def terminal(tmp_path):
    with contextlib.closing(Terminal(tmp_path)) as opened:
        yield opened


@pytest.fixture
def isolated(tmp_path):
    """A terminal with a network, mounts and process IDs of its own."""
    with contextlib.closing(Terminal(tmp_path, isolated=True)) as opened:
        yield opened


@pytest.fixture
def initialised(terminal, valkeys, tmp_path):
    """Three plain servers and a service, after `epochgate init` and the commands that it prints."""
    port = free_port_range()
    terminal.serve(port + 1)
    peers = " ".join(f"--peer redis://127.0.0.1:{server.port}" for server in valkeys)
    created = terminal.run(f"epochgate init prod {peers} --listen {port} --port {port + 1}")
    return SimpleNamespace(
        terminal=terminal,
        folder=tmp_path / "prod",
        url=f"http://127.0.0.1:{port}/v1/models",
        peers=valkeys,
        output=terminal.run(printed_commands(created)),
    )
