"""Decide whether a claim holds, is broken, or cannot be checked on a machine this busy.

A delay cannot make a correct gate forward a request that it has to deny, so such a result breaks a
claim at once. A delay can cause any denial and any timeout, so these results count only if no
process has stalled, and only if they occur twice.
"""

import subprocess
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import aiohttp
from redis.exceptions import RedisError

from sidecar.terminal import CliError

HELD, BROKEN, TOO_BUSY = "ok", "BROKEN", "not checked"
ATTEMPTS = 4
FAILURES_MAX = 2  # without a stall

Check = Callable[[], Awaitable[tuple[str, str]]]


class BrokenError(Exception):
    """A claim does not hold; the message says what was seen instead."""


class UnmetError(Exception):
    """A check did not see what it waited for, which a busy machine can cause too."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """`HELD`, `BROKEN` or `TOO_BUSY`, what was seen, and the bound that it had to keep."""

    result: str
    seen: str
    bound: str = "-"


def expect(holds: object, otherwise: str) -> None:
    """Raise `BrokenError` unless `holds` is true. No delay must be able to make it false."""
    if not holds:
        raise BrokenError(otherwise)


def expect_in_time(holds: object, otherwise: str) -> None:
    """Raise `UnmetError` unless `holds` is true."""
    if not holds:
        raise UnmetError(otherwise)


async def judge(
    check: Check, take_stall: Callable[[], str], on_repeat: Callable[[str], None]
) -> Verdict:
    """Run a check until its result is clear.

    Args:
        check: Can be run again after it has failed at any point.
        take_stall: Describes a stall since its last call, or returns an empty text.
        on_repeat: Gets the reason for each repetition.

    Raises:
        CliError: a command or a process of the fleet has failed, although nothing has stalled.
    """
    failures, problem, last_stall = 0, "", ""
    take_stall()
    for attempt in range(ATTEMPTS):
        if attempt:
            on_repeat(problem)
        failure: Exception
        try:
            return Verdict(HELD, *await check())
        except BrokenError as broken:
            return Verdict(BROKEN, str(broken))
        except subprocess.TimeoutExpired as error:
            return Verdict(TOO_BUSY, f"a command took more than {error.timeout:.0f} s")
        except (UnmetError, CliError) as error:
            failure, problem = error, str(error)
        except (TimeoutError, aiohttp.ClientError, RedisError) as error:
            failure, problem = error, f"a process did not answer: {str(error) or 'timeout'}"
        if stall := take_stall():
            problem = last_stall = f"{problem}, but {stall}"
        elif (failures := failures + 1) >= FAILURES_MAX:
            if isinstance(failure, CliError):
                raise failure
            return Verdict(BROKEN, problem)
    return Verdict(TOO_BUSY, last_stall)
