"""Answer `/v1/state` of an authority, which has a row for each instance, without delaying beats."""

import asyncio
import json
from collections.abc import Callable, Mapping, Sequence

from aiohttp import web

from sidecar.core.issuer.fleet import Member

PATH = "/v1/state"
SLICE_ROWS = 256  # some milliseconds of work
PAUSE_S = 0.002  # between two slices; the steps of a beat run in it

Rows = Sequence[Mapping[str, object]]


def route(
    members: Callable[[], Sequence[Member]],
    describe: Callable[[Sequence[Member]], Rows],
    state: Callable[[Rows], Mapping[str, object]],
) -> web.RouteDef:
    """Return the route. It makes one answer at a time.

    Args:
        members: Returns all instances.
        describe: Returns the rows of some instances.
        state: Returns the answer that contains these rows.
    """
    lock = asyncio.Lock()

    async def handle(_request: web.Request) -> web.Response:
        async with lock:
            found = members()
            rows = [*describe(found[:SLICE_ROWS])]
            for start in range(SLICE_ROWS, len(found), SLICE_ROWS):
                await asyncio.sleep(PAUSE_S)
                rows += describe(found[start : start + SLICE_ROWS])
            return web.Response(text=json.dumps(state(rows)), content_type="application/json")

    return web.get(PATH, handle)
