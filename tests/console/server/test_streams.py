"""Topics and their streams, and the limits for streams, connections and expensive requests."""

import asyncio
from contextlib import AsyncExitStack, suppress

from aiohttp import web

from sidecar.console.server import connections, events, streams, work
from sidecar.console.server.context import Part
from tests.console.server.served import next_event, serve
from tests.support.waiting import until

STREAM = "/api/events?topics=n"
OPEN = "epochgate_console_streams"


class Number:
    """A topic that changes only when the test says so."""

    def __init__(self, period_s=60):
        self.value, self.calculations, self._period_s = 0, 0, period_s

    def __call__(self, _context):
        return Part(topics=[events.Topic("n", self._calculate, self._period_s)])

    async def _calculate(self):
        self.calculations += 1
        return {"n": self.value() if callable(self.value) else self.value}


async def test_a_stream_gets_the_newest_value_at_once_and_then_only_changes():
    async with serve(number := Number(0.005)) as served, served.client.get(STREAM) as stream:
        assert await next_event(stream) == ("n", {"n": 0})
        await until(lambda: number.calculations > 3)
        number.value = "two\n\nlines"
        assert await next_event(stream) == ("n", {"n": "two\n\nlines"})
        assert await served.json("/api/n") == {"n": "two\n\nlines"}


async def test_a_topic_is_calculated_only_for_listeners_and_is_never_old():
    async with serve(number := Number(0.005)) as served:
        await served.json("/api/sources")
        assert number.calculations == 0
        assert await served.json("/api/n") == {"n": 0}
        await asyncio.sleep(0.05)  # ten periods, in which nothing may happen
        number.value = 1
        assert (await served.json("/api/n"), number.calculations <= 4) == ({"n": 1}, True)


async def test_news_do_not_wait_for_the_period():
    async with serve(number := Number()) as served, served.client.get(STREAM) as stream:
        await next_event(stream)
        number.value = 1
        served.context.events.refresh()
        assert await next_event(stream) == ("n", {"n": 1})


async def test_a_topic_that_fails_is_logged_and_does_not_end_the_others(monkeypatch):
    monkeypatch.setattr(events, "WAIT_MAX_S", 0.05)
    number = Number(0.005)
    number.value = lambda: 1 / 0
    async with serve(number) as served, served.client.get(STREAM + ",sources") as stream:
        assert (await next_event(stream))[0] == "sources"
        assert await served.status("/api/n") == 503
        assert served.log.count("ZeroDivisionError") == 1 < number.calculations


async def test_unknown_topics_are_refused():
    async with serve(Number()) as served:
        for query in ("", "?topics=", "?topics=n,other", "?topics=n&topics=n"):
            assert await served.status(f"/api/events{query}") == 400


async def test_streams_are_limited_and_a_closed_one_makes_room(monkeypatch):
    monkeypatch.setattr(streams, "STREAMS_MAX", 3)
    monkeypatch.setattr(events, "QUIET_S", 0.01)
    async with serve(Number()) as served:
        async with AsyncExitStack() as opened:
            for _ in range(3):
                await opened.enter_async_context(served.client.get(STREAM))
            assert await served.status(STREAM) == 429
            assert await served.metric(OPEN) == 3
        await until(lambda: not served.context.events._feeds["n"].listeners)
        assert await served.metric(OPEN) == 0


async def test_a_client_that_does_not_read_loses_its_stream(monkeypatch):
    monkeypatch.setattr(streams, "WRITE_S", 0.05)
    number = Number(0.001)
    number.value = lambda: str(number.calculations) + "x" * 1_000_000
    request = f"GET {STREAM} HTTP/1.1\r\nHost: localhost\r\n\r\n"
    async with serve(number) as served, served.raw(request):
        await until(lambda: number.calculations)
        await until(lambda: not served.context.events._feeds["n"].listeners)
        assert await served.metric(OPEN) == 0


async def is_closed(reader):
    with suppress(ConnectionResetError):
        await reader.read()
    return True


async def test_a_request_that_never_ends_is_closed_but_a_stream_is_not(monkeypatch):
    monkeypatch.setattr(connections, "PERIOD_S", 0.01)
    async with serve(number := Number(0.005)) as served, served.client.get(STREAM) as stream:
        await next_event(stream)
        monkeypatch.setattr(connections, "IDLE_S", 0.05)
        async with served.raw("GET /health HTTP/1.1\r\n") as unfinished:
            assert await is_closed(unfinished)
        number.value = 1
        assert await next_event(stream) == ("n", {"n": 1})


async def test_of_too_many_idle_connections_the_oldest_is_closed(monkeypatch):
    monkeypatch.setattr(connections, "PERIOD_S", 0.01)
    monkeypatch.setattr(connections, "IDLE_S", 3600)
    monkeypatch.setattr(connections, "IDLE_MAX", 1)
    async with serve() as served, served.raw() as oldest:
        await asyncio.sleep(0.03)  # makes it older by some periods
        async with served.raw() as newest:
            assert await is_closed(oldest)
            assert not newest.at_eof()


async def test_expensive_requests_wait_for_each_other_and_too_many_are_refused():
    running, may_end = [], asyncio.Event()

    def part(context):
        async def expensive(_):
            async with context.work.turn():
                running.append(1)
                await may_end.wait()
            return web.Response()

        return Part([web.get("/api/expensive", expensive)])

    admitted = work.RUNNING_MAX + work.WAITING_MAX
    async with serve(part) as served:
        asked = [asyncio.create_task(served.status("/api/expensive")) for _ in range(admitted + 1)]
        done, _ = await asyncio.wait(asked, return_when=asyncio.FIRST_COMPLETED)
        assert [task.result() for task in done] == [429]
        assert (len(running), await served.status("/api/sources")) == (work.RUNNING_MAX, 200)
        may_end.set()
        assert (await asyncio.gather(*asked)).count(200) == admitted
