"""Runs each row of the catalogue on both event loops that are supported."""

from tests.gate.proxy.conftest import pytest_asyncio_loop_factories

__all__ = ["pytest_asyncio_loop_factories"]
