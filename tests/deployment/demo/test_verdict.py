"""When the demo repeats a step, and when it calls a claim broken."""

import subprocess

import pytest
from redis.exceptions import TimeoutError as RedisTimeoutError

from sidecar.deployment.demo.verdict import BROKEN, HELD, TOO_BUSY, BrokenError, UnmetError, judge
from sidecar.terminal import CliError

STALL, CALM = "the disk stalled", ""
LATE = UnmetError("denied")


async def result_of(attempts):
    """Judge a check whose attempts end with these errors and stalls, and which then passes."""
    errors, stalls = [error for error, _ in attempts], ["earlier", *(one for _, one in attempts)]

    async def check():
        if errors:
            raise errors.pop(0)
        return "seen", "bound"

    return (await judge(check, lambda: stalls.pop(0), lambda _: None)).result


@pytest.mark.parametrize(
    ("attempts", "result"),
    [
        ([(BrokenError("permitted"), STALL)], BROKEN),
        ([(LATE, CALM)] * 2, BROKEN),
        ([(LATE, CALM)], HELD),
        ([(LATE, STALL)] * 4, TOO_BUSY),
        ([(LATE, CALM), *[(LATE, STALL)] * 3], TOO_BUSY),
        ([(TimeoutError(), STALL), (RedisTimeoutError(), STALL), (CliError("halt"), STALL)], HELD),
        ([(subprocess.TimeoutExpired("halt", 60), CALM)], TOO_BUSY),
    ],
)
async def test_only_what_no_delay_explains_breaks_a_claim(attempts, result):
    assert await result_of(attempts) == result


async def test_a_command_that_keeps_failing_without_a_stall_is_an_error():
    with pytest.raises(CliError, match="no key"):
        await result_of([(CliError("no key"), CALM)] * 2)
