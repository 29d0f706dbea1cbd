"""The helpers that wait return what they waited for, and fail if it does not come."""

import asyncio

import pytest

from tests.support.waiting import until, wait_until


async def test_the_first_true_value_is_returned():
    values = iter([None, 0, "first", [], "second", False, "third"])
    assert wait_until(lambda: next(values)) == "first"
    assert await until(lambda: next(values)) == "second"
    assert await until(lambda: asyncio.sleep(0, next(values))) == "third"


async def test_a_condition_that_stays_false_or_hangs_fails():
    with pytest.raises(TimeoutError, match=r"not within 0\.01 s: the halt"):
        wait_until(bool, "the halt", limit_s=0.01)
    with pytest.raises(TimeoutError, match="the last output"):
        await until(bool, lambda: "the last output", limit_s=0.01)
    with pytest.raises(TimeoutError):
        await until(asyncio.Event().wait, limit_s=0.01)
