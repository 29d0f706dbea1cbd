"""Provides the fixtures of the integration tests to the tests of whole processes."""

from tests.system.integration.conftest import forks, peers, service, shared_valkeys, world

__all__ = ["forks", "peers", "service", "shared_valkeys", "world"]
