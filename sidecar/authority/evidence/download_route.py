"""Serve the archive of the governance folder on the status port of an authority."""

import asyncio
from contextlib import suppress
from pathlib import Path

from aiohttp import web

from sidecar.authority.evidence import download
from sidecar.authority.evidence.folder import GovernanceFolder

STALL_S = 30.0


def route(state_dir: Path) -> web.RouteDef:
    """Return the route of the archive. One client is served at a time, to spare the authority."""
    busy = asyncio.Lock()

    async def serve(request: web.Request) -> web.StreamResponse:
        if busy.locked():
            raise web.HTTPTooManyRequests
        async with busy:
            response = web.StreamResponse(headers={"Content-Type": "application/x-tar"})
            await response.prepare(request)
            pieces = download.pack(GovernanceFolder(state_dir))
            with suppress(OSError):  # the client notices that the last file is missing
                while piece := await asyncio.to_thread(next, pieces, b""):
                    async with asyncio.timeout(STALL_S):
                        await response.write(piece)
            return response

    return web.get(download.PATH, serve, allow_head=False)
