"""Tasks sleep until a log has something new."""

import asyncio

from sidecar.audit.news import News


async def test_an_event_wakes_every_task_that_waits() -> None:
    news = News()
    tasks = [asyncio.create_task(news.wait(0, limit_s)) for limit_s in (None, 60)]
    await asyncio.sleep(0)
    assert not any(task.done() for task in tasks)
    news.announce()
    news.announce()
    assert await asyncio.wait_for(asyncio.gather(*tasks), 10) == [True, True]


async def test_an_event_before_the_wait_is_not_missed() -> None:
    news = News()
    seen = news.count
    news.announce()
    assert await asyncio.wait_for(news.wait(seen), 10)


async def test_a_wait_without_an_event_ends_at_its_limit_and_leaves_nothing_behind() -> None:
    news = News()
    assert not await news.wait(0, 0.001)
    assert not news._waiting
