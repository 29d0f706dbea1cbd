"""Awaits a last step after some work, however the work ends. This module must not be compiled.

If compiled code awaits inside `finally`, mypyc 2.4.1 keeps the pending exception in the thread, and
raises it again after each later `finally` of this kind, also in other tasks.
"""

from collections.abc import Awaitable, Callable

Step = Callable[[], Awaitable[None]]


async def run_with_last_step(work: Step, last_step: Step) -> None:
    """Do the work and then the last step, also if the work fails or is cancelled."""
    try:
        await work()
    finally:
        await last_step()
