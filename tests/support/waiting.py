"""Wait for a change that sends no event, such as one in another process.

The limit only ends a test that would hang. A test that is about a duration asserts that itself.
"""

import asyncio
import inspect
import time

LIMIT_S = 60.0


def wait_until(condition, what=None, limit_s=LIMIT_S):
    """Block until `condition()` returns a true value, and return that value.

    `what` names the condition in the failure. It is a text, or a function that makes one.
    """
    began = time.monotonic()
    while not (value := condition()):
        time.sleep(_pause_s(began, what, limit_s))
    return value


async def until(condition, what=None, limit_s=LIMIT_S):
    """Do the same in an event loop. `condition` may be a coroutine function."""
    began = time.monotonic()
    while True:
        if inspect.isawaitable(value := condition()):
            async with asyncio.timeout(limit_s):
                value = await value
        if value:
            return value
        await asyncio.sleep(_pause_s(began, what, limit_s))


def _pause_s(began, what, limit_s):
    """Return a pause that grows, because asking takes CPU time from what is waited for."""
    waited_s = time.monotonic() - began
    if waited_s > limit_s:
        text = what() if callable(what) else what
        raise TimeoutError(f"not within {limit_s:g} s: {text or 'the condition'}")
    return min(0.001 + waited_s / 10, 0.05)
