"""The last step is awaited however the work ends. `test_sequencer.py` cancels the work."""

import pytest

from sidecar.audit.write.last_step import run_with_last_step


async def test_the_last_step_runs_after_an_error_and_the_error_is_raised():
    done = []

    async def work():
        raise OSError

    async def last_step():
        done.append(True)

    with pytest.raises(OSError):  # noqa: PT011
        await run_with_last_step(work, last_step)
    assert done
