"""Runs the tests on the event loop of the sidecar, and provides the fixtures of whole processes."""

import uvloop

from tests.system.integration.conftest import forks, peers, service, shared_valkeys, world

__all__ = ["forks", "peers", "service", "shared_valkeys", "world"]


def pytest_asyncio_loop_factories():
    return {"uvloop": uvloop.new_event_loop}
