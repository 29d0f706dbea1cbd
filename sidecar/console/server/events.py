"""Topics: values that the console calculates while somebody listens, and sends when they change.

A listener gets only the newest value of each topic. A slow listener therefore misses values, and
costs no memory.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from sidecar.console.server.answers import ApiError, encode

WAIT_MAX_S = 20.0  # for the first value of a topic
QUIET_S = 1.0


@dataclass(frozen=True, slots=True)
class Topic:
    """A value at /api/NAME and in /api/events?topics=NAME.

    Attributes:
        name: Name of the topic and of its events.
        calculate: Returns the value. While somebody listens, it is called after each `period_s`,
            and at once when the trust document, the epoch or the halts change, but never twice at
            the same time.
        period_s: Pause between two calculations.
    """

    name: str
    calculate: Callable[[], Awaitable[Mapping[str, object]]]
    period_s: float = 0.5


@dataclass(slots=True)
class _Feed:
    topic: Topic
    value: bytes | None = None  # None while nobody listens, because it would get old
    has_failed: bool = False
    due: asyncio.Event = field(default_factory=asyncio.Event)
    listeners: set[asyncio.Event] = field(default_factory=set)


class Events:
    """Calculates the topics, and passes their values to listeners.

    Args:
        on_error: Gets the name of a topic and the exception when its calculation begins to fail.
    """

    def __init__(self, on_error: Callable[[str, Exception], None]) -> None:
        self._on_error = on_error
        self._feeds: dict[str, _Feed] = {}
        self._is_closed = False

    @property
    def names(self) -> list[str]:
        """The names of all topics."""
        return sorted(self._feeds)

    def add(self, topic: Topic) -> None:
        """Add a topic before `run` is called."""
        self._feeds[topic.name] = _Feed(topic)

    def refresh(self, *names: str) -> None:
        """Calculate these topics (default: all) now, if somebody listens."""
        for name in names or self._feeds:
            self._feeds[name].due.set()

    async def newest(self, name: str) -> bytes:
        """Return the value of a topic as JSON.

        Raises:
            ApiError: The value cannot be calculated.
        """
        feed = self._feeds[name]
        with suppress(TimeoutError), self._listening([feed]) as news:
            async with asyncio.timeout(WAIT_MAX_S):
                while feed.value is None and not self._is_closed:
                    await news.wait()
                    news.clear()
            if feed.value is not None:
                return feed.value
        raise ApiError(503, f"The console could not calculate {name}. Its log may say why.")

    async def follow(self, names: Sequence[str]) -> AsyncGenerator[tuple[str, bytes] | None, None]:
        """Yield name and value of each topic at once and after each change, until `close`.

        After each `QUIET_S` without a change, None is yielded.
        """
        feeds = [self._feeds[name] for name in names]
        sent: dict[str, bytes] = {}
        with self._listening(feeds) as news:
            while not self._is_closed:
                news.clear()
                for name, feed in zip(names, feeds, strict=True):
                    if feed.value is not None and feed.value is not sent.get(name):
                        sent[name] = feed.value
                        yield name, feed.value
                if not await _is_set_within(news, QUIET_S):
                    yield None

    def close(self) -> None:
        """End all listeners."""
        self._is_closed = True
        for feed in self._feeds.values():
            _wake(feed)

    async def run(self) -> None:
        """Calculate the topics until this task is cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for feed in self._feeds.values():
                tasks.create_task(self._keep_fresh(feed))

    @contextmanager
    def _listening(self, feeds: Sequence[_Feed]) -> Iterator[asyncio.Event]:
        news = asyncio.Event()
        for feed in feeds:
            feed.listeners.add(news)
            if feed.value is None:
                feed.due.set()
        try:
            yield news
        finally:
            for feed in feeds:
                feed.listeners.discard(news)

    async def _keep_fresh(self, feed: _Feed) -> None:
        while True:
            if not feed.listeners:
                feed.value = None
                feed.due.clear()
                await feed.due.wait()
                continue
            feed.due.clear()
            await self._calculate(feed)
            await _is_set_within(feed.due, feed.topic.period_s)

    async def _calculate(self, feed: _Feed) -> None:
        try:
            value = encode(await feed.topic.calculate())
        except Exception as error:  # noqa: BLE001 (one broken topic must not end the others)
            if not feed.has_failed:
                self._on_error(feed.topic.name, error)
            feed.value, feed.has_failed = None, True
            return
        feed.has_failed = False
        if value != feed.value:
            feed.value = value
            _wake(feed)


async def _is_set_within(event: asyncio.Event, seconds: float) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    return event.is_set()


def _wake(feed: _Feed) -> None:
    for news in feed.listeners:
        news.set()
