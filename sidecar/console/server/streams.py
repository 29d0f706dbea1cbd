"""Serves the topics: each at /api/NAME, and several as a stream of server-sent events."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing
from functools import partial

from aiohttp import web

from sidecar.console.server.answers import ApiError, text_parameter
from sidecar.console.server.events import Events

STREAMS_MAX = 128
WRITE_S = 10.0  # a client that reads nothing for this time loses its stream

_HEADERS = {"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}  # the second: nginx


class Streams:
    """The open streams.

    Args:
        events: The topics.
        is_signed_in: Checks a request. A stream ends when its session or its token ends.

    Attributes:
        count: Number of open streams.
    """

    def __init__(self, events: Events, is_signed_in: Callable[[web.Request], bool]) -> None:
        self._events, self._is_signed_in = events, is_signed_in
        self.count = 0

    def routes(self) -> list[web.RouteDef]:
        """Return /api/events and the route of each topic."""
        return [
            web.get("/api/events", self._stream, allow_head=False),
            *(web.get(f"/api/{name}", partial(self._value, name)) for name in self._events.names),
        ]

    async def _value(self, name: str, _: web.Request) -> web.Response:
        return web.Response(body=await self._events.newest(name), content_type="application/json")

    async def _stream(self, request: web.Request) -> web.StreamResponse:
        names, known = text_parameter(request, "topics").split(","), self._events.names
        if not set(names) <= set(known):
            raise ApiError(400, f"The parameter topics must list some of {','.join(known)}.")
        if self.count >= STREAMS_MAX:
            raise ApiError(429, f"The console has {STREAMS_MAX} open streams. Try again later.")
        response = web.StreamResponse(headers=_HEADERS)
        self.count += 1
        try:
            await response.prepare(request)
            async with aclosing(self._events.follow(list(dict.fromkeys(names)))) as changes:
                async for change in changes:
                    if not self._is_signed_in(request):
                        break
                    async with asyncio.timeout(WRITE_S):
                        await response.write(_encode(change))
        except (TimeoutError, ConnectionError):
            if request.transport is not None:
                request.transport.abort()
        finally:
            self.count -= 1
        return response


def _encode(change: tuple[str, bytes] | None) -> bytes:
    if change is None:  # a comment keeps proxies from closing, and shows that a client has gone
        return b":\n\n"
    name, value = change
    return b"event: %b\ndata: %b\n\n" % (name.encode(), value)
