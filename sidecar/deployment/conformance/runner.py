"""Run one check and turn whatever it returns or raises into a result."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

import aiohttp
from redis.exceptions import RedisError

from sidecar.core.instant import NS_PER_MS
from sidecar.core.reason import ProtocolError
from sidecar.deployment.conformance.check import (
    BrokenError,
    Check,
    InapplicableError,
    PausedError,
    Result,
)
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.view import View
from sidecar.runtime.host import clock
from sidecar.terminal import CliError

REPEATS = 4  # of a check that a pause of a sidecar has spoiled

# Errors that a deployment can cause. Other errors are bugs in the checks and end the command.
FAILURES = (
    BrokenError,
    CliError,
    ProtocolError,
    aiohttp.ClientError,
    RedisError,
    OSError,
    LookupError,
    ValueError,
    TypeError,
    PausedError,
)


async def on_deployment(check: Check[Deployment], deployment: Deployment) -> Result:
    """Run a check on a deployment, which has to serve requests before and after it."""

    async def run() -> str:
        async with deployment.connected():
            seen = await _repeat_if_paused(check, deployment)
            await deployment.wait_until_open()
            return seen

    async def prepare() -> str:
        async with deployment.connected():
            await deployment.restore()
            await deployment.wait_until_open()
        return ""

    before = await _result(check, prepare)
    if not before.held:
        return replace(before, seen=f"not open before it: {before.seen}", ran=False)
    return await _result(check, run)


async def _repeat_if_paused(check: Check[Deployment], deployment: Deployment) -> str:
    for _ in range(REPEATS):
        try:
            return await check.run(deployment)
        except* PausedError:
            await deployment.wait_until_open()
    return await check.run(deployment)


async def on_view(check: Check[View], view: View) -> Result:
    """Run a check that only inspects a sidecar."""

    async def run() -> str:
        async with view.connected():
            return await check.run(view)

    return await _result(check, run)


async def _result(
    check: Check[Deployment] | Check[View], run: Callable[[], Awaitable[str]]
) -> Result:
    started, held, seen, applies = clock.now().boot, False, "", True
    try:
        seen, held = await run(), True
    except BaseExceptionGroup as group:
        failures, others = group.split(FAILURES)
        if others is not None or failures is None:
            raise
        seen = "; ".join(_describe(error) for error in _flatten(failures))
    except FAILURES as error:
        seen, applies = _describe(error), not isinstance(error, InapplicableError)
    spent_ms = (clock.now().boot - started) // NS_PER_MS
    return Result(check.name, check.items, seen, held, spent_ms, applies=applies)


def _flatten(group: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    errors: list[BaseException] = []
    for error in group.exceptions:
        errors += _flatten(error) if isinstance(error, BaseExceptionGroup) else [error]
    return errors


def _describe(error: BaseException) -> str:
    """Return the message on one line, with the type of an unexpected error before it."""
    name = "" if isinstance(error, BrokenError | PausedError) else f"{type(error).__name__}: "
    return " ".join(f"{name}{error}".split())
