"""Runs each test of the data plane on both event loops that are supported."""

import asyncio
from collections.abc import Callable

from tests.support.compiled import LOOPS


def pytest_asyncio_loop_factories() -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    return LOOPS
